# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the engine estimates the nodes' settings from their traffic."""

import pytest

from scapy_chitchat.cluster.base.settings import Settings
from scapy_chitchat.cluster.inference.timing import Samples, Timing, roundest
from scapy_chitchat.cluster.nodes.rounds import Rounds
from scapy_chitchat.util.units import MICROSECOND, MILLISECOND, SECOND
from tests.support.scripted_messages import A, B, Entry, engine_after_handshake


def test_gossip_interval_is_estimated_from_the_time_between_rounds():
    timing, rounds = Timing(Settings(), ids=[]), Rounds()
    for heartbeat, second in enumerate((2, 4, 6), start=1):
        timing.round_began(rounds, now=second * SECOND)
        rounds.began(heartbeat, to=B.address, now=second * SECOND, last_stall=(0, 0))
    assert timing.interval == 2 * SECOND


def test_dead_grace_is_not_estimated_from_a_node_that_is_dropped_while_alive():
    engine = engine_after_handshake()
    for second in range(4):
        engine.wait(1000)
        engine.syn(B, A, {A: Entry(heartbeat=10 + second, max_version=1), B: Entry(heartbeat=10 + 2 * second)})
    engine.syn(B, A, {B: Entry(heartbeat=18)})
    assert [kind for kind in engine.event_kinds() if kind in ("alive", "dropped")] == ["alive", "dropped"]
    assert engine.cluster.estimates()[0].dead_grace is None


def test_initial_interval_is_estimated_as_the_roundest_value_within_its_bounds():
    cluster = engine_after_handshake().cluster
    assert cluster.estimates()[0].initial_interval is None
    (tracker,) = cluster._trackers.values()
    tracker.timing.initial.samples.append((4800 * MILLISECOND, 5400 * MILLISECOND))
    assert cluster.estimates()[0].initial_interval.seconds == 5.0


def test_guess_is_0_without_samples():
    assert Samples().guess == 0


def test_guess_is_a_round_number_near_the_median_sample():
    samples = Samples()
    for milliseconds in (990, 1001, 5000):
        samples.add(milliseconds * MILLISECOND, milliseconds * MILLISECOND)
    assert samples.guess == SECOND


@pytest.mark.parametrize(
    ("low", "high", "expected"), [(0.7, 1.08, 1.0), (0.07, 0.48, 0.2), (3.76, 4.0068, 4.0), (1.999, 2.2, 2.0)]
)
def test_roundest_picks_a_round_number_of_seconds_in_the_range(low, high, expected):
    assert roundest(round(low * SECOND), round(high * SECOND)) == round(expected * SECOND)


def test_roundest_returns_the_midpoint_if_no_whole_millisecond_is_in_range():
    assert roundest(1200 * MICROSECOND, 1400 * MICROSECOND) == 1300 * MICROSECOND
