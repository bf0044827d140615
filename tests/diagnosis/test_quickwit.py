# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the rules that rely on Quickwit's behaviour, such as its readiness key, its metastore and its pod names.

Most tests script a cluster whose nodes gossip once a second. The last ones use captures of Quickwit itself.
"""

import pytest

from scapy_chitchat.util.units import SECOND
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.commands import run
from tests.support.diagnosing import METASTORE, GossipingCluster, diagnose_capture
from tests.support.scripted_messages import START, A, B, C, ScriptedNode, Section, kv

FORMER_MEMBER = ScriptedNode(4)
STRANGER = ScriptedNode(9)
"""An address that no digest lists, such as a seed's."""
LAST_HEARTBEAT = 7
"""The heartbeat with which the digests still list a node that stopped before the capture. Any value above 0 will do."""


def stop(gossip, node):
    """Stop a node, and let the others gossip for long enough that it counts as gone."""
    gossip.live.remove(node)
    gossip.run(seconds=20)


# --- nodes that stop ---


def test_problem_for_a_stopped_node_has_its_address_and_advice():
    gossip = GossipingCluster(A, B, C)
    gossip.run(seconds=10)
    stop(gossip, C)
    (problem,) = gossip.problems()
    assert problem.text.startswith(f"n3 ({C.address}) has been gone for 20.")
    assert "crashed" in problem.check


@pytest.mark.parametrize(
    ("key", "value", "severity"),
    [("ingester.status", "decommissioning", "note"), ("readiness", "NOT_READY", "problem")],
)
def test_shutdown_is_announced_by_ingester_status_but_not_by_readiness(key, value, severity):
    gossip = GossipingCluster(A, B, C)
    gossip.run(seconds=10)
    gossip.set(C, key, value)
    gossip.run(seconds=2)
    stop(gossip, C)
    (problem,) = gossip.problems()
    assert (problem.severity, problem.nodes) == (severity, [C.node_id])


@pytest.mark.parametrize(
    ("statuses", "missed_changes", "severity"),
    [
        pytest.param(["ready"], 0, "problem", id="crashed"),
        pytest.param(["ready", "retiring"], 0, "note", id="scaled down"),
        pytest.param(["ready"], 1, "warning", id="announcement may have been missed"),
        pytest.param([], 0, "warning", id="status unknown"),
    ],
)
def test_losing_the_highest_indexer_is_a_problem_if_it_was_still_ready(statuses, missed_changes, severity):
    *others, highest = (ScriptedNode(number + 1, name=f"indexer-{number}") for number in range(3))
    gossip = GossipingCluster(*others, highest)
    gossip.run(seconds=10)
    for status in statuses:
        gossip.set(highest, "ingester.status", status)
    gossip.versions[highest] += missed_changes
    gossip.run(seconds=2)
    stop(gossip, highest)
    (problem,) = gossip.problems()
    assert (problem.severity, problem.nodes) == (severity, [highest.node_id])


def test_metastore_that_stopped_before_the_capture_is_an_unreachable_problem():
    gossip = GossipingCluster(A, B, others={METASTORE: LAST_HEARTBEAT})
    gossip.run(seconds=60)
    assert gossip.problem_summaries() == [("problem", "unreachable", [METASTORE.node_id])]


@pytest.mark.parametrize(
    ("heartbeat", "expected"), [(0, []), (LAST_HEARTBEAT, [("problem", "unreachable", [FORMER_MEMBER.node_id])])]
)
def test_silent_node_in_the_digests_is_reported_unless_its_heartbeat_is_0(heartbeat, expected):
    gossip = GossipingCluster(A, B, C, others={FORMER_MEMBER: heartbeat})
    gossip.run(seconds=20)
    assert gossip.problem_summaries() == expected


