"""What an observer has read: proven by its answers, counted by its heartbeat, or lost, or not captured."""

from __future__ import annotations

from decimal import Decimal

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster import Cluster, Settings
from scapy_chitchat.cluster.traffic.inbox import MAX_BYTES, Inbox
from scapy_chitchat.records.classes import Syn
from tests.support.captures import THREE_NODES_PCAP
from tests.support.scripted_messages import (
    A,
    B,
    C,
    Entry,
    ScriptedEngine,
    Section,
    delivered_message,
    digest_records,
    engine_after_handshake,
    kv,
)


def test_replica_is_presumed_until_the_heartbeat_shows_the_ack_was_read() -> None:
    engine = engine_after_handshake()
    assert engine.replica(B, A).max_version == 1
    assert engine.replica(B, A).presumed
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})  # the Ack, and a round
    assert engine.replica(B, A).max_version == 1
    assert not engine.replica(B, A).presumed
    assert engine.keys(B, A) == {"k": ("v", 1, True)}
    assert engine.cluster.at()[0].predicted == 1


def test_replica_of_a_node_in_an_unanswered_syn_is_presumed_until_the_answer() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=4), C: Entry(heartbeat=9)})
    assert (engine.replica(A, C).heartbeat, engine.replica(A, C).presumed) == (9, True)
    engine.syn_ack(A, B, {A: Entry(heartbeat=6, max_version=1), B: Entry(heartbeat=4), C: Entry(heartbeat=9)})
    assert not engine.replica(A, C).presumed


def test_presumed_keys_are_withdrawn_if_the_next_digest_does_not_have_them() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=4)})  # a round only: the Ack was not read
    assert engine.replica(B, A).max_version == 0
    assert engine.keys(B, A) == {}


def test_overtaken_message_is_reported_as_not_read_only_after_a_second() -> None:
    engine = engine_after_handshake()
    engine.syn(A, B, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=3)})
    engine.syn_ack(
        B, A, {A: Entry(heartbeat=4), B: Entry(heartbeat=4)}, Section(B, set_max_version=0)
    )  # one read: the Syn, so not the Ack before it
    assert engine.events_of("not-read") == [], "it may be on its way"
    engine.wait(1100)
    engine.syn(B, A, {A: Entry(heartbeat=4), B: Entry(heartbeat=5)})  # a round
    engine.syn(A, B, {A: Entry(heartbeat=7, max_version=1), B: Entry(heartbeat=4)})
    engine.syn_ack(B, A, {A: Entry(heartbeat=7), B: Entry(heartbeat=6)}, Section(B, set_max_version=0))  # the Syn read
    (lost,) = engine.events_of("not-read")
    assert (lost.node_id, lost.type, lost.source) == ("n2", "Ack", A.address)
    assert engine.replica(B, A).max_version == 0


def test_overtaken_message_that_is_read_later_is_not_reported() -> None:
    engine = engine_after_handshake()
    engine.syn(A, B, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=3)})
    engine.syn_ack(
        B, A, {A: Entry(heartbeat=4), B: Entry(heartbeat=4)}, Section(B, set_max_version=0)
    )  # the Syn was read, and not the Ack before it
    engine.wait(1100)
    engine.syn(B, A, {A: Entry(heartbeat=4), B: Entry(heartbeat=5)})  # a round
    engine.syn(A, B, {A: Entry(heartbeat=7, max_version=1), B: Entry(heartbeat=4)})
    engine.syn_ack(
        B, A, {A: Entry(heartbeat=7, max_version=1), B: Entry(heartbeat=7)}, Section(B, set_max_version=0)
    )  # the Syn, and the Ack
    assert engine.events_of("not-read") == engine.events_of("not-captured") == []


def test_overtaken_syn_without_an_answer_never_counts_as_read() -> None:
    engine = engine_after_handshake()
    engine.syn(C, B, {C: Entry(heartbeat=2)})
    engine.syn(A, B, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=3)})
    engine.syn_ack(
        B, A, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=5)}, Section(B, set_max_version=0)
    )  # the Ack and the Syn of A, not that of C
    engine.syn(
        B, A, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=7)}
    )  # a round, and a message that comes later in the capture
    assert [each.count for each in engine.events_of("not-captured")] == [1]


def test_unexplained_heartbeat_increase_is_counted_as_not_captured() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=8)})  # the Ack, a round, and three more
    (missing,) = engine.events_of("not-captured")
    assert (missing.node_id, missing.count) == ("n2", 3)
    assert engine.cluster.estimates()[0].not_captured == 3


def test_heartbeat_increase_is_attributed_to_elapsed_rounds_before_messages() -> None:
    for seconds, missing in ((5, 0), (3, 2)):
        engine = engine_after_handshake(Settings(interval=1.0))
        engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
        engine.wait(seconds * 1000)
        engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=10)})  # five rounds
        assert engine.cluster.estimates()[0].not_captured == missing


def test_identical_syns_to_several_peers_count_as_one_round() -> None:
    engine = engine_after_handshake()
    for to in (A, C, A):
        engine.syn(B, to, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    assert engine.events_of("not-captured") == []
    engine.syn_ack(A, B, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=5)})
    engine.syn_ack(A, B, {A: Entry(heartbeat=5, max_version=1), B: Entry(heartbeat=5)})
    assert engine.events_of("not-captured") == []
    assert engine.events_of("not-read") == []


