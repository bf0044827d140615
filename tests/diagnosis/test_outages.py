# SPDX-License-Identifier: GPL-2.0-or-later
"""The limits of the rules for outages, with histories made by hand. tests/trust has the random ones."""

from __future__ import annotations

from itertools import count

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.life import Absence
from scapy_chitchat.cluster.results.member_history import Lifetime, Past
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.diagnosis.episode import goes_on
from scapy_chitchat.diagnosis.finders import behind
from tests.support.diagnosing import facts
from tests.support.scripted_messages import A, B, Telling

END = 1000
_GENERATIONS = count(1)


def node(name, since=0, until=None, away=(), announced=0, **more):
    """A generation that lived between these seconds; to the end without ``until``."""
    return Lifetime(
        name,
        next(_GENERATIONS),
        started=(since or -100) * SECOND,
        first=since * SECOND,
        last=(until or END) * SECOND,
        is_gone=until is not None,
        absences=[Absence(start * SECOND, end * SECOND, *rest) for start, end, *rest in away],
        announced=announced * SECOND,
        **more,
    )


def restarting(name, *outages, **more):
    """The generations of a node that was down at these times."""
    times = [0, *(time for outage in outages for time in outage), None]
    return [node(name, since, until, **more) for since, until in zip(times[::2], times[1::2], strict=True)]


class Engine:
    """An engine that knows these members, beside three that are well."""

    def __init__(self, members):
        self.past = Past([*members, *(node(f"well-{number}") for number in range(3))])

    def each_second(self, _):
        pass

    def facts(self, with_past):
        return {"c": Reach("c", SECOND, ended=END * SECOND, silence=10 * SECOND, past=self.past)}


def found(*members):
    """The severity, the kind and the nodes of each entry."""
    return [f"{each.severity} {each.kind} {','.join(each.nodes)}" for each in Diagnosis(Engine(members)).problems()]


def test_the_kind_of_an_outage_is_what_was_proven():
    assert found(node("a", until=50)) == ["problem unreachable a"]
    assert found(node("a", until=50, is_captured=True)) == ["problem dead a"]
    assert found(node("a", away=[(50, 60)])) == ["warning unreachable a"]
    assert found(node("a", away=[(50, 60, True)])) == ["warning paused a"]


@pytest.mark.parametrize(("after", "entries"), [(5, 1), (6, 2)])
def test_nodes_that_stop_within_five_rounds_are_one_entry(after, entries):
    assert len(found(node("a", until=50), node("b", until=50 + after))) == entries


def test_a_capturing_node_that_misses_half_of_the_cluster_may_be_cut_off_itself():
    assert found(node("a", is_captured=True), *(node(name, until=50) for name in "bcde")) == ["problem unreachable a"]
    assert found(node("a", is_captured=True), *(node(name, until=50) for name in "bcd")) == [
        "problem unreachable b,c,d"
    ]


def test_outages_of_a_node_add_up_whatever_their_kinds():
    assert found(node("a", until=500, away=[(50, 60), (200, 220, True)])) == ["problem unreachable a"]


def test_a_series_goes_on_until_it_has_been_quiet_for_twice_its_pauses():
    spans = [(since * SECOND, (since + 20) * SECOND) for since in (0, 70, 140)]
    assert goes_on(spans, 260 * SECOND)
    assert not goes_on(spans, 280 * SECOND)
    assert not goes_on(spans[1:], 160 * SECOND)


@pytest.mark.parametrize(
    ("others", "entries"),
    [
        ([(130, 145), (330, 345)], ["note restarted db-0,db-1"]),
        ([(130, 132), (330, 332)], ["warning restarted db-0", "note restarted db-1"]),
        ([], ["warning restarted db-0"]),
    ],
    ids=["a rollout", "the others are much faster", "only this node"],
)
def test_restarts_are_routine_if_nodes_take_turns(others, entries):
    assert found(*restarting("db-0", (100, 120), (300, 320), (500, 520)), *restarting("db-1", *others)) == entries


OLD, OTHER, NEW, LAST = (f"web-5d8f9c7b6-{letter * 5}" for letter in "bcdf")


