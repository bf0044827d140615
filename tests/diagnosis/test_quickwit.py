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
def test_only_the_status_of_an_ingester_announces_an_end(key: str, value: str, severity: str) -> None:
    gossip = GossipingCluster(A, B, C)
    gossip.run(10)
    gossip.set(C, key, value)
    gossip.run(2)
    gossip.live.remove(C)
    gossip.run(20)
    assert [(each.severity, each.nodes) for each in gossip.problems()] == [(severity, ["n3"])]


def test_a_missing_node_has_its_address_and_something_to_check() -> None:
    gossip = GossipingCluster(A, B, C)
    gossip.run(10)
    gossip.live.remove(C)
    gossip.run(20)
    (problem,) = gossip.problems()
    assert problem.text.startswith(f"n3 ({C.address}) has been gone for 20.")
    assert problem.check.startswith("Check whether it has crashed")


@pytest.mark.parametrize(("seconds", "severities"), [(15, []), (25, ["note"]), (35, ["problem"])])
def test_a_node_that_stays_not_ready_is_a_problem(seconds: int, severities: list[str]) -> None:
    gossip = GossipingCluster(A, B, C)
    gossip.run(3)
    gossip.set(C, "readiness", "NOT_READY")
    gossip.run(seconds)
    assert gossip.problem_summaries() == [(severity, "not-ready", ["n3"]) for severity in severities]


def test_a_later_version_that_the_capture_lacks_may_be_ready() -> None:
    gossip = GossipingCluster(A, B, C)
    gossip.run(3)
    gossip.set(C, "readiness", "NOT_READY")
    gossip.versions[C] += 1
    gossip.run(70)
    assert gossip.problem_summaries() == []


def test_nodes_that_turn_not_ready_without_the_metastore_belong_to_its_problem() -> None:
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
def test_four_recent_restarts_in_the_digests_are_a_crash_loop(ago: tuple[int, ...], loops: bool) -> None:
    *earlier, current = (ScriptedNode(3, START - seconds * SECOND) for seconds in ago)
    gossip = GossipingCluster(A, B, current, others=dict.fromkeys(earlier, 40))
    gossip.run(15)
    assert gossip.problem_summaries() == [("problem" if loops else "warning", "restarted", ["n3"])]


@pytest.mark.parametrize(("heartbeat", "found"), [(0, []), (7, [("problem", "unreachable", ["n4"])])])
def test_a_generation_with_heartbeat_0_is_not_missing(heartbeat: int, found: list) -> None:
    gossip = GossipingCluster(A, B, C, others={ScriptedNode(4): heartbeat})
    gossip.run(20)
    assert gossip.problem_summaries() == found


@pytest.mark.parametrize(("refuses", "is_wrong"), [(ScriptedNode(4), False), (ScriptedNode(9), True)])
def test_bad_cluster_from_the_address_of_a_former_member_is_no_wrong_seed(
    refuses: ScriptedNode, is_wrong: bool
) -> None:
    gossip = GossipingCluster(A, B, C, others={ScriptedNode(4): 7})

    def ask() -> None:
        gossip.syn(A, refuses, gossip.digest())
        gossip.bad_cluster(refuses, A)

    gossip.run(20, ask)
    assert any(each.kind == "other-cluster" for each in gossip.problems()) == is_wrong


@pytest.mark.parametrize(("nodes", "found"), [((A, B), ["alone"]), ((A, B, C, ScriptedNode(4), ScriptedNode(5)), [])])
def test_a_few_nodes_whose_other_seeds_never_answer_are_alone(
    nodes: tuple[ScriptedNode, ...], found: list[str]
) -> None:
    gossip = GossipingCluster(*nodes)
    gossip.run(20, lambda: gossip.syn(A, ScriptedNode(9), gossip.digest()))
    assert [each.kind for each in gossip.problems()] == found


@pytest.mark.parametrize(("lives_on", "is_named"), [(0, True), (15, False)])
def test_a_fatal_message_is_named_if_the_node_falls_silent_with_it(lives_on: int, is_named: bool) -> None:
    gossip = GossipingCluster(A, B, C)
    gossip.run(10)
    gossip.ack(A, C, Section(B, [kv("", version=1), kv("é", version=2)]))
    gossip.run(lives_on)
    gossip.live.remove(C)
    gossip.run(20)
    (problem,) = gossip.problems()
    assert (problem.nodes, "makes nodes panic" in problem.text) == (["n3"], is_named)


@pytest.mark.parametrize(("name", "code"), [("healthy", 0), ("rolling-restart", 0), ("metastore-killed", 3)])
def test_real_quickwit_gets_a_short_answer(name: str, code: int) -> None:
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
def test_real_faults_are_problems_with_true_words(capture: str, node: str, words: str) -> None:
    _, (problem, *others) = diagnose_capture(DIAGNOSIS_CAPTURES / f"{capture}.pcap.xz")
    assert (problem.severity, problem.nodes, problem.until) == ("problem", [node], None)
    assert words in problem.text
    assert {each.kind for each in others} <= {"unreachable"}


@pytest.mark.parametrize("length", [20, 46, 47, 52, 57, 58, 60])
def test_pods_are_recognised_whose_names_kubernetes_has_cut(length: int) -> None:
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


def test_a_node_that_was_gone_before_is_a_problem() -> None:
    gossip = GossipingCluster(A, B, others={METASTORE: 7})
    gossip.run(60)
    assert gossip.problem_summaries() == [("problem", "unreachable", ["metastore-0"])]


@pytest.mark.parametrize(("capture", "is_open"), [("quickwit-healthy.pcap.gz", True), ("v1-five-nodes.pcap", False)])
def test_an_all_clear_says_if_the_readiness_is_unknown(capture: str, is_open: bool) -> None:
    done = run("diagnose", PCAPS / capture)
    assert "No problem found" in done.stdout
    assert ("--probe" in done.stdout) == is_open
