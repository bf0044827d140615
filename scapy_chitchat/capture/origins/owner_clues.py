# SPDX-License-Identifier: GPL-2.0-or-later
"""Extracts the parts of a message that show which nodes are at its two ends. address_owners.py interprets them.

This step does the decoding and doesn't depend on other messages, so ``read --jobs`` can leave it to its workers.
"""

from collections.abc import Sequence

import msgspec

from scapy_chitchat.capture.messages import CapturedMessage
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.records.outlines import digest_columns
from scapy_chitchat.wire.encoding.headers import type_of
from scapy_chitchat.wire.protocol import MessageType

_WITHOUT_DIGEST = frozenset((MessageType.Ack, MessageType.BadCluster))


class Clues(msgspec.Struct, gc=False):
    """What one message reveals about the owners of addresses."""

    kind: MessageType | None
    source: str
    destination: str
    network: str
    members: tuple[ChitchatId, ...] = ()
    """The generations in the digest. Digests that list the same ones usually share this tuple."""
    heartbeats: Sequence[int] = ()
    """The heartbeat of each of the ``members``."""
    is_partial: bool = False
    """Whether the digest may have more entries, because the message is invalid or truncated."""


def clues_in(captured: CapturedMessage) -> Clues:
    """Return the clues in a message, including those in the readable part of a damaged one."""
    datagram = captured.datagram
    kind = type_of(datagram.data)
    source = join_address(datagram.source, datagram.source_port)
    destination = join_address(datagram.destination, datagram.destination_port)
    clues = Clues(kind, source, destination, datagram.network)
    if kind in _WITHOUT_DIGEST:
        return clues
    try:
        clues.members, clues.heartbeats, _ = digest_columns(datagram.data, captured.limit)
    except ValueError:
        _add_partial_digest(clues, captured)
    return clues


def _add_partial_digest(clues: Clues, captured: CapturedMessage) -> None:
    digest = captured.values().get("digest", ())
    entries = [entry for entry in digest if entry.get("gossip_advertise_addr")]
    clues.members = tuple(ChitchatId._make(entry[name] for name in ChitchatId._fields) for entry in entries)
    clues.heartbeats = [entry.get("heartbeat", 0) for entry in entries]
    clues.is_partial = True