def problem_after_a_fatal_message(*, survives_for):
    gossip = GossipingCluster(A, B, C)
    gossip.run(seconds=10)
    gossip.ack(A, C, Section(B, [kv("", version=1), kv("é", version=2)]))  # real nodes panic on these keys
    gossip.run(seconds=survives_for)
    stop(gossip, C)
    (problem,) = gossip.problems()
    assert problem.nodes == [C.node_id]
    return problem


def test_fatal_message_is_blamed_if_the_node_stops_right_after_it():
    assert "makes nodes panic" in problem_after_a_fatal_message(survives_for=0).text


def test_fatal_message_is_not_blamed_if_the_node_kept_running_after_it():
    assert "makes nodes panic" not in problem_after_a_fatal_message(survives_for=15).text


@pytest.mark.parametrize(
    ("started_seconds_ago", "severity"),
    [
        pytest.param([90_000, 80, 60, 30, 5], "problem", id="four recent restarts"),
        pytest.param([80, 60, 30, 5], "warning", id="three recent restarts"),
        pytest.param([90_000, 70_000, 50_000, 30_000, 5], "warning", id="four restarts, hours apart"),
    ],
)
def test_four_recent_restarts_before_the_capture_are_a_crash_loop_problem(started_seconds_ago, severity):
    """Quickwit uses the start time as the generation_id, and the digests keep listing old generations."""
    *old, current = [ScriptedNode(3, generation=START - age * SECOND) for age in started_seconds_ago]
    gossip = GossipingCluster(A, B, current, others=dict.fromkeys(old, 40))
    gossip.run(seconds=15)
    assert gossip.problem_summaries() == [(severity, "restarted", [current.node_id])]


@pytest.mark.parametrize(
    "name_length",
    [
        pytest.param(20, id="nothing is cut"),
        pytest.param(46, id="longest name with nothing cut"),
        pytest.param(47, id="only the dash after the longer hash is cut"),
        pytest.param(52, id="part of the hash is cut"),
        pytest.param(57, id="all of the hash is cut"),
        pytest.param(58, id="the dash before the hash is cut too"),
        pytest.param(60, id="part of the Deployment's name is cut"),
    ],
)
def test_replacement_pod_is_recognized_when_kubernetes_truncates_its_name(name_length):
    """Kubernetes cuts "DEPLOYMENT-HASH-" to 58 characters, and then adds five random ones."""
    deployment = "observability-prod-eu-west-1-quickwit-control-plane-blue-blue"[: name_length - 1] + "a"
    old = ScriptedNode(3, name=f"{deployment}-7c6b5f4d8-"[:58] + "m9qzt")
    new = ScriptedNode(4, name=f"{deployment}-59b8d7c6f4-"[:58] + "k2xpw")
    gossip = GossipingCluster(A, B, old)
    gossip.run(seconds=15)
    gossip.add(new)
    stop(gossip, old)
    assert gossip.problem_summaries() == [("note", "removed", [old.name])]


# --- readiness ---


@pytest.mark.parametrize(("seconds", "severities"), [(15, []), (25, ["note"]), (35, ["problem"])], ids=str)
def test_not_ready_at_startup_is_a_note_after_20_seconds_and_a_problem_after_30(seconds, severities):
    gossip = GossipingCluster(A, B, C)
    gossip.run(seconds=3)
    gossip.set(C, "readiness", "NOT_READY")
    gossip.run(seconds)
    assert gossip.problem_summaries() == [(severity, "not-ready", [C.node_id]) for severity in severities]


def test_not_ready_is_not_reported_if_an_uncaptured_version_may_have_changed_it():
    gossip = GossipingCluster(A, B, C)
    gossip.run(seconds=3)
    gossip.set(C, "readiness", "NOT_READY")
    gossip.versions[C] += 1
    gossip.run(seconds=70)
    assert gossip.problem_summaries() == []


