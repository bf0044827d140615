# SPDX-License-Identifier: GPL-2.0-or-later
"""A fault that is over stays in the diagnosis, with a severity that depends on how long it lasted.

The captures were recorded from real nodes, and those named quickwit-* from Quickwit itself.
"""

import pickle
from collections import Counter
from dataclasses import replace
from typing import NamedTuple

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.util.units import SECOND
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP
from tests.support.diagnosing import METASTORE, GossipingCluster, copy_period, diagnose_capture, diagnose_text
from tests.support.scripted_messages import A, B, C

EPISODES = DIAGNOSIS_CAPTURES / "episodes"


# --- real captures ---


class Outage(NamedTuple):
    kind: str
    node: str
    """One of the affected nodes."""
    seconds: tuple[int, int]
    """When it began and ended, counted from the start of the capture."""
    phrase: str


PAST_OUTAGES = {
    "quickwit-metastore-away": Outage("restarted", "quickwit-metastore-0", (29, 154), "3 nodes became NOT_READY"),
    "hung-until-liveness-kill-node": Outage("restarted", "quickwit-indexer-1", (36, 77), "after 41.1 s of silence"),
    "own-vm-unplugged-node": Outage("unreachable", "qw-search-a", (35, 85), "qw-search-a did not hear"),
    "switch-reboot-node": Outage("unreachable", "qw-search-a", (35, 75), "qw-search-a did not hear"),
    "switch-reboot": Outage("split", "qw-meta", (35, 75), "and then healed"),
    "postgres-failover-node": Outage("not-ready", "quickwit-searcher-0", (35, 104), "for about 60 s to 61 s"),
    "readiness-flaps": Outage("not-ready", "quickwit-searcher-1", (35, 105), "This happened 4 times"),
    "duplicate-ip": Outage("bad-address", "quickwit-searcher-2", (41, 85), "both advertised"),
    "shard-list-too-large": Outage("stuck", "quickwit-indexer-0", (35, 88), "This lasted about 54 s"),
    "policy-late-for-new-pod": Outage("alone", "quickwit-searcher-2", (35, 85), "was alone"),
}


def without_notes(problems):
    return [problem for problem in problems if problem.severity != "note"]


LONG_CASES = {"hung-until-liveness-kill-node", "own-vm-unplugged-node", "readiness-flaps"}
"""These captures take a while, and reach no code that the others don't."""


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.long) if name in LONG_CASES else name for name in PAST_OUTAGES]
)
def test_outage_that_is_over_is_one_warning_with_its_start_and_end(name):
    expected = PAST_OUTAGES[name]
    start, problems = diagnose_capture(EPISODES / f"{name}.pcap.xz")
    (problem,) = without_notes(problems)
    assert (problem.severity, problem.kind) == ("warning", expected.kind)
    assert expected.node in problem.nodes
    assert expected.phrase in problem.text
    seconds = (problem.since - start) / SECOND, (problem.until - start) / SECOND
    assert seconds == pytest.approx(expected.seconds, abs=3)


def test_dead_node_dropped_from_the_digests_is_reported_unless_with_dropped_is_off():
    """The metrics turn ``with_dropped`` off, so that an alert ends once the cluster has forgotten the node."""
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(read_messages(EPISODES / "quickwit-crash-in-a-long-capture.pcap.xz")):
        diagnosis.see(event)
    (problem,) = diagnosis.problems()
    assert (problem.severity, problem.kind, problem.nodes) == ("problem", "dead", ["quickwit-searcher-1"])
    assert problem.until is None
    assert diagnosis.problems(with_dropped=False) == []


def test_normal_rolling_restart_is_a_note_that_gives_the_downtime():
    _, (problem,) = diagnose_capture(EPISODES / "quickwit-calm-rolling-restart.pcap.xz")
    assert problem.severity == "note"
    assert "to 16.8 s of silence." in problem.text


def test_node_that_all_peers_consider_dead_is_gone_before_ten_slow_rounds_pass(tmp_path):
    capture = EPISODES / "dead-for-all-peers-at-slow-rounds.pcap.xz"
    exit_code, output = diagnose_text(copy_period(capture, tmp_path / "a.pcapng", "--until", "+105"))
    assert "n4 (127.0.0.1:7284) has been gone" in output
    assert exit_code == 3


CAPTURES_TO_POLL = [*sorted(DIAGNOSIS_CAPTURES.rglob("*.pcap*")), *sorted(PCAPS.glob("quickwit-*")), STORY_PCAP]


@pytest.mark.long
@pytest.mark.parametrize("path", CAPTURES_TO_POLL, ids=lambda path: path.name)
def test_polling_keeps_30_second_warnings_and_does_not_change_the_result(path):
    """Live commands call ``problems`` while messages are still arriving. This does so every five seconds."""
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    times_reported = Counter()

    def messages_with_polling():
        next_poll = 0
        for message in read_messages(path):
            if message.nanoseconds >= next_poll:
                next_poll = message.nanoseconds + 5 * SECOND
                warnings = without_notes(diagnosis.problems())
                times_reported.update({(problem.kind, node) for problem in warnings for node in problem.nodes})
            yield message

    for event in cluster.events(messages_with_polling()):
        diagnosis.see(event)

    reported_for_30_seconds = {node for (_, node), polls in times_reported.items() if polls >= 6}
    reported_at_the_end = {node for problem in without_notes(diagnosis.problems()) for node in problem.nodes}
    assert reported_for_30_seconds <= reported_at_the_end
    _, without_polling = diagnose_capture(path)
    assert diagnosis.problems() == without_polling


