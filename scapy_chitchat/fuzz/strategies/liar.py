# SPDX-License-Identifier: GPL-2.0-or-later
"""Simulates a peer that contradicts what the receiver has reported.

The receiver's last digest is part of the context. So a case is still determined by its strategy, seed, number and
context, and its messages are all you need to replay it.
"""

from collections.abc import Callable
from typing import NamedTuple

from scapy_chitchat.fuzz.strategies.draw import Draw
from scapy_chitchat.fuzz.strategies.messages import (
    ack,
    as_case,
    draw_version,
    entry,
    key_value,
    key_values,
    section,
    syn,
    syn_ack,
)
from scapy_chitchat.fuzz.strategies.registry import CaseMessages, strategy
from scapy_chitchat.records.classes import DeltaItem, KeyValueOp, Message, NodeDigest, SetMaxVersionOp
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import Change, reached
from scapy_chitchat.wire.protocol import MAX_U64

MAX_SUBJECTS = 3
"""The maximum number of nodes that one case lies about."""


class Lie(NamedTuple):
    """What a section of a delta claims about a node."""

    changes: list[Change]
    last_gc_version: int
    from_version_excluded: int


def _plus(version: int, step: int = 1) -> int:
    """Add to a version, without exceeding what the wire format can hold."""
    return min(version + step, MAX_U64)


def _continue(draw: Draw, replica: NodeDigest) -> Lie:
    """Return a section that continues the receiver's replica of a node, as this node itself could have written it."""
    ops = key_values(draw, 3, replica.max_version) or [SetMaxVersionOp(_plus(replica.max_version))]
    return Lie(ops, replica.last_gc_version, replica.max_version)


def _contradict(draw: Draw, replica: NodeDigest) -> Lie:
    """Return a section with other values for old versions. A new version at its end makes the receiver accept it."""
    since = max(replica.max_version - draw.between(1, 3), 0)
    versions = range(since + 1, replica.max_version + 1)
    changes: list[Change] = [key_value(draw, version) for version in (*versions, _plus(replica.max_version))]
    return Lie(changes, replica.last_gc_version, since)


def _reset(draw: Draw, replica: NodeDigest) -> Lie:
    """Return a section whose last_gc_version makes the receiver drop its replica, and take this section instead."""
    gc_version = _plus(max(replica.max_version, replica.last_gc_version), draw.between(1, 3))
    start = draw.pick((0, replica.max_version, gc_version))
    ops = key_values(draw, 3, start) or [SetMaxVersionOp(draw.near(gc_version))]
    return Lie(ops, gc_version, 0)


def _leave_gap(draw: Draw, replica: NodeDigest) -> Lie:
    """Return a section that the receiver must ignore, because it doesn't have the versions that come before it."""
    if draw.chance(50):
        since = _plus(replica.max_version, draw.between(1, 3))
        return Lie(key_values(draw, 2, since), replica.last_gc_version, since)
    gc_version = _plus(max(replica.max_version, replica.last_gc_version), draw.between(1, 9))
    return Lie([key_value(draw, _plus(gc_version))], gc_version, max(replica.max_version, 1))


def _revive_deleted(draw: Draw, replica: NodeDigest) -> Lie:
    """Return a section that resets the replica, and brings back deleted keys that every node should have removed."""
    gc_version = _plus(max(replica.max_version, replica.last_gc_version), 4)
    dead = [KeyValueOp(draw.word(), "", max(gc_version - step, 1), "Delete") for step in (3, 1)]
    return Lie([*dead, key_value(draw, _plus(gc_version, draw.below(2)))], gc_version, 0)


def _miss_narrowly(draw: Draw, replica: NodeDigest) -> Lie:
    """Return a section whose versions are slightly off from those of the receiver's replica."""
    ops = key_values(draw, 3, draw.near(replica.max_version)) or [SetMaxVersionOp(draw.near(replica.max_version))]
    return Lie(ops, draw.near(replica.last_gc_version), draw.near(replica.max_version))


LIES: tuple[tuple[int, Callable[[Draw, NodeDigest], Lie]], ...] = (
    (4, _continue),
    (2, _contradict),
    (2, _reset),
    (1, _leave_gap),
    (1, _revive_deleted),
    (1, _miss_narrowly),
)
"""The lies, each with its weight."""


@strategy(share=8, structured=True, learns=True)
def liar(draw: Draw, case_number: int) -> CaseMessages:
    """Contradict what the node has said about its cluster, over several messages."""
    entries = draw.some(draw.context.held, MAX_SUBJECTS) or [entry(node) for node in draw.identities(MAX_SUBJECTS)]
    held = {id_of(known): known for known in entries}
    # nodes that the receiver does not know yet have to be introduced first
    messages: list[Message] = [] if draw.context.held else [syn_ack(held.values(), (), draw_version(draw))]
    for _ in range(draw.between(1, 4)):
        version = draw_version(draw)  # differs between messages, as if the peer were updated in between
        if draw.chance(25):
            messages.append(syn(draw, [_misstate(draw, true_entry) for true_entry in held.values()], version))
            continue
        delta: list[DeltaItem] = []
        for subject in draw.some(list(held), MAX_SUBJECTS) or list(held)[:1]:
            lie = draw.weighted(LIES)(draw, held[subject])
            delta += section(subject, lie.changes, lie.last_gc_version, lie.from_version_excluded)
            held[subject] = _apply(held[subject], lie)  # so that the next lie builds on this one
        messages.append(ack(delta, version) if draw.chance(50) else syn_ack(held.values(), delta, version))
    return as_case(*messages)


def _misstate(draw: Draw, replica: NodeDigest) -> NodeDigest:
    """Return a digest entry with other numbers than the receiver's replica. The receiver's answer depends on them."""
    return entry(
        id_of(replica),
        draw.near(replica.heartbeat),
        draw.pick((0, replica.last_gc_version, draw.near(replica.last_gc_version))),
        draw.pick((0, replica.max_version, draw.near(replica.max_version), draw.near(replica.last_gc_version))),
    )


def _apply(replica: NodeDigest, lie: Lie) -> NodeDigest:
    """Return the digest entry of a replica after the receiver has read a section, by the rules of chitchat 0.10.1."""
    changes, last_gc_version, from_version_excluded = lie
    highest = reached(changes[-1]) if changes else 0
    identity, heartbeat = id_of(replica), _plus(replica.heartbeat)
    is_reset = last_gc_version > max(replica.last_gc_version, replica.max_version)
    if is_reset and from_version_excluded == 0:
        return entry(identity, heartbeat, last_gc_version, highest)
    if not is_reset and from_version_excluded <= replica.max_version:
        return entry(identity, heartbeat, replica.last_gc_version, max(replica.max_version, highest))
    return entry(identity, heartbeat, replica.last_gc_version, replica.max_version)
