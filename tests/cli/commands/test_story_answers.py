# SPDX-License-Identifier: GPL-2.0-or-later
"""The eleven questions: the pages show what the commands print now, and each answer is the truth of the story.

The truth is what the nodes of the story said of themselves and what was done to them (pcaps/story.jsonl.gz), not what
the engine says.
"""

from __future__ import annotations

import json
from collections import defaultdict
from functools import cache
from typing import Any, NamedTuple

import pytest

from tests.support import PCAPS
from tests.support.captures import STORY_PCAP
from tests.support.commands import run
from tests.support.truth import Change, NodeRun, Truth, View, read_truth
from tools import examples as questions

pytestmark = pytest.mark.long  # each answer is a run of a command on the whole story

TRUTH = read_truth(PCAPS / "story.jsonl.gz")
INTERVAL = 1.0
"""Seconds between the rounds of the story's nodes: what a node changes is seen in its next round, or the one after."""
LATE = 2 * INTERVAL + 0.5
UNSENDABLE = 65_000


BLOCKS = [block for page in questions.PAGES for block in questions.blocks(page.read_text("utf-8"))]


@pytest.mark.parametrize("block", BLOCKS, ids=lambda block: block.splitlines()[1][2:70])
def test_documented_output_matches_what_the_command_prints(block: str) -> None:
    assert questions.renewed(block) == block, "run python -m tools.regenerate"


def test_docs_contain_command_blocks_to_check() -> None:
    assert len(BLOCKS) > 3


def test_renewed_replaces_outdated_output_but_never_runs_probe() -> None:
    command = f"scapy-chitchat timeline --kind restarted {questions.STORY}"
    page = f"```\n$ {command}\nnobody\n```\n```\n$ scapy-chitchat probe 127.0.0.1\nas it is\n```\n"
    after = questions.renewed(page)
    assert "nobody" not in after
    assert "searcher-1" in after
    assert "as it is" in after


# --- what the commands say, and what the truth says ---


@cache
def said(*arguments: str) -> list[dict[str, Any]]:
    done = run(*arguments, "--json", STORY_PCAP)
    assert (done.returncode, done.stderr) == (0, "")
    return [json.loads(line) for line in done.stdout.splitlines()]


def prod() -> dict[str, Any]:
    (found,) = said("state", "--cluster", "prod")
    return found


def run_of(entry: dict[str, Any]) -> NodeRun:
    return NodeRun(entry["node_id"], entry["generation_id"], entry["gossip_advertise_addr"])


def cluster_of(run: NodeRun) -> str:
    name: str = TRUTH.runs[run]["settings"]["cluster_id"]
    return name


def latest(truth: Truth) -> dict[str, NodeRun]:
    return {run.node_id: run for run in truth.runs}  # in order of their start


def last_view(run: NodeRun) -> View:
    (found,) = (view for view in TRUTH.states if view.observer == run)
    return found


class Write(NamedTuple):
    time: float
    run: NodeRun
    op: int
    key: str
    value: str
    version: int


def writes() -> list[Write]:
    """The changes that took a version: one that sets what is there already takes none."""
    known: dict[NodeRun, int] = defaultdict(int)
    for each_run, details in TRUTH.runs.items():
        known[each_run] = len(STARTED) if cluster_of(each_run) == "prod" else 0
        assert details["started"]
    taken = []
    for change in TRUTH.changes:
        assert change.version is not None
        if change.version > known[change.run]:
            known[change.run] = change.version
            taken.append(Write(change.time, change.run, change.op, change.key, change.value, change.version))
    return taken


STARTED = ("availability_zone", "enabled_services", "grpc_advertise_addr", "indexing_cpu_capacity", "ingester.status",
           "readiness")  # fmt: skip
"""The keys that a node of the story starts with: versions 1 to 6."""


def unsendable() -> dict[NodeRun, int]:
    """The runs that wrote a value that fits no datagram, and at which version."""
    return {write.run: write.version for write in writes() if len(write.value) > UNSENDABLE}


def told(write: Write) -> bool:
    """Whether anybody could be told of a change: it is not behind one that fits no datagram, nor of the stranger."""
    return cluster_of(write.run) == "prod" and write.version < unsendable().get(write.run, 2**64)


def pauses() -> list[tuple[NodeRun, float, float]]:
    found, since = [], {}
    for deed in TRUTH.actions:
        if deed["ev"] == "pause":
            since[deed["run"]] = deed["t"]
        elif deed["ev"] == "wake":
            found.append((deed["run"], since.pop(deed["run"]), deed["t"]))
    return found


# --- the answers ---


def test_state_lists_every_generation_in_its_cluster() -> None:
    shown = {(state["cluster_id"], run_of(node)) for state in said("state") for node in state["nodes"]}
    assert shown == {(cluster_of(run), run) for run in TRUTH.runs}


