# SPDX-License-Identifier: GPL-2.0-or-later
"""An option that is given twice: filters add up, and elsewhere the last value wins."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from scapy_chitchat.cli.declarations import is_repeatable
from scapy_chitchat.cli.options.shared import FILTERS
from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.options import ALL_OPTIONS, CommandOption
from tools.surface.commands import answering

FILTER_USES = [
    use
    for use in ALL_OPTIONS
    if use.option
    and FILTERS in (use.parameter.declared.panel, use.parameter.declared.panel or use.parameter.panel)
    and use.parameter.kind is not bool
    and use.option not in (["--since"], ["--until"])
]
MATCHING = {"--cluster-id": "prod", "--node": "node-0", "--observer": "node-0", "--from": "node-0", "--to": "127.0.0.1"}
MATCHING |= {"--key": "key*", "--not-key": "key*"}


def test_every_filter_can_be_repeated() -> None:
    assert [str(use) for use in FILTER_USES if not is_repeatable(use.parameter.kind)] == []
    assert {use.option[0] for use in FILTER_USES} >= MATCHING.keys()


@pytest.fixture(scope="module")
def short(tmp_path_factory: pytest.TempPathFactory) -> str:
    path = str(tmp_path_factory.mktemp("short") / "short.pcapng")
    run("read", "-c", "120", "-w", path, THREE_NODES_PCAP)
    return path


@pytest.fixture(scope="module")
def node() -> Iterator[str]:
    with answering() as address:
        yield address


@pytest.mark.parametrize(
    "use", [use for use in FILTER_USES if use.option[0] in MATCHING and use.command != "sniff"], ids=str
)
def test_repeated_filter_keeps_its_first_value(use: CommandOption, short: str, node: str, tmp_path: Path) -> None:
    words = {
        "probe": [node, "--cluster-id", "prod", "--watch", "0"],
        "follow": ["*", short],
        "report": ["-o", "-", short],
        "replay": ["-w", tmp_path / "out", short],
        "diagnose": [STORY_PCAP, "--json"],
    }.get(use.command, [short])

    def result(*values: str) -> object:
        done = run(use.command, *words, *(word for value in values for word in (*use.option, value)))
        if use.command in ("probe", "replay", "report"):  # they print times
            return done.returncode, len(done.stdout.splitlines())
        return done.stdout

    value = MATCHING[use.option[0]]
    assert result(value, "nothing") == result(value) != result("nothing")


def test_repeated_from_selects_messages_matching_either_value() -> None:
    first, second, both = (
        set(run("read", *words, THREE_NODES_PCAP).stdout.splitlines())
        for words in (["--from=node-0"], ["--from=node-1"], ["--from=node-0", "--from=node-1"])
    )
    assert first < both == first | second


def test_repeated_count_uses_the_last_value() -> None:
    assert run("read", "-c", "5", "-c", "2", THREE_NODES_PCAP).stdout.count("\n") == 2


def test_empty_filter_value_is_ignored() -> None:
    assert (
        run("read", "--key", "", "--cluster-id", "", "-c", "1", THREE_NODES_PCAP).stdout
        == run("read", "-c", "1", THREE_NODES_PCAP).stdout
    )
