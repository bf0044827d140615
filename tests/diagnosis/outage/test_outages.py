# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how outages and restarts are classified and merged, using handwritten node lifetimes instead of messages.

Times are in seconds. The capture runs from 0 to 1000, rounds take a second, and there are always three healthy nodes
besides those in the test. A summary such as "problem dead a" has an entry's severity, kind and nodes.

test_turnover.py covers nodes that are replaced under a new name.
"""

import pytest

from scapy_chitchat.cluster.nodes.life import Absence
from scapy_chitchat.diagnosis.episode import is_likely_to_recur
from scapy_chitchat.util.units import SECOND
from tests.support.histories import diagnose_lifetimes, lifetime, problem_summaries, restarted_lifetimes


@pytest.mark.parametrize(
    ("evidence", "expected"),
    [
        pytest.param({"until": 50}, "problem unreachable a", id="gone"),
        pytest.param({"until": 50, "is_captured": True}, "problem dead a", id="gone, and its traffic was captured"),
        pytest.param({"absences": [Absence(50, 60)]}, "warning unreachable a", id="came back"),
        pytest.param({"absences": [Absence(50, 60, has_stalled=True)]}, "warning paused a", id="proven stall"),
    ],
)
def test_outage_is_unreachable_unless_it_is_proven_to_be_dead_or_paused(evidence, expected):
    assert problem_summaries(lifetime("a", **evidence)) == [expected]


@pytest.mark.parametrize(
    ("rounds_apart", "expected"),
    [(5, ["problem unreachable a,b"]), (6, ["problem unreachable a", "problem unreachable b"])],
    ids=["five rounds", "six rounds"],
)
def test_nodes_that_stop_within_five_rounds_share_one_entry(rounds_apart, expected):
    assert problem_summaries(lifetime("a", until=50), lifetime("b", until=50 + rounds_apart)) == expected


@pytest.mark.parametrize(
    ("lost_nodes", "blamed"),
    [pytest.param("bcd", "b,c,d", id="three of six peers"), pytest.param("bcde", "host", id="four of seven peers")],
)
def test_capturing_node_is_blamed_if_it_loses_most_of_its_peers_at_once(lost_nodes, blamed):
    host = lifetime("host", is_captured=True)
    lost = [lifetime(name, until=50) for name in lost_nodes]
    assert problem_summaries(host, *lost) == [f"problem unreachable {blamed}"]


def test_different_kinds_of_outage_on_one_node_are_merged_into_one_entry():
    node = lifetime("a", until=500, absences=[Absence(50, 60), Absence(200, 220, has_stalled=True)])
    assert problem_summaries(node) == ["problem unreachable a"]


def outages_of_20_seconds(*starts):
    return [(start * SECOND, (start + 20) * SECOND) for start in starts]


def test_is_likely_to_recur_until_the_fault_has_stayed_away_for_twice_its_gap():
    spans = outages_of_20_seconds(0, 70, 140)  # 50 s apart, and over at 160
    assert is_likely_to_recur(spans, now=260 * SECOND)
    assert not is_likely_to_recur(spans, now=280 * SECOND)


def test_is_likely_to_recur_is_false_after_only_two_outages():
    assert not is_likely_to_recur(outages_of_20_seconds(70, 140), now=160 * SECOND)


# --- restarts ---


def test_nodes_with_three_restarts_share_a_warning_and_two_restarts_are_a_note():
    three_times = restarted_lifetimes("a", (100, 102), (160, 162), (220, 222))
    four_times = restarted_lifetimes("b", (130, 132), (190, 192), (250, 252), (310, 312))
    twice = restarted_lifetimes("c", (140, 142), (200, 202))
    assert problem_summaries(*three_times, *four_times, *twice) == ["warning restarted a,b", "note restarted c"]

    (warning,) = diagnose_lifetimes(*three_times, *four_times)
    assert warning.text == (
        "a and b restarted 3 to 4 times each, with 6.0 s to 8.0 s of silence in total. "
        "This could be due to crashes or rollouts."
    )


@pytest.mark.parametrize(("period", "severity"), [(60, "note"), (20, "warning")])
def test_announced_restarts_are_a_warning_only_if_they_come_soon_after_startup(period, severity):
    """A node that announces its shutdown within 30 s of starting has failed to start."""
    starts = [100 + number * period for number in range(5)]
    ended = [
        lifetime("db-1", since=start, until=start + period - 2, announced=start + period - 4) for start in starts[:-1]
    ]
    running = lifetime("db-1", since=starts[-1])
    assert problem_summaries(lifetime("db-0"), *ended, running) == [f"{severity} restarted db-1"]


@pytest.mark.parametrize(
    "old_generation",
    [
        pytest.param({"until": 100}, id="never heard again"),
        pytest.param({"until": 200, "absences": [Absence(100, 200)]}, id="last heartbeat arrives afterwards"),
    ],
)
def test_restart_during_a_network_outage_is_reported_without_a_downtime(old_generation):
    """Both a and b are out of reach from 100 to 200, so we can't know for how much of that time a was down."""
    outage, restart = diagnose_lifetimes(
        lifetime("a", **old_generation), lifetime("a", since=200), lifetime("b", absences=[Absence(100, 200)])
    )
    assert outage.nodes == ["a", "b"]
    assert restart.text == "a restarted."
    assert restart.since == 100 * SECOND


# --- StatefulSets, which remove their highest-numbered pods when they scale down ---


def test_loss_of_the_highest_numbered_pods_is_only_a_warning():
    pods = lifetime("db-0"), lifetime("db-1", until=50), lifetime("db-2", until=300)
    assert problem_summaries(*pods) == ["warning unreachable db-1,db-2"]


@pytest.mark.parametrize(
    ("running", "lost"),
    [
        pytest.param(["db-1"], ["db-0"], id="not the highest number"),
        pytest.param([], ["db-0"], id="no pod is left"),
        pytest.param(["db-0", "web-0"], ["db-1", "web-1"], id="two sets at once, as when a host fails"),
    ],
)
def test_loss_of_pods_that_does_not_look_like_a_scale_down_is_a_problem(running, lost):
    pods = [lifetime(name) for name in running] + [lifetime(name, until=50) for name in lost]
    assert problem_summaries(*pods) == [f"problem unreachable {','.join(lost)}"]


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        pytest.param(
            [lifetime("db-0"), lifetime("db-1", announced=45, until=50)], "note removed db-1", id="scale-down"
        ),
        pytest.param(
            [lifetime("db-0", announced=45, until=50), lifetime("db-1")],
            "problem unreachable db-0",
            id="not the highest number",
        ),
        pytest.param([lifetime("db-0", announced=45, until=50)], "problem unreachable db-0", id="no pod is left"),
        pytest.param(
            [lifetime("db-0"), lifetime("db-1", announced=600)],
            "warning removed db-1",
            id="still running after five minutes",
        ),
        pytest.param([lifetime("db-0", announced=900)], "problem removed db-0", id="the only pod is draining"),
    ],
)
def test_announced_shutdown_is_only_a_note_if_it_is_a_normal_scale_down(pods, expected):
    assert problem_summaries(*pods) == [expected]
