# SPDX-License-Identifier: GPL-2.0-or-later
"""The limits of the rules for outages, with histories made by hand. tests/trust has the random ones."""

from __future__ import annotations

import random
import re

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.inference.partitions import Split
from scapy_chitchat.cluster.results.member_history import Lifetime, Past
from scapy_chitchat.diagnosis.episode import is_likely_to_recur
from scapy_chitchat.diagnosis.finders import behind, splits
from tests.support.diagnosing import cluster_facts
from tests.support.histories import diagnose_lifetimes, lifetime, problem_summaries, restarted_lifetimes
from tests.support.scripted_messages import A, B, Entry, ScriptedEngine


def test_the_kind_of_an_outage_is_what_was_proven():
    assert problem_summaries(lifetime("a", until=50)) == ["problem unreachable a"]
    assert problem_summaries(lifetime("a", until=50, is_captured=True)) == ["problem dead a"]
    assert problem_summaries(lifetime("a", absences=[(50, 60)])) == ["warning unreachable a"]
    assert problem_summaries(lifetime("a", absences=[(50, 60, True)])) == ["warning paused a"]


@pytest.mark.parametrize(("after", "entries"), [(5, 1), (6, 2)])
def test_nodes_that_stop_within_five_rounds_are_one_entry(after, entries):
    assert len(problem_summaries(lifetime("a", until=50), lifetime("b", until=50 + after))) == entries


def test_a_capturing_node_that_misses_half_of_the_cluster_may_be_cut_off_itself():
    assert problem_summaries(lifetime("a", is_captured=True), *(lifetime(name, until=50) for name in "bcde")) == [
        "problem unreachable a"
    ]
    assert problem_summaries(lifetime("a", is_captured=True), *(lifetime(name, until=50) for name in "bcd")) == [
        "problem unreachable b,c,d"
    ]


def test_outages_of_a_node_add_up_whatever_their_kinds():
    assert problem_summaries(lifetime("a", until=500, absences=[(50, 60), (200, 220, True)])) == [
        "problem unreachable a"
    ]


def test_a_series_goes_on_until_it_has_been_quiet_for_twice_its_pauses():
    spans = [(since * SECOND, (since + 20) * SECOND) for since in (0, 70, 140)]
    assert is_likely_to_recur(spans, 260 * SECOND)
    assert not is_likely_to_recur(spans, 280 * SECOND)
    assert not is_likely_to_recur(spans[1:], 160 * SECOND)


def test_three_restarts_are_one_warning_for_all_such_nodes_whatever_the_others_do():
    often = restarted_lifetimes("a", (100, 102), (160, 162), (220, 222))
    by_turns = restarted_lifetimes("b", (130, 132), (190, 192), (250, 252), (310, 312))
    twice = restarted_lifetimes("c", (140, 142), (200, 202))
    assert problem_summaries(*often, *by_turns, *twice) == ["warning restarted a,b", "note restarted c"]
    assert diagnose_lifetimes(*often, *by_turns)[0].text == (
        "a and b restarted 3 to 4 times each, with 6.0 s to 8.0 s of silence in total. "
        "This could be due to crashes or rollouts."
    )


@pytest.mark.parametrize(("life", "severity"), [(60, "note"), (20, "warning")])
def test_announced_restarts_are_a_note_unless_they_follow_the_start_at_once(life, severity):
    starts = range(100, 100 + 4 * life, life)
    pods = [lifetime("db-1", since, since + life - 2, announced=since + life - 4) for since in starts]
    assert problem_summaries(lifetime("db-0"), *pods, lifetime("db-1", starts.stop)) == [f"{severity} restarted db-1"]


@pytest.mark.parametrize(
    "old",
    [lifetime("a", until=100), lifetime("a", until=200, absences=[(100, 200)])],
    ids=["unheard", "a late heartbeat"],
)
def test_a_restart_behind_a_cut_has_no_downtime(old):
    cut, restart = diagnose_lifetimes(old, lifetime("a", 200), lifetime("b", absences=[(100, 200)]))
    assert (cut.nodes, restart.text, restart.since) == (["a", "b"], "a restarted.", 100 * SECOND)


