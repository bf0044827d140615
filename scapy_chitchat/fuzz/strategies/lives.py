# SPDX-License-Identifier: GPL-2.0-or-later
"""A strategy that simulates nodes over time: they send heartbeats, write keys, go quiet, and come back.

It targets chitchat's own handling of members. The life cycles that test an application are in life_kinds.py.
"""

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
"""The most heartbeats in a row. A node doesn't consider a member live before the third, so it can't be much lower."""

SHORT = 10
"""Milliseconds between two heartbeats. The fuzzer is idle during a pause, so longer ones mean fewer cases."""

LONG = 150
"""Milliseconds for which the members go quiet. This is only long enough for a node to forget them if its gossip
interval is about 20 ms and its grace periods are about 100 ms. Waiting for the defaults would take far too long."""


@strategy(share=1, structured=True)
def lives(draw: Draw, case_number: int) -> CaseMessages:
    """Simulate members that gossip, stop, and restart with a higher, lower or unchanged generation_id."""
    nodes = draw.some(FAKE_NODES, 3) or FAKE_NODES[:1]
    generations = [entry(node, draw.between(1, 3)) for node in nodes]
    messages: list[bytes] = []
    for _ in range(draw.between(1, 3)):
        for _ in range(draw.between(1, HEARTBEATS)):
            generations = [_with_next_heartbeat(generation) for generation in generations]
            messages += [encode(_gossip(draw, generations)), Pause(SHORT)]
        writer = draw.below(len(generations))
        generations[writer], message = _write(draw, generations[writer])
        messages.append(encode(message))
        if draw.chance(40):
            messages.append(Pause(LONG))
        stopped = draw.below(len(generations))
        generations[stopped] = _restart(draw, generations[stopped])
    return (*messages, encode(_gossip(draw, generations)))


def _with_next_heartbeat(generation: NodeDigest) -> NodeDigest:
    return structs.replace(generation, heartbeat=min(generation.heartbeat + 1, MAX_U64))


def _gossip(draw: Draw, generations: list[NodeDigest]) -> Message:
    version = draw_version(draw)
    return syn(draw, generations, version) if draw.chance(50) else syn_ack(generations, (), version)


def _write(draw: Draw, generation: NodeDigest) -> tuple[NodeDigest, Message]:
    """Let a generation write some keys. Return its new digest entry, and an Ack with the keys."""
    changes = key_values(draw, 4, generation.max_version)
    max_version = reached(changes[-1]) if changes else generation.max_version
    last_gc_version = draw.pick((generation.last_gc_version, generation.last_gc_version, max_version))
    message = ack(section(id_of(generation), changes, last_gc_version, generation.max_version), draw_version(draw))
    return entry(id_of(generation), generation.heartbeat, last_gc_version, max_version), message


def _restart(draw: Draw, generation: NodeDigest) -> NodeDigest:
    """Return the digest entry of a restarted node. Its generation_id may be lower, as if its clock was set back."""
    old_id = generation.generation_id
    new_id = draw.pick((old_id, min(old_id + 1, MAX_U64), max(old_id - 1, 0)))
    return entry(id_of(generation)._replace(generation_id=new_id), draw.between(1, 2))
