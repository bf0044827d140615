"""What a node of each version does with a section, and how its statements tell the versions apart."""

from __future__ import annotations

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.nodes.delta_rules import RULES, identify_version, outcome
from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId
from tests.support.scripted_messages import A, B, Entry, KeyValue, Section, engine_after_handshake, kv

_ID = ChitchatId("n", 1, "127.0.0.1:7280")


def section(gc: int, start: int, reached: int, *key_values: KeyValue) -> ReadSection:
    return ReadSection(_ID, gc, start, tuple(KeyValueOp(*each) for each in key_values), reached)


@pytest.mark.parametrize(
    ("rules", "numbers", "told", "kind", "after"),
    [
        ("0.10.1", (7, 0, 5), section(0, 5, 6, kv("k", version=6)), "apply", (7, 0, 6)),
        ("0.10.1", (7, 0, 5), section(0, 6, 7, kv("k", version=7)), "gap", (7, 0, 5)),
        ("0.10.1", (7, 0, 5), section(0, 3, 5, kv("k", version=5)), "old", (7, 0, 5)),
        ("0.10.1", (7, 0, 5), section(6, 0, 8, kv("k", version=8)), "reset", (0, 6, 8)),
        ("0.10.1", (7, 0, 5), section(6, 5, 8, kv("k", version=8)), "inapplicable", (7, 0, 5)),
        ("0.10.1", (7, 0, 5), section(5, 5, 8, kv("k", version=8)), "apply", (7, 0, 8)),
        ("0.10.1", (7, 0, 5), section(5, 5, 8), "apply", (7, 0, 8)),
        ("0.10.1", (7, 9, 5), section(9, 5, 8, kv("k", version=8)), "apply", (7, 9, 8)),
        ("0.10.1", (7, 0, 5), section(6, 0, 0), "reset", (0, 6, 0)),
        ("0.10.0", (7, 0, 5), section(5, 0, 8, kv("k", version=8)), "reset", (0, 5, 8)),
        ("0.10.0", (7, 0, 5), section(5, 5, 8, kv("k", version=8)), "inapplicable", (7, 0, 5)),
        ("0.9", (7, 0, 5), section(5, 5, 8, kv("k", version=8)), "reset", (0, 5, 8)),
        ("0.9", (7, 0, 5), section(4, 5, 8), "old", (7, 0, 5)),
        ("0.9", (7, 0, 5), section(6, 0, 8), "reset", (0, 6, 8)),
        ("0.9", (7, 0, 5), section(6, 0, 0), "old", (7, 0, 5)),
        (
            "0.9",
            (7, 0, 5),
            section(9, 0, 9, kv("k", version=8), kv("l", version=9, value="", status="Delete")),
            "reset",
            (0, 9, 8),
        ),
    ],
)
def test_section_that_starts_at_the_replicas_max_version_is_applied(
    rules: str, numbers: tuple[int, int, int], told: ReadSection, kind: str, after: object
) -> None:
    assert outcome(RULES[rules], numbers, told) == (kind, after)  # type: ignore[index]


def test_node_that_resets_on_a_section_above_0_is_identified_as_0_9() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.syn_ack(
        A,
        B,
        {A: Entry(heartbeat=4, last_gc_version=1, max_version=2), B: Entry(heartbeat=5)},
        Section(A, [kv("l", version=2)], from_version=1, last_gc_version=1),
    )
    engine.ack(B, A)
    engine.syn(
        B, A, {A: Entry(heartbeat=0, last_gc_version=1, max_version=2), B: Entry(heartbeat=7)}
    )  # the heartbeat of a reset
    nodes = {node.node_id: node for node in engine.cluster.at()[0].nodes}
    assert nodes["n2"].rules == "0.9"
    assert engine.keys(B, A) == {"l": ("v", 2, True)}, "what was below the section's start is lost for good"


def test_applied_set_max_version_is_predicted_but_identifies_no_version() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.syn_ack(
        A,
        B,
        {A: Entry(heartbeat=4, max_version=4), B: Entry(heartbeat=5)},
        Section(A, from_version=1, set_max_version=4),
    )
    engine.ack(B, A)
    engine.syn(B, A, {A: Entry(heartbeat=4, max_version=4), B: Entry(heartbeat=7)})
    assert engine.cluster.at()[0].predicted == 1
    nodes = {node.node_id: node for node in engine.cluster.at()[0].nodes}
    assert nodes["n2"].rules is None, "0.10.0 and 0.10.1 do the same here"


def test_max_forgotten_matches_each_chitchat_version() -> None:
    assert {name: rules.max_forgotten for name, rules in RULES.items()} == {
        "0.9": 0,
        "0.10.0": 500,
        "0.10.1": 500,
        "0.11.2": 5000,
    }


def test_identify_version_returns_the_oldest_candidate_if_all_behave_alike() -> None:
    assert identify_version({"0.11.2", "0.10.1"}) == "0.10.1"
    assert identify_version({"0.11.2", "0.10.0"}) is None
    assert identify_version({"0.9"}) == "0.9"


def test_rules_setting_of_0_9_predicts_that_set_max_version_is_ignored() -> None:
    engine = engine_after_handshake(Settings(rules="0.9"))
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.syn_ack(
        A,
        B,
        {A: Entry(heartbeat=4, max_version=4), B: Entry(heartbeat=5)},
        Section(A, from_version=1, set_max_version=4),
    )
    engine.ack(B, A)
    engine.syn(B, A, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=7)})
    assert engine.cluster.at()[0].predicted == 1


def test_section_that_starts_above_the_replica_emits_a_gap_event() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.syn_ack(
        A,
        B,
        {A: Entry(heartbeat=4, max_version=9), B: Entry(heartbeat=5)},
        Section(A, [kv("l", version=9)], from_version=8),
    )
    engine.ack(B, A)
    engine.syn(B, A, {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=7)})
    (gap,) = engine.events_of("gap")
    assert (gap.node_id, gap.observer and gap.observer.node_id, gap.from_version_excluded) == ("n1", "n2", 8)
    engine.syn_ack(
        A,
        B,
        {A: Entry(heartbeat=6, last_gc_version=6, max_version=9), B: Entry(heartbeat=7)},
        Section(A, [kv("l", version=9)], from_version=1, last_gc_version=6),
    )
    engine.ack(B, A)
    engine.syn(B, A, {A: Entry(heartbeat=6, max_version=1), B: Entry(heartbeat=9)})
    assert len(engine.events_of("inapplicable")) == 1
    assert engine.cluster.at()[0].predicted == 1


def test_reset_emits_an_event_and_replaces_the_replicas_keys() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.syn_ack(
        A,
        B,
        {A: Entry(heartbeat=4, last_gc_version=3, max_version=4), B: Entry(heartbeat=5)},
        Section(A, [kv("l", version=4)], last_gc_version=3),
    )
    engine.ack(B, A)
    engine.syn(B, A, {A: Entry(heartbeat=0, last_gc_version=3, max_version=4), B: Entry(heartbeat=7)})
    assert len(engine.events_of("reset")) == 1
    assert engine.keys(B, A) == {"l": ("v", 4, True)}
