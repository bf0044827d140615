# SPDX-License-Identifier: GPL-2.0-or-later
"""Predicting and correcting replicas, without an engine."""

from __future__ import annotations

from array import array

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.replica_model import Misprediction, ReplicaModel
from scapy_chitchat.cluster.traffic.digests import Digest

OWN, OTHER = range(2)


def digest(heartbeat: int, version: int = 0) -> Digest:
    """A digest with these numbers for the other node."""
    return Digest({OWN: 0, OTHER: 1}, array("Q", [1, heartbeat]), array("Q", [0, 0]), array("Q", [0, version]))


def test_correct_returns_a_misprediction_and_marks_unseen_versions_unknown() -> None:
    model = ReplicaModel.empty(OWN, None)
    model.read_digest(digest(5), SECOND)
    wrong = model.correct(digest(5, version=3), [OTHER], is_first=False)
    assert wrong == [Misprediction(OTHER, predicted_version=0, stated=(5, 0, 3))]
    assert model.gaps[OTHER].unknown == ((0, 3),)


def test_reading_a_digest_in_a_trial_leaves_the_model_unchanged() -> None:
    model = ReplicaModel.empty(OWN, None)
    model.read_digest(digest(5), SECOND)
    assert model.trial().read_digest(digest(6), 2 * SECOND)
    assert model.replicas.heartbeat_of(OTHER) == 5
