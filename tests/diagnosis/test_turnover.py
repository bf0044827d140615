# SPDX-License-Identifier: GPL-2.0-or-later
"""Nodes that ended before the capture are only excused if there are enough successors for them."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.diagnosis import Diagnosis
from tests.support.histories import StubEngine, diagnose_lifetimes, lifetime, problem_summaries


def searcher(name, started, until=None, **more):
    """A searcher that started at this second, which is negative if that was before the capture."""
    member = lifetime(name, max(0, started), until, services="searcher", **more)
    return replace(member, started=started * SECOND)


def long_gone(name, started=-900):
    """A searcher that the digests still list, although it ended before the capture."""
    return replace(searcher(name, started), last=0, lived=False, is_gone=True)


def test_a_rollout_in_progress_only_casts_doubt_on_the_nodes_that_ended_before_the_capture():
    old = [long_gone("a"), long_gone("b"), searcher("c", -900, 40), searcher("d", -900, 112)]
    new = [searcher(f"new{started}", started) for started in (-172, -100, -28, 44)]
    doubt, replaced = diagnose_lifetimes(*old, *new)
    assert (doubt.severity, doubt.nodes) == ("warning", ["a", "b"])
    assert "or 2 younger nodes have replaced them" in doubt.text
    assert (replaced.severity, replaced.nodes) == ("note", ["c", "d"])
    assert "2 searcher nodes left and 2 joined" in replaced.text


def test_an_earlier_death_does_not_take_the_successor_of_a_later_end():
    members = long_gone("a"), searcher("b", -900, 40), searcher("new", 10)
    assert problem_summaries(*members) == ["problem unreachable a", "note removed b"]


def test_a_crash_soon_after_a_rollout_is_reported():
    members = long_gone("a"), searcher("b", -900, 40), searcher("new", -50)
    assert any("b" in entry.nodes for entry in diagnose_lifetimes(*members) if entry.severity != "note")


def test_a_rollout_that_stops_each_node_first_stays_calm():
    members = long_gone("a"), searcher("new-a", -10), searcher("b", -900, 50), searcher("new-b", 55)
    assert problem_summaries(*members) == ["note removed a,b"]


@pytest.mark.parametrize(
    ("younger", "severity", "words"),
    [(2, "problem", "With only 2 younger nodes"), (3, "warning", "3 younger nodes have replaced them")],
)
def test_a_rollout_needs_a_younger_node_for_each_end(younger, severity, words):
    new = [searcher(f"new{number}", -300) for number in range(younger)]
    (entry,) = diagnose_lifetimes(*map(long_gone, "abc"), *new)
    assert (entry.severity, entry.nodes) == (severity, ["a", "b", "c"])
    assert words in entry.text


@pytest.mark.parametrize("started", [-400, -50])
@pytest.mark.parametrize("peers", ["ab", "abcd"])
def test_a_capturing_node_that_receives_nothing_is_named(peers, started):
    engine = StubEngine([])
    engine.past = engine.past._replace(members=[*map(long_gone, peers), searcher("own", started, is_captured=True)])
    (entry,) = Diagnosis(engine).problems()
    assert (entry.severity, entry.nodes) == ("problem", ["own"])
    assert entry.text.startswith("own has not heard from a")


def test_a_gap_that_began_before_the_capture_has_no_exact_length():
    (entry,) = diagnose_lifetimes(long_gone("a"), searcher("new", 40))
    assert "For at least 40.0 s" in entry.text
