# SPDX-License-Identifier: GPL-2.0-or-later
"""Many replicas at a time give what each gives alone: in whatever order they stand, however late they are judged."""

from __future__ import annotations

import random
from array import array
from copy import deepcopy

import pytest

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.phi_window import DetectorSettings, Window
from scapy_chitchat.cluster.traffic.digests import Digest, Numbers, Replicas

OWN = 3


def digest(said: dict[int, Numbers]) -> Digest:
    """A digest."""
    heartbeats, collected, held = (array("Q", column) for column in zip(*said.values(), strict=True))
    return Digest({run: place for place, run in enumerate(said)}, heartbeats, collected, held)


@pytest.mark.parametrize("arranged", [True, False])
def test_differing_subjects_returns_every_mismatch_except_the_observer(arranged: bool) -> None:
    replicas = Replicas()
    for run in (OWN, 1, 4, 2):
        replicas[run] = (10, 0, 7)
    replicas[4] = (0, 0, 0)
    said = digest({1: (11, 0, 7), 2: (9, 0, 7), OWN: (12, 0, 7), 4: (5, 0, 0)})
    if arranged:
        replicas.arrange(said.places)
    assert replicas.differing_subjects(said, OWN) == [1, 2, 4]
    news = replicas.take_heartbeats(said, OWN, SECOND)
    assert [list(replicas)[list(replicas.places.values()).index(place)] for place in news] == [1]
    assert dict(replicas) == {OWN: (10, 0, 7), 1: (11, 0, 7), 4: (5, 0, 0), 2: (10, 0, 7)}
    assert replicas.differing_subjects(said, OWN) == [2]
    del replicas[1]
    assert replicas.differing_subjects(said, OWN) == [1, 2]
    assert said.without({1, 4}) == {2: (9, 0, 7), OWN: (12, 0, 7)}


@pytest.mark.parametrize("size", [5, 40, 1000])
def test_report_all_has_the_same_effect_as_repeated_calls_to_report(size: int) -> None:
    chance = random.Random(size)
    detector = DetectorSettings(5 * SECOND, 8.0, size, 10 * SECOND)
    for _ in range(100):
        one, many, now = Window(), Window(), SECOND
        for _ in range(20):
            times = [now := now + int(chance.expovariate(2) ** 3 * SECOND) for _ in range(chance.randint(1, 9))]
            for time in times:
                one.report(time, detector)
            many.report_all(times, detector)
            assert one == many


def test_subject_stays_alive_for_the_patience_however_fast_heartbeats_follow() -> None:
    chance = random.Random(1)
    sure = 0
    for turn in range(2000):
        detector = DetectorSettings(chance.choice([0, SECOND, 5 * SECOND]), 8.0, 50, 10 * SECOND)
        window, now = Window(incomplete_since=chance.choice([0, 1])), SECOND
        for _ in range(chance.randint(1, 120)):
            now += int(chance.expovariate(2) * SECOND)
            window.report(now, detector)
        window.alive, more = True, chance.randint(0, 20)
        patience = window.patience(detector, more)
        later = deepcopy(window)
        for _ in range(chance.randint(0, more)):
            now += chance.choice([0, 1000, SECOND])
            later.report(now, detector)
        if patience >= 0:
            sure += 1
            assert later.verdict(later.last + patience, detector), turn
    assert sure > 1000


def test_subjects_to_judge_includes_a_subject_only_after_its_deadline() -> None:
    replicas = Replicas()
    replicas[7] = (1, 0, 0)
    assert replicas.subjects_to_judge(1) == [7]
    replicas.judge_later(0, 5, 10)
    assert [replicas.subjects_to_judge(now) for now in (10, 11)] == [[], [7]]
    assert replicas.postpone_verdict(7, 20) == 0
    assert [replicas.subjects_to_judge(now) for now in (25, 26)] == [[], [7]]
    replicas.judge_later(0, 5, 2**64)
    assert replicas.subjects_to_judge(2**62) == []
    replicas[8] = (1, 0, 0)
    replicas.judge_later(0, 5, 10)
    replicas.judge_later(1, 5, 9)
    assert replicas.subjects_to_judge(10) == [8]
