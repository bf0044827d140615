# SPDX-License-Identifier: GPL-2.0-or-later
"""All commands say the same of the same problem, node and event."""

from __future__ import annotations

import html
import json
import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.analysis.formatting.nodes import key_count
from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.cli.commands.state import StateOptions, StateTables
from scapy_chitchat.cluster import Cluster
from scapy_chitchat.diagnosis.problem import side
from scapy_chitchat.report.texts import member_rows
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.watcher import Snapshot
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, FIVE_NODES_PCAP, STORY_PCAP
from tests.support.commands import run
from tests.support.watching import watcher_of

ITEM = re.compile(r'<li class="(\w+)"><b>\w+</b> (.*?) <a .*?<small>(.*?)</small>\s*<code>(.*?)</code>', re.DOTALL)


def diagnosed(path: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in run("diagnose", "--json", path).stdout.splitlines()]


def reported(path: Path) -> Iterator[list[tuple[str, ...]]]:
    """The items of each cluster's summary: severity, text, evidence and command."""
    page = run("report", path, "-o", "-").stdout
    for section in page.split('<section class="cluster"')[1:]:
        yield [tuple(map(html.unescape, each)) for each in ITEM.findall(section)]


def watched(path: Path) -> Snapshot:
    """The last snapshot of a file; the first that is asked for, since to be asked changes the times of verdicts."""
    watcher = watcher_of(path, speed=1e9)
    watcher.start()
    while not (watcher.at_end and watcher.ask().ended):
        time.sleep(0.01)
    watcher.stop()
    watcher.join()
    return watcher.latest


@pytest.mark.parametrize(
    "path",
    [
        DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz",
        PCAPS / "v0-bad-cluster.pcap",
        pytest.param(DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz", marks=pytest.mark.long),
        pytest.param(STORY_PCAP, marks=pytest.mark.long),
        pytest.param(FIVE_NODES_PCAP, marks=pytest.mark.long),
    ],
    ids=lambda path: path.name,
)
def test_report_lists_the_same_problems_as_diagnose(path: Path) -> None:
    check(path)


def check(path: Path) -> None:
    expected = diagnosed(path)
    items = [item for cluster in reported(path) for item in cluster]
    assert len(items) == len(expected)
    for each in expected:
        command = f"{each['next'].rpartition(' ')[0]} {path.name}"  # the page names no folder
        (item,) = [item for item in items if item[1].startswith(each["text"]) and item[3] == command]
        assert item[0] == each["severity"]
        assert all(evidence in item[2] for evidence in each["evidence"])
        assert (" to " in item[1].rpartition("(")[2]) == (each["until"] is not None)

    snapshot = watched(path)
    told = [json.loads(each.as_json()) for each in snapshot.problems]
    assert [{**each, "next": ""} for each in told] == [{**each, "next": ""} for each in expected]
    for state in snapshot.states:
        lasting = [each for each in snapshot.problems if each.cluster_id == state.cluster_id and each.until is None]
        shown = rows.first_lines("", lasting, 1000, 100, {}).plain
        assert shown.split("\n") == [
            f"{each['severity']:<9}{each['text']}"
            for each in expected
            if (each["cluster_id"], each["until"]) == (state.cluster_id, None)
        ] or (shown, lasting) == ("", [])
        members = rows.members(state, lasting, {})
        ill = [
            each.plain[0]
            for each in members
            if set(each.plain[3].split(", ")) - {"", "earlier generation", "not captured"}
        ]
        assert ill == [each.plain[0] for each in members[: len(ill)]], "the members with problems come first"
        assert set(ill) == {name for each in lasting for name in each.affected} & {each.plain[0] for each in members}


def test_state_watch_and_report_show_the_same_figures_for_each_node() -> None:
    """How many observers consider it alive, versions behind, phi, and its keys without the deleted ones."""
    cluster = Cluster()
    for _ in cluster.events(read_messages(DIAGNOSIS_CAPTURES / "unsteady.pcap.xz")):
        pass
    (state,) = cluster.at()
    tables = StateTables(state, state, None, StateOptions(), Clock("start", 0))
    columns = ("considered alive by", "versions behind", "phi")
    expected = sorted(
        (node.node_id, *(tables._node_row(node)[name] for name in columns), key_count(node)) for node in state.nodes
    )
    watched = [(row.name, *row.plain[1:3], row.plain[4], row.plain[6]) for row in rows.members(state, [], {})]
    reported = [(node_id, alive, *figures) for node_id, alive, _, _, *figures in member_rows(state)]
    assert sorted(watched) == sorted(reported) == expected
    (node,) = [each for each in state.nodes if each.node_id == "control-plane-0"]
    assert key_count(node) == "14"
    assert len(node.key_values) == 18


def test_timeline_and_diagnose_describe_the_sides_of_a_split_the_same_way() -> None:
    path = DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz"
    (problem,) = [each for each in diagnosed(path) if each["kind"] == "split"]
    sides = [side(each) for each in problem["sides"]]
    said = run("timeline", "--kind", "split", path).stdout
    assert all(each in problem["text"] and each in said for each in sides), (sides, problem["text"], said)
