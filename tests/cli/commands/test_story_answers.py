# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks what the cluster commands say about story.pcap.gz against what really happened.

That capture has eleven real nodes in the cluster "prod" and one in "staging". pcaps/README.md lists its faults. While
it was being recorded, the nodes' own reports and every fault that was injected were logged to story.jsonl.gz. That log
is the ``truth`` fixture, and doesn't depend on our engine. It calls a generation a *run*.
"""

import json
from collections import defaultdict
from functools import cache
from math import inf
from typing import NamedTuple

import pytest

from tests.support import PCAPS, commands
from tests.support.captures import STORY_PCAP
from tests.support.truth import NodeRun, read_truth

pytestmark = pytest.mark.long

GOSSIP_INTERVAL = 1.0
MAX_DELAY = 2 * GOSSIP_INTERVAL + 0.5
"""How many seconds a change may take to appear in the capture. A node sends it in one of its next two rounds."""

INITIAL_KEYS = 6
"""Each node in "prod" starts with this many keys, which use up its first versions but aren't logged as changes."""
MAX_VALUE_LENGTH = 65_000
"""A longer value doesn't fit in a datagram, and blocks all of its node's later changes."""
DELETE = 1
"""The ``op`` of a deletion in the log."""
DURING_PAUSE = 29
"""A time, in seconds from the start of the capture, at which searcher-0 has been paused for a while."""


# --- what the commands say ---


@cache
def story_output(*arguments):
    return commands.json_output_of(*arguments, STORY_PCAP)


def events(*kinds):
    return [event for event in story_output("timeline") if event["event"] in kinds]


def capture_start():
    return story_output("timeline")[0]["time"]


def prod_state(*options):
    (state,) = (state for state in story_output("state", *options) if state["cluster_id"] == "prod")
    return state


def run_of(row):
    return NodeRun(row["node_id"], row["generation_id"], row["gossip_advertise_addr"])


def outdated_replicas(state):
    """Return (observer, node) for each replica that is missing some of its node's versions."""
    latest_versions = {run_of(node): node["max_version"] for node in state["nodes"]}
    return {
        (observer["node_id"], replica["node_id"])
        for observer in state["observers"]
        for replica in observer["replicas"]
        if replica["max_version"] < latest_versions[run_of(replica)]
    }


# --- what really happened ---


class Pause(NamedTuple):
    node_id: str
    start: float
    end: float


@pytest.fixture(scope="module")
def truth():
    return read_truth(PCAPS / "story.jsonl.gz")


@pytest.fixture(scope="module")
def cluster_ids(truth):
    """The cluster ID of each run."""
    return {run: details["settings"]["cluster_id"] for run, details in truth.runs.items()}


@pytest.fixture(scope="module")
def final_views(truth):
    """What each node reported about its cluster at the end, keyed by its last run."""
    return {view.observer: view for view in truth.states}


@pytest.fixture(scope="module")
def writes(truth, cluster_ids):
    """The changes that got a new version. Setting a key to the value that it already has doesn't get one."""
    versions = {run: INITIAL_KEYS if cluster_id == "prod" else 0 for run, cluster_id in cluster_ids.items()}
    writes = []
    for change in truth.changes:
        if change.version > versions[change.run]:
            versions[change.run] = change.version
            writes.append(change)
    assert 80 < len(writes) < len(truth.changes)
    return writes


@pytest.fixture(scope="module")
def oversized_write(writes):
    (write,) = (write for write in writes if len(write.value) > MAX_VALUE_LENGTH)
    return write


@pytest.fixture(scope="module")
def gossiped_writes(writes, oversized_write, cluster_ids):
    """The writes that could reach other nodes. The node in "staging" has no peers."""
    blocked_from = {oversized_write.run: oversized_write.version}
    prod_writes = [write for write in writes if cluster_ids[write.run] == "prod"]
    return [write for write in prod_writes if write.version < blocked_from.get(write.run, inf)]


