# SPDX-License-Identifier: GPL-2.0-or-later
"""The rows that ``follow`` prints for a version, and its note on missing keys."""

from __future__ import annotations

import re
from types import SimpleNamespace
from typing import Any, cast

import pytest

from scapy_chitchat.analysis.formatting.nodes import gaps
from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.cli.commands import follow
from scapy_chitchat.cluster.inference.propagation import Rung, Step
from scapy_chitchat.diagnosis.problem import names
from scapy_chitchat.records.identity import ChitchatId


def test_gaps_names_the_nodes_with_unknown_keys() -> None:
    nodes = [
        SimpleNamespace(node_id=name, run="current", complete=complete, stuck=stuck)
        for name, complete, stuck in (("whole", True, False), ("stuck", False, True), ("late", False, False))
    ]
    full, unsent = gaps(cast(Any, nodes))
    assert " from stuck " in full
    assert " of late " in unsent
    assert list(gaps(cast(Any, nodes[:1]))) == []
    assert (names(["a", "b", "c"], 3), names(["a", "b", "c", "d"], 3)) == ("a, b and c", "a, b, c and 1 more")


def ladder(capsys: pytest.CaptureFixture[str], *rungs: Rung) -> list[str]:
    """What follow prints of one version, without its first line."""
    about: dict[str, Any] = {"cluster_id": "c", "key": "k", "value": "v", "version": 1, "status": "Set"}
    step = Step(subject=ChitchatId("a", 1, "1.2.3.4:1"), owner_time=10**9, first_time=10**9, rungs=[*rungs], **about)
    follow.print_step(step, Clock("start", 0))
    return capsys.readouterr().out.splitlines()[1:]


def test_follow_shows_generations_only_for_observers_that_share_a_name(capsys: pytest.CaptureFixture[str]) -> None:
    runs = [ChitchatId("b", 1, ""), ChitchatId("b", 2, ""), ChitchatId("c", 1, "")]
    lines = ladder(capsys, *(Rung(run, 2 * 10**9) for run in runs))
    assert ["(generation " in line for line in lines[:3]] == [True, True, False]


def test_follow_summary_counts_the_observers_that_are_behind(capsys: pytest.CaptureFixture[str]) -> None:
    there, behind = Rung(ChitchatId("b", 1, ""), 3 * 10**9), Rung(ChitchatId("c", 1, ""), None, "gap")
    sums = [re.findall(r"[\d.]+", ladder(capsys, *rungs)[len(rungs)]) for rungs in ([there], [there, behind])]
    assert sums == [["2.000"], ["1", "2"]]
