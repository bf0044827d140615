# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs ``Diagnosis`` on captures of real clusters. Each fault should be reported once, and nothing else at all."""

import pytest

from scapy_chitchat import Cluster
from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.util.units import SECOND
from tests.support import PCAPS, ROOT
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP
from tests.support.diagnosing import diagnose_capture
from tests.support.engine_runs import cached_messages


def diagnosis_of(messages):
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(messages):
        diagnosis.see(event)
    return diagnosis


def problems_in(name):
    _, problems = diagnose_capture(DIAGNOSIS_CAPTURES / name)
    return problems


@pytest.mark.parametrize("name", ["v0-three-nodes.pcap", "v0-ipv6.pcap", "v1-five-nodes.pcap"])
def test_healthy_cluster_has_no_problems(name):
    _, problems = diagnose_capture(PCAPS / name)
    assert problems == []


def test_story_capture_has_exactly_its_six_faults_at_the_right_times():
    """pcaps/README.md lists what was done to which node, and when."""
    start, problems = diagnose_capture(STORY_PCAP)

    def summary(problem):
        nodes = problem.sides[1] if problem.kind == "split" else problem.nodes  # a split's smaller side comes second
        since = round((problem.since - start) / SECOND)
        until = round((problem.until - start) / SECOND) if problem.until else "the end"
        return problem.kind, nodes, f"{since} to {until}"

    assert [summary(problem) for problem in problems] == [
        ("stuck", ["janitor-0"], "23 to the end"),
        ("other-cluster", ["staging-searcher-0"], "0 to the end"),
        ("split", ["indexer-0"], "32 to 50"),
        ("paused", ["searcher-0"], "14 to 54"),  # two pauses in one entry
        ("not-ready", ["indexer-1"], "21 to 27"),
        ("restarted", ["searcher-1"], "41 to 46"),
    ]


def test_forget_drops_problems_that_ended_before_the_cutoff():
    messages = cached_messages(STORY_PCAP)
    diagnosis = diagnosis_of(messages)
    end = messages[-1].nanoseconds

    diagnosis.forget(end - 12 * SECOND)  # after the restart, but before the split and the pauses are over
    assert [problem.kind for problem in diagnosis.problems()] == ["stuck", "other-cluster", "split", "paused"]

    diagnosis.forget(end + 1)
    remaining = [problem.kind for problem in diagnosis.problems()]
    assert {"split", "paused"}.intersection(remaining) == set()
    assert remaining[0] == "stuck"  # because it is still going on


def test_crash_and_partition_in_one_capture_are_reported_separately():
    start, (dead, split) = diagnose_capture(DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz")
    assert (dead.kind, dead.nodes, dead.until) == ("dead", ["quickwit-searcher-1"], None)
    assert (dead.since - start) / SECOND == pytest.approx(10, abs=1)
    assert dead.text.startswith("quickwit-searcher-1 (10.244.1.13:7280) has been gone for 69")

    assert split.kind == "split"
    assert sorted(len(side) for side in split.sides) == [2, 3]
    assert "partitioned for 30." in split.text
    assert split.severity == "warning"  # rather than a problem, because it has healed


def test_two_live_nodes_with_one_name_are_one_same_name_problem():
    (problem,) = problems_in("one-name-two-living.pcap.gz")
    assert (problem.kind, problem.nodes) == ("same-name", ["indexer-0"])
    assert "127.0.0.2:7280 and 127.0.0.3:7280" in problem.text


def test_missing_node_is_unreachable_not_dead_in_a_capture_from_another_host():
    """Such a capture wouldn't show it if the node were still talking to others."""
    (problem,) = problems_in("one-hosts-view.pcapng.xz")
    assert (problem.severity, problem.kind) == ("problem", "unreachable")
    assert problem.check == "Check whether it has crashed, is cut off or was scaled down."


def problems_after_a_crash(*, capture_seconds):
    """Diagnose only the last seconds of a capture in which searcher-0 was killed earlier."""
    messages = cached_messages(ROOT / "tests" / "trust" / "captures" / "killed.pcap.gz")
    start = messages[-1].nanoseconds - capture_seconds * SECOND
    return diagnosis_of(message for message in messages if message.nanoseconds >= start).problems()


def test_node_that_died_before_a_10_second_capture_is_unreachable():
    (problem,) = problems_after_a_crash(capture_seconds=10.3)
    assert (problem.severity, problem.kind, problem.nodes) == ("problem", "unreachable", ["searcher-0"])
    assert "at least 10." in problem.text


def test_capture_of_under_5_seconds_is_too_short_to_report_a_missing_node():
    assert problems_after_a_crash(capture_seconds=4.9) == []


def test_distant_node_gets_a_slow_warning_with_its_median_response_time():
    (problem,) = problems_in("far-node.pcapng.gz")
    assert (problem.severity, problem.kind, problem.nodes) == ("warning", "slow", ["indexer-0"])
    assert "indexer-0 answers slowly: a median of 1" in problem.text


def test_old_node_that_cannot_read_v1_syns_gets_an_ignored_warning():
    """new-1 and new-2 run chitchat 0.13 and send V1 Syns. old-1 runs 0.11, so only its own handshakes succeed."""
    (problem,) = problems_in("old-node-asked-in-v1.pcap.gz")
    assert (problem.severity, problem.kind, problem.nodes) == ("warning", "ignored", ["old-1"])
    assert problem.text.startswith("old-1 does not answer Syns from new-1 and new-2")


def test_single_quick_restart_is_only_a_note():
    _, (problem,) = diagnose_capture(PCAPS / "v1-emptied-nodes.pcap.gz")
    assert (problem.severity, problem.kind) == ("note", "restarted")


def test_repeated_restarts_or_stalls_of_a_node_are_merged_into_one_entry():
    """searcher-0 is killed and restarted three times, and janitor-0 stalls three times."""
    restarts, stalls, *others = problems_in("unsteady.pcap.xz")
    assert (restarts.kind, restarts.nodes) == ("restarted", ["searcher-0"])
    assert "3 times" in restarts.text
    assert restarts.until is None  # it may well happen again

    assert (stalls.kind, stalls.nodes) == ("paused", ["janitor-0"])
    assert "3 times" in stalls.text
    assert stalls.until is not None  # the node has been fine for twice as long as it was between stalls
    assert {problem.severity for problem in others} == {"note"}
