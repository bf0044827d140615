# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the diagnosis tells a rollout from a loss, when nodes are replaced by others with new names.

A node that leaves is excused if a node with the same *role* joins. Nodes share a role if they run the same Quickwit
services, or if their names show that they belong to the same Kubernetes Deployment.

Times are in seconds, and the capture runs from 0 to 1000. A summary such as "note removed a" has an entry's severity,
kind and nodes.
"""

import random
import re

import pytest
from msgspec.structs import replace

from scapy_chitchat.cluster.nodes.life import Absence
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.util.units import SECOND
from tests.support.histories import StubEngine, diagnose_lifetimes, lifetime, problem_summaries

# --- the pods of a Deployment ---

OLD, OTHER_OLD, NEW, NEWER, NEWEST = (f"web-5d8f9c7b6-{letter * 5}" for letter in "bcdfg")


@pytest.mark.parametrize(
    ("new_pod_starts", "expected"),
    [
        pytest.param(200 - 121, "warning unreachable", id="over two minutes before"),
        pytest.param(200 - 119, "note removed", id="under two minutes before"),
        pytest.param(200 + 29, "note removed", id="under 30 s after"),
        pytest.param(200 + 31, "warning removed", id="over 30 s after"),
    ],
)
def test_replacement_is_routine_from_2_minutes_before_to_30_seconds_after(new_pod_starts, expected):
    assert problem_summaries(lifetime(OLD, until=200), lifetime(NEW, since=new_pod_starts)) == [f"{expected} {OLD}"]


@pytest.mark.parametrize(("gap", "is_ongoing"), [(60, True), (5, False)])
def test_pods_that_keep_crashing_in_turn_are_an_ongoing_fault_if_each_is_missed_for_long(gap, is_ongoing):
    crashes = {"b": 740, "c": 830, "d": 920}
    old = [lifetime(f"web-5d8f9c7b6-{letter}xxxx", until=time) for letter, time in crashes.items()]
    new = [lifetime(f"web-5d8f9c7b6-{letter}zzzz", since=time + gap) for letter, time in crashes.items()]
    (problem,) = diagnose_lifetimes(*old, *new)
    assert (problem.until is None) == is_ongoing


def test_two_replacement_gaps_of_20_seconds_add_up_to_a_warning():
    pods = lifetime(OLD, until=100), lifetime(NEW, since=120, until=300), lifetime(NEWER, since=320)
    (problem,) = diagnose_lifetimes(*pods)
    assert (problem.severity, problem.nodes) == ("warning", [OLD, NEW])


@pytest.mark.parametrize(("gap", "severity"), [(14, "note"), (16, "warning")])
def test_longest_gaps_of_two_rollouts_add_up_to_a_warning_at_30_seconds(gap, severity):
    first_rollout = [
        lifetime(OTHER_OLD, until=50),
        lifetime(NEW, since=52),  # a short gap, which must not hide the longer one
        lifetime(OLD, until=100),
        lifetime(NEWER, since=100 + gap, until=300),
    ]
    (problem,) = diagnose_lifetimes(*first_rollout, lifetime(NEWEST, since=300 + gap))
    assert problem.severity == severity


def test_third_quick_replacement_in_a_row_turns_the_note_into_a_warning():
    pods = lifetime(OTHER_OLD), lifetime(OLD, until=100), lifetime(NEW, since=102, until=200)
    assert problem_summaries(*pods, lifetime(NEWER, since=202)) == [f"note removed {OLD},{NEW}"]

    one_more = lifetime(NEWER, since=202, until=300), lifetime(NEWEST, since=302)
    assert problem_summaries(*pods, *one_more) == [f"warning removed {OLD},{NEW},{NEWER}"]


@pytest.mark.parametrize("new_pod_starts", [pytest.param(40, id="before"), pytest.param(52, id="after")])
def test_if_two_pods_leave_and_one_joins_both_are_reported(new_pod_starts):
    """Gossip doesn't show which of the two was replaced."""
    pods = lifetime(OLD, until=50), lifetime(OTHER_OLD, until=51), lifetime(NEW, since=new_pod_starts)
    (problem,) = diagnose_lifetimes(*pods)
    assert (problem.severity, problem.nodes, problem.until) == ("warning", [OLD, OTHER_OLD], None)
    assert "2 web nodes left and 1 joined" in problem.text


