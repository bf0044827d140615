"""Which key-values a replica holds: its numbers select them among all versions that were sent."""

from __future__ import annotations

from scapy_chitchat.cluster.nodes.key_history import NEVER, Cut, Gaps, History
from scapy_chitchat.cluster.nodes.version_ranges import MAX_RANGES, add_range, subtract_range
from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId
from tests.support.scripted_messages import (
    A,
    B,
    C,
    Entry,
    KeyValue,
    ScriptedEngine,
    ScriptedNode,
    Section,
    engine_after_handshake,
    kv,
)


def history(*told: tuple[int, int, int, list[KeyValue], int]) -> History:
    """Sections: last_gc_version, from_version_excluded, max_version, key-values, and where the sender stood."""
    made = History()
    for gc, start, reached, key_values, sender_version in told:
        made.add(
            ReadSection(ChitchatId(*A.identity()), gc, start, [KeyValueOp(*each) for each in key_values], reached),
            sender_version,
            1,
        )
    return made


def held(made: History, gc: int, stands_at: int, extra: Gaps | None = None) -> dict[str, tuple[int, bool]]:
    found = made.select(gc, stands_at, extra or Gaps())
    return {version.key: (version.version, certain) for version, certain in found}


def test_replica_holds_the_newest_version_up_to_its_max_version() -> None:
    made = history((0, 0, 1, [kv("k", version=1)], 1), (0, 1, 5, [kv("k", version=5)], 5))
    assert held(made, 0, 4) == {"k": (1, True)}
    assert held(made, 0, 5) == {"k": (5, True)}
    assert held(made, 0, 0) == {}


def test_tombstone_replaces_the_value_until_it_is_garbage_collected() -> None:
    made = history((0, 0, 1, [kv("k", version=1)], 1), (0, 1, 2, [kv("k", version=2, value="", status="Delete")], 2))
    assert held(made, 0, 2) == {"k": (2, True)}
    assert held(made, 2, 2) == {}
    made.tidy([(2, 2)])
    assert held(made, 2, 2) == {}, "the value does not come back when the tombstone is forgotten"


def test_key_that_a_later_section_skips_is_gone_from_replicas_that_are_as_new() -> None:
    made = history(
        (0, 0, 2, [kv("k", version=1), kv("l", version=2)], 2), (5, 0, 6, [kv("l", version=2), kv("m", version=6)], 6)
    )
    assert held(made, 5, 6) == {"l": (2, True), "m": (6, True)}
    assert held(made, 0, 2) == {"k": (1, True), "l": (2, True)}


def test_replica_filled_by_a_truncated_section_misses_overwritten_keys() -> None:
    made = history(
        (0, 0, 1, [kv("k", version=1)], 1), (0, 1, 9, [kv("k", version=9)], 9), (4, 0, 3, [kv("l", version=3)], 9)
    )
    cut = Gaps(cuts=(Cut(0, 9),))
    assert held(made, 4, 3, cut) == {"l": (3, True)}
    assert held(made, 0, 3) == {"k": (1, True), "l": (3, True)}


def test_key_is_uncertain_after_a_truncated_section_from_an_unknown_sender() -> None:
    made = history((0, 0, 1, [kv("k", version=1)], 1))
    assert held(made, 9, 1, Gaps(cuts=(Cut(0, NEVER),))) == {"k": (1, False)}


def test_key_below_unknown_versions_is_uncertain_until_a_newer_sender_has_it() -> None:
    made = history((0, 0, 1, [kv("k", version=1)], 1))
    assert held(made, 0, 7, Gaps(unknown=((3, 7),))) == {"k": (1, False)}
    made.add(ReadSection(ChitchatId(*A.identity()), 8, 0, [KeyValueOp(*kv("k", version=1))], 1), 9, 2)
    assert held(made, 0, 7, Gaps(unknown=((3, 7),))) == {"k": (1, True)}


def test_version_sent_with_two_different_values_is_uncertain() -> None:
    made = history((0, 0, 1, [kv("k", version=1, value="a")], 1), (0, 0, 1, [kv("k", version=1, value="b")], 1))
    assert held(made, 0, 1) == {"k": (1, False)}


def test_versions_up_to_a_sections_last_gc_version_remain_unknown() -> None:
    made = history((0, 0, 1, [kv("k", version=1)], 1), (4, 2, 6, [kv("m", version=6)], 6))
    assert made.unknown(((1, 6),), 6) == ((1, 4),), "only what is above the sender's last_gc_version is told"


def test_tidy_discards_only_the_versions_that_no_replica_holds() -> None:
    made = history(
        (0, 0, 1, [kv("k", version=1)], 1), (0, 1, 2, [kv("k", version=2)], 2), (0, 2, 3, [kv("k", version=3)], 3)
    )
    made.tidy([(1, 0), (3, 0)])
    assert sorted(made.versions) == [1, 3]
    assert held(made, 0, 1) == {"k": (1, True)}