OLD, OTHER, NEW, LAST, NEXT = (f"web-5d8f9c7b6-{letter * 5}" for letter in "bcdfg")


def test_the_outages_of_a_role_add_up_under_new_names():
    (entry,) = diagnose_lifetimes(lifetime(OLD, until=100), lifetime(NEW, 120, 300), lifetime(LAST, 320))
    assert (entry.severity, entry.nodes) == ("warning", [OLD, NEW])


def test_a_role_whose_new_nodes_keep_ending_is_a_warning():
    pods = [lifetime(OTHER), lifetime(OLD, until=100), lifetime(NEW, 102, 200)]
    assert problem_summaries(*pods, lifetime(LAST, 202)) == [f"note removed {OLD},{NEW}"]
    assert problem_summaries(*pods, lifetime(LAST, 202, 300), lifetime(NEXT, 302)) == [
        f"warning removed {OLD},{NEW},{LAST}"
    ]


@pytest.mark.parametrize(
    ("started", "entry"),
    [(79, "warning unreachable"), (81, "note removed"), (229, "note removed"), (231, "warning removed")],
)
def test_a_start_counts_from_two_minutes_before_an_end(started, entry):
    assert problem_summaries(lifetime(OLD, until=200), lifetime(NEW, started)) == [f"{entry} {OLD}"]


@pytest.mark.parametrize("started", [40, 52])
def test_if_fewer_start_than_end_any_of_them_may_be_missing(started):
    (entry,) = diagnose_lifetimes(lifetime(OLD, until=50), lifetime(OTHER, until=51), lifetime(NEW, started))
    assert (entry.severity, entry.nodes, entry.until) == ("warning", [OLD, OTHER], None)
    assert "2 web nodes left and 1 joined" in entry.text


def test_a_name_that_ends_during_the_outage_of_another_node_has_not_come_back():
    members = lifetime(OLD, until=100), lifetime(NEW, 115), lifetime("b", absences=[(100, 115)])
    assert problem_summaries(*members) == ["warning unreachable b", f"note removed {OLD}"]


def test_a_later_rollout_does_not_end_an_outage():
    assert problem_summaries(lifetime(OLD, until=50), lifetime(OTHER, until=300), lifetime(NEW, 301)) == [
        f"warning unreachable {OLD}",
        f"note removed {OTHER}",
    ]


def test_a_role_is_a_set_of_services_in_any_order_and_spelling():
    old = lifetime("ip-1", until=100, services="control_plane,janitor")
    assert problem_summaries(old, lifetime("ip-2", 90, services="janitor,control-plane")) == ["note removed ip-1"]
    assert problem_summaries(old, lifetime("ip-2", 90, services="janitor")) == ["problem unreachable ip-1"]


def test_in_random_histories_each_end_is_named_and_a_smaller_role_gets_no_all_clear():
    for pick in map(random.Random, range(500)):
        members = []
        for number in range(pick.randint(1, 9)):
            since = pick.choice([0, pick.randint(20, 400)])
            until = pick.choice([None, since + pick.randint(12, 400)])
            members.append(lifetime(f"task{number}", since, until, services=pick.choice(["searcher", "searcher", ""])))
        entries, ended = diagnose_lifetimes(*members), [each for each in members if each.is_gone]
        assert {name for each in entries for name in each.nodes} == {each.node_id for each in ended}
        if len(ended) > sum(each.first > 0 for each in members):
            assert entries[0].severity != "note"
        searchers = [each for each in members if each.services]
        for entry in entries:
            for fewest in re.findall(r"with at least (\d+) running", entry.text):
                for end in (each.last for each in searchers if each.node_id in entry.nodes):
                    assert sum(each.first <= end < each.last for each in searchers) >= int(fewest)


def test_a_pod_that_started_together_with_another_is_not_its_successor():
    assert problem_summaries(lifetime(OLD, 20, 50), lifetime(NEW, 21)) == [f"warning unreachable {OLD}"]