@pytest.fixture(scope="module")
def pauses(truth):
    starts = [action for action in truth.actions if action["ev"] == "pause"]
    ends = [action for action in truth.actions if action["ev"] == "wake"]
    assert len(starts) == 2
    return [Pause(start["run"].node_id, start["t"], end["t"]) for start, end in zip(starts, ends, strict=True)]


def last_runs(truth):
    by_node_id = {run.node_id: run for run in truth.runs}  # The runs are in the order in which they started.
    return set(by_node_id.values())


def surviving_observers(truth):
    """Return the observers in ``state`` that were still running at the end, and so have a final view."""
    observers = [observer for observer in prod_state()["observers"] if run_of(observer) in last_runs(truth)]
    assert len(observers) == 11
    return observers


# --- state ---


def test_state_lists_every_generation_in_its_cluster(cluster_ids):
    shown = {(run_of(node), state["cluster_id"]) for state in story_output("state") for node in state["nodes"]}
    assert shown == set(cluster_ids.items())


def test_state_marks_the_latest_generation_of_each_node_as_current(truth):
    nodes = [node for state in story_output("state") for node in state["nodes"]]
    assert {run_of(node) for node in nodes if node["run"] == "current"} == last_runs(truth)


def test_state_liveness_matches_what_each_node_reported(truth, final_views):
    for observer in surviving_observers(truth):
        view = final_views[run_of(observer)]
        assert {run_of(replica) for replica in observer["replicas"] if replica["alive"]} == view.live
        assert {run_of(replica) for replica in observer["replicas"] if replica["alive"] is False} == view.dead


def test_state_replica_versions_match_what_each_node_reported(truth, final_views):
    for observer in surviving_observers(truth):
        reported = {run: node.max_version for run, node in final_views[run_of(observer)].nodes.items()}
        assert {run_of(replica): replica["max_version"] for replica in observer["replicas"]} == reported


def test_state_readiness_is_correct_except_for_the_stuck_node_where_it_is_uncertain(
    truth, final_views, oversized_write
):
    shown = {
        run_of(node): node["key_values"]["readiness"] for node in prod_state()["nodes"] if node["run"] == "current"
    }
    assert shown.keys() == {run_of(observer) for observer in surviving_observers(truth)}
    assert not shown.pop(oversized_write.run)["certain"]
    for run, readiness in shown.items():
        reported = final_views[run].nodes[run].key_values["readiness"]
        assert readiness["certain"], run
        assert (readiness["value"], readiness["version"]) == (reported.value, reported.version), run


def test_state_heartbeats_and_rates_match_what_each_node_reported(truth, final_views):
    current_nodes = [node for node in prod_state()["nodes"] if node["run"] == "current"]
    assert len(current_nodes) == 11
    for node in current_nodes:
        run = run_of(node)
        reported = final_views[run].nodes[run].heartbeat
        max_lag = (
            2 * GOSSIP_INTERVAL * node["heartbeat_rate"] + 5
        )  # The node was asked a little after its last message.
        assert reported - max_lag <= node["heartbeat"] <= reported, run

        lifetime = final_views[run].asked - truth.runs[run]["started"]
        assert node["heartbeat_rate"] == pytest.approx((reported - 1) / lifetime, rel=0.1), run


def test_state_differences_shows_the_paused_observer_and_the_stuck_node(truth, pauses, oversized_write):
    (paused,) = (pause.node_id for pause in pauses if pause.start < capture_start() + DURING_PAUSE < pause.end)
    stuck = oversized_write.run.node_id
    node_ids = {observer["node_id"] for observer in surviving_observers(truth)}

    paused_is_behind_everyone = {(paused, node) for node in node_ids - {paused}}
    everyone_is_behind_stuck = {(observer, stuck) for observer in node_ids - {stuck}}
    differences = prod_state("--differences", "--at", f"+{DURING_PAUSE}")
    assert outdated_replicas(differences) == paused_is_behind_everyone | everyone_is_behind_stuck


