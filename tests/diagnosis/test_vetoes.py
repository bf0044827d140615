# SPDX-License-Identifier: GPL-2.0-or-later
"""Raw counts deny the all-clear, whatever the other rules make of them."""

from __future__ import annotations

import pytest

from scapy_chitchat import diagnosis
from scapy_chitchat.cluster.base.units import MILLISECOND, SECOND
from scapy_chitchat.cluster.results.reachability import Link
from scapy_chitchat.cluster.traffic.requests import Outcome
from scapy_chitchat.diagnosis.caveats import doubts, proof
from scapy_chitchat.diagnosis.vetoes import slow_answers
from tests.support.diagnosing import cluster_facts
from tests.support.histories import StubEngine, diagnose_lifetimes, lifetime, problem_summaries, restarted_lifetimes

HOST = lifetime("host", is_captured=True)


def silent(name, *starts, **more):
    return lifetime(name, silences=[(since * SECOND, (since + 7) * SECOND) for since in starts], **more)


def burst(at, count=10, apart=SECOND // 2):
    return [(at * SECOND + number * apart, f"well-{number % 3}", "a") for number in range(count)]


def test_three_restarts_are_a_warning_even_if_no_other_rule_reports_them(monkeypatch):
    monkeypatch.setattr(diagnosis, "incidents_of", lambda *_: [])
    assert problem_summaries(*restarted_lifetimes("a", (100, 102), (200, 202), (300, 302))) == ["warning restarted a"]
    assert problem_summaries(*restarted_lifetimes("a", (100, 102), (200, 202))) == []


def test_two_short_silences_are_a_warning():
    (entry,) = diagnose_lifetimes(HOST, silent("a", 100, 500))
    assert (entry.severity, entry.text) == ("warning", "a went silent twice, for 7.0 s at a time.")
    assert problem_summaries(HOST, silent("a", 100)) == []
    assert list(doubts(StubEngine([silent("a", 100)]).facts(True)["c"], 1)) == ["There was no sign of a for 7.0 s."]


def test_short_silences_are_still_reported_while_another_node_is_down():
    assert problem_summaries(HOST, silent("a", 100, 500), lifetime("b", until=50)) == [
        "problem unreachable b",
        "warning unreachable a",
    ]


def test_capturing_node_is_blamed_if_most_of_its_peers_go_silent_together():
    assert problem_summaries(HOST, *(silent(name, 100, 500) for name in "abcde")) == ["warning unreachable host"]


def test_short_silences_are_merged_with_a_longer_outage_of_the_same_node():
    (entry,) = diagnose_lifetimes(HOST, silent("a", 100, 200, 300, absences=[(200, 212)]))
    assert (entry.since, "3 times" in entry.text) == (100 * SECOND, True)


@pytest.mark.parametrize(
    ("losses", "interval", "entries"),
    [
        (burst(100) + burst(200), SECOND, ["warning lossy a"]),
        (burst(100) + burst(200, 9), SECOND, []),
        (burst(100) + burst(200, apart=SECOND), SECOND, []),
        (burst(100) + burst(200, apart=SECOND), 2 * SECOND, ["warning lossy a"]),
    ],
    ids=["twice", "too few", "too far apart", "longer rounds"],
)
def test_two_bursts_of_ten_losses_within_five_rounds_are_a_warning(losses, interval, entries):
    assert problem_summaries(lifetime("a"), losses=losses, interval=interval) == entries


@pytest.mark.parametrize("ends", [["ab", "ac", "ad"], ["ba", "ca", "da"]])
@pytest.mark.parametrize(
    ("taken", "interval", "named"), [(260, 1000, ["a"]), (240, 1000, []), (260, 2000, []), (60, 200, ["a"])]
)
def test_slow_answers_reports_a_median_above_a_quarter_of_a_round(ends, taken, interval, named):
    outcomes = [Outcome(at * SECOND, taken * MILLISECOND, True, False, False, 0) for at in range(70, 100)]
    now = cluster_facts(links=[Link(*each, outcomes, response_time=taken * MILLISECOND) for each in ends])
    now = now._replace(reach=now.reach._replace(interval=interval * MILLISECOND))
    assert [each.node_id for each in slow_answers(now)] == named


@pytest.mark.parametrize(
    ("member", "said"),
    [
        (lifetime("a"), "all 4 members were live throughout"),
        (lifetime("a", until=50, announced=45), "4 members were seen, and 3 were live at the end"),
        (lifetime("a", 50), "4 members were seen, and 4 were live at the end"),
    ],
)
def test_proof_counts_the_members_seen_and_those_live_at_the_end(member, said):
    assert proof([StubEngine([member]).facts(True)["c"]]) == said
