# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the engine works out which of the messages sent to a node it has read.

A node adds one to its heartbeat for each round and for each message that it reads. ``engine_after_handshake`` leaves B
at heartbeat 3, with A's Ack in its inbox. So B's next Syn has heartbeat 5 if it has read the Ack, and 4 if it hasn't.
"""

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.traffic.inbox import MAX_BYTES, Inbox
from tests.support.scripted_messages import (
    A,
    B,
    C,
    Entry,
    HeldValue,
    Section,
    delivered_message,
    engine_after_handshake,
)

AFTER_THE_ACK = Entry(heartbeat=2, max_version=1)
"""B's entry for A, once it has read the Ack."""
NO_CHANGES = Section(B, set_max_version=0)


# --- presumed: sent to a node, but not yet known to have been read ---


def test_replica_is_presumed_until_the_heartbeat_shows_the_ack_was_read():
    engine = engine_after_handshake()
    assert engine.replica(B, A).max_version == 1
    assert engine.replica(B, A).presumed

    engine.syn(B, A, {A: AFTER_THE_ACK, B: Entry(heartbeat=5)})
    assert engine.replica(B, A).max_version == 1
    assert not engine.replica(B, A).presumed
    assert engine.keys(B, A) == {"k": HeldValue("v", version=1, certain=True)}
    assert engine.cluster.at()[0].predicted == 1


def test_replica_of_a_node_in_an_unanswered_syn_is_presumed_until_the_answer():
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=4), C: Entry(heartbeat=9)})
    assert engine.replica(A, C).heartbeat == 9
    assert engine.replica(A, C).presumed

    engine.syn_ack(A, B, {A: Entry(heartbeat=6, max_version=1), B: Entry(heartbeat=4), C: Entry(heartbeat=9)})
    assert not engine.replica(A, C).presumed


def test_presumed_keys_are_withdrawn_if_the_next_digest_does_not_have_them():
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=4)})
    assert engine.replica(B, A).max_version == 0
    assert engine.keys(B, A) == {}


# --- overtaken: a later message was read first ---


def engine_with_overtaken_ack():
    """B has answered A's second Syn, but its heartbeat only increased by one, so it hasn't read the Ack before it."""
    engine = engine_after_handshake()
    engine.syn(A, B, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=3)})
    engine.syn_ack(B, A, {A: Entry(heartbeat=4), B: Entry(heartbeat=4)}, NO_CHANGES)
    return engine


def send_another_syn_after_a_second(engine):
    """Let B have a round, which takes it to heartbeat 5, and then send it a third Syn."""
    engine.wait(1100)
    engine.syn(B, A, {A: Entry(heartbeat=4), B: Entry(heartbeat=5)})
    engine.syn(A, B, {A: Entry(heartbeat=7, max_version=1), B: Entry(heartbeat=4)})


def test_overtaken_message_is_reported_as_not_read_only_after_a_second():
    engine = engine_with_overtaken_ack()
    assert engine.events_of("not-read") == []

    send_another_syn_after_a_second(engine)
    engine.syn_ack(B, A, {A: Entry(heartbeat=7), B: Entry(heartbeat=6)}, NO_CHANGES)  # B has only read the Syn
    (event,) = engine.events_of("not-read")
    assert (event.node_id, event.type, event.source) == (B.node_id, "Ack", A.address)
    assert engine.replica(B, A).max_version == 0
    assert engine.cluster.estimates()[0].not_read == 1


def test_overtaken_message_that_is_read_later_is_not_reported():
    engine = engine_with_overtaken_ack()
    send_another_syn_after_a_second(engine)
    # B has read both the Syn and the Ack.
    engine.syn_ack(B, A, {A: Entry(heartbeat=7, max_version=1), B: Entry(heartbeat=7)}, NO_CHANGES)
    assert engine.events_of("not-read") == []
    assert engine.events_of("not-captured") == []


def test_overtaken_syn_without_an_answer_never_counts_as_read():
    engine = engine_after_handshake()
    engine.syn(C, B, {C: Entry(heartbeat=2)})
    engine.syn(A, B, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=3)})
    # B has read A's Ack and Syn, but not C's Syn.
    engine.syn_ack(B, A, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=5)}, NO_CHANGES)
    # It has now read one more message. That can't be C's Syn, or it would have answered.
    engine.syn(B, A, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=7)})
    assert [event.count for event in engine.events_of("not-captured")] == [1]


# --- not captured: read by the node, but missing from the capture ---


def test_unexplained_heartbeat_increase_is_counted_as_not_captured():
    engine = engine_after_handshake()
    engine.syn(B, A, {A: AFTER_THE_ACK, B: Entry(heartbeat=5 + 3)})
    (event,) = engine.events_of("not-captured")
    assert (event.node_id, event.count) == (B.node_id, 3)
    assert engine.cluster.estimates()[0].not_captured == 3


@pytest.mark.parametrize(("rounds", "not_captured"), [(5, 0), (3, 2)])
def test_heartbeat_increase_is_attributed_to_elapsed_rounds_before_messages(rounds, not_captured):
    engine = engine_after_handshake(Settings(interval=1.0))
    engine.syn(B, A, {A: AFTER_THE_ACK, B: Entry(heartbeat=5)})
    engine.wait(rounds * 1000)
    engine.syn(B, A, {A: AFTER_THE_ACK, B: Entry(heartbeat=5 + 5)})
    assert engine.cluster.estimates()[0].not_captured == not_captured


def test_identical_syns_to_several_peers_count_as_one_round():
    engine = engine_after_handshake()
    for peer in (A, C, A):  # a node sends two Syns to a peer that is also its seed
        engine.syn(B, peer, {A: AFTER_THE_ACK, B: Entry(heartbeat=5)})
    engine.syn_ack(A, B, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=5)})
    engine.syn_ack(A, B, {A: Entry(heartbeat=5, max_version=1), B: Entry(heartbeat=5)})
    assert engine.events_of("not-captured") == []
    assert engine.events_of("not-read") == []


# --- the Inbox class ---


def test_share_is_the_fraction_of_read_messages_that_were_captured():
    inbox = Inbox()
    assert inbox.share == 0
    inbox.add_uncaptured(1)
    assert inbox.share == 0
    inbox.add_captured(3)
    assert inbox.share == 3 / 4


@pytest.mark.parametrize(("waiting_bytes", "has_room"), [(MAX_BYTES - 1, True), (MAX_BYTES, False)])
def test_put_refuses_messages_once_max_bytes_are_waiting(waiting_bytes, has_room):
    inbox = Inbox()
    large = delivered_message(time=1)
    large.length = waiting_bytes
    assert inbox.put(large)
    assert inbox.put(delivered_message(time=2)) is has_room


@pytest.mark.parametrize("backlog", [pytest.param(0, id="reads everything"), pytest.param(1, id="stays one behind")])
def test_settle_frees_the_space_of_messages_that_were_read(backlog):
    inbox = Inbox()
    for _ in range(backlog):
        inbox.put(delivered_message(time=1))
    enough_to_fill_it_twice = 2 * MAX_BYTES // delivered_message(time=1).length
    for time in range(2, 2 + enough_to_fill_it_twice):
        assert inbox.put(delivered_message(time))
        result = inbox.settle(reads=1, now=time, is_answer=False, answered=None)
        assert len(result.read) == 1
        assert len(inbox.waiting) == backlog
