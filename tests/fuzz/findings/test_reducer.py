# SPDX-License-Identifier: GPL-2.0-or-later
"""A failing case made smaller, without a target: functions say what fails."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest
from msgspec import structs

from scapy_chitchat import DecodeError, decode, encode
from scapy_chitchat.fuzz.findings import reducer
from scapy_chitchat.fuzz.findings.reducer import Reducer, fewest
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.messages import ack, entry, section, syn_ack
from scapy_chitchat.records.classes import KeyValueOp, SetMaxVersionOp
from scapy_chitchat.records.sections import delta_of, digest_of, sections
from scapy_chitchat.wire.protocol import MAX_DATAGRAM


def lowers(messages: tuple[bytes, ...]) -> bool:
    """As a node: whether a known node's section sets its version below one before it."""
    known = set()
    for data in messages:
        try:
            message = decode(data)
        except DecodeError:
            continue
        known |= {entry.node_id for entry in digest_of(message)}
        for node_section in sections(delta_of(message)):
            highest = 0
            for op in node_section.changes:
                if isinstance(op, KeyValueOp):
                    highest = op.version
                elif node_section.node.node_id in known and op.max_version < highest:
                    return True
    return False


def test_reducer_drops_messages_and_operations_and_simplifies_values() -> None:
    noise = [encode(syn_ack([entry(node, 9, 2, 3) for node in FAKE_NODES], ())) for _ in range(30)]
    ops = [KeyValueOp(f"key{index}", "long value", index + 5, "Delete") for index in range(6)]
    who = FAKE_NODES[3]._replace(node_id="somebody")
    delta = [*section(FAKE_NODES[0], ops), *section(who, [*ops, SetMaxVersionOp(7), *ops[4:]], 4, 5)]
    bad = encode(syn_ack([entry(node) for node in (*FAKE_NODES, who)], delta, 1))
    reducer = Reducer((*noise, bad, *noise), lowers, lambda: True)
    (data,) = reducer.reduce()
    smallest: Any = decode(data)
    assert lowers((data,))
    assert [type(op).__name__ for op in smallest.delta] == ["NodeOp", "KeyValueOp", "SetMaxVersionOp"]
    assert len(smallest.digest) == 1
    assert (smallest.version, smallest.delta[1].key, smallest.delta[1].value) == (0, "", "")
    assert smallest.delta[2].max_version in (0, smallest.delta[1].version - 1)


def test_reducer_simplifies_every_digest_entry_including_the_first() -> None:
    """Here the target fails after any two entries of a digest, so each of them can be as simple as can be."""

    def fails(messages: tuple[bytes, ...]) -> bool:
        return len(digest_of(decode(messages[0]))) == 2

    two = [entry(node, 9, 2, 3) for node in FAKE_NODES[:2]]
    (data,) = Reducer((encode(syn_ack(two, ())),), fails, lambda: True).reduce()
    for smallest in digest_of(decode(data)):
        assert (smallest.node_id, smallest.heartbeat, smallest.last_gc_version, smallest.max_version) == ("", 0, 0, 0)


def test_reducer_never_tries_a_message_too_large_for_a_datagram() -> None:
    digest = [entry(FAKE_NODES[0]._replace(node_id="n" * 1500, generation_id=index)) for index in range(60)]
    wide = encode(syn_ack(digest, (), 1))
    assert len(wide) < MAX_DATAGRAM < len(encode(structs.replace(decode(wide), version=0)))
    tried = []

    def fails(messages: tuple[bytes, ...]) -> bool:
        tried.append(max(map(len, messages)))
        return False

    assert Reducer((wide,), fails, lambda: True).reduce() == (wide,)
    assert tried
    assert max(tried) <= MAX_DATAGRAM


def test_reducer_stops_encoding_candidates_when_time_is_up(monkeypatch: pytest.MonkeyPatch) -> None:
    case_of_many = encode(ack(section(FAKE_NODES[0], [SetMaxVersionOp(version) for version in range(1, 3000)])))
    left = iter(range(20))
    written = []

    def counted(message: Any) -> bytes:
        written.append(message)
        return encode(message)

    monkeypatch.setattr(reducer, "encode", counted)
    Reducer((case_of_many,), lambda messages: False, lambda: next(left, None) is not None).reduce()
    assert 5 < len(written) < 30


def test_reducer_switches_to_v1_if_compression_shortens_the_message() -> None:
    long = encode(syn_ack([entry(FAKE_NODES[0]._replace(node_id="a" * 60_000))], ()))

    def fails(messages: tuple[bytes, ...]) -> bool:
        return any(len(node.node_id) > 50_000 for node in getattr(decode(messages[0]), "digest", ()))

    (data,) = Reducer((long,), fails, lambda: True).reduce()
    assert data[3] == decode(data).version == 1
    assert len(data) < 200


def test_fewest_keeps_only_the_needed_items_in_order() -> None:
    asked = []

    def fails(items: Any) -> bool:
        asked.append(items)
        return 3 in items and 77 in items

    assert fewest(list(range(100)), fails) == [3, 77]
    assert len(asked) < 100


def tries_until_narrowed(culprits: set[int], count: int) -> int:
    """How often a target is asked, until of ``count`` messages those that fail together are left."""
    messages = tuple(index.to_bytes(2, "big") for index in range(count))  # which no node reads: nothing else to try
    needed = {messages[index] for index in culprits}
    tries = 0

    def fails(tried: tuple[bytes, ...]) -> bool:
        nonlocal tries
        tries += 1
        return needed <= set(tried)

    assert set(Reducer(messages, fails, lambda: True).reduce()) == needed
    return tries


@pytest.mark.parametrize(
    ("culprits", "most"),
    [
        pytest.param({0}, 14, id="the first"),
        pytest.param({3000}, 14, id="one among others: its place is found by halving, and then it is tried alone"),
        pytest.param({2997, 3000}, 28, id="two that are close"),
    ],
)
def test_reducer_finds_culprits_among_4096_messages_in_few_tries(culprits: set[int], most: int) -> None:
    assert tries_until_narrowed(culprits, 4096) <= most, "leaving out ever smaller pieces alone takes half as many more"


def test_fewest_stops_trying_when_time_is_up() -> None:
    """Of 100,000 operations that alone would take minutes."""
    left = iter(range(3))
    tried: list[int] = []

    def fails(kept: Sequence[int]) -> bool:
        tried.append(len(kept))
        return False

    assert fewest(range(100_000), fails, lambda: next(left, None) is not None) == list(range(100_000))
    assert len(tried) == 3
