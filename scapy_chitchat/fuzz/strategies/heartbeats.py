# SPDX-License-Identifier: GPL-2.0-or-later
"""The heartbeats in a case of the ``keys`` strategy, which decide how long its members live.

A case only contains heartbeats where a life begins or ends. A few in a row make members live. A long burst lowers the
mean interval between their heartbeats, so that the node considers them dead soon after it stops. In between, members
have to be kept alive with a heartbeat every ``PULSE`` seconds, however long the pauses are. Those heartbeats aren't
part of the case: targets/pulse.py sends them, and findings/script.py writes them into a finding's script.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from typing import NamedTuple

from msgspec import structs

from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.node.requests import try_decode
from scapy_chitchat.records.classes import NodeDigest, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MAX_U64

PULSE = 0.1
"""Seconds between two heartbeats of a live member. A failure detector adapts to any steady interval, so a shorter one
mostly adds load, while a longer one delays the moment at which a member is considered dead."""

_MIN_BURST = 50
"""This many heartbeats in a row mean that the members are about to die. It must be more than the two or three that
make a member live, and no more than ``dying_heartbeats`` in search/life_cycle.py."""


class Heartbeats(NamedTuple):
    """Consecutive messages that do nothing but increase the heartbeats of the same members."""

    members: tuple[ChitchatId, ...]
    times: int

    @property
    def are_last(self) -> bool:
        """Whether the members die after these heartbeats."""
        return self.times >= _MIN_BURST

    def live_after(self, live: Iterable[ChitchatId]) -> tuple[ChitchatId, ...]:
        """Return the members that are live after these heartbeats, given those that were ``live`` before."""
        affected = set(self.members)
        others = tuple(member for member in live if member not in affected)
        return others if self.are_last else others + self.members


def heartbeat_message(
    members: Iterable[ChitchatId], heartbeat: int, known: Mapping[ChitchatId, NodeDigest] = frozendict()
) -> bytes:
    """Return a SynAck with a heartbeat for some members. It claims the highest version, so it asks for no keys.

    ``known``: the node's own digest. A node answers with the keys of every member that a SynAck leaves out, so the
    other members are listed too, with a heartbeat of 0 that isn't a sign of life.
    """
    digest = {member: entry(member, heartbeat, 0, MAX_U64) for member in members}
    others = [structs.replace(other, heartbeat=0) for member, other in known.items() if member not in digest]
    complete = encode(syn_ack([*digest.values(), *others], ()))
    if len(complete) <= MAX_DATAGRAM:
        return complete
    return encode(syn_ack([*digest.values()], ()))


def with_grouped_heartbeats(messages: Sequence[bytes]) -> Iterator[bytes | Heartbeats]:
    """Yield the items of a case, replacing each run of heartbeat messages with one ``Heartbeats``."""
    for members, run in groupby(messages, _members_of_heartbeat):
        if members:
            yield Heartbeats(members, len(list(run)))
        else:
            yield from run


def ends_lives(messages: Sequence[bytes]) -> bool:
    """Return whether the messages end with the last heartbeats of some members."""
    final_items = with_grouped_heartbeats(messages[-_MIN_BURST:])
    return any(isinstance(item, Heartbeats) and item.are_last for item in final_items)


def _members_of_heartbeat(data: bytes) -> tuple[ChitchatId, ...]:
    """Return the members in a message from ``heartbeat_message``, or none for any other message."""
    message = try_decode(data)
    if not isinstance(message, SynAck) or message.delta:
        return ()
    if any(member.max_version != MAX_U64 for member in message.digest):
        return ()
    return tuple(map(id_of, message.digest))