def test_a_rollout_excuses_no_node_that_restarts_more_often_than_the_others():
    often = restarting("a", (100, 120), (160, 180), (220, 240))
    assert found(*often, *restarting("b", (130, 150), (190, 210), (250, 270))) == ["note restarted a,b"]
    once = [*restarting("b", (130, 150)), *restarting("c", (190, 210))]
    assert found(*often, *once) == ["warning restarted a", "note restarted b,c"]


def test_the_outages_of_a_role_add_up_under_new_names():
    rollout = [*restarting("db-0", (200, 220)), node("db-1")]
    pods = [node(OLD, until=100), node(NEW, 120, 300), node(LAST, 320)]
    assert found(*rollout, *pods) == [f"warning removed {OLD}", "note restarted db-0"]
    assert [each.split()[0] for each in found(*rollout, *pods, node(OTHER))] == ["note"]


@pytest.mark.parametrize(
    ("started", "entry"),
    [(56, "note removed"), (54, "warning unreachable"), (699, "warning removed"), (701, "warning unreachable")],
)
def test_a_pod_has_a_successor_only_around_the_time_of_its_end(started, entry):
    """Kubernetes starts the next pod while the old one ends, or five minutes after its machine was lost."""
    assert found(node(OLD, until=100), node(NEW, started)) == [f"{entry} {OLD}"]


def test_one_successor_replaces_one_pod():
    assert found(node(OLD, until=50), node(OTHER, until=170), node(NEW, 171)) == [
        f"warning unreachable {OLD}",
        f"note removed {OTHER}",
    ]
    assert found(node(OLD, until=50), node(OTHER, until=51), node(NEW, 52)) == [f"warning unreachable {OLD},{OTHER}"]


def test_a_pod_that_started_together_with_another_is_not_its_successor():
    assert found(node(OLD, 20, 50), node(NEW, 21)) == [f"warning unreachable {OLD}"]


@pytest.mark.parametrize(
    ("services", "entry"), [("searcher", "note removed"), ("", "warning removed"), ("indexer", "problem unreachable")]
)
def test_a_task_is_replaced_by_a_new_one_with_its_services(services, entry):
    assert found(node("ip-1", until=100, services=services), node("ip-2", 90, services="searcher")) == [f"{entry} ip-1"]


def test_names_choose_between_warning_and_problem_and_never_give_the_all_clear():
    assert found(node("db-0"), node("db-1", until=50), node("db-2", until=300)) == ["warning unreachable db-1,db-2"]
    assert found(node("db-0", until=50), node("db-1")) == ["problem unreachable db-0"], "it is not the last one"
    assert found(node("db-0", until=50)) == ["problem unreachable db-0"], "no pod of its set is left"
    host = [node("db-0"), node("web-0"), node("db-1", until=50), node("web-1", until=50)]
    assert found(*host) == ["problem unreachable db-1,web-1"]


@pytest.mark.parametrize(
    ("pods", "entry"),
    [
        ([node("db-0"), node("db-1", until=50, announced=45)], "note removed db-1"),
        ([node("db-0", until=50, announced=45), node("db-1")], "problem unreachable db-0"),
        ([node("db-0", until=50, announced=45)], "problem unreachable db-0"),
        ([node("db-0"), node("db-1", announced=600)], "warning removed db-1"),
        ([node("db-0", announced=900)], "problem removed db-0"),
    ],
    ids=["a scale-down", "a hole", "the last of its role", "it never finishes", "the last one drains"],
)
def test_an_announced_shutdown_is_a_note_unless_it_does_harm(pods, entry):
    assert found(*pods) == [entry]


@pytest.mark.parametrize(("seconds", "changes"), [(20, 150), (9, 0)])
def test_how_often_a_node_changes_its_keys_is_known_after_ten_seconds(seconds, changes):
    told = Telling(Settings(interval=1.0))
    for second in range(1, seconds + 1):
        told.wait(1000)
        told.syn(A, B, {A: (2 * second, 0, 150 * second), B: (2 * second, 0, 0)})
    assert told.cluster.reach()["c"].changes == {"n1": changes}


@pytest.mark.parametrize(("changes", "problems"), [(99, 0), (100, 1)])
def test_a_hundred_changes_a_second_are_many(changes, problems):
    assert [each.nodes for each in behind(facts(changes={"b": changes, "c": 1}))] == [["b"]] * problems
