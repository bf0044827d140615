# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the engine recognizes a capture that has every message twice.

Nodes do send identical Syns and Acks, but never the same SynAck twice. So repeats only count as copies if at least half
of the SynAcks are repeated. The estimate ``doubled`` is the number of copies that were skipped.
"""

import pytest

from scapy_chitchat.cluster.traffic.duplicates import CopyFilter
from scapy_chitchat.cluster.traffic.requests import Pair
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_messages import A, B, Entry, engine_after_handshake

HANDSHAKE_MESSAGES = 3


def a_sends_syn_ack(engine, *, heartbeat):
    engine.syn_ack(A, B, {A: Entry(heartbeat=heartbeat, max_version=1), B: Entry(heartbeat=3)})


def skipped_copies(engine):
    return engine.cluster.estimates()[0].doubled


def test_repeated_syn_ack_makes_a_repeated_ack_count_as_a_copy_too():
    engine = engine_after_handshake()
    a_sends_syn_ack(engine, heartbeat=5)
    a_sends_syn_ack(engine, heartbeat=5)
    engine.ack(B, A)
    engine.ack(B, A)
    assert skipped_copies(engine) == 2
    assert engine.cluster.at()[0].messages == HANDSHAKE_MESSAGES + 2


def test_repeated_ack_is_not_a_copy_if_no_syn_ack_was_repeated():
    engine = engine_after_handshake()
    engine.ack(B, A)
    engine.ack(B, A)
    assert skipped_copies(engine) == 0
    assert engine.cluster.at()[0].messages == HANDSHAKE_MESSAGES + 2


def test_one_repeated_syn_ack_among_many_single_ones_is_not_a_copy():
    """The network has duplicated it, so the receiver really does read it twice."""
    engine = engine_after_handshake()
    for heartbeat in range(5, 9):
        a_sends_syn_ack(engine, heartbeat=heartbeat)
        engine.wait(1100)  # a SynAck counts as single once a second has passed without a copy
    a_sends_syn_ack(engine, heartbeat=9)
    a_sends_syn_ack(engine, heartbeat=9)
    assert skipped_copies(engine) == 0


def test_syn_acks_captured_at_both_ends_of_a_slow_link_are_copies():
    engine = engine_after_handshake()
    for heartbeat in range(5, 9):
        for _ in range(2):
            a_sends_syn_ack(engine, heartbeat=heartbeat)
            engine.wait(150)
    assert skipped_copies(engine) == 4


@pytest.mark.parametrize("start", [pytest.param(0, id="timestamp 0"), pytest.param(1000 * SECOND, id="later")])
def test_copy_filter_treats_a_third_identical_syn_as_a_new_message(start):
    pair = Pair(source=None, destination=None, repeated_syn_acks=1)
    pair.back = Pair(source=None, destination=None)
    copies = CopyFilter()
    assert copies.detect(pair, b"syn", "Syn", now=start) is False
    assert copies.detect(pair, b"syn", "Syn", now=start) is True
    # By now, the filter also has to expire the original, which its copy has already removed.
    assert copies.detect(pair, b"syn", "Syn", now=start + 2 * SECOND) is False