def test_replacement_is_not_merged_with_another_nodes_simultaneous_outage():
    nodes = lifetime(OLD, until=100), lifetime(NEW, since=115), lifetime("b", absences=[Absence(100, 115)])
    assert problem_summaries(*nodes) == ["warning unreachable b", f"note removed {OLD}"]


def test_later_rollout_does_not_excuse_an_earlier_crash():
    pods = lifetime(OLD, until=50), lifetime(OTHER_OLD, until=300), lifetime(NEW, since=301)
    assert problem_summaries(*pods) == [f"warning unreachable {OLD}", f"note removed {OTHER_OLD}"]


def test_pod_that_started_together_with_another_is_not_its_replacement():
    pods = lifetime(OLD, since=20, until=50), lifetime(NEW, since=21)
    assert problem_summaries(*pods) == [f"warning unreachable {OLD}"]


# --- nodes whose role is only known from their services ---


@pytest.mark.parametrize(
    ("old_services", "new_services", "expected"),
    [
        pytest.param("searcher", "searcher", "note removed", id="same"),
        pytest.param("control_plane,janitor", "janitor,control-plane", "note removed", id="other order and spelling"),
        pytest.param("", "searcher", "warning removed", id="unknown"),
        pytest.param("indexer", "searcher", "problem unreachable", id="different"),
        pytest.param("control_plane,janitor", "janitor", "problem unreachable", id="only a subset"),
    ],
)
def test_new_node_replaces_an_old_one_only_if_it_runs_the_same_services(old_services, new_services, expected):
    old, new = lifetime("ip-1", until=100, services=old_services), lifetime("ip-2", since=90, services=new_services)
    assert problem_summaries(old, new) == [f"{expected} ip-1"]


def test_slow_rollout_reports_how_many_nodes_were_missing_at_once():
    old = [lifetime(f"old{end}", until=end, services="searcher") for end in (50, 55, 95)]
    new = [lifetime(f"new{index}", since=start, services="searcher") for index, start in enumerate((90, 99, 99))]
    (problem,) = diagnose_lifetimes(*old, *new, lifetime("untouched", services="searcher"))
    assert "For 49.0 s, this role was up to 2 nodes short, with at least 2 in service throughout." in problem.text


@pytest.fixture(scope="module")
def random_histories():
    """Up to nine nodes that come and go at random, each with its diagnosis."""
    histories = []
    for seed in range(300):
        rng = random.Random(seed)
        nodes = []
        for number in range(rng.randint(1, 9)):
            since = rng.choice([0, rng.randint(20, 400)])
            until = rng.choice([None, since + rng.randint(12, 400)])
            nodes.append(lifetime(f"task{number}", since, until, services=rng.choice(["searcher", "searcher", ""])))
        histories.append((nodes, diagnose_lifetimes(*nodes)))
    return histories


def test_random_histories_report_exactly_the_nodes_that_left(random_histories):
    for nodes, problems in random_histories:
        reported = {node_id for problem in problems for node_id in problem.nodes}
        assert reported == {node.node_id for node in nodes if node.is_gone}, nodes


def test_random_histories_get_at_least_a_warning_if_the_cluster_shrinks(random_histories):
    for nodes, problems in random_histories:
        left, joined = sum(node.is_gone for node in nodes), sum(node.first > 0 for node in nodes)
        if left > joined:
            assert problems[0].severity != "note", nodes


def test_random_histories_never_overstate_the_nodes_in_service(random_histories):
    claims_checked = 0
    for nodes, problems in random_histories:
        searchers = [node for node in nodes if node.services]
        for problem in problems:
            departures = [node.last for node in searchers if node.node_id in problem.nodes]
            for claimed in re.findall(r"with at least (\d+) in service", problem.text):
                claims_checked += 1
                for time in departures:
                    in_service = sum(node.first <= time < node.last for node in searchers)
                    assert in_service >= int(claimed), (problem.text, nodes)
    assert claims_checked > 0


# --- nodes that left before the capture ---

LONG_AGO = -900


