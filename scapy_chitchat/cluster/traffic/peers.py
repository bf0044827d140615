# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps track of addresses, and works out which generation is sending from each.

A message doesn't say who sent it. But its digest always includes the sender, along with the address that each
generation advertises. So we look for the entries that advertise the packet's source address:

- **One entry.** That is the sender. This is the normal case.
- **Several entries.** The node has restarted, and its old generation is still in the digest. The sender is the one
  whose heartbeat is higher than any that we have seen for it, since only the sender can know that.
- **No entry.** The address is translated (NAT). If the digest has just one entry, the node hasn't met anyone yet and
  that entry is its own. Otherwise we use elimination. If A and B have new heartbeats in one digest from this address,
  and B and C have new heartbeats in the next, the sender is B.

A dual-stack node sends from both an IPv4 and an IPv6 address. Once we notice, we merge the two into one peer.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from scapy_chitchat.cluster.traffic.addresses import is_loopback
from scapy_chitchat.cluster.traffic.decoding import MessageContents, Roster
from scapy_chitchat.cluster.traffic.digests import Digest
from scapy_chitchat.cluster.traffic.inbox import Inbox
from scapy_chitchat.cluster.traffic.requests import RECENT, Pair
from scapy_chitchat.net.addresses import join_address

_MAX_PAIRS = 100_000
"""Limits memory use: at this many pairs, we forget them all and start over."""


@dataclass(slots=True, eq=False)
class Peer:
    """An address that messages come from or go to."""

    address: str
    network: str
    generation: int | None = None
    """The generation that is currently sending from here, or None if it is unknown."""
    cluster_id: str | None = None
    inbox: Inbox = field(default_factory=Inbox)
    """The inbox belongs to the address, because messages can arrive before we know who will read them."""
    candidates: dict[int, int] | None = None
    """For a translated address, the generations that could be the sender, with their last heartbeats."""
    last_syn_data: bytes = b""
    """The bytes of the last Syn from here."""
    last_syn: MessageContents | None = None
    """The decoded form of ``last_syn_data``."""
    refused_at: int = 0
    """The time of the last BadCluster to here that we couldn't match with a Syn."""
    cut_at: int = 0
    """The time of the last message from here that was truncated in the capture."""

    def sent_syn(self, data: bytes, contents: MessageContents | None = None) -> None:
        """Remember a new Syn from here, so that its repeats to other peers need not be decoded."""
        self.last_syn_data, self.last_syn = data, contents

    def spoke_in(self, cluster_id: str) -> None:
        """Record that a digest from here belongs to this cluster."""
        self.cluster_id = cluster_id

    def sent_truncated(self, now: int) -> None:
        """Record that a message from here was truncated in the capture."""
        self.cut_at = now

    def got_unmatched_refusal(self, now: int) -> None:
        """Record that a BadCluster came here from an address to which no Syn went."""
        self.refused_at = now

    def identified_as(self, generation: int) -> None:
        """Record that this generation is the sender, which ends the search among candidates."""
        self.generation, self.candidates = generation, None

    def narrow_candidates(self, heartbeats: dict[int, int]) -> int | None:
        """Keep only the candidates with a higher heartbeat in ``heartbeats``. If exactly one is left, return it."""
        before = self.candidates
        if before is None:
            self.candidates = heartbeats or None
            return None
        risen = {each: heartbeat for each, heartbeat in heartbeats.items() if heartbeat > before.get(each, heartbeat)}
        self.candidates = risen or None
        return next(iter(risen)) if len(risen) == 1 else None


class SignsOfLife(Protocol):
    """The fields of a generation's ``Life`` that help to identify a sender."""

    heartbeat: int
    replaced_at: int


def _is_ipv6(peer: Peer) -> bool:
    return peer.address.startswith("[")