def test_state_liveness_matches_what_each_node_reported() -> None:
    for observer in prod()["observers"]:
        if latest(TRUTH)[observer["node_id"]] != run_of(observer):
            continue
        view = last_view(run_of(observer))
        assert {run_of(replica) for replica in observer["replicas"] if replica["alive"]} == view.live
        assert {run_of(replica) for replica in observer["replicas"] if replica["alive"] is False} == view.dead


def test_state_marks_the_latest_generation_of_each_node_as_current() -> None:
    current = {run_of(node) for state in said("state") for node in state["nodes"] if node["run"] == "current"}
    assert current == set(latest(TRUTH).values())


def test_timeline_reports_each_restart_with_the_earlier_generation() -> None:
    restarts = [run for run in TRUTH.runs if run != next(other for other in TRUTH.runs if other.node_id == run.node_id)]
    events = said("timeline", "--kind", "restarted")
    assert [(event["node_id"], event["generation_id"]) for event in events] == [run[:2] for run in restarts]
    for event, restarted in zip(events, restarts, strict=True):
        before = next(run for run in TRUTH.runs if run.node_id == restarted.node_id)
        assert event["earlier_generation_id"] == before.generation_id
        assert 0 <= event["time"] - TRUTH.runs[restarted]["started"] < LATE


def test_state_differences_shows_the_paused_observer_and_the_stuck_node() -> None:
    at = said("timeline")[0]["time"] + 29
    (state,) = said("state", "--cluster", "prod", "--differences", "--at", "+29")
    lacking: dict[str, set[str]] = defaultdict(set)
    has = {run_of(node): node["max_version"] for node in state["nodes"]}
    for observer in state["observers"]:
        for replica in observer["replicas"]:
            if replica["max_version"] < has[run_of(replica)]:
                lacking[observer["node_id"]].add(replica["node_id"])
    paused = {run.node_id for run, since, to in pauses() if since < at < to}
    stuck = {run.node_id for run in unsendable()}
    everybody = {node for node, run in latest(TRUTH).items() if cluster_of(run) == "prod"}
    assert {name for name, subjects in lacking.items() if subjects - stuck} == paused
    assert {name for name, subjects in lacking.items() if subjects & stuck} == everybody - stuck
    assert all(lacking[name] == everybody - {name} for name in paused)


def test_state_replica_versions_match_what_each_node_reported() -> None:
    shown, true = {}, {}
    for observer in prod()["observers"]:
        if latest(TRUTH)[observer["node_id"]] == run_of(observer):
            shown.update(
                {(run_of(observer), run_of(replica)): replica["max_version"] for replica in observer["replicas"]}
            )
            true.update(
                {(run_of(observer), run): held.max_version for run, held in last_view(run_of(observer)).nodes.items()}
            )
    assert len(shown) > 100
    assert shown == true


def test_timeline_propagation_times_are_consistent_with_the_real_writes() -> None:
    written = {(*write.run[:2], write.version): write.time for write in writes()}
    events = said("timeline", "--kind", "propagated")
    timed = [(event, written.get((event["node_id"], event["generation_id"], event["version"]))) for event in events]
    assert sum(since is not None for _, since in timed) > 30, "the others are of the keys of the start"
    deaths = {event["frame"] for event in said("timeline", "--kind", "dead")}
    for event, since in timed:
        if since is not None:
            assert event["seconds"] <= event["time"] - since, event
            # what only a dead node lacked is known to be everywhere when it is called dead
            assert event["time"] - since <= event["seconds"] + LATE or event["frame"] in deaths, event


def test_follow_shows_each_readiness_change_reaching_every_running_node() -> None:
    steps = said("follow", "readiness", "--node", "indexer-1")
    changes = [write for write in writes() if write.run.node_id == "indexer-1" and write.key == "readiness"]
    assert [(step["version"], step["value"]) for step in steps[1:]] == [
        (write.version, write.value) for write in changes
    ]
    for step, change in zip(steps[1:], changes, strict=True):
        assert 0 <= step["time"] - change.time < LATE
        asleep = {run.node_id: to for run, since, to in pauses() if since < change.time < to}
        for observer in step["observers"]:
            if observer["node_id"] in asleep:
                assert observer["time"] >= asleep[observer["node_id"]]
            else:
                assert 0 <= observer["seconds"] <= 2 * INTERVAL


def test_timeline_reports_the_node_with_an_oversized_value_as_stuck() -> None:
    events = said("timeline", "--kind", "stuck,oversized-answer,digest-near-limit")
    assert {(event["event"], event["node_id"]) for event in events} == {("stuck", run.node_id) for run in unsendable()}
    ((run, version),) = unsendable().items()
    assert events[0]["from_version_excluded"] == version - 1
    others = [view.nodes[run].max_version for view in TRUTH.states if run in view.nodes and view.observer != run]
    assert others
    assert max(others) == version - 1


