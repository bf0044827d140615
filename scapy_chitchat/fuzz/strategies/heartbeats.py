# SPDX-License-Identifier: GPL-2.0-or-later
"""The heartbeats in a case of the strategy ``keys``, which decide how long its members live.

A case has heartbeats only where a life begins or ends. A few in a row make members live. A long burst lowers the mean
interval of their heartbeats, so that the node considers them dead soon after it. In between, members get a heartbeat
every ``PULSE``, however long the pauses are: targets/pulse.py sends these, and findings/script.py writes them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from typing import NamedTuple

from msgspec import structs

from scapy_chitchat.fuzz.strategies.messages import entry, syn_ack
from scapy_chitchat.records.classes import NodeDigest, SynAck
from scapy_chitchat.records.codec import DecodeError, decode, encode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MAX_U64

PULSE = 0.1
"""Seconds between two heartbeats of a live member. A failure detector adapts to any steady interval."""

_BURST = 50
"""The number of heartbeats in a row from which they are a member's last."""


class Heartbeats(NamedTuple):
    """Messages in a row that only raise the heartbeats of the same members."""

    members: tuple[ChitchatId, ...]
    times: int

    @property
    def are_last(self) -> bool:
        """Whether the members die after them."""
        return self.times >= _BURST

    def live_after(self, live: Iterable[ChitchatId]) -> tuple[ChitchatId, ...]:
        """Return the members that live after these heartbeats, if ``live`` did before."""
        own = set(self.members)
        others = tuple(each for each in live if each not in own)
        return others if self.are_last else others + self.members


def heartbeat_message(
    members: Iterable[ChitchatId], heartbeat: int, known: Mapping[ChitchatId, NodeDigest] | None = None
) -> bytes:
    """Return a SynAck with a heartbeat of some members. It asks for none of their keys.

    ``known``: the node's own digest. A node answers with the keys of every member that a SynAck leaves out, so the
    other members are listed too, with a heartbeat of 0 that isn't a sign of life.
    """
    digest = {member: entry(member, heartbeat, 0, MAX_U64) for member in members}
    others = [structs.replace(other, heartbeat=0) for member, other in (known or {}).items() if member not in digest]
    complete = encode(syn_ack([*digest.values(), *others], ()))
    return complete if len(complete) <= MAX_DATAGRAM else encode(syn_ack([*digest.values()], ()))


def with_grouped_heartbeats(messages: Sequence[bytes]) -> Iterator[bytes | Heartbeats]:
    """Yield the items of a case, with one ``Heartbeats`` for each row of messages that have nothing else."""
    for members, row in groupby(messages, _members_of_heartbeat):
        if members:
            yield Heartbeats(members, len(list(row)))
        else:
            yield from row


def ends_lives(messages: Sequence[bytes]) -> bool:
    """Return whether messages end with the last heartbeats of some members."""
    return any(isinstance(each, Heartbeats) and each.are_last for each in with_grouped_heartbeats(messages[-_BURST:]))


def _members_of_heartbeat(data: bytes) -> tuple[ChitchatId, ...]:
    try:
        message = decode(data)
    except DecodeError:
        return ()
    if not isinstance(message, SynAck) or message.delta or any(each.max_version != MAX_U64 for each in message.digest):
        return ()
    return tuple(map(id_of, message.digest))
