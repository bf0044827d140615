# SPDX-License-Identifier: GPL-2.0-or-later
"""What diagnose says about nodes that behave as Quickwit does, and what it must not say."""

from __future__ import annotations

import pytest

from scapy_chitchat.cluster.base.units import SECOND
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.commands import run
from tests.support.diagnosing import METASTORE, GossipingCluster, diagnose_capture
from tests.support.scripted_messages import START, A, B, C, ScriptedNode, Section, kv


@pytest.mark.parametrize(
    ("key", "value", "severity"),
    [("ingester.status", "decommissioning", "note"), ("readiness", "NOT_READY", "problem")],
)
def test_shutdown_is_announced_by_ingester_status_but_not_by_readiness(key: str, value: str, severity: str) -> None:
    gossip = GossipingCluster(A, B, C)
    gossip.run(10)
    gossip.set(C, key, value)
    gossip.run(2)
    gossip.live.remove(C)
    gossip.run(20)
    assert [(each.severity, each.nodes) for each in gossip.problems()] == [(severity, ["n3"])]


def test_problem_for_a_stopped_node_has_its_address_and_advice() -> None:
    gossip = GossipingCluster(A, B, C)
    gossip.run(10)
    gossip.live.remove(C)
    gossip.run(20)
    (problem,) = gossip.problems()
    assert problem.text.startswith(f"n3 ({C.address}) has been gone for 20.")
    assert problem.check.startswith("Check whether it has crashed")


@pytest.mark.parametrize(("seconds", "severities"), [(15, []), (25, ["note"]), (35, ["problem"])])
def test_not_ready_at_startup_is_a_note_after_20_seconds_and_a_problem_after_30(
    seconds: int, severities: list[str]
) -> None:
    gossip = GossipingCluster(A, B, C)
    gossip.run(3)
    gossip.set(C, "readiness", "NOT_READY")
    gossip.run(seconds)
    assert gossip.problem_summaries() == [(severity, "not-ready", ["n3"]) for severity in severities]


def test_not_ready_is_not_reported_if_an_uncaptured_version_may_have_changed_it() -> None:
    gossip = GossipingCluster(A, B, C)
    gossip.run(3)
    gossip.set(C, "readiness", "NOT_READY")
    gossip.versions[C] += 1
    gossip.run(70)
    assert gossip.problem_summaries() == []


def test_nodes_that_become_not_ready_without_a_metastore_are_part_of_its_problem() -> None:
    gossip = GossipingCluster(A, B, C, METASTORE)
    gossip.run(10)
    gossip.live.remove(METASTORE)
    gossip.run(10)
    for who in (A, B):
        gossip.set(who, "readiness", "NOT_READY")
    gossip.run(65)
    (problem,) = gossip.problems()
    assert (problem.severity, problem.nodes) == ("problem", ["metastore-0"])
    assert problem.text.endswith("Meanwhile, 2 nodes became NOT_READY.")


@pytest.mark.parametrize(
    ("ago", "loops"),
    [((90_000, 80, 60, 30, 5), True), ((80, 60, 30, 5), False), ((90_000, 70_000, 50_000, 30_000, 5), False)],
)
def test_four_recent_restarts_before_the_capture_are_a_crash_loop_problem(ago: tuple[int, ...], loops: bool) -> None:
    *earlier, current = (ScriptedNode(3, START - seconds * SECOND) for seconds in ago)
    gossip = GossipingCluster(A, B, current, others=dict.fromkeys(earlier, 40))
    gossip.run(15)
    assert gossip.problem_summaries() == [("problem" if loops else "warning", "restarted", ["n3"])]


@pytest.mark.parametrize(("heartbeat", "found"), [(0, []), (7, [("problem", "unreachable", ["n4"])])])
def test_silent_node_in_the_digests_is_reported_unless_its_heartbeat_is_0(heartbeat: int, found: list) -> None:
    gossip = GossipingCluster(A, B, C, others={ScriptedNode(4): heartbeat})
    gossip.run(20)
    assert gossip.problem_summaries() == found


@pytest.mark.parametrize(("refuses", "is_wrong"), [(ScriptedNode(4), False), (ScriptedNode(9), True)])
def test_bad_cluster_from_a_former_members_address_is_not_other_cluster(refuses: ScriptedNode, is_wrong: bool) -> None:
    gossip = GossipingCluster(A, B, C, others={ScriptedNode(4): 7})

    def ask() -> None:
        gossip.syn(A, refuses, gossip.digest())
        gossip.bad_cluster(refuses, A)

    gossip.run(20, ask)
    assert any(each.kind == "other-cluster" for each in gossip.problems()) == is_wrong


