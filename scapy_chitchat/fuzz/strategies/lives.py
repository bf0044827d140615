# SPDX-License-Identifier: GPL-2.0-or-later
"""A strategy that plays nodes over time: they send heartbeats, write, fall silent, and come back."""

from __future__ import annotations

from msgspec import structs

from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES, Draw
from scapy_chitchat.fuzz.strategies.messages import ack, draw_version, entry, key_values, section, syn, syn_ack
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.registry import CaseMessages, strategy
from scapy_chitchat.records.classes import Message, NodeDigest
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import reached
from scapy_chitchat.wire.protocol import MAX_U64

HEARTBEATS = 4
"""The most heartbeats in a row. A node considers no member alive before the third."""

SHORT, LONG = 10, 150
"""Milliseconds between two heartbeats, and of a silence. Only a node with a gossip interval of some 20 ms and grace
periods of some 100 ms forgets members in this time."""


@strategy(share=1, structured=True)
def lives(draw: Draw, case_number: int) -> CaseMessages:
    """Simulate members that gossip, stop, and restart with a higher, lower or unchanged generation_id."""
    generations = [entry(generation, draw.between(1, 3)) for generation in draw.some(FAKE_NODES, 3) or FAKE_NODES[:1]]
    messages: list[bytes] = []
    for _ in range(draw.between(1, 3)):
        for _ in range(draw.between(1, HEARTBEATS)):
            generations = [
                structs.replace(generation, heartbeat=min(generation.heartbeat + 1, MAX_U64))
                for generation in generations
            ]
            messages += [encode(_gossip(draw, generations)), Pause(SHORT)]
        writer = draw.below(len(generations))
        generations[writer], message = _write(draw, generations[writer])
        messages.append(encode(message))
        if draw.chance(40):
            messages.append(Pause(LONG))
        stopped = draw.below(len(generations))
        generations[stopped] = _restart(draw, generations[stopped])
    return (*messages, encode(_gossip(draw, generations)))


def _gossip(draw: Draw, generations: list[NodeDigest]) -> Message:
    """Return a Syn or a SynAck whose digest has the entries ``generations``."""
    version = draw_version(draw)
    return syn(draw, generations, version) if draw.chance(50) else syn_ack(generations, (), version)


def _write(draw: Draw, generation: NodeDigest) -> tuple[NodeDigest, Message]:
    """Let a generation write some keys. Return its new digest entry, and an Ack with the keys."""
    changes = key_values(draw, 4, generation.max_version)
    highest = reached(changes[-1]) if changes else generation.max_version
    collected = draw.pick((generation.last_gc_version, generation.last_gc_version, highest))
    message = ack(section(id_of(generation), changes, collected, generation.max_version), draw_version(draw))
    return entry(id_of(generation), generation.heartbeat, collected, highest), message


def _restart(draw: Draw, generation: NodeDigest) -> NodeDigest:
    """Return the digest entry of a restarted node. Its generation_id may be lower, as if its clock was set back."""
    generation_id = draw.pick(
        (generation.generation_id, min(generation.generation_id + 1, MAX_U64), max(generation.generation_id - 1, 0))
    )
    return entry(id_of(generation)._replace(generation_id=generation_id), draw.between(1, 2))