def test_state_differences_lists_every_outdated_replica_and_few_others():
    outdated = outdated_replicas(prod_state("--at", f"+{DURING_PAUSE}"))
    observers = prod_state("--differences", "--at", f"+{DURING_PAUSE}")["observers"]
    listed = {(observer["node_id"], replica["node_id"]) for observer in observers for replica in observer["replicas"]}
    assert outdated <= listed
    assert len(listed - outdated) < 5  # These are up to date, but disagree with the majority about liveness.


# --- timeline ---


def test_timeline_json_events_of_one_kind_have_the_same_keys():
    required = {"time", "frame", "event", "cluster_id", "observer", "node_id", "generation_id"}
    optional = {"observer_generation_id", "until", "from_start"}
    key_sets = defaultdict(set)
    for event in story_output("timeline"):
        assert required <= event.keys()
        key_sets[event["event"]].add(frozenset(event.keys() - optional))
    assert len(key_sets) > 12
    assert {kind: keys for kind, keys in key_sets.items() if len(keys) > 1} == {}


def test_timeline_reports_the_restart_with_the_earlier_generation(truth):
    (before,) = truth.runs.keys() - last_runs(truth)
    (after,) = (run for run in last_runs(truth) if run.node_id == before.node_id)

    (event,) = events("restarted")
    assert (event["node_id"], event["generation_id"]) == (after.node_id, after.generation_id)
    assert event["earlier_generation_id"] == before.generation_id
    assert 0 <= event["time"] - truth.runs[after]["started"] < MAX_DELAY


def test_timeline_propagation_times_are_consistent_with_the_real_writes(writes):
    write_times = {(write.run.node_id, write.run.generation_id, write.version): write.time for write in writes}
    frames_with_deaths = {event["frame"] for event in events("dead")}
    checked = 0
    for event in events("propagated"):
        write_time = write_times.get((event["node_id"], event["generation_id"], event["version"]))
        if write_time is None:  # one of the initial keys
            continue
        real_seconds = event["time"] - write_time
        assert event["seconds"] <= real_seconds, event
        # If only a dying node is missing a change, the event has to wait until that node is declared dead.
        if event["frame"] not in frames_with_deaths:
            assert real_seconds <= event["seconds"] + MAX_DELAY, event
        checked += 1
    assert checked > 30


def test_timeline_reports_the_node_with_an_oversized_value_as_stuck(final_views, oversized_write):
    stuck_run = oversized_write.run
    peer_views = [view for run, view in final_views.items() if run != stuck_run and stuck_run in view.nodes]
    last_delivered_version = max(view.nodes[stuck_run].max_version for view in peer_views)
    assert last_delivered_version == oversized_write.version - 1

    size_events = events("stuck", "oversized-answer", "digest-near-limit")
    assert {(event["event"], event["node_id"]) for event in size_events} == {("stuck", stuck_run.node_id)}
    assert size_events[0]["from_version_excluded"] == last_delivered_version


def test_timeline_period_lists_the_changes_made_in_it(gossiped_writes):
    since, until = 20, 26

    def written_between(start, end):
        return {
            (write.run.node_id, write.key, write.value, write.version)
            for write in gossiped_writes
            if start <= write.time - capture_start() <= end
        }

    changes = story_output("timeline", "--kind", "changed,deleted", "--since", f"+{since}", "--until", f"+{until}")
    shown = {(event["node_id"], event["key"], event["value"], event["version"]) for event in changes}
    assert len(shown) > 10
    # A change appears up to MAX_DELAY after it was made, so those near either end may be inside or outside.
    assert written_between(since, until - MAX_DELAY) <= shown <= written_between(since - MAX_DELAY, until)


