# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the safety net in vetoes.py: too many restarts, silences, losses or slow answers always get a warning.

Times are in seconds, and the capture runs from 0 to 1000. There are three healthy nodes besides those in the test. A
summary such as "warning lossy a" has an entry's severity, kind and nodes.
"""

import pytest

from scapy_chitchat import diagnosis
from scapy_chitchat.cluster.nodes.life import Absence
from scapy_chitchat.cluster.results.reachability import Link
from scapy_chitchat.cluster.traffic.requests import Outcome
from scapy_chitchat.diagnosis.doubts.vetoes import slow_answers
from scapy_chitchat.util.units import MILLISECOND, SECOND
from tests.support.diagnosing import cluster_facts
from tests.support.histories import diagnose_lifetimes, lifetime, problem_summaries, restarted_lifetimes


def test_three_restarts_are_a_warning_even_if_no_other_rule_reports_them(monkeypatch):
    monkeypatch.setattr(diagnosis, "incidents_of", lambda *_: [])
    assert problem_summaries(*restarted_lifetimes("a", (100, 102), (200, 202))) == []
    assert problem_summaries(*restarted_lifetimes("a", (100, 102), (200, 202), (300, 302))) == ["warning restarted a"]


# --- silences ---

HOST = lifetime("host", is_captured=True)
"""The node where the capture was made. A silence can only be proven if some node's traffic is captured."""


def briefly_silent(name, *, at, **fields):
    """Return a node that goes silent for 7 s at each of these times. It takes 10 s to count as gone."""
    return lifetime(name, silences=[(start * SECOND, (start + 7) * SECOND) for start in at], **fields)


def test_one_short_silence_is_not_reported():
    assert problem_summaries(HOST, briefly_silent("a", at=[100])) == []


def test_two_short_silences_are_a_warning():
    (problem,) = diagnose_lifetimes(HOST, briefly_silent("a", at=[100, 500]))
    assert (problem.severity, problem.text) == ("warning", "a went silent twice, for 7.0 s at a time.")


def test_short_silences_are_still_reported_while_another_node_is_down():
    summaries = problem_summaries(HOST, briefly_silent("a", at=[100, 500]), lifetime("b", until=50))
    assert summaries == ["problem unreachable b", "warning unreachable a"]


def test_capturing_node_is_blamed_if_most_of_its_peers_go_silent_together():
    peers = [briefly_silent(name, at=[100, 500]) for name in "abcde"]
    assert problem_summaries(HOST, *peers) == ["warning unreachable host"]


def test_short_silences_are_merged_with_a_longer_outage_of_the_same_node():
    (problem,) = diagnose_lifetimes(HOST, briefly_silent("a", at=[100, 200, 300], absences=[Absence(200, 212)]))
    assert problem.since == 100 * SECOND
    assert "3 times" in problem.text


# --- lost requests ---


def loss_burst(*, at, count=10, spacing=SECOND // 2):
    """Return the time, sender and receiver of lost requests to the node a, from each of the healthy nodes in turn."""
    return [(at * SECOND + number * spacing, f"well-{number % 3}", "a") for number in range(count)]


@pytest.mark.parametrize(
    ("second_burst", "interval", "expected"),
    [
        pytest.param({}, SECOND, ["warning lossy a"], id="ten losses in five rounds"),
        pytest.param({"count": 9}, SECOND, [], id="nine losses"),
        pytest.param({"spacing": SECOND}, SECOND, [], id="spread over nine rounds"),
        pytest.param({"spacing": SECOND}, 2 * SECOND, ["warning lossy a"], id="as slow, but with longer rounds"),
    ],
)
def test_two_bursts_of_ten_losses_within_five_rounds_are_a_warning(second_burst, interval, expected):
    losses = loss_burst(at=100) + loss_burst(at=200, **second_burst)
    assert problem_summaries(lifetime("a"), losses=losses, interval=interval) == expected


# --- slow answers ---


def blamed_for_slow_answers(links, *, response_ms, interval_ms):
    """Give each link, such as "ab" from a to b, the same response time for the last 30 s."""
    response_time = response_ms * MILLISECOND
    outcomes = [
        Outcome(second * SECOND, response_time, is_timed=True, is_large=False, is_v1_syn=False, returned=0)
        for second in range(70, 100)
    ]
    facts = cluster_facts(links=[Link(*ends, outcomes, response_time=response_time) for ends in links])
    facts = facts._replace(reach=facts.reach._replace(interval=interval_ms * MILLISECOND))
    return [occurrence.node_id for occurrence in slow_answers(facts)]


@pytest.mark.parametrize("links", [["ab", "ac", "ad"], ["ba", "ca", "da"]], ids=["answers to a", "answers from a"])
@pytest.mark.parametrize(
    ("response_ms", "interval_ms", "blamed"), [(260, 1000, ["a"]), (240, 1000, []), (260, 2000, []), (60, 200, ["a"])]
)
def test_slow_answers_reports_a_median_above_a_quarter_of_a_round(links, response_ms, interval_ms, blamed):
    """The ordinary rule compares links with each other, so it finds nothing if all of them are equally slow."""
    assert blamed_for_slow_answers(links, response_ms=response_ms, interval_ms=interval_ms) == blamed