def test_nodes_that_become_not_ready_without_a_metastore_are_part_of_its_problem():
    gossip = GossipingCluster(A, B, C, METASTORE)
    gossip.run(seconds=10)
    gossip.live.remove(METASTORE)
    gossip.run(seconds=10)
    gossip.set(A, "readiness", "NOT_READY")
    gossip.set(B, "readiness", "NOT_READY")
    gossip.run(seconds=65)
    (problem,) = gossip.problems()
    assert (problem.severity, problem.nodes) == ("problem", [METASTORE.node_id])
    assert problem.text.endswith("Meanwhile, 2 nodes became NOT_READY.")


# --- seeds ---


def problem_kinds_if_rejected_by(rejecting_node):
    gossip = GossipingCluster(A, B, C, others={FORMER_MEMBER: LAST_HEARTBEAT})

    def send_rejected_syn():
        gossip.syn(A, rejecting_node, gossip.digest())
        gossip.bad_cluster(rejecting_node, A)

    gossip.run(seconds=20, each_round=send_rejected_syn)
    return [problem.kind for problem in gossip.problems()]


def test_bad_cluster_from_an_unknown_address_is_an_other_cluster_problem():
    assert "other-cluster" in problem_kinds_if_rejected_by(STRANGER)


def test_bad_cluster_from_a_former_members_address_is_not_other_cluster():
    """Nodes keep sending Syns to dead members, and another cluster may have been given the address since."""
    assert "other-cluster" not in problem_kinds_if_rejected_by(FORMER_MEMBER)


@pytest.mark.parametrize(("node_count", "kinds"), [(2, ["alone"]), (5, [])], ids=["two nodes", "five nodes"])
def test_seed_that_never_answers_is_reported_as_alone_only_in_a_tiny_cluster(node_count, kinds):
    gossip = GossipingCluster(*map(ScriptedNode, range(1, node_count + 1)))
    gossip.run(seconds=20, each_round=lambda: gossip.syn(A, STRANGER, gossip.digest()))
    assert [problem.kind for problem in gossip.problems()] == kinds


# --- captures of Quickwit itself ---


def diagnose_sample(name):
    """Return the exit code and the lines of output for a sample capture."""
    result = run("diagnose", PCAPS / f"quickwit-{name}.pcap.gz")
    return result.returncode, (result.stdout + result.stderr).splitlines()


@pytest.mark.parametrize("name", ["healthy", "rolling-restart"])
def test_healthy_quickwit_exits_0_with_at_most_20_lines(name):
    exit_code, lines = diagnose_sample(name)
    assert exit_code == 0
    assert 0 < len(lines) <= 20
    assert "became NOT_READY" not in " ".join(map(str.strip, lines))


def test_killed_metastore_exits_3_and_mentions_the_not_ready_nodes():
    exit_code, lines = diagnose_sample("metastore-killed")
    assert exit_code == 3
    assert len(lines) <= 20
    assert "became NOT_READY" in " ".join(map(str.strip, lines))


ONGOING_FAULTS = {
    "quickwit-ingester-failed": ("quickwit-indexer-1", 'ingester.status is "failed"'),
    "quickwit-advertises-loopback-pod": ("quickwit-searcher-1", "advertises 127.0.0.1:7282, where its peers cannot"),
    "quickwit-old-pod-comes-back": ("quickwit-indexer-1", "the second started, but has come back"),
    "quickwit-cluster-id-unset": ("quickwit-searcher-1", "and has no peers"),
    "nine-restarts": ("indexer-2", "restarted 9 times, with 15.8 s"),
}
"""For each capture, the faulty node and a phrase from its problem."""


@pytest.mark.parametrize("name", ONGOING_FAULTS)
def test_ongoing_fault_is_the_first_problem_and_names_the_faulty_node(name):
    node, phrase = ONGOING_FAULTS[name]
    _, (problem, *others) = diagnose_capture(DIAGNOSIS_CAPTURES / f"{name}.pcap.xz")
    assert (problem.severity, problem.nodes, problem.until) == ("problem", [node], None)
    assert phrase in problem.text
    assert {other.kind for other in others} <= {"unreachable"}