def test_timeline_reports_every_deletion_that_was_gossiped(writes, gossiped_writes):
    shown = {(event["node_id"], event["key"], event["version"]) for event in events("deleted")}
    assert shown == {(write.run.node_id, write.key, write.version) for write in gossiped_writes if write.op == DELETE}

    hidden_deletions = [write for write in writes if write.op == DELETE and write not in gossiped_writes]
    assert {write.run.node_id for write in hidden_deletions} == {"janitor-0", "staging-searcher-0"}


def test_timeline_reports_each_pause_as_silent_with_its_duration(pauses):
    # On waking, a paused node considers its peers dead. That is the event in which the *observer* was silent.
    wake_ups = [event for event in events("silent") if event["silent"] == "observer"]
    assert [event["node_id"] for event in wake_ups] == [pause.node_id for pause in pauses]
    for event, pause in zip(wake_ups, pauses, strict=True):
        assert event["time"] == pytest.approx(pause.end, abs=MAX_DELAY)
        assert event["seconds"] == pytest.approx(pause.end - pause.start, abs=MAX_DELAY)


def test_timeline_reports_bad_cluster_for_the_node_from_another_cluster(truth, cluster_ids):
    (outsider,) = (run for run, cluster_id in cluster_ids.items() if cluster_id == "staging")
    rejections = events("bad-cluster")
    rejected = {(event["node_id"], event["generation_id"]) for event in rejections}
    assert rejected == {(outsider.node_id, outsider.generation_id)}
    assert {event["to"] for event in rejections} == set(truth.runs[outsider]["settings"]["seeds"])
    assert {event["other_cluster"] for event in rejections} == {"prod"}


def test_timeline_reports_a_node_with_lost_messages_as_dead_but_not_silent(truth):
    (cut,) = (action for action in truth.actions if action["ev"] == "cut")
    (mend,) = (action for action in truth.actions if action["ev"] == "mend")
    node = cut["run"]

    def during_outage(kind):
        return [event for event in events(kind) if cut["t"] + 0.1 < event["time"] < mend["t"]]

    lost_messages = [event for event in during_outage("not-read") if event["source"] == node.gossip_advertise_addr]
    assert len(lost_messages) > 50
    considered_dead_by = {event["observer"] for event in during_outage("dead") if event["node_id"] == node.node_id}
    assert len(considered_dead_by) >= 8
    assert [event for event in during_outage("silent") if event["node_id"] == node.node_id] == []


# --- diagnose ---


def test_diagnose_reports_every_node_that_had_a_fault(truth, cluster_ids, oversized_write):
    faulty = {action["run"].node_id for action in truth.actions if action["ev"] in ("pause", "cut", "kill")}
    faulty |= {run.node_id for run, cluster_id in cluster_ids.items() if cluster_id != "prod"}
    faulty.add(oversized_write.run.node_id)

    result = commands.run("diagnose", "--json", STORY_PCAP)
    assert result.returncode == 3
    assert faulty <= {node_id for line in result.stdout.splitlines() for node_id in json.loads(line)["nodes"]}


# --- follow ---


def test_follow_shows_each_readiness_change_arriving_within_two_rounds_or_after_a_pause(writes, pauses):
    _initial_value, *steps = story_output("follow", "readiness", "--node", "indexer-1")
    changes = [write for write in writes if (write.run.node_id, write.key) == ("indexer-1", "readiness")]
    assert [(step["version"], step["value"]) for step in steps] == [(write.version, write.value) for write in changes]

    for step, change in zip(steps, changes, strict=True):
        assert 0 <= step["time"] - change.time < MAX_DELAY
        paused_until = {pause.node_id: pause.end for pause in pauses if pause.start < change.time < pause.end}
        for observer in step["observers"]:
            if observer["node_id"] in paused_until:
                assert observer["time"] >= paused_until[observer["node_id"]], observer
            else:
                assert 0 <= observer["seconds"] <= 2 * GOSSIP_INTERVAL, observer
