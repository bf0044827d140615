# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the real sender and receiver of a datagram, seeing through VLANs and address translation.

**Networks.** The same address in two VLANs or virtual networks normally belongs to two different nodes. But if one
generation shows up in both, they are really one network: the traffic is routed between them, or only one direction is
tagged. We then merge the two.

**Translation.** Suppose that A sends a Syn to the Kubernetes Service 10.96.0.10:7280, and B answers from that address.
No entry in B's digest advertises 10.96.0.10:7280, so every entry starts out as a *candidate* for the sender. A node's
own heartbeat increases with every SynAck that it sends, while those of the others only increase now and then. So each
digest rules out some candidates, until only B is left. From then on, A's traffic with the Service counts as traffic
with B. Another client may reach another node there, so translations are kept per client.
"""

from collections.abc import Iterable, Iterator
from operator import attrgetter

from scapy_chitchat.capture import Datagram
from scapy_chitchat.net.addresses import split_address
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.records.outlines import Digest, heartbeats
from scapy_chitchat.sightings.endpoints import Direction, Endpoint, NetworkPlace

direction_key = attrgetter("source", "source_port", "destination", "destination_port", "network")
"""Returns the fields of a datagram that determine its direction."""

MAX_DIRECTIONS = 100_000
"""Limits memory use when a capture is full of made-up addresses: at this size, we forget everything and start over."""
_MAX_LISTED_TRANSLATIONS = 3
"""With more translations than this, the report only shows the first and counts the rest."""


class NodeEndpoints:
    """All the endpoints in the captures, and the directions between them."""

    def __init__(self) -> None:
        self.directions: dict[object, Direction] = {}
        """Caches the result of ``direction`` by ``direction_key``. It is cleared whenever we find an alias."""
        self.networks: dict[str, str] = {"": ""}
        """Maps each network to the one that it was merged into, or to itself."""
        self.translated: dict[tuple[NetworkPlace, NetworkPlace], NetworkPlace] = {}
        """Maps a client and the address that it sends to, to the node that it reaches there."""
        self._by_place: dict[NetworkPlace, Endpoint] = {}
        self._by_endpoints: dict[tuple[Endpoint, Endpoint], Direction] = {}
        self._first_network: dict[ChitchatId, str] = {}
        """The network in which we first saw each generation."""

    def direction(self, datagram: Datagram) -> Direction:
        """Return the direction from the datagram's real sender to its real receiver."""
        if max(len(self.directions), len(self.networks), len(self._first_network)) >= MAX_DIRECTIONS:
            self.__init__()  # type: ignore[misc]
        network = self.networks.setdefault(datagram.network, datagram.network)
        source = NetworkPlace(datagram.source, datagram.source_port, network)
        destination = NetworkPlace(datagram.destination, datagram.destination_port, network)
        real_source = self.translated.get((destination, source), source)
        real_destination = self.translated.get((source, destination), destination)
        direction = self._direction_between(self._endpoint_at(real_source), self._endpoint_at(real_destination))
        self.directions[direction_key(datagram)] = direction
        return direction

    def _endpoint_at(self, place: NetworkPlace) -> Endpoint:
        endpoint = self._by_place.get(place)
        if endpoint is None:
            endpoint = self._by_place[place] = Endpoint(place)
        return endpoint

    def _direction_between(self, sender: Endpoint, receiver: Endpoint) -> Direction:
        direction = self._by_endpoints.get((sender, receiver))
        if direction is None:
            direction = self._by_endpoints[sender, receiver] = Direction(sender, receiver)
            direction.back = self._direction_between(receiver, sender)
        return direction

    def merge_networks(self, network: str, generations: Iterable[ChitchatId]) -> bool:
        """Merge ``network`` with any other in which we have seen these generations. Return True if there was one."""
        merged_any = False
        for generation in generations:
            first_network = self._first_network.setdefault(generation, network)
            kept, dropped = sorted((self.networks[first_network], self.networks[network]))
            if kept == dropped:
                continue
            for name, merged_into in self.networks.items():
                if merged_into == dropped:
                    self.networks[name] = kept
            merged_any = True
        if merged_any:
            self.directions.clear()
        return merged_any

    def learn_translation(self, direction: Direction, digest: Digest, syn_digest: Digest | None, data: bytes) -> bool:
        """Try to identify the sender of a digest that has no entry for its source address. Return True on success.

        ``data`` is the whole message. If it is a SynAck, ``syn_digest`` is the digest of the Syn that it answers.
        """
        if len(direction.candidates) != 1:
            direction.candidates = self._narrow_candidates(direction, digest, syn_digest, data)
        if len(direction.candidates) != 1:
            return False

        # We only trust the result once we have also seen that generation send from its own address.
        (generation,) = direction.candidates
        real_place = _advertised_place(generation, direction.sender.place.network)
        real_sender = self._by_place.get(real_place)
        if real_sender is None or real_sender.generation != generation:
            return False

        self.translated[direction.receiver.place, direction.sender.place] = real_place
        self.directions.clear()
        # A datagram that is captured both before and after translation now counts as a copy, so the old counts are low.
        real_direction = self._direction_between(real_sender, direction.receiver)
        real_direction.burst_lengths.clear()
        real_direction.back.burst_lengths.clear()
        return True

    def _narrow_candidates(
        self, direction: Direction, digest: Digest, syn_digest: Digest | None, data: bytes
    ) -> dict[ChitchatId, int]:
        """Return the generations that could have sent this message, with their heartbeats in its digest."""
        current = heartbeats(digest)

        # The best evidence is the very same message, captured before its address was translated.
        proven = {sender: current[sender] for sender in current if self._is_held_from(sender, direction, data)}
        if proven:
            return proven

        previous = direction.candidates
        in_syn = heartbeats(syn_digest) if syn_digest else {}
        remaining = {}
        for generation in previous or current:  # start over if no candidate was left
            if generation.gossip_advertise_addr == direction.receiver.address:
                continue
            highest_known = max(previous.get(generation, 0), in_syn.get(generation, 0))
            if current.get(generation, 0) > highest_known:
                remaining[generation] = current[generation]
        return remaining

    def _is_held_from(self, generation: ChitchatId, direction: Direction, data: bytes) -> bool:
        """Return whether the buffer has the same bytes, to the same receiver, from the generation's own address."""
        endpoint = self._by_place.get(_advertised_place(generation, direction.sender.place.network))
        if endpoint is None:
            return False
        return any(
            sighting.direction.receiver is direction.receiver and sighting.message.datagram.data == data
            for sighting in endpoint.held
        )

    def corrections(self) -> Iterator[str]:
        """Yield a line for each translated address, or a single line if there are many."""
        # There is one translation per client, so the same pair of addresses can appear many times.
        pairs = dict.fromkeys((alias.address, real.address) for (_, alias), real in self.translated.items())
        lines = [f"{alias} is a translated address (NAT) for {real}" for alias, real in pairs]
        if len(lines) <= _MAX_LISTED_TRANSLATIONS:
            yield from lines
        else:
            yield f"{lines[0]}; found {len(lines) - 1:,} more translations"


def _advertised_place(generation: ChitchatId, network: str) -> NetworkPlace:
    ip, port = split_address(generation.gossip_advertise_addr)
    return NetworkPlace(ip, port or 0, network)
