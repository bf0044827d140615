# SPDX-License-Identifier: GPL-2.0-or-later
"""Named cases that have made real nodes fail, or that test a corner of the protocol's rules.

The other strategies would find most of these by chance. Here, case N is always trap N, and each further round uses new
random values. Two more traps are in malformed.py: messages truncated at every byte, and decompression bombs.
"""

from collections.abc import Callable, Iterable

from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES, Draw
from scapy_chitchat.fuzz.strategies.messages import ack, entry, key_value, section, syn, syn_ack
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.registry import CaseMessages, strategy
from scapy_chitchat.records.classes import BadCluster, KeyValueOp, Message, NodeDigest, SetMaxVersionOp, Syn
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.records.sections import Change
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MAX_U64

Trap = Callable[[Draw, ChitchatId], Iterable[Message | Pause]]
"""Yields the messages of a trap. Most are about the given node."""

TRAPS: dict[str, Trap] = {}
"""All traps, by name."""

WINDOW = 1000
"""The number of heartbeat intervals that a node remembers by default."""

LONGEST = 65_535
"""The largest 16-bit length."""


def _trap(make: Trap) -> Trap:
    TRAPS[make.__name__.strip("_").replace("_", "-")] = make
    return make


def _introduction(node: ChitchatId, heartbeat: int = 1, last_gc_version: int = 0, max_version: int = 0) -> Message:
    """Return a message that introduces ``node``. The receiver would ignore a delta about an unknown node."""
    return syn_ack([entry(node, heartbeat, last_gc_version, max_version)], ())


def _writes(node: ChitchatId, *changes: Change, last_gc_version: int = 0) -> Message:
    """Return a message that introduces ``node``, and has a section with these changes of its key-values."""
    return syn_ack([entry(node)], section(node, changes, last_gc_version))


def _long_named_entry(draw: Draw, node: ChitchatId, length: int) -> NodeDigest:
    """Return a digest entry whose node_id has ``length`` characters, or as many as fit into a Syn."""
    room = MAX_DATAGRAM - len(encode(syn(draw, [entry(node._replace(node_id=""))])))
    return entry(node._replace(node_id="n" * min(length, room)))


# --- numbers and versions ---