def searcher(name, *, started, until=None, **fields):
    """Return a searcher. ``started`` is negative if it started before the capture."""
    node = lifetime(name, since=max(0, started), until=until, services="searcher", **fields)
    return replace(node, started=started * SECOND)


def already_gone(name):
    """Return a searcher that the digests still list, although it stopped before the capture."""
    return replace(searcher(name, started=LONG_AGO), last=0, lived=False, is_gone=True)


@pytest.mark.parametrize(
    ("age", "expected"),
    [
        pytest.param(120, "note removed", id="within two minutes"),
        pytest.param(121, "warning unreachable", id="longer ago"),
        pytest.param(995, "problem unreachable", id="as old as the missing node"),
    ],
)
def test_node_gone_before_the_capture_is_excused_only_by_a_recent_start(age, expected):
    gone = Lifetime("a", started=-1000 * SECOND, lived=False, is_gone=True, services="searcher")
    running = Lifetime("b", started=-age * SECOND, services="searcher")
    assert problem_summaries(gone, running) == [f"{expected} a"]


def test_ongoing_rollout_warns_only_about_the_nodes_that_left_before_the_capture():
    # One node is replaced every 72 s. The capture shows c and d leaving, but not a and b.
    seen_leaving = [searcher("c", started=LONG_AGO, until=40), searcher("d", started=LONG_AGO, until=112)]
    new = [searcher(f"new{started}", started=started) for started in (-172, -100, -28, 44)]
    warning, note = diagnose_lifetimes(already_gone("a"), already_gone("b"), *seen_leaving, *new)
    assert (warning.severity, warning.nodes) == ("warning", ["a", "b"])
    assert "or 2 younger nodes have replaced them" in warning.text
    assert (note.severity, note.nodes) == ("note", ["c", "d"])
    assert "2 searcher nodes left and 2 joined" in note.text


def test_node_that_joins_during_the_capture_excuses_the_node_seen_leaving():
    nodes = already_gone("a"), searcher("b", started=LONG_AGO, until=40), searcher("new", started=10)
    assert problem_summaries(*nodes) == ["problem unreachable a", "note removed b"]


def test_crash_soon_after_a_rollout_is_not_excused_by_the_same_new_node():
    nodes = already_gone("a"), searcher("b", started=LONG_AGO, until=40), searcher("new", started=-50)
    problems = diagnose_lifetimes(*nodes)
    assert "b" in {node_id for problem in problems if problem.severity != "note" for node_id in problem.nodes}


def test_rollout_that_stops_each_node_before_replacing_it_is_only_a_note():
    old = already_gone("a"), searcher("b", started=LONG_AGO, until=50)
    new = searcher("new-a", started=-10), searcher("new-b", started=55)
    assert problem_summaries(*old, *new) == ["note removed a,b"]


@pytest.mark.parametrize(
    ("younger_count", "severity", "phrase"),
    [(2, "problem", "With only 2 younger nodes"), (3, "warning", "3 younger nodes have replaced them")],
)
def test_three_missing_nodes_are_a_problem_unless_there_are_three_younger_ones(younger_count, severity, phrase):
    younger = [searcher(f"new{number}", started=-300) for number in range(younger_count)]
    (problem,) = diagnose_lifetimes(*map(already_gone, "abc"), *younger)
    assert (problem.severity, problem.nodes) == (severity, ["a", "b", "c"])
    assert phrase in problem.text


@pytest.mark.parametrize("started", [pytest.param(-400, id="old"), pytest.param(-50, id="could be a replacement")])
@pytest.mark.parametrize("peers", ["ab", "abcd"])
def test_capturing_node_that_hears_from_nobody_is_blamed_instead_of_its_peers(peers, started):
    engine = StubEngine([])
    host = searcher("host", started=started, is_captured=True)
    engine.past = engine.past._replace(members=[*map(already_gone, peers), host])  # without the usual healthy nodes
    (problem,) = Diagnosis(engine).problems()
    assert (problem.severity, problem.nodes) == ("problem", ["host"])
    assert problem.text.startswith("host has not heard from a")


def test_shortage_that_began_before_the_capture_is_given_as_a_lower_bound():
    (problem,) = diagnose_lifetimes(already_gone("a"), searcher("new", started=40))
    assert "For at least 40.0 s" in problem.text
