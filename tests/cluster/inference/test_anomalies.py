"""What an engineer should look at: each trouble shows, and its opposite does not."""

from __future__ import annotations

import os

from scapy_chitchat.capture import read_messages
from scapy_chitchat.cluster import Cluster, Settings
from tests.support import PCAPS
from tests.support.scripted_messages import (
    A,
    B,
    C,
    Entry,
    ScriptedEngine,
    ScriptedNode,
    Section,
    engine_after_handshake,
    kv,
)


def test_third_empty_section_in_a_row_emits_stuck() -> None:
    engine = engine_after_handshake()
    for turn in range(3):
        assert engine.events_of("stuck") == []
        engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5 + turn)})
        engine.syn_ack(
            A,
            B,
            {A: Entry(heartbeat=4 + turn, max_version=9), B: Entry(heartbeat=5 + turn)},
            Section(A, from_version=1),
        )
    (stuck,) = engine.events_of("stuck")
    assert (stuck.node_id, stuck.behind) == ("n1", 8)


def test_syn_without_an_answer_emits_one_unanswered_event() -> None:
    engine = engine_after_handshake()
    engine.syn(B, C, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.wait(5000)
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=6)})
    (waited,) = engine.events_of("unanswered")
    assert (waited.node_id, waited.to, waited.type) == ("n2", C.address, "Syn")


def test_advertising_0_0_0_0_or_port_0_emits_odd_address() -> None:
    engine = ScriptedEngine()
    nowhere, portless = ScriptedNode(4, advertised="0.0.0.0:7280"), ScriptedNode(5, advertised="10.0.0.1:0")
    engine.syn(A, B, {A: Entry(heartbeat=2), nowhere: Entry(heartbeat=1), portless: Entry(heartbeat=1)})
    assert {event.node_id: event.why for event in engine.events_of("odd-address")} == {
        "n4": "an unspecified address",
        "n5": "port 0",
    }


def test_odd_address_event_for_loopback_names_the_real_source_address() -> None:
    engine = ScriptedEngine()
    for heartbeat in range(2, 8):
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat)}, source="10.0.0.7:7280", destination="10.0.0.8:7280")
    (odd,) = engine.events_of("odd-address")
    assert odd.why == "a loopback address; it sends from 10.0.0.7:7280"


def test_loopback_address_is_not_reported_if_the_peer_is_on_loopback_too() -> None:
    engine = ScriptedEngine()
    for heartbeat in range(2, 8):
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat)}, source="10.0.0.7:7280")
    assert engine.event_kinds() == ["joined"]


def test_loopback_address_is_not_reported_if_some_syns_really_come_from_it() -> None:
    engine = ScriptedEngine()
    for heartbeat in range(2, 20, 2):
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat)}, source="10.0.0.7:7280")
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat + 1)})
    assert not engine.events_of("odd-address")


def test_sender_behind_nat_is_identified_by_its_increasing_heartbeat() -> None:
    engine = engine_after_handshake()
    mover = ScriptedNode(7, advertised="10.0.0.7:7280")
    for turn in range(3):
        said = {
            A: Entry(heartbeat=4, max_version=1),
            B: Entry(heartbeat=4),
            mover: Entry(heartbeat=10 + turn, max_version=3),
        }
        engine.syn(mover, A, said, source="192.0.2.1:4000")
    assert engine.replica(mover, A).max_version == 1


def test_late_datagrams_are_neither_a_contradiction_nor_a_restart() -> None:
    engine = engine_after_handshake()
    engine.syn(A, B, {A: Entry(heartbeat=50, max_version=9), B: Entry(heartbeat=3)})
    engine.syn(B, A, {A: Entry(heartbeat=60, max_version=9), B: Entry(heartbeat=5)})
    engine.syn(A, B, {A: Entry(heartbeat=55, max_version=9), B: Entry(heartbeat=3)})
    engine.syn(A, B, {A: Entry(heartbeat=45, max_version=8), B: Entry(heartbeat=3)})
    assert engine.events_of("contradiction") == engine.events_of("restarted") == []


def test_own_max_version_that_falls_in_a_later_round_is_a_contradiction() -> None:
    engine = engine_after_handshake()
    engine.syn(A, B, {A: Entry(heartbeat=50, max_version=9), B: Entry(heartbeat=3)})
    engine.syn(A, C, {A: Entry(heartbeat=50, max_version=8), B: Entry(heartbeat=3)})
    assert engine.events_of("contradiction") == [], "of the same round, and overtaken"
    engine.syn(A, B, {A: Entry(heartbeat=60, max_version=7), B: Entry(heartbeat=3)})
    (going_back,) = engine.events_of("contradiction")
    assert going_back.what == "its max_version was 8 (frame 5), now 7"


def test_peer_that_stays_ahead_of_the_owner_for_10_seconds_is_a_contradiction() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=7), B: Entry(heartbeat=5)})
    engine.syn(A, B, {A: Entry(heartbeat=5, max_version=6), B: Entry(heartbeat=3)})
    assert engine.events_of("contradiction") == [], "it may have written and sent version 7 after it made this digest"
    engine.wait(11_000)
    engine.syn(A, B, {A: Entry(heartbeat=20, max_version=6), B: Entry(heartbeat=3)})
    (ahead,) = engine.events_of("contradiction")
    assert ahead.what == "another node had its version 7 (frame 4), but it is only at 6"


def _crowd(count: int) -> dict[ScriptedNode, Entry]:
    return {ScriptedNode(9, name=f"{number:0>200}"): Entry(heartbeat=5) for number in range(count)}


