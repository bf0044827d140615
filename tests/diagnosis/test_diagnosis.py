# SPDX-License-Identifier: GPL-2.0-or-later
"""Problems: each fault of a real cluster is named once, and nothing else is."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.diagnosis import Diagnosis, Problem
from tests.support import PCAPS, ROOT
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP
from tests.support.diagnosing import diagnose_capture

KILLED = ROOT / "tests" / "trust" / "captures" / "killed.pcap.gz"


def kinds(path: Path) -> list[tuple[str, str]]:
    return [(each.severity, each.kind) for each in diagnose_capture(path)[1]]


def test_story_capture_has_exactly_its_six_faults_at_the_right_times() -> None:
    """pcaps/README.md tells what was done to which node, and when."""
    first, problems = diagnose_capture(STORY_PCAP)
    found = [
        (
            each.kind,
            each.nodes if each.kind != "split" else each.sides[1],
            round((each.since - first) / SECOND),
            each.until and round((each.until - first) / SECOND),
        )
        for each in problems
    ]
    assert found == [
        ("stuck", ["janitor-0"], 23, None),
        ("other-cluster", ["staging-searcher-0"], 0, None),
        ("split", ["indexer-0"], 32, 50),
        ("paused", ["searcher-0"], 14, 54),  # twice
        ("not-ready", ["indexer-1"], 21, 27),  # one of its changing keys, and only a note
        ("restarted", ["searcher-1"], 41, 46),
    ]


def test_crash_and_partition_in_one_capture_are_reported_separately() -> None:
    first, (dead, split) = diagnose_capture(DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz")
    assert (dead.kind, dead.nodes, dead.until) == ("dead", ["quickwit-searcher-1"], None)
    assert (dead.since - first) / SECOND == pytest.approx(10, abs=1)
    assert dead.text.startswith("quickwit-searcher-1 (10.244.1.13:7280) has been gone for 69")
    assert (split.kind, sorted(map(len, split.sides))) == ("split", [2, 3])
    assert "was partitioned for 30." in split.text
    assert split.severity == "warning", "it has healed"


def test_two_live_nodes_with_one_name_are_one_same_name_problem() -> None:
    _, (problem,) = diagnose_capture(DIAGNOSIS_CAPTURES / "one-name-two-living.pcap.gz")
    assert (problem.kind, problem.nodes) == ("same-name", ["indexer-0"])
    assert "127.0.0.2:7280 and 127.0.0.3:7280" in problem.text


def test_missing_node_is_unreachable_not_dead_in_a_capture_from_another_host() -> None:
    """tcpdump on one host: what the lost node sends to others is not in the capture."""
    assert kinds(DIAGNOSIS_CAPTURES / "one-hosts-view.pcapng.xz") == [("problem", "unreachable")]
    _, (problem,) = diagnose_capture(DIAGNOSIS_CAPTURES / "one-hosts-view.pcapng.xz")
    assert problem.check == "Check whether it has crashed, is cut off or was scaled down."


def found_in(messages: Iterable[CapturedMessage]) -> list[Problem]:
    """The problems that these messages show."""
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(messages):
        diagnosis.see(event)
    return diagnosis.problems()


def after_the_death(seconds: float) -> Iterator[CapturedMessage]:
    """So many seconds at the end of a capture in which searcher-0 was killed earlier."""
    messages = list(read_messages(KILLED))
    start = messages[-1].datagram.nanoseconds - seconds * SECOND
    return (each for each in messages if each.datagram.nanoseconds >= start)


def test_node_that_died_before_a_10_second_capture_is_unreachable() -> None:
    (problem,) = found_in(after_the_death(10.3))
    assert (problem.severity, problem.kind, problem.nodes) == ("problem", "unreachable", ["searcher-0"])
    assert "has been gone for at least 10." in problem.text


def test_capture_of_under_5_seconds_is_too_short_to_report_a_missing_node() -> None:
    assert found_in(after_the_death(4.9)) == []


@pytest.mark.parametrize("name", ["v0-three-nodes.pcap", "v0-ipv6.pcap", "v1-five-nodes.pcap"])
def test_healthy_cluster_has_no_problems(name: str) -> None:
    assert kinds(PCAPS / name) == []


def test_forget_drops_problems_that_ended_before_the_cutoff() -> None:
    messages, cluster = list(read_messages(STORY_PCAP)), Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(messages):
        diagnosis.see(event)
    end = messages[-1].datagram.nanoseconds
    diagnosis.forget(end - 12 * SECOND)
    assert [each.kind for each in diagnosis.problems()] == ["stuck", "other-cluster", "split", "paused"]
    diagnosis.forget(end + 1)
    assert not {"split", "paused"} & {each.kind for each in diagnosis.problems()}
    assert diagnosis.problems()[0].kind == "stuck", "it lasts"


def test_distant_node_gets_a_slow_warning_with_its_median_response_time() -> None:
    _, (problem,) = diagnose_capture(DIAGNOSIS_CAPTURES / "far-node.pcapng.gz")
    assert (problem.severity, problem.kind, problem.nodes) == ("warning", "slow", ["indexer-0"])
    assert "indexer-0 answers slowly: a median of 1" in problem.text


def test_old_node_that_cannot_read_v1_syns_gets_an_ignored_warning() -> None:
    """Real nodes: two of 0.13 send protocol V1, and one of 0.11 answers only what they answer to its own Syns."""
    _, (problem,) = diagnose_capture(DIAGNOSIS_CAPTURES / "old-node-asked-in-v1.pcap.gz")
    assert (problem.severity, problem.kind, problem.nodes) == ("warning", "ignored", ["old-1"])
    assert problem.text.startswith("old-1 does not answer Syns from new-1 and new-2")


def test_coverage_does_not_show_a_peer_that_answered_before_as_never_answering() -> None:
    cluster = Cluster()
    events = list(cluster.events(read_messages(STORY_PCAP)))
    assert sum(each.event == "unanswered" and each.type == "Syn" for each in events) > 10
    assert not [each for found in cluster.coverage() for each in found.pairs if each.unanswered >= 10]


def test_single_quick_restart_is_only_a_note() -> None:
    assert kinds(PCAPS / "v1-emptied-nodes.pcap.gz") == [("note", "restarted")]


def test_repeated_restarts_or_stalls_of_a_node_are_merged_into_one_entry() -> None:
    """In the capture one node stands still three times, and another one is killed and started three times."""
    _, found = diagnose_capture(DIAGNOSIS_CAPTURES / "unsteady.pcap.xz")
    assert [(each.kind, each.nodes, each.until is None, "3 times" in each.text) for each in found[:2]] == [
        ("restarted", ["searcher-0"], True, True),
        ("paused", ["janitor-0"], False, True),  # it has been well for twice as long as between its stalls
    ]
    assert {each.severity for each in found[2:]} == {"note"}