def test_versions_from_uncaptured_messages_make_older_keys_uncertain() -> None:
    engine = engine_after_handshake()
    engine.syn(
        B, A, {A: Entry(heartbeat=2, max_version=9), B: Entry(heartbeat=5)}
    )  # B has versions 2 to 9 from somewhere
    replica = engine.replica(B, A)
    assert (replica.max_version, replica.unknown_versions) == (9, [(1, 9)])
    assert engine.keys(B, A) == {"k": ("v", 1, False)}
    assert engine.cluster.at()[0].predicted == 0


def test_section_sent_to_another_node_fills_in_unknown_versions() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=9), B: Entry(heartbeat=5)})
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.syn_ack(
        A,
        C,
        {A: Entry(heartbeat=5, max_version=9), B: Entry(heartbeat=5), C: Entry(heartbeat=2)},
        Section(A, [kv("k", version=1), kv("l", version=9)]),
    )
    assert engine.replica(B, A).unknown_versions == []
    assert engine.keys(B, A) == {"k": ("v", 1, True), "l": ("v", 9, True)}


def test_keys_in_an_ack_captured_before_the_first_syn_are_not_lost() -> None:
    engine = ScriptedEngine()
    engine.ack(A, B, Section(A, [kv("k", version=6)], from_version=5))
    engine.syn(B, A, {A: Entry(heartbeat=900, max_version=6), B: Entry(heartbeat=800, max_version=3)})
    replica = engine.replica(B, A)
    assert (replica.max_version, replica.unknown_versions) == (6, [(0, 5)])
    assert engine.keys(B, A) == {"k": ("v", 6, True)}, "the contents of the Ack before the first Syn are not lost"
    assert engine.cluster.at()[0].predicted is None


def test_highest_possible_max_version_does_not_hang_the_engine() -> None:
    engine = engine_after_handshake()
    most = 2**64 - 1
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=most), B: Entry(heartbeat=5, max_version=most)})
    engine.ack(B, A, Section(B, [kv("x", version=most)], last_gc_version=most - 1))
    assert engine.replica(B, A).unknown_versions == [(1, most)]


def test_event_time_equals_the_time_of_its_message_in_both_units() -> None:
    engine = ScriptedEngine()
    message = engine.next_message(
        Syn(cluster_id="c", digest=digest_records({A: Entry(heartbeat=2)})), A.address, B.address
    )
    engine.feed_captured(message)
    (joined,) = engine.events_of("joined")
    assert message.nanoseconds == joined.time == engine.now
    assert message.time == joined.epoch_seconds == Decimal("1800000000.001000000")


def test_messages_of_an_unknown_type_cause_no_extra_events() -> None:
    """A later chitchat may send them: its nodes read them, and earlier ones do not."""
    messages = list(read_messages(THREE_NODES_PCAP))
    later = []
    for number, message in enumerate(messages):
        later.append(message)
        if not number % 10:
            datagram = message.datagram
            later.append(CapturedMessage(datagram._replace(data=b"\x53\xb0\0\x09?", time=datagram.time + 1)))
    expected, found = ([(each.event, each.node_id) for each in Cluster().events(some)] for some in (messages, later))
    assert found == expected
    assert len(later) > len(messages)


def test_messages_that_were_never_read_are_counted() -> None:
    engine = engine_after_handshake()
    engine.syn(A, B, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=3)})
    engine.syn_ack(
        B, A, {A: Entry(heartbeat=4), B: Entry(heartbeat=4)}, Section(B, set_max_version=0)
    )  # one read: the Syn, so not the Ack before it
    engine.wait(1100)
    engine.syn(B, A, {A: Entry(heartbeat=4), B: Entry(heartbeat=5)})
    engine.syn(A, B, {A: Entry(heartbeat=7, max_version=1), B: Entry(heartbeat=4)})
    engine.syn_ack(B, A, {A: Entry(heartbeat=7), B: Entry(heartbeat=6)}, Section(B, set_max_version=0))
    assert engine.cluster.estimates()[0].not_read == len(engine.events_of("not-read")) == 1


@pytest.mark.parametrize(("length", "has_room"), [(MAX_BYTES - 1, True), (MAX_BYTES, False)])
def test_put_refuses_messages_once_max_bytes_are_waiting(length: int, has_room: bool) -> None:
    inbox = Inbox()
    first = delivered_message(1)
    first.length = length
    assert inbox.put(first)
    assert inbox.put(delivered_message(2)) == has_room


def test_share_is_the_fraction_of_read_messages_that_were_captured() -> None:
    inbox = Inbox()
    assert inbox.share == 0
    inbox.add_uncaptured(1)
    assert inbox.share == 0
    inbox.add_captured(3)
    assert inbox.share == 0.75


@pytest.mark.parametrize("left", [0, 1])
def test_settle_frees_the_space_of_messages_that_were_read(left: int) -> None:
    inbox = Inbox()
    for time in range(1, 2 * MAX_BYTES // 10_000):
        assert inbox.put(delivered_message(time))
        assert len(inbox.settle(int(time > left), time, False, None).read) == (time > left)
        assert len(inbox.waiting) == left
