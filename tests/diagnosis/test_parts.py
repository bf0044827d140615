# SPDX-License-Identifier: GPL-2.0-or-later
"""Exact times at which something becomes a problem, lasts, or is over, with facts made by hand."""

from __future__ import annotations

from typing import Any

import pytest

from scapy_chitchat.cluster import Event, Settings
from scapy_chitchat.cluster.exchanges import Loss, Outcomes
from scapy_chitchat.cluster.lifetimes import Absence
from scapy_chitchat.cluster.liveness import SECOND
from scapy_chitchat.cluster.reachability import Link, Reach
from scapy_chitchat.diagnosis.episode import Episode, goes_on
from scapy_chitchat.diagnosis.facts import ClusterFacts, EventSeries, KeptEvents
from scapy_chitchat.diagnosis.finders import behind, find
from scapy_chitchat.diagnosis.links import lost
from scapy_chitchat.diagnosis.wording import describe
from tests.cluster.telling import A, B, Telling


def facts(**reach: object) -> ClusterFacts:
    """The facts of a cluster with rounds of one second, 100 s after its first message."""
    found = {
        "cluster_id": "c",
        "interval": SECOND,
        "share": 1.0,
        "speaking": list("bcde"),
        "started": dict.fromkeys("bcde", 0),
        **reach,
    }
    return ClusterFacts(100 * SECOND, KeptEvents(), Reach(**found), {})  # type: ignore[arg-type]


def away(node_id: str, since: float, until: float | None = None, **more: Any) -> Absence:
    return Absence(node_id, round(since * SECOND), None if until is None else round(until * SECOND), **more)


def found(*absences: Absence, **reach: object) -> list[tuple[str, str, str]]:
    """Severity, kind and nodes of each problem."""
    starts = sorted((started, name) for name, started in reach.get("started", {}).items() if started)
    problems = find(facts(missing=absences, starts=starts, silence=10 * SECOND, **reach))
    return [(each.severity, each.kind, ",".join(each.nodes)) for each in problems]


def test_the_kind_of_an_absence_is_what_was_proven() -> None:
    assert found(away("a", 50)) == [("problem", "unreachable", "a")]
    assert found(away("a", 50, is_captured=True)) == [("problem", "dead", "a")]
    assert found(away("a", 50, 60)) == [("warning", "unreachable", "a")]
    assert found(away("a", 50, 60, stood_still=True)) == [("warning", "paused", "a")]
    assert found(away("a", 50, lived=False)) == [("warning", "unreachable", "a")]


@pytest.mark.parametrize(("after", "problems"), [(3, ["a,b"]), (3.1, ["a", "b"])])
def test_nodes_that_stop_within_three_rounds_are_one_problem(after: float, problems: list[str]) -> None:
    assert [nodes for _, _, nodes in found(away("a", 50), away("b", 50 + after))] == problems


def test_who_hears_no_other_node_may_be_cut_off_itself() -> None:
    alone = facts(missing=[away(name, 40) for name in "bcd"])
    (problem,) = find(alone._replace(reach=alone.reach._replace(speaking=["a"])))
    assert (problem.kind, problem.nodes) == ("unreachable", ["a"])
    assert describe(problem).text == "a has not heard b, c and d for 60.0 s: one side stopped, or was cut off."


def test_what_happened_three_times_in_half_an_hour_goes_on() -> None:
    half = 1800 * SECOND
    assert goes_on(3, 0, half, half + 600 * SECOND)
    assert not goes_on(2, 0, half, half)
    assert not goes_on(3, 0, half + 1, half + 1)
    assert not goes_on(3, 0, half, half + 600 * SECOND + 1)


# --- who is gone for a good reason ---

OLD, OTHER, NEW = "web-5d8f9c7b6-bbbbb", "web-5d8f9c7b6-ccccc", "web-5d8f9c7b6-ddddd"


@pytest.mark.parametrize(
    ("started", "kind"), [(6, "removed"), (4, "unreachable"), (649, "removed"), (651, "unreachable")]
)
def test_a_pod_has_a_successor_only_around_the_time_of_its_end(started: int, kind: str) -> None:
    """Kubernetes starts the next pod while the old one ends, or five minutes after its machine was lost."""
    assert [each for _, each, _ in found(away(OLD, 50, started=-60 * SECOND), started={NEW: started * SECOND})] == [
        kind
    ]


def test_one_successor_replaces_one_pod() -> None:
    both = [away(OLD, 50), away(OTHER, 70)]
    assert found(*both, started={NEW: 51 * SECOND}) == [("note", "removed", OLD), ("problem", "unreachable", OTHER)]
    together = [away(OLD, 50), away(OTHER, 51)]
    assert found(*together, started={NEW: 52 * SECOND}) == [("problem", "unreachable", f"{OLD},{OTHER}")]


def test_a_pod_that_started_together_with_another_is_not_its_successor() -> None:
    assert found(away(OLD, 50, started=20 * SECOND), started={NEW: 21 * SECOND}) == [("problem", "unreachable", OLD)]


