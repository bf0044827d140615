# SPDX-License-Identifier: GPL-2.0-or-later
"""Diagnose late answers, unread messages, and large messages that are lost or late, as one host captures them."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from statistics import median_low

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.cluster.base.units import MILLISECOND, SECOND
from scapy_chitchat.cluster.results.reachability import Link
from scapy_chitchat.cluster.traffic.requests import Outcome
from scapy_chitchat.diagnosis import Diagnosis, Problem
from scapy_chitchat.diagnosis.links import failing_links
from scapy_chitchat.diagnosis.log import EpisodeLog
from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.diagnosing import cluster_facts


def problems_in(path: Path) -> list[Problem]:
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(read_messages(path)):
        diagnosis.see(event)
    return [problem for problem in diagnosis.problems() if problem.severity != "note"]


@pytest.mark.parametrize(
    ("name", "node", "words"),
    [
        ("throttled-in-bursts", "quickwit-searcher-1", "is intermittently slow: 2"),
        ("receive-buffer-full", "ip-10-0-3-17", "to ip-10-0-3-17 arrive but are not read."),
        (
            "fragments-dropped-at-receiver",
            "searcher-1",
            "to searcher-1 are being lost (heartbeats arrive, but keys do not)",
        ),
    ],
)
def test_fault_on_one_host_is_blamed_on_that_node_alone(name: str, node: str, words: str) -> None:
    (problem,) = problems_in(DIAGNOSIS_CAPTURES / f"{name}.pcap.xz")
    assert problem.nodes == [node]
    assert words in problem.text


def test_answers_truncated_by_the_snap_length_are_not_reported_as_lost() -> None:
    assert problems_in(DIAGNOSIS_CAPTURES / "snap-length-1400.pcapng.xz") == []


def link(ends: str, milliseconds: Iterable[float | None], large_above: float = 9999, *, is_v1: bool = False) -> Link:
    """A link with a request per second up to now, and these response times; None for a request that was not read."""
    times = list(milliseconds)
    outcomes = [
        Outcome(
            time=(100 - len(times) + place) * SECOND,
            response_time=None if taken is None else int(taken * MILLISECOND),
            is_timed=taken is not None and taken != 1000,
            is_large=taken is not None and taken > large_above,
            is_v1_syn=is_v1 and taken is None,
            returned=place,
            is_lost=taken is None,
            is_unread=taken is None,
        )
        for place, taken in enumerate(times)
    ]
    answered = [each.response_time for each in outcomes[-15:] if each.response_time is not None]
    return Link(ends[0], ends[1], outcomes, response_time=median_low(answered) if answered else None)


def accused(*links: Link, **reach: object) -> list[str]:
    return [f"{each.kind} {''.join(each.nodes)}" for each in failing_links(cluster_facts(links=links, **reach))]


FAST, BURSTS = [0.4] * 60, [0.4, 0.4, 250, 0.4] * 15
OTHERS = [link(one + other, FAST) for one in "wxyz" for other in "wxyz" if one != other]


@pytest.mark.parametrize(
    ("requests", "found"),
    [
        ([None, 0.4, 0.4] * 10, ["lossy ab"]),
        ([None, 0.4, 0.4] * 9, []),
        ([None] * 8, []),
        ([None, 0.4] * 10 + FAST, []),
    ],
    ids=["ten losses", "nine", "a few seconds", "over"],
)
def test_link_is_lossy_after_ten_recent_losses(requests: list[float | None], found: list[str]) -> None:
    assert accused(link("ab", requests), *OTHERS) == found


def test_loss_rate_below_10_percent_is_not_reported() -> None:
    assert accused(*(link("a" + other, [*[0.4] * 11, None] * 8) for other in "bc")) == []


def test_single_losses_are_weighed_against_a_nodes_healthy_links() -> None:
    peers = [chr(0x100 + number) for number in range(60)]
    losing = [link("a" + peer, [None, *[0.4] * age]) for age, peer in enumerate(peers[:12])]
    assert accused(*losing) == ["lossy a"]
    assert accused(*losing, *(link("a" + peer, FAST[:6]) for peer in peers[12:])) == []


def test_node_with_losses_from_all_its_peers_is_blamed_alone() -> None:
    assert accused(*(link(other + "a", [None, 0.4] * 20) for other in "wxyz"), *OTHERS) == ["lossy a"]


def test_link_that_loses_only_v1_syns_is_reported_as_ignored() -> None:
    assert accused(link("ab", [None, 0.4] * 20, is_v1=True)) == ["ignored b"]
    assert accused(link("ab", [None] * 20, is_v1=True)) == ["lossy ab"], "it answers nothing at all"


@pytest.mark.parametrize(("ends", "reach"), [("ab", {"lags": {"b": 9}}), ("ba", {"starved": frozenset("b")})])
def test_lossy_link_is_blamed_on_the_end_whose_keys_are_not_spreading(ends: str, reach: dict[str, object]) -> None:
    assert accused(link(ends, [None] * 20), *OTHERS, **reach) == ["lossy b"]


@pytest.mark.parametrize(("are_large", "way"), [(True, "from a to b"), (False, "from b to a")])
def test_lost_large_messages_are_the_answers_if_the_requests_were_small(are_large: bool, way: str) -> None:
    losing = link("ab", [None] * 20)
    for outcome in losing.outcomes[:8] + losing.outcomes[12:]:
        outcome.is_large = are_large
    (episode,) = failing_links(cluster_facts(links=[losing], starved=frozenset("a")))
    assert f"Large messages {way} are being lost (heartbeats" in episode.words(episode).text


@pytest.mark.parametrize(("later", "ending"), [([], "unknown"), ([None], "unknown"), ([0.4], "recovered")])
def test_lossy_link_counts_as_recovered_only_after_an_answer(later: list[float | None], ending: str) -> None:
    losing, log = link("ab", [None] * 20), EpisodeLog()
    losing.outcomes.pop()
    log.update(failing_links(cluster_facts(links=[losing])), cluster_facts())
    (episode,) = log.episodes([], cluster_facts(links=[link("ab", later), *OTHERS]))
    assert episode.ending == ending


@pytest.mark.parametrize(("later", "is_over"), [([0.4] * 5 + [None] + [0.4] * 2, False), ([0.4] * 25, True)])
def test_lossy_episode_stays_open_while_occasional_losses_continue(later: list[float | None], is_over: bool) -> None:
    requests = [*[0.4, None] * 20, *later]
    losing, log = link("ab", requests), EpisodeLog()
    del losing.outcomes[-len(later) :]
    earlier = cluster_facts(links=[losing])._replace(now=(100 - len(later)) * SECOND)
    log.update(failing_links(earlier), earlier)
    (episode,) = log.episodes([], cluster_facts(links=[link("ab", requests)]))
    assert (episode.until is not None) == is_over


@pytest.mark.parametrize(("before", "may_be_older"), [([], True), (FAST, False)])
def test_losses_may_be_older_than_the_capture_unless_the_link_was_healthy(
    before: list[float], may_be_older: bool
) -> None:
    (episode,) = failing_links(cluster_facts(links=[link("ab", [*before, *[0.4, None] * 15])]))
    assert episode.may_be_older == may_be_older


def test_slow_warning_names_only_the_peers_whose_answers_were_slow() -> None:
    links = [link("a" + other, [90] * 9 if other in "bc" else FAST) for other in "bcxyz"]
    (episode,) = failing_links(cluster_facts(links=links))
    assert episode.words(episode).text.startswith("Answers from 2 nodes (b and c) to a are slow")


def test_bursts_of_late_answers_are_blamed_on_what_the_links_have_in_common() -> None:
    assert accused(link("ab", BURSTS), link("ac", FAST), link("ad", FAST)) == ["slow b"]
    assert accused(link("ab", BURSTS), link("ac", BURSTS), link("ad", BURSTS)) == ["slow a"]
    assert accused(link("ab", BURSTS), link("ac", FAST), link("bc", FAST)) == ["slow ab"]


def test_link_is_reported_even_if_only_one_direction_is_slow() -> None:
    """On the host of a node, its own answers are seen at once."""
    assert accused(*(link("a" + other, [200] * 9) for other in "wxyz"), link("wa", FAST), *OTHERS) == ["slow a"]
    assert accused(link("ab", [200] * 9), link("ba", FAST), *OTHERS) == ["slow ab"]


def test_bursts_on_every_link_are_not_reported() -> None:
    assert accused(*(link(one + other, BURSTS) for one in "abcde" for other in "abcde" if one != other)) == []


@pytest.mark.parametrize(
    ("milliseconds", "others"),
    [([0, 1000] * 30, FAST), ([0, 100] * 30, FAST), ([90, 180] * 30, [90]), ([0.4, 250] * 9, FAST), ([40] * 60, FAST)],
    ids=["whole seconds", "tenths of seconds", "all are far", "too few", "no round notices it"],
)
def test_harmless_or_inconclusive_delays_are_not_reported_as_slow(
    milliseconds: list[float], others: list[float]
) -> None:
    assert accused(link("ab", milliseconds), link("ac", others)) == []


def test_late_large_requests_are_lossy_only_if_they_last_8_seconds() -> None:
    assert "lossy ab" not in accused(link("ab", [*FAST, *[800] * 5], large_above=1))
    assert accused(link("ab", [2, *[0.4, 0.4, 800] * 5], large_above=1)) == ["lossy ab"]
