# SPDX-License-Identifier: GPL-2.0-or-later
"""What Wireshark displays changes no link, name or mark."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.support.dissecting import Story, column, flags, info_of
from tests.support.tsharks import DISSECTOR, Tshark, both_dissectors, every_dissector_with_captures

CONCLUDED = [
    f"chitchat.{name}"
    for name in ("src", "dst", "cluster", "exchange_id", "response_in", "response_time", "copy_of", "finding.node")
]


@every_dissector_with_captures
def test_name_resolution_changes_nothing(tshark: Tshark, capture: Path, tmp_path: Path) -> None:
    """All addresses get one name, as the pods behind a headless service do."""
    fields, options = ("ip.src_host", "ipv6.src_host", info_of(tshark), *CONCLUDED), ("-2", "-c", "2000")
    plain = column(tshark, capture, *fields, options=("-n", *options))
    addresses = {address for row in plain for address in ",".join(row[:2]).split(",") if address}
    (hosts := tmp_path / "hosts").write_text("".join(f"{address} service\n" for address in addresses))
    resolved = column(tshark, capture, *fields, options=("-N", "n", "-H", tshark.path_of(hosts), *options))
    assert any("service" in row[0] + row[1] for row in resolved)
    assert [row[2:] for row in resolved] == [row[2:] for row in plain]


@both_dissectors
@pytest.mark.parametrize(("milliseconds", "mark"), [(200, "[Late response: bob, 300 ms]"), (400, None)])
def test_the_time_after_which_an_answer_is_late_is_a_preference(tshark, tmp_path, milliseconds, mark):
    story = Story()
    story.syn(0, "alice", "bob")
    story.answer(0.3, "bob", "alice")
    capture, option = story.written(tmp_path), f"-ochitchat.late_after:{milliseconds}"
    assert flags(tshark, capture, option).get(2) == mark
    assert ("where 200 ms is late" in tshark.run(capture, option, "-V")) == bool(mark)


def test_the_dissector_leaves_alone_what_all_plugins_share() -> None:
    assert not re.findall(r"collectgarbage|os\.exit|Field\.new\(", DISSECTOR.read_text("utf-8"))
