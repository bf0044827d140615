# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the events for problems that take several messages to show: stuck keys, wrong addresses and large digests."""

import random

import pytest

from scapy_chitchat.cluster.inference.anomalies import Anomalies
from scapy_chitchat.records.classes import Ack
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import MAX_DATAGRAM
from tests.support.scripted_messages import (
    A,
    B,
    Entry,
    ScriptedEngine,
    ScriptedNode,
    Section,
    delta_records,
    digest_columns,
    engine_after_handshake,
    kv,
    read_section,
)

SUBJECT = 0


def anomalies_and_their_events():
    """Return an ``Anomalies`` that knows SUBJECT, and the list to which it adds its events."""
    events = []
    ids = [ChitchatId(*A.identity())]
    return Anomalies(ids, emit=lambda kind, _generation, **fields: events.append((kind, fields))), events


# --- stuck: the next key-value is too large for a datagram, so the node's sections come out empty ---


def test_third_empty_section_in_a_row_emits_stuck():
    engine = engine_after_handshake()
    for handshake in range(3):
        assert engine.events_of("stuck") == []
        b_entry = Entry(heartbeat=5 + handshake)
        engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: b_entry})
        digest = {A: Entry(heartbeat=4 + handshake, max_version=9), B: b_entry}
        engine.syn_ack(A, B, digest, Section(A, from_version=1))
    (stuck,) = engine.events_of("stuck")
    assert stuck.node_id == A.node_id
    assert stuck.behind == 9 - 1


def test_stuck_is_emitted_only_once_while_it_lasts():
    anomalies, events = anomalies_and_their_events()
    for _ in range(4):
        anomalies.check_section(SUBJECT, read_section(from_version=5), sender_version=6, is_first=True)
    assert anomalies.is_stuck(SUBJECT)
    assert events == [("stuck", {"from_version_excluded": 5, "behind": 1})]


@pytest.mark.parametrize(
    ("sender_version", "is_first"),
    [
        pytest.param(5, True, id="sender has nothing newer"),
        pytest.param(6, False, id="earlier sections may have filled the datagram"),
    ],
)
def test_empty_sections_with_a_harmless_explanation_are_not_stuck(sender_version, is_first):
    anomalies, events = anomalies_and_their_events()
    for _ in range(4):
        anomalies.check_section(SUBJECT, read_section(from_version=5), sender_version, is_first=is_first)
    assert not anomalies.is_stuck(SUBJECT)
    assert events == []


# --- odd-address. A advertises 127.0.0.1, and B 127.0.0.2. ---

HOST_OF_A, ANOTHER_HOST = "10.0.0.7:7280", "10.0.0.8:7280"


def test_advertising_0_0_0_0_or_port_0_emits_odd_address():
    engine = ScriptedEngine()
    unspecified = ScriptedNode(4, advertised="0.0.0.0:7280")
    portless = ScriptedNode(5, advertised="10.0.0.1:0")
    engine.syn(A, B, {A: Entry(heartbeat=2), unspecified: Entry(heartbeat=1), portless: Entry(heartbeat=1)})
    reasons = {event.node_id: event.why for event in engine.events_of("odd-address")}
    assert reasons == {unspecified.node_id: "an unspecified address", portless.node_id: "port 0"}


def engine_after_syns(count, **addresses):
    engine = ScriptedEngine()
    for heartbeat in range(2, 2 + count):
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat)}, **addresses)
    return engine


@pytest.mark.parametrize(("syns", "event_count"), [(4, 0), (5, 1), (6, 1)])
def test_loopback_address_is_reported_once_after_five_syns_between_hosts(syns, event_count):
    engine = engine_after_syns(syns, source=HOST_OF_A, destination=ANOTHER_HOST)
    assert len(engine.events_of("odd-address")) == event_count


def test_odd_address_event_for_loopback_names_the_real_source_address():
    (event,) = engine_after_syns(6, source=HOST_OF_A, destination=ANOTHER_HOST).events_of("odd-address")
    assert event.why == f"a loopback address; it sends from {HOST_OF_A}"


def test_loopback_address_is_not_reported_if_the_peer_is_on_loopback_too():
    assert engine_after_syns(6, source=HOST_OF_A).event_kinds() == ["joined"]


def test_loopback_address_is_not_reported_if_some_syns_really_come_from_it():
    engine = ScriptedEngine()
    for heartbeat in range(2, 20, 2):
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat)}, source=HOST_OF_A, destination=ANOTHER_HOST)
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat + 1)})
    assert engine.events_of("odd-address") == []


# --- digest-near-limit ---

NINETY_PERCENT = MAX_DATAGRAM * 9 // 10


@pytest.mark.parametrize(
    ("size", "kinds"),
    [pytest.param(NINETY_PERCENT - 1, [], id="below"), pytest.param(NINETY_PERCENT, ["digest-near-limit"], id="at")],
)
def test_digest_that_fills_90_percent_of_a_datagram_is_reported_once(size, kinds):
    anomalies, events = anomalies_and_their_events()
    digest = digest_columns({SUBJECT: Entry(heartbeat=2)})
    for _ in range(2):
        anomalies.check_digest(SUBJECT, digest, size)
    assert [kind for kind, _ in events] == kinds


def test_large_delta_in_a_syn_ack_does_not_count_towards_the_digest_limit():
    engine = engine_after_handshake()
    rng = random.Random(0)
    key_values = [kv(f"k{version}", version=version, value=rng.randbytes(30_000).hex()) for version in (8, 9)]
    section = Section(A, key_values, from_version=1)
    assert len(encode(Ack(delta=delta_records([section])))) > NINETY_PERCENT  # even after compression

    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    digest = {A: Entry(heartbeat=4, max_version=9), B: Entry(heartbeat=5)}
    engine.syn_ack(A, B, digest, section)
    assert engine.events_of("digest-near-limit") == []


def test_large_digests_in_syns_and_syn_acks_emit_one_digest_near_limit_event():
    engine = engine_after_handshake()
    # 250 entries with 200-character names take about 60 kB.
    long_names = {ScriptedNode(9, name=f"{number:0>200}"): Entry(heartbeat=5) for number in range(250)}
    others = {B: Entry(heartbeat=5), **long_names}
    for heartbeat in (5, 6):
        engine.syn_ack(A, B, {A: Entry(heartbeat=heartbeat, max_version=9), **others})
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat + 2, max_version=9), **others})
    (event,) = engine.events_of("digest-near-limit")
    assert event.node_id == A.node_id
    assert event.entries == 1 + len(others)
