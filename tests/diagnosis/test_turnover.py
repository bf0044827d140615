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


def test_ongoing_rollout_warns_only_about_the_nodes_that_left_before_the_capture():
    old = [long_gone("a"), long_gone("b"), searcher("c", -900, 40), searcher("d", -900, 112)]
    new = [searcher(f"new{started}", started) for started in (-172, -100, -28, 44)]
    doubt, replaced = diagnose_lifetimes(*old, *new)
    assert (doubt.severity, doubt.nodes) == ("warning", ["a", "b"])
    assert "or 2 younger nodes have replaced them" in doubt.text
    assert (replaced.severity, replaced.nodes) == ("note", ["c", "d"])
    assert "2 searcher nodes left and 2 joined" in replaced.text


def test_node_that_joins_during_the_capture_excuses_the_node_seen_leaving():
    members = long_gone("a"), searcher("b", -900, 40), searcher("new", 10)
    assert problem_summaries(*members) == ["problem unreachable a", "note removed b"]


def test_crash_soon_after_a_rollout_is_not_excused_by_the_same_new_node():
    members = long_gone("a"), searcher("b", -900, 40), searcher("new", -50)
    assert any("b" in entry.nodes for entry in diagnose_lifetimes(*members) if entry.severity != "note")


def test_rollout_that_stops_each_node_before_replacing_it_is_only_a_note():
    members = long_gone("a"), searcher("new-a", -10), searcher("b", -900, 50), searcher("new-b", 55)
    assert problem_summaries(*members) == ["note removed a,b"]


@pytest.mark.parametrize(
    ("younger", "severity", "words"),
    [(2, "problem", "With only 2 younger nodes"), (3, "warning", "3 younger nodes have replaced them")],
)
def test_three_missing_nodes_are_a_problem_unless_there_are_three_younger_ones(younger, severity, words):
    new = [searcher(f"new{number}", -300) for number in range(younger)]
    (entry,) = diagnose_lifetimes(*map(long_gone, "abc"), *new)
    assert (entry.severity, entry.nodes) == (severity, ["a", "b", "c"])
    assert words in entry.text


@pytest.mark.parametrize("started", [-400, -50])
@pytest.mark.parametrize("peers", ["ab", "abcd"])
def test_capturing_node_that_hears_from_nobody_is_blamed_instead_of_its_peers(peers, started):
    engine = StubEngine([])
    engine.past = engine.past._replace(members=[*map(long_gone, peers), searcher("own", started, is_captured=True)])
    (entry,) = Diagnosis(engine).problems()
    assert (entry.severity, entry.nodes) == ("problem", ["own"])
    assert entry.text.startswith("own has not heard from a")


def test_shortage_that_began_before_the_capture_is_given_as_a_lower_bound():
    (entry,) = diagnose_lifetimes(long_gone("a"), searcher("new", 40))
    assert "For at least 40.0 s" in entry.text
