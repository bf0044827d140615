# SPDX-License-Identifier: GPL-2.0-or-later
"""What ``timeline`` leaves out, and how ``state`` marks dead nodes."""

from __future__ import annotations

import json
import re

import pytest

from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP
from tests.support.commands import run

CHANGING = DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz"


@pytest.mark.parametrize(
    ("arguments", "times"),
    [
        (["--kind", "changed", "--key", "indexing_plan.revision", CHANGING], 38),
        (["--kind", "bad-cluster", STORY_PCAP], 62),
    ],
)
def test_timeline_shows_the_first_three_and_the_last_of_repeated_events(arguments: list[object], times: int) -> None:
    shown = run("timeline", *arguments).stdout.splitlines()
    every = run("timeline", "--all", *arguments).stdout.splitlines()
    assert len(every) == times
    assert shown[:3] == every[:3]
    [last] = shown[3:]
    assert last == f"{every[-1]} ({times - 4} similar events hidden; use --all to see them)"
    objects = run("timeline", "--json", *arguments).stdout.splitlines()
    assert len(objects) == times


def test_timeline_not_key_drops_only_the_events_about_matching_keys() -> None:
    everything = list(map(json.loads, run("timeline", "--json", STORY_PCAP).stdout.splitlines()))
    without = list(map(json.loads, run("timeline", "--json", "--not-key", "*task*", STORY_PCAP).stdout.splitlines()))
    assert without == [each for each in everything if "task" not in each.get("key", "")]
    assert len(without) < len(everything)


def test_state_key_marks_the_values_of_dead_nodes() -> None:
    lines = run("state", "--key", "readiness", CHANGING).stdout.splitlines()
    marked = {re.split(r"\s{2,}", line.strip())[0] for line in lines if "READY" in line and "(dead)" in line}
    assert marked == {"quickwit-searcher-1 (dead)"}
    assert sum("READY" in line for line in lines) == 6
