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


def test_outage_is_unreachable_unless_it_is_proven_to_be_dead_or_paused():
    assert problem_summaries(lifetime("a", until=50)) == ["problem unreachable a"]
    assert problem_summaries(lifetime("a", until=50, is_captured=True)) == ["problem dead a"]
    assert problem_summaries(lifetime("a", absences=[(50, 60)])) == ["warning unreachable a"]
    assert problem_summaries(lifetime("a", absences=[(50, 60, True)])) == ["warning paused a"]


@pytest.mark.parametrize(("after", "entries"), [(5, 1), (6, 2)])
def test_nodes_that_stop_within_five_rounds_share_one_entry(after, entries):
    assert len(problem_summaries(lifetime("a", until=50), lifetime("b", until=50 + after))) == entries


def test_capturing_node_is_blamed_if_it_loses_most_of_its_peers_at_once():
    assert problem_summaries(lifetime("a", is_captured=True), *(lifetime(name, until=50) for name in "bcde")) == [
        "problem unreachable a"
    ]
    assert problem_summaries(lifetime("a", is_captured=True), *(lifetime(name, until=50) for name in "bcd")) == [
        "problem unreachable b,c,d"
    ]


def test_different_kinds_of_outage_on_one_node_are_merged_into_one_entry():
    assert problem_summaries(lifetime("a", until=500, absences=[(50, 60), (200, 220, True)])) == [
        "problem unreachable a"
    ]


def test_is_likely_to_recur_until_the_fault_has_stayed_away_for_twice_its_gap():
    spans = [(since * SECOND, (since + 20) * SECOND) for since in (0, 70, 140)]
    assert is_likely_to_recur(spans, 260 * SECOND)
    assert not is_likely_to_recur(spans, 280 * SECOND)
    assert not is_likely_to_recur(spans[1:], 160 * SECOND)


def test_nodes_with_three_restarts_share_a_warning_and_two_restarts_are_a_note():
    often = restarted_lifetimes("a", (100, 102), (160, 162), (220, 222))
    by_turns = restarted_lifetimes("b", (130, 132), (190, 192), (250, 252), (310, 312))
    twice = restarted_lifetimes("c", (140, 142), (200, 202))
    assert problem_summaries(*often, *by_turns, *twice) == ["warning restarted a,b", "note restarted c"]
    assert diagnose_lifetimes(*often, *by_turns)[0].text == (
        "a and b restarted 3 to 4 times each, with 6.0 s to 8.0 s of silence in total. "
        "This could be due to crashes or rollouts."
    )


@pytest.mark.parametrize(("life", "severity"), [(60, "note"), (20, "warning")])
def test_announced_restarts_are_a_warning_only_if_they_come_soon_after_startup(life, severity):
    starts = range(100, 100 + 4 * life, life)
    pods = [lifetime("db-1", since, since + life - 2, announced=since + life - 4) for since in starts]
    assert problem_summaries(lifetime("db-0"), *pods, lifetime("db-1", starts.stop)) == [f"{severity} restarted db-1"]


@pytest.mark.parametrize(
    "old",
    [lifetime("a", until=100), lifetime("a", until=200, absences=[(100, 200)])],
    ids=["unheard", "a late heartbeat"],
)
def test_restart_during_a_network_outage_is_reported_without_a_downtime(old):
    cut, restart = diagnose_lifetimes(old, lifetime("a", 200), lifetime("b", absences=[(100, 200)]))
    assert (cut.nodes, restart.text, restart.since) == (["a", "b"], "a restarted.", 100 * SECOND)


OLD, OTHER, NEW, LAST, NEXT = (f"web-5d8f9c7b6-{letter * 5}" for letter in "bcdfg")


def test_two_replacement_gaps_of_20_seconds_add_up_to_a_warning():
    (entry,) = diagnose_lifetimes(lifetime(OLD, until=100), lifetime(NEW, 120, 300), lifetime(LAST, 320))
    assert (entry.severity, entry.nodes) == ("warning", [OLD, NEW])


def test_third_quick_replacement_in_a_row_turns_the_note_into_a_warning():
    pods = [lifetime(OTHER), lifetime(OLD, until=100), lifetime(NEW, 102, 200)]
    assert problem_summaries(*pods, lifetime(LAST, 202)) == [f"note removed {OLD},{NEW}"]
    assert problem_summaries(*pods, lifetime(LAST, 202, 300), lifetime(NEXT, 302)) == [
        f"warning removed {OLD},{NEW},{LAST}"
    ]


