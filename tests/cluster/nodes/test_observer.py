# SPDX-License-Identifier: GPL-2.0-or-later
"""The parts that model one node, each without an engine."""

from __future__ import annotations

from array import array

import pytest

from scapy_chitchat.cluster.base.settings import Settings
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.inference.timing import Timing
from scapy_chitchat.cluster.nodes.failure_detector import FailureDetector
from scapy_chitchat.cluster.nodes.life import Absence, Life
from scapy_chitchat.cluster.nodes.phi_window import DetectorSettings
from scapy_chitchat.cluster.nodes.replica_model import Misprediction, ReplicaModel
from scapy_chitchat.cluster.nodes.rounds import Rounds
from scapy_chitchat.cluster.traffic.digests import Digest, Replicas

OWN, OTHER = range(2)


def digest(heartbeat: int, version: int = 0) -> Digest:
    """A digest with these numbers for the other node."""
    return Digest({OWN: 0, OTHER: 1}, array("Q", [1, heartbeat]), array("Q", [0, 0]), array("Q", [0, version]))


def test_a_version_that_no_message_carried_is_a_gap() -> None:
    model = ReplicaModel.empty(OWN, None)
    model.read_digest(digest(5), SECOND)
    wrong = model.correct(digest(5, version=3), [OTHER], is_first=False)
    assert wrong == [Misprediction(OTHER, predicted_version=0, stated=(5, 0, 3))]
    assert model.gaps[OTHER].unknown == ((0, 3),)


def test_a_trial_leaves_the_model_as_it_was() -> None:
    model = ReplicaModel.empty(OWN, None)
    model.read_digest(digest(5), SECOND)
    assert model.trial().read_digest(digest(6), 2 * SECOND)
    assert model.replicas.heartbeat_of(OTHER) == 5


def test_batches_of_heartbeats_become_intervals() -> None:
    replicas = Replicas()
    replicas[OTHER] = (1, 0, 0)
    detector = FailureDetector(OWN, replicas)
    for second in (1, 2, 4):
        detector.heartbeats_rose([replicas.places[OTHER]], second * SECOND, DetectorSettings.of(Settings()))
    window = detector.window_of(OTHER)
    assert (window.count, window.total) == (2, 3 * SECOND)


def test_rounds_show_the_gossip_interval() -> None:
    timing, rounds = Timing(Settings(), []), Rounds()
    for second in (2, 4, 6):
        timing.round_began(rounds, second * SECOND)
        rounds.began(second, "10.0.0.1:1", second * SECOND, last_stall=(0, 0))
    assert timing.interval == 2 * SECOND


@pytest.mark.parametrize(("heartbeat", "has_stalled"), [(11, True), (30, False)])
def test_a_low_heartbeat_after_a_pause_proves_a_stall(heartbeat: int, has_stalled: bool) -> None:
    life = Life.first_named(SECOND)
    life.came_alive(SECOND)
    life.heartbeat_rose(10, SECOND, interval=SECOND, capture_resumed=0)
    life.heartbeat_rose(heartbeat, 21 * SECOND, interval=SECOND, capture_resumed=0)
    life.spoke_after_pause(SECOND)
    assert life.absences == [Absence(SECOND, 21 * SECOND, has_stalled)]