@pytest.mark.parametrize(
    ("services", "entry"), [("searcher", "note removed"), ("", "warning removed"), ("indexer", "problem unreachable")]
)
def test_a_task_is_replaced_by_a_new_one_with_its_services(services, entry):
    assert problem_summaries(
        lifetime("ip-1", until=100, services=services), lifetime("ip-2", 90, services="searcher")
    ) == [f"{entry} ip-1"]


def test_names_choose_between_warning_and_problem_and_never_give_the_all_clear():
    assert problem_summaries(lifetime("db-0"), lifetime("db-1", until=50), lifetime("db-2", until=300)) == [
        "warning unreachable db-1,db-2"
    ]
    assert problem_summaries(lifetime("db-0", until=50), lifetime("db-1")) == ["problem unreachable db-0"], (
        "it is not the last one"
    )
    assert problem_summaries(lifetime("db-0", until=50)) == ["problem unreachable db-0"], "no pod of its set is left"
    host = [lifetime("db-0"), lifetime("web-0"), lifetime("db-1", until=50), lifetime("web-1", until=50)]
    assert problem_summaries(*host) == ["problem unreachable db-1,web-1"]


@pytest.mark.parametrize(
    ("pods", "entry"),
    [
        ([lifetime("db-0"), lifetime("db-1", until=50, announced=45)], "note removed db-1"),
        ([lifetime("db-0", until=50, announced=45), lifetime("db-1")], "problem unreachable db-0"),
        ([lifetime("db-0", until=50, announced=45)], "problem unreachable db-0"),
        ([lifetime("db-0"), lifetime("db-1", announced=600)], "warning removed db-1"),
        ([lifetime("db-0", announced=900)], "problem removed db-0"),
    ],
    ids=["a scale-down", "a hole", "the last of its role", "it never finishes", "the last one drains"],
)
def test_an_announced_shutdown_is_a_note_unless_it_does_harm(pods, entry):
    assert problem_summaries(*pods) == [entry]


@pytest.mark.parametrize(("seconds", "changes"), [(20, 150), (9, 0)])
def test_how_often_a_node_changes_its_keys_is_known_after_ten_seconds(seconds, changes):
    engine = ScriptedEngine(Settings(interval=1.0))
    for second in range(1, seconds + 1):
        engine.wait(1000)
        engine.syn(A, B, {A: Entry(heartbeat=2 * second, max_version=150 * second), B: Entry(heartbeat=2 * second)})
    assert engine.cluster.reach()["c"].changes == {"n1": changes}


@pytest.mark.parametrize(("changes", "problems"), [(99, 0), (100, 1)])
def test_a_hundred_changes_a_second_are_many(changes, problems):
    assert [each.nodes for each in behind(cluster_facts(changes={"b": changes, "c": 1}))] == [["b"]] * problems


@pytest.mark.parametrize(
    ("age", "entry"), [(120, "note removed"), (121, "warning unreachable"), (995, "problem unreachable")]
)
def test_only_a_recent_start_excuses_an_end_before_the_capture(age, entry):
    ended = Lifetime("a", started=-1000 * SECOND, lived=False, is_gone=True, services="searcher")
    assert problem_summaries(ended, Lifetime("b", started=-age * SECOND, services="searcher")) == [f"{entry} a"]


def test_a_slow_renewal_says_how_many_nodes_were_missing_at_once():
    lives = {
        "a": (0, 50),
        "b": (0, 55),
        "c": (0, 95),
        "d": (90, None),
        "e": (99, None),
        "f": (99, None),
        "g": (0, None),
    }
    (entry,) = diagnose_lifetimes(*(lifetime(name, *life, services="searcher") for name, life in lives.items()))
    assert "For 49.0 s, this role was up to 2 nodes short, with at least 2 in service throughout." in entry.text


@pytest.mark.parametrize("start", [0, 40])
def test_groups_are_not_apart_before_both_have_started(start):
    split = Split([{0}, {1}], [["a"], ["b"]], 0, None, from_start=True, are_strangers=True, lost_from=None)
    (episode,) = splits(cluster_facts(splits=[split], past=Past([lifetime("a"), lifetime("b", start)])))
    assert (episode.since, episode.from_start) == (start * SECOND, not start)