def test_add_range_merges_the_lowest_ranges_to_stay_within_max_ranges() -> None:
    ranges: tuple[tuple[int, int], ...] = ()
    for low in range(0, 10 * MAX_RANGES, 4):
        ranges = add_range(ranges, low, low + 1)
    assert len(ranges) == MAX_RANGES
    assert ranges[0][0] == 0
    assert ranges[-1] == (10 * MAX_RANGES - 4, 10 * MAX_RANGES - 3)
    assert subtract_range(((0, 2**64 - 1),), 5, 6) == ((0, 5), (6, 2**64 - 1))


def test_history_stays_small_when_a_key_is_overwritten_500_times() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    heard = 5
    for version in range(2, 1000):
        heartbeat = 3 + 2 * (version - 1)
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat, max_version=version), B: Entry(heartbeat=heard)})
        heard += 1
        engine.syn_ack(B, A, {A: Entry(heartbeat=heartbeat, max_version=version - 1), B: Entry(heartbeat=heard)})
        engine.ack(A, B, Section(A, [kv("k", version=version)], from_version=version - 1))
        heard += 1
    (tracker,) = engine.cluster._trackers.values()
    (made,) = tracker.key_values.histories.values()
    assert len(made.versions) < 200
    assert engine.keys(B, A)["k"][:2] == ("v", 999)


def test_restart_with_the_same_generation_id_makes_earlier_keys_uncertain() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.wait(20_000)
    engine.syn(A, B, {A: Entry(heartbeat=40, max_version=1), B: Entry(heartbeat=5)})
    engine.syn(
        A, B, {A: Entry(heartbeat=2, max_version=1)}
    )  # it began again, as the same run: no datagram is 20 s late
    assert [event.earlier_generation_id for event in engine.events_of("restarted")] == [1]
    assert engine.keys(B, A) == {"k": ("v", 1, False)}
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.syn_ack(
        A,
        C,
        {A: Entry(heartbeat=3, max_version=1), C: Entry(heartbeat=2)},
        Section(A, [kv("k", version=1, value="another")]),
    )
    (contested,) = engine.events_of("contested")
    assert (contested.key, contested.version) == ("k", 1)
    assert engine.events_of("contradiction") == []


def test_recent_low_heartbeat_is_a_restart_only_if_the_node_counts_on_from_it() -> None:
    engine = engine_after_handshake()
    engine.wait(3000)
    engine.syn(A, B, {A: Entry(heartbeat=40, max_version=1), B: Entry(heartbeat=5)})
    engine.syn(A, B, {A: Entry(heartbeat=5, max_version=1)})
    engine.syn(A, B, {A: Entry(heartbeat=42, max_version=1), B: Entry(heartbeat=5)})
    engine.wait(3000)
    engine.syn(A, B, {A: Entry(heartbeat=6, max_version=1)})
    assert engine.events_of("restarted") == [], "it went on from its high heartbeat"
    engine.wait(1100)
    engine.syn(A, B, {A: Entry(heartbeat=9, max_version=1)})
    assert [event.earlier_generation_id for event in engine.events_of("restarted")] == [1]
    assert engine.events_of("contradiction") == []


def test_each_cluster_id_gets_a_state_with_only_its_own_nodes() -> None:
    engine = ScriptedEngine()
    engine.syn(A, B, {A: Entry(heartbeat=2, max_version=1)}, "one")
    engine.syn(C, B, {C: Entry(heartbeat=2, max_version=1)}, "two")
    engine.syn_ack(B, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=2)})
    engine.bad_cluster(B, C)
    (refused,) = engine.events_of("bad-cluster")
    assert (refused.cluster_id, refused.node_id, refused.other_cluster) == ("two", "n3", "one")
    states = {state.cluster_id: {node.node_id for node in state.nodes} for state in engine.cluster.at()}
    assert states == {"one": {"n1", "n2"}, "two": {"n3"}}


def test_bad_cluster_from_a_translated_address_counts_as_an_answer() -> None:
    engine, service = ScriptedEngine(), ScriptedNode(99)
    engine.syn(B, A, {B: Entry(heartbeat=2, max_version=1)}, "one")
    for heartbeat in range(2, 22, 2):  # one for the round, one for the answer that it read
        engine.syn(C, service, {C: Entry(heartbeat=heartbeat, max_version=1)}, "two")
        engine.bad_cluster(B, C)
        engine.wait(1000)
    assert engine.events_of("unanswered") == []
    assert {each.cluster_id for each in engine.events_of("bad-cluster")} == {"two"}