@_trap
def _lowered_max_version(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a message with a key-value, and after it a SetMaxVersion with a lower version."""
    version = draw.between(2, 9)
    yield _writes(fake_node, key_value(draw, version), SetMaxVersionOp(draw.between(1, version - 1)))


@_trap
def _twin_versions(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a message with two keys of the same version. No real node uses a version twice."""
    yield _writes(fake_node, KeyValueOp("a", "1", 3, "Set"), SetMaxVersionOp(1), KeyValueOp("b", "2", 3, "Set"))
    yield syn(draw, ())


@_trap
def _highest_numbers(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a node whose heartbeat, max_version and last_gc_version are 2^64 - 1."""
    yield syn_ack(
        [entry(fake_node, MAX_U64, MAX_U64, MAX_U64)], section(fake_node, [key_value(draw, MAX_U64)], MAX_U64)
    )
    yield _introduction(fake_node, 1)


@_trap
def _leap(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield keys with version 1 and then almost 2^64. A node that counts all versions in between never ends."""
    yield _writes(fake_node, key_value(draw, 1))
    yield ack(section(fake_node, [key_value(draw, MAX_U64 - draw.between(1, 9))], from_version_excluded=1))


@_trap
def _older_behind_newer(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a message that has a key twice: first with its newer value, then with its older one."""
    new, old = KeyValueOp("k", "new", 5, "Set"), KeyValueOp("k", "old", 3, "Set")
    yield _writes(fake_node, new, SetMaxVersionOp(1), old, SetMaxVersionOp(5))


# --- strings and sizes ---


@_trap
def _key_that_is_not_ascii(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a key whose first character takes several bytes."""
    yield _writes(fake_node, KeyValueOp(draw.pick(("é", "日本", "\U0001f600", "\u0301a")), "v", 1, "Set"))


@_trap
def _giant_node_id(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a giant node_id, and then many short ones. Together they nearly fill the receiver's answers."""
    yield syn(draw, [_long_named_entry(draw, fake_node, LONGEST - 2000)])
    for index in range(25):
        yield syn(draw, [entry(fake_node._replace(node_id=f"{index:050}"))])


@_trap
def _giant_node_id_in_a_question(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a Syn with a giant node_id. Chitchat 0.9 leaves as much room unused in its answer as the Syn takes."""
    yield syn(draw, [_long_named_entry(draw, fake_node, LONGEST - 120)])


@_trap
def _giant_operation_without_room(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield an operation with a giant value, then a node with a giant node_id, and then a Syn that asks for both.

    The node_id makes the answer's digest longer than a datagram. The room left for the value is then negative, which
    wraps around to a huge number in unsigned arithmetic.
    """
    owner = fake_node._replace(node_id=draw.characters(8))  # a new name, so the receiver has no higher versions
    yield _writes(owner, KeyValueOp("k", "v" * LONGEST, 1, "Set"))
    yield _introduction(fake_node._replace(node_id="n" * (LONGEST - 100)))
    yield syn(draw, ())


@_trap
def _longest_node_id(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a node_id that only fits into the compressed digests of V1. The receiver cannot pass it on in V0."""
    yield syn_ack([entry(fake_node._replace(node_id="n" * (LONGEST - draw.below(9))))], (), 1)
    yield syn(draw, (), 1)


@_trap
def _full_digest(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a digest of as many nodes as fit into a datagram, and then a digest of a few more."""
    size = len(encode(_introduction(fake_node._replace(node_id="")))) - len(encode(syn_ack((), ())))
    count = (MAX_DATAGRAM - 10) // size
    crowd = [entry(ChitchatId("", index, "127.66.9.9:9")) for index in range(1, count + 10)]
    yield syn_ack(crowd[:count], ())
    yield syn_ack(crowd[count:], ())
    yield syn(draw, ())


@_trap
def _giant_operation(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a value that is too long for any delta. The receiver can then pass on no later key of the node."""
    value = "v" * (LONGEST - draw.below(4))
    yield _writes(fake_node, KeyValueOp("k", value, 1, "Set"), key_value(draw, 2))
    yield syn(draw, ())


@_trap
def _no_room_for_another_node(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield many nodes with long node_ids, each with a key. An answer is full after the key of one node."""
    crowd = [ChitchatId(draw.characters(150), index, "127.66.9.8:9") for index in range(1, 221)]
    yield syn_ack(map(entry, crowd), ())
    yield ack([*section(node, [key_value(draw, 1)]) for node in crowd])
    yield syn(draw, ())


# --- nodes ---


@_trap
def _own_id(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield the receiver's own id in a digest and in a delta."""
    own = draw.context.receiver
    yield syn_ack([entry(own, draw.number(), 0, draw.number())], section(own, [key_value(draw, draw.between(1, 99))]))


@_trap
def _own_version_at_its_end(draw: Draw, fake_node: ChitchatId) -> Iterable[Message | Pause]:
    """Yield a key of the receiver with the largest version, then a pause in which the receiver writes a key itself."""
    yield ack(section(draw.context.receiver, [key_value(draw, MAX_U64)]))
    yield Pause(100)


@_trap
def _gossip_with_itself(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield messages that name earlier generations at the receiver's address, so that it gossips with itself."""
    own = draw.context.receiver
    older = [own._replace(generation_id=max(own.generation_id - age, 0)) for age in (1, 2)]
    for heartbeat in (1, 2, 3):
        yield syn(draw, [entry(generation, heartbeat) for generation in older])


@_trap
def _address_of_nobody(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield members at port 0, and at unspecified, broadcast and multicast addresses."""
    for address in ("0.0.0.0:0", "255.255.255.255:65535", "224.0.0.1:7280", "127.0.0.1:0"):
        yield _introduction(fake_node._replace(gossip_advertise_addr=address))


@_trap
def _duplicate_ids(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a node twice in one digest, with different versions, and twice in one delta."""
    twice = [entry(fake_node, 1, 0, 1), entry(fake_node, 9, 9, 9)]
    yield syn(draw, twice)
    yield syn_ack(twice, [*section(fake_node, [key_value(draw, 1)]), *section(fake_node, [key_value(draw, 2)])])


@_trap
def _several_generations_at_one_address(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a digest with three generations of a node at one address. The receiver cannot tell which sent it."""
    yield syn(draw, [entry(fake_node._replace(generation_id=generation), 2 + generation) for generation in (1, 2, 3)])


# --- the same again, and other times ---


@_trap
def _the_same_twice(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield the same Syn twice and then the same Ack twice, as honest nodes may do in one round."""
    first, last = syn(draw, [entry(fake_node, 2)]), ack(section(fake_node, [key_value(draw, 1)]))
    yield from (first, first, last, last)


@_trap
def _full_window(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield more heartbeats than a failure detector remembers, so that it drops the oldest."""
    for heartbeat in range(1, WINDOW + 20):
        yield _introduction(fake_node, heartbeat)


@_trap
def _constant_generation(draw: Draw, fake_node: ChitchatId) -> Iterable[Message | Pause]:
    """Yield a node that restarts with the same id. Its heartbeat falls, and its keys have other values."""
    for heartbeat, value in ((50, "old"), (2, "new")):
        ops = [KeyValueOp("k", value, 1, "Set"), KeyValueOp(value, value, 2, "Set")]
        yield syn_ack([entry(fake_node, heartbeat, 0, 2)], section(fake_node, ops))
        yield Pause(10)


@_trap
def _after_a_reset(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a digest with heartbeat 0 and a max_version below last_gc_version, as nodes send it right after a reset."""
    yield _introduction(fake_node, 0, 9, draw.between(0, 8))


@_trap
def _first_fill_is_a_reset(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a new node and its first key. A high last_gc_version makes the receiver reset its still empty replica."""
    yield _writes(fake_node, key_value(draw, 12), last_gc_version=10)


@_trap
def _value_back_from_the_dead(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield messages in which a key is set, deleted, removed for good, and then back with its old value."""
    yield _writes(fake_node, KeyValueOp("k", "v", 1, "Set"))
    yield ack(section(fake_node, [KeyValueOp("k", "", 2, "Delete")], from_version_excluded=1))
    yield ack(section(fake_node, [key_value(draw, 5)], last_gc_version=2, from_version_excluded=2))
    yield ack(section(fake_node, [KeyValueOp("k", "v", 1, "Set"), SetMaxVersionOp(6)], last_gc_version=6))


@_trap
def _back_and_empty(draw: Draw, fake_node: ChitchatId) -> Iterable[Message | Pause]:
    """Yield digests in which a node is missing for a while, and then returns without keys."""
    for heartbeat in (1, 2, 3):
        yield syn_ack([entry(fake_node, heartbeat, 0, 3)], section(fake_node, [key_value(draw, 3)]))
    yield Pause(150)
    yield syn_ack((), ())
    yield _introduction(fake_node, 3)


@_trap
def _lost_below_the_start(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield keys 1 to 3, and a section that begins after them. Chitchat 0.9 then loses the first three."""
    yield _writes(fake_node, *(key_value(draw, version) for version in (1, 2, 3)))
    yield ack(section(fake_node, [key_value(draw, 6)], last_gc_version=draw.pick((3, 5)), from_version_excluded=3))


# --- clusters and versions ---


@_trap
def _bad_cluster_of_a_member(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a member that moves to another cluster, and sends a SynAck from there."""
    yield _introduction(fake_node)
    yield BadCluster()
    yield Syn(cluster_id=draw.context.cluster_id + "-other", digest=(entry(fake_node, 2),))
    yield syn_ack([entry(fake_node, 3)], section(fake_node, [key_value(draw, 1)]))


@_trap
def _both_versions(draw: Draw, fake_node: ChitchatId) -> Iterable[Message]:
    """Yield a handshake whose messages change between the protocol versions V0 and V1."""
    yield syn(draw, [entry(fake_node, 2)], 1)
    yield syn_ack([entry(fake_node, 3)], section(fake_node, [key_value(draw, 1)]), 0)
    yield ack(section(fake_node, [key_value(draw, 2)], from_version_excluded=1), 1)
    yield syn(draw, (), 0)


# --- the strategy ---


@strategy(share=4, structured=True, single_cases=len(TRAPS))
def traps(draw: Draw, case_number: int) -> CaseMessages:
    """Send messages that have made real nodes fail before."""
    trap = list(TRAPS.values())[case_number % len(TRAPS)]
    return tuple(item if isinstance(item, Pause) else encode(item) for item in trap(draw, draw.pick(FAKE_NODES)))