@pytest.mark.parametrize(("nodes", "found"), [((A, B), ["alone"]), ((A, B, C, ScriptedNode(4), ScriptedNode(5)), [])])
def test_seed_that_never_answers_is_reported_as_alone_only_in_a_tiny_cluster(
    nodes: tuple[ScriptedNode, ...], found: list[str]
) -> None:
    gossip = GossipingCluster(*nodes)
    gossip.run(20, lambda: gossip.syn(A, ScriptedNode(9), gossip.digest()))
    assert [each.kind for each in gossip.problems()] == found


@pytest.mark.parametrize(("lives_on", "is_named"), [(0, True), (15, False)])
def test_fatal_message_is_blamed_if_the_node_stops_right_after_it(lives_on: int, is_named: bool) -> None:
    gossip = GossipingCluster(A, B, C)
    gossip.run(10)
    gossip.ack(A, C, Section(B, [kv("", version=1), kv("é", version=2)]))
    gossip.run(lives_on)
    gossip.live.remove(C)
    gossip.run(20)
    (problem,) = gossip.problems()
    assert (problem.nodes, "makes nodes panic" in problem.text) == (["n3"], is_named)


@pytest.mark.parametrize(("name", "code"), [("healthy", 0), ("rolling-restart", 0), ("metastore-killed", 3)])
def test_healthy_quickwit_exits_0_with_at_most_20_lines(name: str, code: int) -> None:
    done = run("diagnose", PCAPS / f"quickwit-{name}.pcap.gz")
    assert done.returncode == code
    assert len((done.stdout + done.stderr).splitlines()) <= 20
    assert ("became NOT_READY" in " ".join(done.stdout.split())) == (name == "metastore-killed")


@pytest.mark.parametrize(
    ("capture", "node", "words"),
    [
        ("quickwit-ingester-failed", "quickwit-indexer-1", 'ingester.status is "failed"'),
        (
            "quickwit-advertises-loopback-pod",
            "quickwit-searcher-1",
            "advertises 127.0.0.1:7282, where its peers cannot",
        ),
        ("quickwit-old-pod-comes-back", "quickwit-indexer-1", "the second started, but has come back"),
        ("quickwit-cluster-id-unset", "quickwit-searcher-1", "and has no peers"),
        ("nine-restarts", "indexer-2", "restarted 9 times, with 15.8 s"),
    ],
)
def test_ongoing_fault_is_the_first_problem_and_names_the_faulty_node(capture: str, node: str, words: str) -> None:
    _, (problem, *others) = diagnose_capture(DIAGNOSIS_CAPTURES / f"{capture}.pcap.xz")
    assert (problem.severity, problem.nodes, problem.until) == ("problem", [node], None)
    assert words in problem.text
    assert {each.kind for each in others} <= {"unreachable"}


@pytest.mark.parametrize("length", [20, 46, 47, 52, 57, 58, 60])
def test_replacement_pod_is_recognized_when_kubernetes_truncates_its_name(length: int) -> None:
    deployment = ("observability-prod-eu-west-1-quickwit-control-plane" + "-blue" * 2)[: length - 1] + "a"
    old, new = (
        ScriptedNode(number, name=f"{deployment}-{replica_set}-"[:58] + pod)
        for number, replica_set, pod in ((3, "7c6b5f4d8", "m9qzt"), (4, "59b8d7c6f4", "k2xpw"))
    )
    gossip = GossipingCluster(A, B, old)
    gossip.run(15)
    gossip.live[-1], gossip.heartbeats[new], gossip.versions[new] = new, 1, 0
    gossip.run(20)
    assert gossip.problem_summaries() == [("note", "removed", [old.name])]


def test_metastore_that_stopped_before_the_capture_is_an_unreachable_problem() -> None:
    gossip = GossipingCluster(A, B, others={METASTORE: 7})
    gossip.run(60)
    assert gossip.problem_summaries() == [("problem", "unreachable", ["metastore-0"])]


@pytest.mark.parametrize(("capture", "is_open"), [("quickwit-healthy.pcap.gz", True), ("v1-five-nodes.pcap", False)])
def test_all_clear_for_quickwit_suggests_probe_if_readiness_is_unknown(capture: str, is_open: bool) -> None:
    done = run("diagnose", PCAPS / capture)
    assert "No problem found" in done.stdout
    assert ("--probe" in done.stdout) == is_open