def test_large_delta_in_a_syn_ack_does_not_count_towards_the_digest_limit() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.syn_ack(
        A,
        B,
        {A: Entry(heartbeat=4, max_version=9), B: Entry(heartbeat=5)},
        Section(A, [kv("l", version=9, value=os.urandom(31_000).hex())], from_version=1),
    )
    assert engine.events_of("digest-near-limit") == []
    for turn in range(2):
        engine.syn_ack(A, B, {A: Entry(heartbeat=5 + turn, max_version=9), B: Entry(heartbeat=5)} | _crowd(250))
        engine.syn(A, B, {A: Entry(heartbeat=7 + turn, max_version=9), B: Entry(heartbeat=5)} | _crowd(250))
    (near,) = engine.events_of("digest-near-limit")
    assert (near.node_id, near.entries) == ("n1", 252)


def test_rule_5_answer_size_adds_up_all_values_that_the_peer_is_missing() -> None:
    for size, oversized in ((100, 0), (40_000, 1)):
        engine = engine_after_handshake()
        engine.syn(C, A, {C: Entry(heartbeat=2)})
        engine.syn_ack(
            A,
            C,
            {A: Entry(heartbeat=3, max_version=2), C: Entry(heartbeat=2)},
            Section(A, [kv("k", version=1), kv("l", version=2, value="v" * size)]),
        )
        engine.syn(A, C, {A: Entry(heartbeat=4, max_version=3), C: Entry(heartbeat=2)})
        engine.ack(A, B, Section(A, [kv("m", version=3, value="v" * size)], from_version=2))
        engine.syn(B, A, {B: Entry(heartbeat=5)})
        engine.syn(
            A, C, {A: Entry(heartbeat=6, max_version=3), B: Entry(heartbeat=5), C: Entry(heartbeat=2)}
        )  # a round, and the Syn read
        assert [event.to for event in engine.events_of("oversized-answer")] == [B.address] * oversized


def test_repeated_syn_ack_makes_a_repeated_ack_count_as_a_copy_too() -> None:
    engine = engine_after_handshake()
    for _ in range(2):
        engine.syn_ack(A, B, {A: Entry(heartbeat=5, max_version=1), B: Entry(heartbeat=3)})
    for _ in range(2):
        engine.ack(B, A)
    assert engine.cluster.estimates()[0].doubled == 2
    assert engine.cluster.at()[0].messages == 5


def test_repeated_ack_is_not_a_copy_if_no_syn_ack_was_repeated() -> None:
    engine = engine_after_handshake()
    for _ in range(2):
        engine.ack(B, A)
    assert engine.cluster.estimates()[0].doubled == 0
    assert engine.cluster.at()[0].messages == 5


def test_one_repeated_syn_ack_among_many_single_ones_is_not_a_copy() -> None:
    engine = engine_after_handshake()
    for turn in range(4):
        engine.syn_ack(A, B, {A: Entry(heartbeat=5 + turn, max_version=1), B: Entry(heartbeat=3)})
        engine.wait(1100)
    for _ in range(2):
        engine.syn_ack(A, B, {A: Entry(heartbeat=9, max_version=1), B: Entry(heartbeat=3)})
    assert engine.cluster.estimates()[0].doubled == 0


def test_syn_acks_captured_at_both_ends_of_a_slow_link_are_copies() -> None:
    engine = engine_after_handshake()
    for turn in range(4):
        for _ in range(2):
            engine.syn_ack(A, B, {A: Entry(heartbeat=5 + turn, max_version=1), B: Entry(heartbeat=3)})
            engine.wait(150)
    assert engine.cluster.estimates()[0].doubled == 4


def test_followed_lists_who_has_each_version_and_why_the_others_do_not() -> None:
    engine = engine_after_handshake(Settings(follow=("k*", "n1")))
    engine.syn(C, B, {C: Entry(heartbeat=2)})
    engine.syn_ack(
        B,
        C,
        {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5), C: Entry(heartbeat=2)},
        Section(A, [kv("k", version=1)]),
    )
    engine.syn(C, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=5), C: Entry(heartbeat=3)})
    engine.syn_ack(
        A,
        C,
        {A: Entry(heartbeat=4, max_version=2), B: Entry(heartbeat=5), C: Entry(heartbeat=3)},
        Section(A, [kv("k", version=1), kv("kk", version=2)]),
    )
    engine.ack(C, A)
    engine.syn(C, B, {A: Entry(heartbeat=4, max_version=2), B: Entry(heartbeat=5), C: Entry(heartbeat=5)})
    first, second = engine.cluster.followed()
    assert (first.key, first.version, [rung.observer.node_id for rung in first.rungs]) == ("k", 1, ["n2"])
    assert second.key == "kk"
    assert [(rung.observer.node_id, rung.time is not None, rung.why) for rung in second.rungs] == [
        ("n3", True, None),
        ("n2", False, "no-round"),
    ]


def test_owner_time_is_shortly_before_the_version_is_first_sent():
    cluster = Cluster(Settings(follow=("readiness", "*")))
    list(cluster.events(read_messages(PCAPS / "quickwit-metastore-killed.pcap.gz")))
    steps = cluster.followed()
    assert len(steps) == 6
    assert all(0 <= step.first_time - step.owner_time < 2 * 10**9 for step in steps)


def test_json_times_have_as_many_decimals_as_the_capture() -> None:
    engine = engine_after_handshake()
    assert engine.events[0].as_json().startswith(b'{"time":1800000000.001000000,"frame":1,"event":"joined"')
    assert b'"time":1800000000.003000000' in engine.cluster.at()[0].as_json()
