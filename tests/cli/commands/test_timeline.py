# SPDX-License-Identifier: GPL-2.0-or-later
"""The summary table of ``timeline``, and the sentences for its events."""

from __future__ import annotations

from typing import Any

import pytest

from scapy_chitchat.analysis.formatting.events import sentence
from scapy_chitchat.cli.commands import timeline
from scapy_chitchat.cluster import Event


def event(kind: Any, node_id: str = "", **more: Any) -> Event:
    return Event(time=0, decimals=9, frame=1, event=kind, cluster_id="c", node_id=node_id, **more)


def test_timeline_summary_sorts_by_frequency(capsys: pytest.CaptureFixture[str]) -> None:
    counts = timeline._CountPrinter()
    for kind, node, count in (("dead", "a", 1), ("joined", "b", 1), ("joined", "c", 3), ("joined", "a", 1)):
        for _ in range(count):
            counts.show(event(kind, node))
    counts.finish()
    rows = [line.split()[:3] for line in capsys.readouterr().out.splitlines() if line.split()[-1:] in (["1"], ["3"])]
    assert rows == [["joined", "c", "3"], ["joined", "a", "1"], ["joined", "b", "1"], ["dead", "a", "1"]]


def test_bad_cluster_sentence_names_the_other_cluster_if_known() -> None:
    assert sentence(event("bad-cluster", "a", other_cluster="prod")).endswith(": prod")
    assert not sentence(event("bad-cluster", "a", other_cluster=None)).endswith(":")


def test_split_sentence_has_no_duration_if_it_began_before_the_capture() -> None:
    sides = [["a", "b"], ["c"]]
    about = {"sides": sides, "since": 0, "from_start": True}
    assert "has been partitioned since before the capture: messages" in sentence(event("split", **about))
    assert "has reconnected: it was partitioned into c and 2 nodes" in sentence(event("split", **about, until=1))
