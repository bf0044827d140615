# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the sender's and the receiver's heartbeat from the digest of a Syn or SynAck.

A digest has one entry per generation (one run of a node), but doesn't say which entry is the sender's. We look for the
entry that advertises the packet's address. After a restart there may be several, and behind NAT there is none.
"""

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.records.growth import full_size
from scapy_chitchat.records.outlines import Digest, heartbeat_of, outline
from scapy_chitchat.sightings.addressing import NodeEndpoints
from scapy_chitchat.sightings.endpoints import Direction

MAX_CACHED_BYTES = 1 << 23
"""Roughly how many bytes of the held messages may stay parsed. Beyond that, we save memory and let the engine parse the
messages again."""
MAX_INDEXES = 200
"""The size of the cache of address indexes. It is emptied when it is full."""

_AddressIndex = dict[str, list[int]]
"""The positions of a digest's entries, by the address that they advertise."""


class HeartbeatReader:
    """Parses digests, and passes on to ``NodeEndpoints`` what they reveal about addresses."""

    def __init__(self, endpoints: NodeEndpoints) -> None:
        self._endpoints = endpoints
        self._indexes: dict[object, _AddressIndex] = {}
        """Cached by the digest's layout, which is its list of generations and rarely changes."""
        self.found_alias = False
        """Set when two networks or addresses turn out to be the same, so that held sightings need updating."""

    def __getstate__(self) -> dict[str, object]:
        """Leave the cache out when pickling."""
        return {**self.__dict__, "_indexes": {}}

    def read(self, message: CapturedMessage, direction: Direction, held_count: int) -> tuple[int, int]:
        """Return the sender's heartbeat, and for a SynAck the heartbeat of the Syn that it answers. 0 means unknown.

        ``held_count`` is the number of sightings in the buffer.
        """
        try:
            parsed = outline(message.datagram.data, message.limit)
        except ValueError:
            return 0, 0
        digest = parsed.digest
        if digest is None:
            return 0, 0
        layout, _ = digest
        if full_size(message.datagram.data, parsed.streams) * held_count < MAX_CACHED_BYTES:
            message.outline = parsed

        index = self._indexes.get(layout)
        if not index:
            index = self._build_index(digest)
        sender, receiver = direction.sender, direction.receiver
        sender_entry = sender.entry_as_sender(index.get(sender.address, ()), digest)
        receiver_entry = None
        if parsed.type == "SynAck":
            receiver_entry = receiver.likeliest_entry(index.get(receiver.address, ()), digest)

        heartbeat = answered_heartbeat = 0
        generations = []
        if sender_entry is not None:
            generation = layout.heads[sender_entry]
            heartbeat = heartbeat_of(digest, sender_entry) + sender.activate(generation)
            generations.append(generation)
        if receiver_entry is not None:
            generation = layout.heads[receiver_entry]
            answered_heartbeat = heartbeat_of(digest, receiver_entry) + receiver.heartbeat_offsets.get(generation, 0)
            if answered_heartbeat:
                generations.append(generation)

        if len(self._endpoints.networks) > 1:
            self.found_alias |= self._endpoints.merge_networks(message.datagram.network, generations)
        if sender_entry is None:
            syn_digest = digest_in(receiver.syn_data, message.limit) if answered_heartbeat else None
            self.found_alias |= self._endpoints.learn_translation(direction, digest, syn_digest, message.datagram.data)
        return heartbeat, answered_heartbeat

    def _build_index(self, digest: Digest) -> _AddressIndex:
        layout, _ = digest
        index: _AddressIndex = {}
        for entry, generation in enumerate(layout.heads):
            index.setdefault(generation.gossip_advertise_addr, []).append(entry)
        if len(self._indexes) >= MAX_INDEXES or layout.overfills(self._indexes):
            self._indexes.clear()
        self._indexes[layout] = index
        return index


def digest_in(data: bytes, limit: int) -> Digest | None:
    """Return the digest in a message's bytes, or None if it has none or is invalid."""
    try:
        return outline(data, limit).digest
    except ValueError:
        return None