# --- scripted clusters ---


class MonitoredCluster(GossipingCluster):
    """A cluster whose diagnosis gets each event as it happens, which it needs in order to remember past faults."""

    def __init__(self, *nodes):
        super().__init__(*nodes)
        self.diagnosis = Diagnosis(self.cluster)
        self._events_seen = 0

    def run(self, seconds):
        super().run(seconds, each_round=self._pass_on_events)

    def _pass_on_events(self):
        for event in self.events[self._events_seen :]:
            self.diagnosis.see(event)
        self._events_seen = len(self.events)

    def problems(self):
        return self.diagnosis.problems()

    def make_unready(self, node, *, seconds):
        self.set(node, "readiness", "NOT_READY")
        self.run(seconds)
        self.set(node, "readiness", "READY")

    def restart(self, node, *, downtime):
        """Stop a node, start it again after ``downtime`` seconds, and return its new generation."""
        self.live.remove(node)
        self.run(seconds=downtime)
        restarted = replace(node, generation=node.generation + 1)
        self.add(restarted)
        self.run(seconds=20)
        return restarted


@pytest.mark.parametrize(
    ("durations", "severity"),
    [([10], "note"), ([10, 10], "note"), ([12, 12, 12], "warning"), ([35], "warning")],
    ids=str,
)
def test_not_ready_spells_become_a_warning_once_they_add_up_to_30_seconds(durations, severity):
    gossip = MonitoredCluster(A, B, C)
    gossip.run(seconds=3)
    gossip.set(C, "readiness", "READY")
    for seconds in durations:
        gossip.run(seconds=20)
        gossip.make_unready(C, seconds=seconds)
    gossip.run(seconds=60)
    (problem,) = gossip.problems()
    assert (problem.severity, problem.nodes) == (severity, [C.node_id])
    assert problem.until is not None


@pytest.mark.parametrize(
    ("downtimes", "severity"), [([25], "note"), ([35], "warning"), ([11, 11], "note"), ([16, 16], "warning")], ids=str
)
def test_restarts_become_a_warning_once_the_downtime_adds_up_to_30_seconds(downtimes, severity):
    gossip = MonitoredCluster(A, B, C)
    gossip.run(seconds=20)
    node = C
    for downtime in downtimes:
        node = gossip.restart(node, downtime=downtime)
    assert {(problem.severity, problem.kind) for problem in gossip.problems()} == {(severity, "restarted")}


def test_node_that_stays_not_ready_after_the_metastore_returns_gets_its_own_entry():
    gossip = MonitoredCluster(A, B, METASTORE)
    gossip.run(seconds=20)
    gossip.live.remove(METASTORE)
    gossip.run(seconds=30)
    gossip.set(A, "readiness", "NOT_READY")
    gossip.live.append(METASTORE)
    gossip.run(seconds=90)
    assert gossip.problem_summaries() == [
        ("problem", "not-ready", [A.node_id]),
        ("warning", "paused", [METASTORE.node_id]),
    ]


def test_node_that_becomes_ready_is_reported_as_not_ready_until_then():
    """A key is only sent when its value changes, so the node can't have been READY before."""
    gossip = MonitoredCluster(A, B, C)
    gossip.versions[C] = 6  # keys that were set before the capture
    gossip.run(seconds=40)
    gossip.set(C, "readiness", "READY")
    gossip.run(seconds=20)
    assert gossip.problem_summaries() == [("warning", "not-ready", [C.node_id])]


def test_gap_in_the_capture_is_not_reported_as_an_outage():
    gossip = MonitoredCluster(A, B, C)
    gossip.run(seconds=20)
    gossip.wait(100_000)
    for node in gossip.live:
        gossip.heartbeats[node] += 400  # the nodes kept running for those 100 s
    gossip.run(seconds=20)
    assert gossip.problem_summaries() == []
    assert len(gossip.cluster.reach()["c"].gaps) == 1


def test_duplicate_node_that_stops_is_a_past_same_name_rather_than_an_outage():
    duplicate = replace(C, number=4, name=C.node_id, generation=2)
    gossip = MonitoredCluster(A, B, C, duplicate)
    gossip.run(seconds=40)
    gossip.live.remove(duplicate)
    gossip.run(seconds=40)
    assert gossip.problem_summaries() == [("warning", "same-name", [C.node_id])]


def test_forget_keeps_the_log_of_past_episodes_from_growing():
    gossip = MonitoredCluster(A, B, C)
    sizes = []
    for _ in range(12):
        gossip.run(seconds=5)
        gossip.make_unready(C, seconds=5)
        gossip.diagnosis.forget(before=gossip.events[-1].time - 30 * SECOND)
        sizes.append(len(pickle.dumps(gossip.diagnosis._logs)))
    first_half, second_half = sizes[:6], sizes[6:]
    assert max(first_half) > sizes[0]  # episodes are being logged
    assert max(second_half) <= max(first_half)