@pytest.mark.parametrize(
    ("started", "entry"),
    [(79, "warning unreachable"), (81, "note removed"), (229, "note removed"), (231, "warning removed")],
)
def test_replacement_is_routine_from_2_minutes_before_to_30_seconds_after(started, entry):
    assert problem_summaries(lifetime(OLD, until=200), lifetime(NEW, started)) == [f"{entry} {OLD}"]


@pytest.mark.parametrize("started", [40, 52])
def test_if_two_pods_leave_and_one_joins_both_are_reported(started):
    (entry,) = diagnose_lifetimes(lifetime(OLD, until=50), lifetime(OTHER, until=51), lifetime(NEW, started))
    assert (entry.severity, entry.nodes, entry.until) == ("warning", [OLD, OTHER], None)
    assert "2 web nodes left and 1 joined" in entry.text


def test_replacement_is_not_merged_with_another_nodes_simultaneous_outage():
    members = lifetime(OLD, until=100), lifetime(NEW, 115), lifetime("b", absences=[(100, 115)])
    assert problem_summaries(*members) == ["warning unreachable b", f"note removed {OLD}"]


def test_later_rollout_does_not_excuse_an_earlier_crash():
    assert problem_summaries(lifetime(OLD, until=50), lifetime(OTHER, until=300), lifetime(NEW, 301)) == [
        f"warning unreachable {OLD}",
        f"note removed {OTHER}",
    ]


def test_a_role_is_a_set_of_services_in_any_order_and_spelling():
    old = lifetime("ip-1", until=100, services="control_plane,janitor")
    assert problem_summaries(old, lifetime("ip-2", 90, services="janitor,control-plane")) == ["note removed ip-1"]
    assert problem_summaries(old, lifetime("ip-2", 90, services="janitor")) == ["problem unreachable ip-1"]


def test_random_histories_report_exactly_the_nodes_that_left():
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


def test_pod_that_started_together_with_another_is_not_its_replacement():
    assert problem_summaries(lifetime(OLD, 20, 50), lifetime(NEW, 21)) == [f"warning unreachable {OLD}"]


@pytest.mark.parametrize(
    ("services", "entry"), [("searcher", "note removed"), ("", "warning removed"), ("indexer", "problem unreachable")]
)
def test_new_node_replaces_an_old_one_only_if_it_runs_the_same_services(services, entry):
    assert problem_summaries(
        lifetime("ip-1", until=100, services=services), lifetime("ip-2", 90, services="searcher")
    ) == [f"{entry} ip-1"]


def test_loss_of_the_highest_numbered_pods_is_only_a_warning():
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
def test_announced_shutdown_is_only_a_note_if_it_is_a_normal_scale_down(pods, entry):
    assert problem_summaries(*pods) == [entry]


@pytest.mark.parametrize(("seconds", "changes"), [(20, 150), (9, 0)])
def test_key_changes_per_second_are_measured_only_after_ten_seconds(seconds, changes):
    engine = ScriptedEngine(Settings(interval=1.0))
    for second in range(1, seconds + 1):
        engine.wait(1000)
        engine.syn(A, B, {A: Entry(heartbeat=2 * second, max_version=150 * second), B: Entry(heartbeat=2 * second)})
    assert engine.cluster.reach()["c"].changes == {"n1": changes}


@pytest.mark.parametrize(("changes", "problems"), [(99, 0), (100, 1)])
def test_behind_reports_a_node_with_100_key_changes_per_second(changes, problems):
    assert [each.nodes for each in behind(cluster_facts(changes={"b": changes, "c": 1}))] == [["b"]] * problems


@pytest.mark.parametrize(
    ("age", "entry"), [(120, "note removed"), (121, "warning unreachable"), (995, "problem unreachable")]
)
def test_node_gone_before_the_capture_is_excused_only_by_a_recent_start(age, entry):
    ended = Lifetime("a", started=-1000 * SECOND, lived=False, is_gone=True, services="searcher")
    assert problem_summaries(ended, Lifetime("b", started=-age * SECOND, services="searcher")) == [f"{entry} a"]


def test_slow_rollout_reports_how_many_nodes_were_missing_at_once():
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
def test_groups_that_never_met_count_as_apart_only_once_both_have_started(start):
    split = Split([{0}, {1}], [["a"], ["b"]], 0, None, from_start=True, are_strangers=True, lost_from=None)
    (episode,) = splits(cluster_facts(splits=[split], past=Past([lifetime("a"), lifetime("b", start)])))
    assert (episode.since, episode.from_start) == (start * SECOND, not start)
