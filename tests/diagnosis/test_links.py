# SPDX-License-Identifier: GPL-2.0-or-later
"""Diagnose late answers, unread messages, and large messages that are lost or late, as one host captures them."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.cluster.exchanges import Outcomes
from scapy_chitchat.cluster.inbox import Delivered
from scapy_chitchat.cluster.liveness import MILLISECOND, SECOND
from scapy_chitchat.cluster.reachability import Link
from scapy_chitchat.diagnosis import Diagnosis, Problem
from scapy_chitchat.diagnosis.links import late, lost
from scapy_chitchat.diagnosis.wording import describe
from tests.diagnosis import CAPTURES
from tests.diagnosis.test_parts import facts


def problems_in(path: Path) -> list[Problem]:
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(read_messages(path)):
        diagnosis.see(event)
    return [problem for problem in diagnosis.problems() if problem.severity != "note"]


@pytest.mark.parametrize(
    ("name", "node", "words"),
    [
        ("throttled-in-bursts", "quickwit-searcher-1", "is slow in bursts: 18% of the answers took over 100 ms."),
        ("receive-buffer-full", "ip-10-0-3-17", "to ip-10-0-3-17 arrive, but are not read."),
        ("fragments-dropped-at-receiver", "searcher-1", "to searcher-1 are lost (heartbeats arrive, keys do not)"),
    ],
)
def test_one_host_shows_the_fault(name: str, node: str, words: str) -> None:
    (problem,) = problems_in(CAPTURES / f"{name}.pcap.xz")
    assert problem.nodes == [node]
    assert words in problem.text


def test_an_answer_that_the_snap_length_has_cut_is_no_loss() -> None:
    assert problems_in(CAPTURES / "snap-length-1400.pcapng.xz") == []


def link(ends: str, milliseconds: Iterable[float], large_above: float = 9999) -> Link:
    """A link with a request per second, and these response times. Those above ``large_above`` are of large requests."""
    outcomes = Outcomes()
    for second, taken in enumerate(milliseconds, 1):
        request = Delivered(second * SECOND, second, "Syn", "", "", 1, 4000 if taken > large_above else 400)
        request.read_at, request.is_timed = request.time + int(taken * MILLISECOND), True
        outcomes.add(request)
    return Link(ends[0], ends[1], outcomes, [], 0, 99)


def accused(*links: Link) -> list[list[str]]:
    return [problem.nodes for problem in late(facts(links=links))]


FAST, BURSTS = [0.4] * 60, [0.4, 0.4, 250, 0.4] * 15


def test_late_answers_are_blamed_on_what_their_links_have_in_common() -> None:
    assert accused(link("ab", BURSTS), link("ac", FAST), link("ad", FAST)) == [["b"]]
    assert accused(link("ab", BURSTS), link("ac", BURSTS), link("ad", BURSTS)) == [["a"]]
    assert accused(link("ab", BURSTS), link("ac", FAST), link("bc", FAST)) == [["a", "b"]]


def test_a_capturing_host_that_delays_all_links_is_no_slow_link() -> None:
    assert accused(*(link(one + other, BURSTS) for one in "abcde" for other in "abcde" if one != other)) == []


@pytest.mark.parametrize(
    "milliseconds",
    [[0, 1000] * 30, [0, 100] * 30, [90, 180] * 30, [0.4] * 30 + [500] * 30, [0.4, 250] * 9 + [0.4]],
    ids=["whole seconds", "tenths of seconds", "far with jitter", "a clock is set", "too few"],
)
def test_these_response_times_are_no_bursts_of_late_answers(milliseconds: list[float]) -> None:
    assert accused(link("ab", milliseconds), link("ac", FAST)) == []


def test_large_requests_must_be_late_for_some_time() -> None:
    assert not list(lost(facts(links=[link("ab", [0.4, *[800] * 5, *FAST], large_above=1)])))
    assert list(lost(facts(links=[link("ab", [0.4, 0.4, 800] * 5, large_above=1)])))


def test_large_requests_that_passed_before_the_fault_do_not_hide_it() -> None:
    links = [link(ends, [2, *[0.4, 0.4, 800] * 5], large_above=1) for ends in ("ab", "ac")]
    (problem,) = lost(facts(links=links))
    assert describe(problem).text == "Large messages from a are late, while small ones are not."
