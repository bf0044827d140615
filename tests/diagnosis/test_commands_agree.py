# SPDX-License-Identifier: GPL-2.0-or-later
"""``diagnose``, ``report``, ``watch``, ``state`` and ``timeline`` describe the same problems and nodes consistently."""

import html
import json
import re
from functools import cache
from itertools import compress
from typing import NamedTuple

import pytest

from scapy_chitchat.analysis.formatting.nodes import key_count
from scapy_chitchat.analysis.formatting.views import without_overdue_verdicts
from scapy_chitchat.cli.commands.state import StateOptions, StateTables
from scapy_chitchat.diagnosis.problem import side
from scapy_chitchat.report.texts import member_rows
from scapy_chitchat.util import shell
from scapy_chitchat.util.times import Clock
from scapy_chitchat.watch.screens import header
from scapy_chitchat.watch.style.names import NodeNames
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, FIVE_NODES_PCAP, STORY_PCAP
from tests.support.commands import run
from tests.support.diagnosing import diagnose_json
from tests.support.engine_runs import cached_engine_run
from tests.support.watching import last_watch_snapshot, member_table, problems_in

SPLIT_PCAP = DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz"

each_capture = pytest.mark.parametrize(
    "path",
    [
        SPLIT_PCAP,
        PCAPS / "v0-bad-cluster.pcap",
        pytest.param(DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz", marks=pytest.mark.long),
        pytest.param(STORY_PCAP, marks=pytest.mark.long),
        pytest.param(FIVE_NODES_PCAP, marks=pytest.mark.long),
    ],
    ids=lambda path: path.name,
)


# --- report ---


class ReportItem(NamedTuple):
    """A problem in the summary of the HTML report."""

    severity: str
    text: str
    evidence: str
    command: str


REPORT_ITEM = re.compile(r'<li class="(\w+)"><b>\w+</b> (.*?)</span>\s*<details>(.*?)<code>(.*?)</code>', re.DOTALL)


def report_items(path):
    page = run("report", path, "-o", "-").stdout
    _, cluster_sections = page.split('<section class="cluster"', 1)
    return [ReportItem(*map(html.unescape, groups)) for groups in REPORT_ITEM.findall(cluster_sections)]


@each_capture
def test_report_lists_the_same_problems_as_diagnose(path):
    problems, items = diagnose_json(path), report_items(path)
    assert len(items) == len(problems)
    for problem in problems:
        command = problem["next"].replace(shell.join([str(path)]), path.name)  # the report leaves out the folder
        (item,) = [item for item in items if item.text.startswith(problem["text"]) and item.command == command]
        assert item.severity == problem["severity"]
        assert [line for line in problem["evidence"] if line not in item.evidence] == []

        _, _, period = item.text.rpartition("(")
        if problem["until"] is None:
            assert " to " not in period
        else:
            assert " to " in period


# --- watch ---

watch_snapshot = cache(last_watch_snapshot)


def ongoing_problems(snapshot, state):
    problems = problems_in(snapshot)
    return [problem for problem in problems if problem.cluster_id == state.cluster_id and not problem.until]


@each_capture
def test_watch_finds_the_same_problems_as_diagnose(path):
    def without_command(problem):
        return {**problem, "next": ""}

    watched = [without_command(json.loads(problem.as_json())) for problem in problems_in(watch_snapshot(path))]
    assert watched == [without_command(problem) for problem in diagnose_json(path)]


@each_capture
def test_watch_headline_has_the_ongoing_problems_in_the_words_of_diagnose(path):
    snapshot = watch_snapshot(path)
    for state in snapshot.states:
        expected = [
            f"{problem['severity']:<9}{problem['text']}"
            for problem in diagnose_json(path)
            if problem["cluster_id"] == state.cluster_id and problem["until"] is None
        ]
        # The screen is large enough that nothing gets wrapped or left out.
        headline = header.problem_lines(ongoing_problems(snapshot, state), NodeNames(), width=1000, max_lines=100)
        assert [line.plain for line in headline] == expected


def affected_nodes(problem):
    """Return the nodes that a problem is about. In a split, these are the nodes outside the largest side."""
    if not problem.sides:
        return problem.nodes
    return [name for side in problem.sides[1:] for name in side]


@each_capture
def test_watch_lists_the_members_with_problems_first(path):
    snapshot = watch_snapshot(path)
    for cluster in snapshot.clusters:
        problems = [problem for problem in ongoing_problems(snapshot, cluster.state) if problem.severity != "note"]
        affected = {name for problem in problems for name in affected_nodes(problem)}
        names = [member["node"] for member in member_table(cluster)]
        flagged = [node_id for node_id in dict.fromkeys(names) if cluster.members.status_of(node_id).is_trouble]
        assert affected & set(names) <= set(flagged)
        assert flagged == names[: len(flagged)]


# --- the tables of nodes ---


@pytest.fixture(scope="module")
def unsteady_state():
    """The final state of a cluster whose nodes have stalled, restarted and deleted keys."""
    (state,) = cached_engine_run(DIAGNOSIS_CAPTURES / "unsteady.pcap.xz").cluster.at()
    return without_overdue_verdicts(state, threshold=8)


def test_state_watch_and_report_show_the_same_figures_for_each_node(unsteady_state):
    tables = StateTables(unsteady_state, unsteady_state, None, StateOptions(), Clock("start", 0))
    in_state = []
    for node in unsteady_state.nodes:
        row = tables._node_row(node)
        in_state.append((node.node_id, row["considered alive by"], row["versions behind"], row["phi"], key_count(node)))

    (cluster,) = watch_snapshot(DIAGNOSIS_CAPTURES / "unsteady.pcap.xz").clusters
    headings = "node", "seen alive by", "behind", "phi", "keys"
    in_watch = [tuple(member[heading] for heading in headings) for member in member_table(cluster)]

    rows = member_rows(unsteady_state, cluster.members, unsteady_state.time, "utc")
    in_report = [(row.node_id, row.alive, row.lag, row.phi, row.keys) for row in rows]
    assert sorted(in_watch) == sorted(in_state)
    # The report leaves out earlier generations.
    is_current = [node.run == "current" for node in unsteady_state.nodes]
    assert sorted(in_report) == sorted(compress(in_state, is_current))


def test_key_count_leaves_out_deleted_keys(unsteady_state):
    (node,) = [node for node in unsteady_state.nodes if node.node_id == "control-plane-0"]
    assert len(node.key_values) == 18  # including four tombstones
    assert key_count(node) == "14"


# --- timeline ---


def test_timeline_and_diagnose_describe_the_sides_of_a_split_the_same_way():
    (problem,) = [problem for problem in diagnose_json(SPLIT_PCAP) if problem["kind"] == "split"]
    timeline = run("timeline", "--kind", "split", SPLIT_PCAP).stdout
    for node_ids in problem["sides"]:
        assert side(node_ids) in problem["text"]
        assert side(node_ids) in timeline
