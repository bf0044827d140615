# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for shrinking a failing case. There is no node here: a ``fails`` function decides which cases fail."""

from itertools import count
from unittest import mock

import pytest
from msgspec import structs

from scapy_chitchat import DecodeError, decode, encode
from scapy_chitchat.fuzz.findings import reducer
from scapy_chitchat.fuzz.findings.reducer import Reducer, fewest
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.messages import ack, entry, section, syn_ack
from scapy_chitchat.records.classes import KeyValueOp, NodeOp, SetMaxVersionOp
from scapy_chitchat.records.sections import delta_of, digest_of, sections
from scapy_chitchat.wire.protocol import MAX_DATAGRAM


def reduce(messages, fails):
    return Reducer(tuple(messages), fails, keep_going=lambda: True).reduce()


def time_for(tries):
    """Return a ``keep_going`` function that says yes this many times."""
    calls = count()
    return lambda: next(calls) < tries


def busy_entry(node):
    return entry(node, heartbeat=9, last_gc_version=2, max_version=3)


def lowers_max_version(messages):
    """Imitate a bug in real nodes, which panic if a SetMaxVersion lowers the version of a member that they know."""
    known_members = set()
    for data in messages:
        try:
            message = decode(data)
        except DecodeError:
            continue
        known_members |= {member.node_id for member in digest_of(message)}
        for node_section in sections(delta_of(message)):
            version = 0
            for op in node_section.changes:
                if isinstance(op, KeyValueOp):
                    version = op.version
                elif node_section.node.node_id in known_members and op.max_version < version:
                    return True
    return False


def test_reducer_drops_messages_and_operations_and_simplifies_values():
    harmless = [encode(syn_ack(map(busy_entry, FAKE_NODES), ()))] * 30
    ops = [KeyValueOp(f"key{version}", "long value", version, "Delete") for version in range(5, 11)]
    victim = FAKE_NODES[3]._replace(node_id="victim")
    delta = [
        *section(FAKE_NODES[0], ops),
        *section(victim, [*ops, SetMaxVersionOp(7), *ops[4:]], last_gc_version=4, from_version_excluded=5),
    ]
    culprit = encode(syn_ack([entry(node) for node in (*FAKE_NODES, victim)], delta, version=1))

    (data,) = reduce([*harmless, culprit, *harmless], lowers_max_version)

    assert lowers_max_version([data])
    message = decode(data)
    assert message.version == 0
    assert len(message.digest) == 1
    assert [type(op) for op in message.delta] == [NodeOp, KeyValueOp, SetMaxVersionOp]
    _, key_value, set_max_version = message.delta
    assert (key_value.key, key_value.value) == ("", "")
    assert set_max_version.max_version in (0, key_value.version - 1)


def test_reducer_simplifies_every_digest_entry_including_the_first():
    def has_two_entries(messages):
        return len(digest_of(decode(messages[0]))) == 2

    (data,) = reduce([encode(syn_ack(map(busy_entry, FAKE_NODES[:2]), ()))], has_two_entries)
    values = [(item.node_id, item.heartbeat, item.last_gc_version, item.max_version) for item in decode(data).digest]
    assert values == [("", 0, 0, 0)] * 2


def test_reducer_switches_to_v1_if_compression_shortens_the_message():
    def has_giant_node_id(messages):
        return any(len(member.node_id) > 50_000 for member in digest_of(decode(messages[0])))

    giant = entry(FAKE_NODES[0]._replace(node_id="a" * 60_000))
    (data,) = reduce([encode(syn_ack([giant], (), version=0))], has_giant_node_id)
    assert decode(data).version == 1
    assert len(data) < 200


def test_reducer_never_tries_a_message_too_large_for_a_datagram():
    digest = [entry(FAKE_NODES[0]._replace(node_id="n" * 1500, generation_id=number)) for number in range(60)]
    compressed = syn_ack(digest, (), version=1)
    assert len(encode(compressed)) < MAX_DATAGRAM < len(encode(structs.replace(compressed, version=0)))
    sizes_tried = []

    def never_fails(messages):
        sizes_tried.extend(map(len, messages))
        return False

    assert reduce([encode(compressed)], never_fails) == (encode(compressed),)
    assert max(sizes_tried) <= MAX_DATAGRAM


def test_reducer_stops_encoding_candidates_when_time_is_up():
    many_ops = encode(ack(section(FAKE_NODES[0], [SetMaxVersionOp(version) for version in range(1, 3000)])))
    with mock.patch.object(reducer, "encode", wraps=encode) as spy:
        Reducer((many_ops,), lambda messages: False, keep_going=time_for(tries=20)).reduce()
    assert 5 < spy.call_count < 30


@pytest.mark.parametrize(
    ("culprits", "max_tries"),
    [
        pytest.param([0], 14, id="the first"),
        pytest.param([3000], 14, id="one in the middle"),
        pytest.param([2997, 3000], 28, id="two close together"),
    ],
)
def test_reducer_finds_culprits_among_4096_messages_in_few_tries(culprits, max_tries):
    """Bisecting takes 12 tries. The messages are invalid, so the Reducer has nothing to try within them."""
    messages = [index.to_bytes(2, "big") for index in range(4096)]
    needed = {messages[index] for index in culprits}
    fails = mock.Mock(side_effect=needed.issubset)
    assert set(reduce(messages, fails)) == needed
    assert fails.call_count <= max_tries


def test_fewest_keeps_only_the_needed_items_in_order():
    fails = mock.Mock(side_effect={3, 77}.issubset)
    assert fewest(list(range(100)), fails) == [3, 77]
    assert fails.call_count < 100


def test_fewest_stops_trying_when_time_is_up():
    items = range(100_000)  # so many that merely building the remaining candidates would take minutes
    fails = mock.Mock(return_value=False)
    assert fewest(items, fails, time_for(tries=3)) == list(items)
    assert fails.call_count == 3
