# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the engine predicts what each node holds, and corrects itself when the node's own digest disagrees.

In ``engine_after_handshake``, B has been sent version 1 of A, which is the key "k". If B's next Syn has heartbeat 5, it
has read that Ack. Ranges exclude their start, so ``(1, 9)`` means versions 2 to 9.
"""

from scapy_chitchat.cluster.nodes.replica_model import Misprediction, ReplicaModel
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_messages import (
    A,
    B,
    C,
    Entry,
    HeldValue,
    ScriptedEngine,
    Section,
    digest_columns,
    engine_after_handshake,
    kv,
)

OBSERVER, SUBJECT = 0, 1


def digest_with(subject_entry):
    return digest_columns({OBSERVER: Entry(heartbeat=1), SUBJECT: subject_entry})


def model_with(subject_entry):
    model = ReplicaModel.empty(OBSERVER, None)
    model.read_digest(digest_with(subject_entry), now=SECOND)
    return model


def test_correct_returns_a_misprediction_and_marks_unseen_versions_unknown():
    model = model_with(Entry(heartbeat=5))
    stated = Entry(heartbeat=5, max_version=3)
    mispredictions = model.correct(digest_with(stated), differing=[SUBJECT], is_first=False)
    assert mispredictions == [Misprediction(SUBJECT, predicted_version=0, stated=stated)]
    assert model.gaps[SUBJECT].unknown == ((0, 3),)


def test_reading_a_digest_in_a_trial_leaves_the_model_unchanged():
    model = model_with(Entry(heartbeat=5))
    assert model.trial().read_digest(digest_with(Entry(heartbeat=6)), now=2 * SECOND)
    assert model.replicas.heartbeat_of(SUBJECT) == 5


def test_versions_from_uncaptured_messages_make_older_keys_uncertain():
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=9), B: Entry(heartbeat=5)})
    replica = engine.replica(B, A)
    assert replica.max_version == 9
    assert replica.unknown_versions == [(1, 9)]
    assert engine.keys(B, A) == {"k": HeldValue("v", version=1, certain=False)}
    assert engine.cluster.at()[0].predicted == 0


def test_section_sent_to_another_node_fills_in_unknown_versions():
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=9), B: Entry(heartbeat=5)})
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    digest = {A: Entry(heartbeat=5, max_version=9), B: Entry(heartbeat=5), C: Entry(heartbeat=2)}
    engine.syn_ack(A, C, digest, Section(A, [kv("k", version=1), kv("l", version=9)]))
    assert engine.replica(B, A).unknown_versions == []
    assert engine.keys(B, A) == {
        "k": HeldValue("v", version=1, certain=True),
        "l": HeldValue("v", version=9, certain=True),
    }


def test_keys_in_an_ack_captured_before_the_first_syn_are_not_lost():
    engine = ScriptedEngine()
    engine.ack(A, B, Section(A, [kv("k", version=6)], from_version=5))
    # The high heartbeats show that both nodes were running long before the capture.
    engine.syn(B, A, {A: Entry(heartbeat=900, max_version=6), B: Entry(heartbeat=800, max_version=3)})
    replica = engine.replica(B, A)
    assert replica.max_version == 6
    assert replica.unknown_versions == [(0, 5)]
    assert engine.keys(B, A) == {"k": HeldValue("v", version=6, certain=True)}
    assert engine.cluster.at()[0].predicted is None  # a node's first digest doesn't count as a prediction


def test_highest_possible_max_version_does_not_hang_the_engine():
    engine = engine_after_handshake()
    highest = 2**64 - 1
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=highest), B: Entry(heartbeat=5, max_version=highest)})
    engine.ack(B, A, Section(B, [kv("x", version=highest)], last_gc_version=highest - 1))
    assert engine.replica(B, A).unknown_versions == [(1, highest)]