class Peers:
    """All the addresses in a capture, the generations that send from them, and the pairs between them."""

    def __init__(self, roster: Roster) -> None:
        self._ids = roster.ids
        self._advertisers = roster.by_address
        self._by_address: dict[tuple[str, int, str], Peer] = {}
        self._advertised: dict[tuple[str, str], int] = {}
        """The last generation that spoke, by the address that it advertises and its network."""
        self._peer_of: dict[int, Peer] = {}
        """The address that each generation actually sends from."""
        self._pairs: dict[tuple[Peer, Peer], Pair] = {}

    def __len__(self) -> int:
        return len(self._by_address)

    def waiting(self) -> int:
        """Return the total number of messages in all inboxes."""
        return sum(len(peer.inbox.waiting) for peer in self._by_address.values())

    def at(self, ip: str, port: int, network: str = "") -> Peer:
        """Return the peer at an address in a network, such as a VLAN. A new address gets a new peer."""
        peer = self._by_address.get((ip, port, network))
        if peer is None:
            peer = self._by_address[ip, port, network] = Peer(join_address(ip, port), network)
        return peer

    def pair(self, source: Peer, destination: Peer) -> Pair:
        """Return the pair for the traffic from one peer to another, creating it if necessary.

        A node behind NAT receives at its advertised address, but sends from another. The pair always uses the sending
        address, so that requests and their answers end up in opposite directions of the same pair.
        """
        if destination.generation is None:
            generation = self._advertised.get((destination.address, destination.network))
            destination = destination if generation is None else self._peer_of[generation]
        pair = self._pairs.get((source, destination))
        if pair is None:
            if len(self._pairs) >= _MAX_PAIRS:
                self._pairs.clear()
            pair = Pair.between(source, destination)
            self._pairs[source, destination] = pair
            self._pairs[destination, source] = pair.back
        return pair

    def pairs(self) -> Iterator[tuple[int, int, Pair]]:
        """Yield (sender, receiver, pair) for each pair with traffic between two different, known generations."""
        for (source, destination), pair in self._pairs.items():
            sender, receiver = self.generation_at(source), self.generation_at(destination)
            if (pair.messages or pair.missing) and sender is not None and receiver is not None and sender != receiver:
                yield sender, receiver, pair

    def reaches_itself(self, generation: int) -> bool:
        """Return whether the capture has messages from a generation to itself."""
        peer = self._peer_of.get(generation)
        return peer is not None and (peer, peer) in self._pairs

    def advertising(self, address: str) -> Sequence[int]:
        """Return the generations that advertise an address, in order of first appearance."""
        return self._advertisers.get(address, ())

    def sharing_address(self, generation: int) -> Sequence[int]:
        """Return all generations that advertise the address of this one, including itself."""
        return self.advertising(self._ids[generation].gossip_advertise_addr)

    def address_of(self, generation: int) -> str:
        """Return the address from which a generation sends."""
        peer = self._peer_of.get(generation)
        return peer.address if peer else self._ids[generation].gossip_advertise_addr

    def generation_at(self, peer: Peer) -> int | None:
        """Return the generation that sends from an address, or else the newest one that advertises it."""
        if peer.generation is not None:
            return peer.generation
        advertising = self._advertisers.get(peer.address, ())
        return max(advertising, key=lambda each: self._ids[each].generation_id, default=None)

    # --- the sender of a digest ---

    def identify(self, pair: Pair, digest: Digest, lives: Mapping[int, SignsOfLife]) -> int | None:
        """Work out which generation sent a digest, and remember it for the source address. Return None if unknown."""
        peer, known = pair.source, pair.source.generation
        if pair.back is pair and is_loopback(peer.address):
            others = (self._ids[generation].gossip_advertise_addr for generation in digest.places)
            if not all(map(is_loopback, others)):
                return None  # on several hosts, each node reaches itself at this address, not its owner
        if known is not None and known in digest.places and self._ids[known].gossip_advertise_addr != peer.address:
            return known
        advertising, places = self._advertisers.get(peer.address, ()), digest.places
        if len(advertising) <= len(places):
            found = [generation for generation in advertising if generation in places]
        else:  # thousands of generations had this address
            found = sorted(each for each in places if self._ids[each].gossip_advertise_addr == peer.address)
        sender: int | None
        if len(found) == 1:
            (sender,) = found
        elif found:
            sender = self._choose_among(peer, found, digest, lives)
        elif len(digest) == 1:
            (sender,) = digest
        else:
            sender = self._find_translated(peer, digest, lives)
        if sender is None or not digest.heartbeat_of(sender):
            return None
        if known != sender:
            peer.identified_as(sender)
            other = self._peer_of.get(sender)
            if other is not None and other.generation == sender and _is_ipv6(other) != _is_ipv6(peer):
                peer = self._merge(peer, other, sender)
            self._peer_of[sender] = peer
            self._advertised[self._ids[sender].gossip_advertise_addr, peer.network] = sender
        return sender

    def _merge(self, one: Peer, other: Peer, generation: int) -> Peer:
        """Merge a generation's IPv4 and IPv6 peers, preferring the advertised address. Return the one that is kept."""
        kept, second = (one, other) if one.address == self._ids[generation].gossip_advertise_addr else (other, one)
        self._by_address = {key: kept if peer is second else peer for key, peer in self._by_address.items()}
        self._pairs = {ends: pair for ends, pair in self._pairs.items() if second not in ends}
        return kept

    def _choose_among(
        self, peer: Peer, generations: list[int], digest: Digest, lives: Mapping[int, SignsOfLife]
    ) -> int:
        """Return which of several generations with the same address speaks there: the one whose heartbeat is new.

        If several are, late news of an earlier generation came with it, or two live nodes have the address.
        """
        ids, last = self._ids, peer.generation
        risen = [each for each in generations if each not in lives or digest.heartbeat_of(each) > lives[each].heartbeat]
        if last in generations and not risen:
            return last
        # a generation that has lost its node_id does not speak again from this address
        risen = [each for each in risen if each not in lives or not lives[each].replaced_at] or risen
        name = None if last is None else ids[last].node_id
        return max(risen or generations, key=lambda each: (ids[each].node_id == name, ids[each].generation_id))

    def _find_translated(self, peer: Peer, digest: Digest, lives: Mapping[int, SignsOfLife]) -> int | None:
        """Take one step of the elimination for a translated address. Return the sender once only one is left."""
        found = {
            generation: heartbeat
            for generation, (heartbeat, _, _) in digest.items()
            if (generation not in self._peer_of or _is_ipv6(self._peer_of[generation]) != _is_ipv6(peer))
            and (generation not in lives or heartbeat > lives[generation].heartbeat)
        }
        return peer.narrow_candidates(found)

    def syn_bytes(self) -> dict[int, int]:
        """Return the number of bytes of each generation's last Syn."""
        return {one.generation: len(one.last_syn_data) for one in self._by_address.values() if one.generation is not None}

    # --- memory ---

    def remove_from_waiting(self, gone: Mapping[str, set[int]]) -> None:
        """Remove the generations in ``gone``, which is keyed by cluster_id, from the messages in all inboxes."""
        for peer in self._by_address.values():
            for message in peer.inbox.waiting:
                if message.cluster_id is not None and gone[message.cluster_id]:
                    message.forget_generations(gone[message.cluster_id])

    def drop_waiting(self, before: int) -> None:
        """Forget the messages sent before this time that are still waiting to be read or answered."""
        for peer in self._by_address.values():
            peer.inbox.drop(before)
        for pair in self._pairs.values():
            pair.drop_requests(before)

    def forget(self, gone: set[int], before: int) -> None:
        """Forget the generations in ``gone`` and their peers, and unidentified peers with only older messages."""
        for address, peer in list(self._by_address.items()):
            waiting = peer.inbox.waiting
            if peer.generation in gone or (peer.generation is None and waiting and waiting[-1].time < before):
                del self._by_address[address]
        kept = set(self._by_address.values())
        self._pairs = {ends: pair for ends, pair in self._pairs.items() if kept.issuperset(ends)}
        for generation in gone:
            self._peer_of.pop(generation, None)
        self._advertised = {address: each for address, each in self._advertised.items() if each not in gone}


class RecentPairs:
    """The pairs of one cluster that had a request in the last two minutes."""

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        self._asked_at: dict[Pair, int] = {}

    def request_settled(self, pair: Pair, now: int) -> None:
        """Record that the outcome of a request in this pair has been decided."""
        self._asked_at[pair] = now

    def at(self, now: int) -> list[tuple[int, int | None, Pair]]:
        """Forget the pairs that are no longer recent, and return (sender, receiver or None, pair) for the rest."""
        self._asked_at = {pair: time for pair, time in self._asked_at.items() if time > now - RECENT}
        receiver_of = self._peers.generation_at
        return [
            (pair.source.generation, receiver_of(pair.destination), pair)
            for pair in self._asked_at
            if pair.source.generation is not None
        ]

    def forget(self, before: int) -> None:
        """Forget the pairs without a request since this time."""
        self._asked_at = {pair: time for pair, time in self._asked_at.items() if time >= before}
