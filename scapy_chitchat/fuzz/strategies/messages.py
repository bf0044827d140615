# SPDX-License-Identifier: GPL-2.0-or-later
"""Building blocks for the strategies: message records, with given or random contents."""

from collections.abc import Iterable

from scapy_chitchat.fuzz.strategies.draw import Draw
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.records.classes import (
    Ack,
    BadCluster,
    DeltaItem,
    KeyValueOp,
    Message,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    Syn,
    SynAck,
)
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.records.sections import Change
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MAX_U64


def entry(node: ChitchatId, heartbeat: int = 1, last_gc_version: int = 0, max_version: int = 0) -> NodeDigest:
    """Return a digest entry about ``node``."""
    return NodeDigest(*node, heartbeat, last_gc_version, max_version)


def section(
    node: ChitchatId, changes: Iterable[Change], last_gc_version: int = 0, from_version_excluded: int = 0
) -> list[DeltaItem]:
    """Return a section of a delta: the Node operation of ``node``, followed by the changes."""
    return [NodeOp(*node, last_gc_version, from_version_excluded), *changes]


def syn(draw: Draw, digest: Iterable[NodeDigest], version: int = 0) -> Syn:
    """Return a Syn of the receiver's cluster with this digest, in this protocol version."""
    return Syn(version, cluster_id=draw.context.cluster_id, digest=tuple(digest))


def syn_ack(digest: Iterable[NodeDigest], delta: Iterable[DeltaItem], version: int = 0) -> SynAck:
    """Return a SynAck in this protocol version. Its receiver learns the digest's nodes, and then applies the delta."""
    return SynAck(version, digest=tuple(digest), delta=tuple(delta))


def ack(delta: Iterable[DeltaItem], version: int = 0) -> Ack:
    """Return an Ack with this delta, in this protocol version."""
    return Ack(version, delta=tuple(delta))


def key_values(draw: Draw, max_count: int, after: int = 0) -> list[Change]:
    """Return up to ``max_count`` key-values with increasing versions above ``after``, as a real node would."""
    changes: list[Change] = []
    version = after
    for _ in range(draw.below(max_count + 1)):
        version = min(version + draw.between(1, 3), MAX_U64)
        changes.append(key_value(draw, version))
    return changes


def jumping_key_values(draw: Draw, max_count: int, after: int = 0) -> list[Change]:
    """Return up to ``max_count`` changes whose versions mostly increase from ``after``, but sometimes jump.

    A node may ignore a section that ends below its highest version, so we usually add a final change that reaches it.
    """
    changes: list[Change] = []
    version = highest = after
    for _ in range(draw.between(1, max_count)):
        if draw.chance(25):
            version = draw.near(draw.between(after, highest) if highest - after < 2**47 else highest)
            changes.append(SetMaxVersionOp(version))
        else:
            version = min(version + draw.between(1, 3), MAX_U64)
            changes.append(key_value(draw, version))
        highest = max(highest, version)
    if version < highest and draw.chance(70):
        end = min(highest + draw.pick((0, 0, 1)), MAX_U64)
        choices: tuple[Change, ...] = (key_value(draw, end), SetMaxVersionOp(end))
        changes.append(draw.pick(choices))
    return changes


def key_value(draw: Draw, version: int) -> KeyValueOp:
    """Return a key-value of this version with an ordinary key and value."""
    status = draw.weighted(((7, "Set"), (2, "Delete"), (1, "DeleteAfterTtl")))
    return KeyValueOp(draw.word() + str(draw.below(4)), draw.word(), version, status)


def draw_version(draw: Draw) -> int:
    """Return a random protocol version: mostly 0, which all nodes know."""
    return int(draw.chance(30))


def ordinary_message(draw: Draw) -> Message:
    """Return a random message as a well-behaved node could send it."""
    version = draw_version(draw)
    identities = draw.identities(4)
    digest = [entry(node, draw.below(100), draw.below(3), draw.below(10)) for node in identities]
    delta = [*section(node, key_values(draw, 5)) for node in draw.some(identities, 3)]
    choice = draw.below(10)
    if choice < 3:
        return syn(draw, digest, version)
    if choice < 8:
        return syn_ack(digest, delta, version)
    return ack(delta, version) if choice < 9 else BadCluster(version)


def one_as_case(draw: Draw, *messages: Message) -> CaseMessages:
    """Return one of ``messages``, chosen at random, as a case, or no case if it is too long for a datagram."""
    return as_case(draw.pick(messages))


def as_case(*messages: Message) -> CaseMessages:
    """Return ``messages`` as a case. Messages that are too long for a datagram are left out."""
    return tuple(data for data in map(encode, messages) if len(data) <= MAX_DATAGRAM)
