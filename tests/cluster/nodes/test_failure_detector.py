# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which heartbeats reach an observer's failure detector, and when the engine considers a subject alive.

The calculation of phi itself is tested in test_phi_window.py.
"""

from array import array

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.nodes.failure_detector import FailureDetector
from scapy_chitchat.cluster.nodes.phi_window import DetectorSettings
from scapy_chitchat.cluster.traffic.digests import Digest, Replicas
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_messages import A, B, Entry, ScriptedNode, engine_after_handshake


def b_sends_syn(engine, *, second):
    """Let B begin a round, with a heartbeat for A that it got from a message that wasn't captured."""
    engine.wait(1000)
    engine.syn(B, A, {A: Entry(heartbeat=10 + second, max_version=1), B: Entry(heartbeat=10 + 2 * second)})


def test_window_of_includes_heartbeats_that_are_still_queued():
    observer, subject = 0, 1
    replicas = Replicas()
    replicas[subject] = Entry(heartbeat=1)
    detector = FailureDetector(observer, replicas)
    for second in (1, 2, 4):
        detector.heartbeats_rose([replicas.places[subject]], second * SECOND, DetectorSettings.of(Settings()))
    window = detector.window_of(subject)
    assert window.count == 2
    assert window.total == 3 * SECOND


@pytest.mark.parametrize(
    ("predicted", "listed", "intervals"),
    [
        pytest.param(5, 6, 1, id="higher"),
        pytest.param(5, 5, 0, id="the same, while a version differs"),
        pytest.param(0, 6, 0, id="first after a reset"),
    ],
)
def test_heartbeat_in_the_observers_digest_only_counts_if_it_has_increased(predicted, listed, intervals):
    observer, subject = 0, 1
    settings = DetectorSettings.of(Settings())
    replicas = Replicas()
    replicas[subject] = Entry(heartbeat=predicted)
    detector = FailureDetector(observer, replicas)
    detector.heartbeats_rose([replicas.places[subject]], 1 * SECOND, settings)

    digest = Digest({subject: 0}, array("Q", [listed]), array("Q", [0]), array("Q", [1]))
    detector.correct(digest, previous=digest, differing=[subject], now=2 * SECOND, settings=settings)
    assert detector.window_of(subject).count == intervals


def test_heartbeats_seen_only_in_the_observers_digests_make_a_subject_alive():
    engine = engine_after_handshake()
    for second in range(3):
        assert engine.replica(B, A).alive is not True
        b_sends_syn(engine, second=second)
    engine.cluster.finish()
    assert engine.replica(B, A).alive is True


def test_heartbeat_that_the_observer_did_not_adopt_does_not_lower_phi():
    def phi_if_b_lists_a_at(heartbeat):
        engine = engine_after_handshake()
        for second in range(3):
            b_sends_syn(engine, second=second)  # this leaves B with heartbeat 12 for A, and 14 for itself
        engine.wait(1000)
        engine.syn(A, B, {A: Entry(heartbeat=30, max_version=1), B: Entry(heartbeat=14)})
        engine.wait(5000)
        # B's own heartbeat shows that it has read one message. Only its entry for A shows whether that was A's Syn.
        engine.syn(B, A, {A: Entry(heartbeat=heartbeat, max_version=1), B: Entry(heartbeat=16)})
        return engine.replica(B, A).phi

    assert phi_if_b_lists_a_at(heartbeat=12) > phi_if_b_lists_a_at(heartbeat=30)


def test_steadily_increasing_heartbeat_emits_exactly_one_alive_event():
    engine = engine_after_handshake()
    for second in range(4):
        a_entry = Entry(heartbeat=5 + 2 * second, max_version=1)
        b_heartbeat = 3 + 2 * second
        engine.wait(1000)
        engine.syn(A, B, {A: a_entry, B: Entry(heartbeat=b_heartbeat)})
        engine.syn_ack(B, A, {A: a_entry, B: Entry(heartbeat=b_heartbeat + 2)})
        # A node only updates its verdicts at the end of its own rounds, so B needs to have some.
        engine.syn(B, ScriptedNode(9), {A: a_entry, B: Entry(heartbeat=b_heartbeat + 3)})

    about_a = [event for event in engine.events_of("alive") if event.node_id == A.node_id]
    assert [event.observer.node_id for event in about_a] == [B.node_id]
    assert engine.replica(B, A).alive is True


def test_node_considers_itself_alive():
    assert engine_after_handshake().replica(A, A).alive is True


def test_alive_and_phi_become_unknown_when_the_observer_goes_silent():
    engine = engine_after_handshake()
    for second in range(4):
        digest = {A: Entry(heartbeat=6 + second, max_version=1), B: Entry(heartbeat=9 + second)}
        engine.wait(1000)
        engine.syn(A, B, digest)
        engine.syn(B, A, digest)
    assert engine.replica(B, A).alive is True
    assert engine.replica(B, A).phi is not None

    engine.wait(20_000)
    engine.syn(A, B, {A: Entry(heartbeat=30, max_version=1), B: Entry(heartbeat=12)})
    assert engine.replica(B, A).alive is None
    assert engine.replica(B, A).phi is None