def test_state_key_shows_the_real_readiness_of_every_node() -> None:
    (state,) = said("state", "--key", "readiness")
    shown = {run_of(node): node["key_values"]["readiness"] for node in state["nodes"] if node["run"] == "current"}
    true = {view.observer: view.nodes[view.observer].key_values["readiness"] for view in TRUTH.states
            if cluster_of(view.observer) == "prod"}  # fmt: skip
    assert shown.keys() == true.keys()
    certain = {run: value for run, value in shown.items() if value["certain"]}
    assert {run: (value["value"], value["version"]) for run, value in certain.items()} == {
        run: (true[run].value, true[run].version) for run in certain
    }
    assert shown.keys() - certain.keys() == unsendable().keys()


def test_timeline_period_lists_the_changes_made_in_it() -> None:
    first = said("timeline")[0]["time"]
    events = said("timeline", "--kind", "changed,deleted", "--from", "+20", "--to", "+26")
    shown = {(event["node_id"], event["key"], event["value"], event["version"]) for event in events}
    true = {
        (write.run.node_id, write.key, write.value, write.version): write.time - first
        for write in writes()
        if told(write)
    }
    assert shown <= true.keys()
    assert len(shown) > 10
    assert {what for what, time in true.items() if 20 <= time < 26 - LATE} <= shown
    assert {what for what in shown if not 20 - LATE <= true[what] <= 26} == set()


def test_timeline_reports_every_deletion_that_was_gossiped() -> None:
    shown = {(event["node_id"], event["key"], event["version"]) for event in said("timeline", "--kind", "deleted")}
    deleted = [write for write in writes() if write.op == 1]
    assert shown == {(write.run.node_id, write.key, write.version) for write in deleted if told(write)}
    assert {write.run.node_id for write in deleted if not told(write)} == {"janitor-0", "staging-searcher-0"}


def test_state_heartbeats_and_rates_match_what_each_node_reported() -> None:
    for node in prod()["nodes"]:
        if node["run"] == "earlier":
            continue
        view = last_view(run_of(node))
        true = view.nodes[view.observer].heartbeat
        assert true - 2 * node["heartbeat_rate"] * INTERVAL - 5 <= node["heartbeat"] <= true
        whole = (true - 1) / (view.asked - TRUTH.runs[view.observer]["started"])
        assert node["heartbeat_rate"] == pytest.approx(whole, rel=0.1)


def test_timeline_reports_each_pause_as_silent_with_its_duration() -> None:
    events = [event for event in said("timeline", "--kind", "silent") if event["silent"] == "observer"]
    assert [event["node_id"] for event in events] == [run.node_id for run, _, _ in pauses()]
    for event, (_, since, to) in zip(events, pauses(), strict=True):
        assert abs(event["time"] - to) < LATE
        assert abs(event["seconds"] - (to - since)) < LATE


def test_timeline_reports_bad_cluster_for_the_node_from_another_cluster() -> None:
    events = said("timeline", "--kind", "bad-cluster")
    strangers = {run for run in TRUTH.runs if cluster_of(run) == "staging"}
    assert {(event["node_id"], event["generation_id"]) for event in events} == {run[:2] for run in strangers}
    (stranger,) = strangers
    assert {event["to"] for event in events} == set(TRUTH.runs[stranger]["settings"]["seeds"])
    assert {event["other_cluster"] for event in events} == {"prod"}


def test_timeline_reports_a_node_with_lost_messages_as_dead_but_not_silent() -> None:
    """Who was cut off is called dead by others, and nothing that it sent was read by them."""
    cut, mend = (next(deed for deed in TRUTH.actions if deed["ev"] == what) for what in ("cut", "mend"))
    address = cut["run"].gossip_advertise_addr
    inside = [event for event in said("timeline") if cut["t"] + 0.1 < event["time"] < mend["t"]]
    unread = [event for event in inside if event["event"] == "not-read" and event["source"] == address]
    assert len(unread) > 50
    deaths = {
        event["observer"] for event in inside if event["event"] == "dead" and event["node_id"] == cut["run"].node_id
    }
    assert len(deaths) >= 8
    assert not [event for event in inside if event["event"] == "silent" and event["node_id"] == cut["run"].node_id]


def test_story_contains_writes_two_pauses_and_one_oversized_value() -> None:
    changes: list[Change] = TRUTH.changes
    assert len(changes) > len(writes()) > 80
    assert len(pauses()) == 2
    assert len(unsendable()) == 1