def test_names_choose_between_warning_and_problem_and_never_give_the_all_clear() -> None:
    last = [away("db-2", 50), away("db-3", 50)]
    assert found(*last, started={"db-0": 0, "db-1": 0}) == [("warning", "unreachable", "db-2,db-3")]
    assert found(last[0], started={"db-0": 0, "db-3": 0})[0][0] == "problem", "it is not the last one"
    assert found(last[0], started={"web-0": 0})[0][0] == "problem", "no pod of its set is left"
    host = [away("db-1", 50), away("web-1", 50)]
    assert found(*host, started={"db-0": 0, "web-0": 0}) == [("problem", "unreachable", "db-1,web-1")]


def test_a_node_that_announced_its_end_is_a_note() -> None:
    assert found(away("a", 50, was_told_to_end=True)) == [("note", "removed", "a")]


@pytest.mark.parametrize(("seconds", "changes"), [(20, 150), (9, 0)])
def test_how_often_a_node_changes_its_keys_is_known_after_ten_seconds(seconds: int, changes: int) -> None:
    told = Telling(Settings(interval=1.0))
    for second in range(1, seconds + 1):
        told.wait(1000)
        told.syn(A, B, {A: (2 * second, 0, 150 * second), B: (2 * second, 0, 0)})
    assert told.cluster.reach()["c"].changes == {"n1": changes}


@pytest.mark.parametrize(("changes", "problems"), [(99, 0), (100, 1)])
def test_a_hundred_changes_a_second_are_many(changes: int, problems: int) -> None:
    assert [each.nodes for each in behind(facts(changes={"b": changes, "c": 1}))] == [["b"]] * problems


# --- messages that are lost ---


def link(source: str, destination: str, lost_at: range, answered: int, version: int = 0) -> Link:
    """A way on which a Syn was lost in each of these seconds, while others were answered in between."""
    requests = Outcomes()
    for number, second in enumerate(lost_at):
        requests.answered = answered * number // max(1, len(lost_at) - 1)
        requests.add_loss(Loss(second * SECOND, "Syn", version, 1, requests.answered, number, is_unread=True))
    requests.answered = answered
    assert len(requests.losses) == len(lost_at)
    return Link(source, destination, requests, list(requests.losses), 0, 99)


def losses(*ways: Link, **more: object) -> list[Episode]:
    healthy = [link(one, other, range(0), 50) for one in "bcde" for other in "bcde" if one != other]
    return list(lost(facts(links=[*ways, *healthy], **more)))


@pytest.mark.parametrize(("count", "answered", "found"), [(10, 50, 1), (9, 50, 0), (10, 100, 0)])
def test_ten_losses_and_a_tenth_are_a_problem(count: int, answered: int, found: int) -> None:
    assert len(losses(link("b", "c", range(80, 80 + count), answered))) == found


def test_a_few_seconds_of_losses_are_none() -> None:
    assert losses(link("b", "c", range(80, 88), 5), link("b", "d", range(80, 88), 5)) == []


def test_losses_of_a_node_that_was_missing_are_explained() -> None:
    assert losses(link("b", "c", range(80, 95), 5), missing=[away("c", 79)]) == []


def test_a_node_that_loses_on_most_links_is_named_and_single_links_by_both_ends() -> None:
    lossy = [link(other, "a", range(70, 95), 40) for other in "bcde"]
    (node,) = losses(*lossy, *(link("a", other, range(0), 50) for other in "bcde"))
    assert node.nodes == ["a"]
    (problem,) = losses(link("b", "c", range(70, 95), 0))
    assert (problem.nodes, describe(problem).text) == (["b", "c"], "All messages from b to c are lost.")


def test_syns_that_only_old_nodes_ignore_are_of_another_version() -> None:
    unread = link("b", "c", range(70, 95), 40, version=1)
    (problem,) = losses(unread)
    assert (problem.kind, problem.nodes) == ("ignored", ["c"])
    unread.requests.v1_syns = 1
    assert [each.kind for each in losses(unread)] == ["lossy"], "it can read V1"


def test_a_repeated_event_is_about_the_run_of_the_last_one() -> None:
    events = [
        Event(time=0, decimals=6, frame=1, event="stuck", cluster_id="c", node_id=name, generation_id=1)
        for name in "ac"
    ]
    assert EventSeries(*events).generation == ("c", 1)


@pytest.mark.parametrize("reach", [{"lags": {"c": 9}}, {"starved": frozenset("c")}])
def test_the_end_whose_keys_do_not_arrive_anywhere_is_named(reach: dict[str, object]) -> None:
    one, other = ("b", "c") if "lags" in reach else ("c", "b")
    (problem,) = losses(link(one, other, range(70, 95), 0), **reach)
    assert problem.nodes == ["c"]
    assert describe(problem).text.startswith("Large messages ")
