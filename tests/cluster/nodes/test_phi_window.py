# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``Window``, our copy of the phi calculation in chitchat's failure detector.

Phi is the time since the last heartbeat, divided by the mean interval between heartbeats. With the default settings,
the mean includes five made-up intervals of 5 s (the *prior*), and a subject is dead once phi exceeds 8.
"""

import random
from copy import deepcopy

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.nodes.phi_window import DetectorSettings, Window
from scapy_chitchat.util.units import MICROSECOND, SECOND

DEFAULTS = DetectorSettings.of(Settings())
PRIOR_INTERVALS, PRIOR_SECONDS = 5, 25


def window_with_heartbeats(seconds, settings=DEFAULTS, **fields):
    """Return a window for a subject whose heartbeat increased at these times."""
    window = Window(**fields)
    for second in seconds:
        window.report(second * SECOND, settings)
    return window


# --- verdicts ---


def test_subject_is_not_alive_until_there_is_one_interval():
    assert window_with_heartbeats([1]).verdict(1 * SECOND, DEFAULTS) is False
    assert window_with_heartbeats([1, 2]).verdict(2 * SECOND, DEFAULTS) is True


def test_phi_is_the_silence_divided_by_the_mean_interval_with_the_prior():
    mean_interval = (1 + PRIOR_SECONDS) / (1 + PRIOR_INTERVALS)
    silence = 2
    assert window_with_heartbeats([1, 2]).phi(4 * SECOND, DEFAULTS) == pytest.approx(silence / mean_interval)


def test_subject_is_dead_once_phi_exceeds_the_threshold():
    window = window_with_heartbeats(range(1, 12))  # ten intervals of a second
    mean_interval = (10 + PRIOR_SECONDS) / (10 + PRIOR_INTERVALS)
    time_of_death = window.last + int(8 * mean_interval * SECOND)
    assert window.verdict(time_of_death - 1, DEFAULTS) is True
    assert window.verdict(time_of_death + 1, DEFAULTS) is False


def test_subject_is_still_alive_when_phi_equals_the_threshold():
    settings = DetectorSettings.of(Settings(initial_interval=1.0))  # so that the mean is exactly a second
    window = window_with_heartbeats([1, 2], settings)
    assert window.verdict(window.last + 8 * SECOND, settings) is True
    assert window.verdict(window.last + 8 * SECOND + 1, settings) is False


def test_verdict_is_none_if_it_depends_on_intervals_from_before_the_capture():
    assert Window(incomplete_since=SECOND).verdict(2 * SECOND, DEFAULTS) is None

    # With the prior, the subject survives about 35 s of silence. With many earlier 1 s intervals, it only survives 8.
    window = window_with_heartbeats([2, 3], incomplete_since=SECOND)
    assert window.verdict(4 * SECOND, DEFAULTS) is True
    assert window.verdict(30 * SECOND, DEFAULTS) is None
    assert window.verdict(99 * SECOND, DEFAULTS) is False


def test_die_discards_the_intervals_but_keeps_the_time_of_the_last_heartbeat():
    window = window_with_heartbeats(range(1, 12))
    window.die(30 * SECOND)
    assert window.count == 0
    assert window.last == 11 * SECOND


def test_judged_dead_is_the_time_of_the_first_dead_verdict():
    window = Window()
    window.die(30 * SECOND)
    window.die(40 * SECOND)
    assert window.judged_dead == 30 * SECOND


# --- recording intervals ---


def test_full_window_drops_its_oldest_intervals():
    three_slots = DetectorSettings.of(Settings(window=3))
    window = window_with_heartbeats([1, 10, 11, 13, 16, 20], three_slots)  # intervals of 9, 1, 2, 3 and 4 s
    assert window.count == 3
    assert window.total == (2 + 3 + 4) * SECOND


def test_total_stays_correct_after_the_window_has_wrapped_many_times():
    window = window_with_heartbeats(range(1, 100), DetectorSettings.of(Settings(window=10)))
    assert window.count == 10
    assert window.total == 10 * SECOND


def test_interval_longer_than_max_interval_is_not_recorded():
    assert window_with_heartbeats([1, 12]).count == 0  # the default max_interval is 10 s


def test_interval_of_40_minutes_is_recorded_without_overflow():
    """Intervals are stored as four bytes of microseconds, and this one wouldn't fit if they were signed."""
    window = window_with_heartbeats([1, 2401], DetectorSettings.of(Settings(max_interval=7200)))
    assert window.total == 2400 * SECOND


@pytest.mark.parametrize("window_size", [5, 40, 1000])
def test_report_all_has_the_same_effect_as_repeated_calls_to_report(window_size):
    """A batch has up to nine heartbeats, so these windows wrap within a batch, now and then, and never."""
    rng = random.Random(window_size)
    settings = DetectorSettings.of(Settings(window=window_size))
    for _ in range(30):
        one_by_one, batched = Window(), Window()
        now = SECOND
        for _ in range(20):
            batch = []
            for _ in range(rng.randint(1, 9)):
                now += int(rng.expovariate(2) ** 3 * SECOND)  # cubed, so that a few exceed max_interval
                batch.append(now)
                one_by_one.report(now, settings)
            batched.report_all(batch, settings)
            assert batched == one_by_one


# --- patience: how long a verdict can safely be postponed ---


def test_patience_is_negative_if_the_whole_window_could_be_replaced():
    settings = DetectorSettings.of(Settings(window=10))
    window = window_with_heartbeats(range(1, 20), settings, alive=True)
    assert window.patience(settings, more=9) > 0
    assert window.patience(settings, more=10) == -1


def test_subject_stays_alive_for_the_patience_however_fast_heartbeats_follow():
    rng = random.Random(1)
    trials, checked = 600, 0
    for _ in range(trials):
        settings = DetectorSettings.of(Settings(initial_interval=rng.choice([0, 1, 5]), window=50))
        window = Window(incomplete_since=rng.choice([0, 1]), alive=True)
        now = SECOND
        for _ in range(rng.randint(1, 120)):
            now += int(rng.expovariate(2) * SECOND)
            window.report(now, settings)
        max_heartbeats = rng.randint(0, 20)
        patience = window.patience(settings, more=max_heartbeats)
        if patience < 0:
            continue

        # Very short intervals are the worst case, because they lower the mean.
        later = deepcopy(window)
        for _ in range(rng.randint(0, max_heartbeats)):
            now += rng.choice([0, MICROSECOND, SECOND])
            later.report(now, settings)
        assert later.verdict(later.last + patience, settings) is True, (window, settings, max_heartbeats)
        checked += 1
    assert checked > trials / 2
