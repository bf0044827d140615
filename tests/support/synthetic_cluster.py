# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates the traffic of a healthy cluster of any size, for measuring speed where real nodes would be too slow.

The nodes all know each other from the start. They keep overwriting their keys, and pass on the changes as real nodes
would. No key is deleted, and no message is lost.
"""

import random
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from scapy_chitchat.records.classes import Ack, DeltaItem, KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import ChitchatId
from tests.support.capture_files import RAW_IPV4, pcap_header, pcap_record_at, udp_packet

FANOUT = 3
"""The number of peers that a node gossips with in each round."""
KEYS = 10
SETTLING_ROUNDS = KEYS + 5
"""How many rounds it takes for every node to write its keys, and for those to reach all the others."""
INTERVAL = 1_000_000
"""The gossip interval in microseconds."""
STEP = 200
"""The response time in microseconds."""
START_MICROSECONDS = 1_795_600_000_000_000
PORT = 7280

Packet = tuple[int, str, str, bytes]
"""The time in microseconds since 1970, the sender's and receiver's addresses, and the message."""


@dataclass
class Node:
    """One node, with its own keys and what it knows about the others."""

    identity: ChitchatId
    heartbeats: list[int]
    versions: list[int]
    """The max_version that it has for each node. Like ``heartbeats``, this is in the order of the cluster's
    ``nodes``."""
    keys: dict[int, int] = field(default_factory=dict)
    """The version of each of its own keys."""


class SyntheticCluster:
    """A cluster of ``count`` nodes with the addresses NETWORK.CLUSTER.x.y. Use network 127 for loopback addresses.

    ``keys_per_write``: how many keys a node changes at a time.
    """

    def __init__(
        self, count: int, cluster: int = 0, version: int = 1, network: int = 10, *, keys_per_write: int = 1
    ) -> None:
        self._keys_per_write = keys_per_write
        self._rng = random.Random(cluster)
        self._cluster_id = f"prod-{cluster}"
        self._version = version
        self.nodes = [
            Node(
                ChitchatId(name, START_MICROSECONDS + n, f"{network}.{cluster}.{n >> 8}.{n & 255}:{PORT}"),
                [1] * count,
                [0] * count,
            )
            for n, name in enumerate(sorted(f"indexer-{n}" for n in range(count)))  # nodes sort their digests
        ]

    def rounds(self, count: int, first: int = 0) -> Iterator[Packet]:
        """Yield the packets of ``count`` rounds in time order, starting with round number ``first``."""
        stagger = INTERVAL // len(self.nodes)
        for round_number in range(first, first + count):
            for index in range(len(self.nodes)):
                yield from self._round(
                    index, round_number, START_MICROSECONDS + round_number * INTERVAL + index * stagger
                )

    def settled_rounds(self, count: int) -> Iterator[Packet]:
        """Like ``rounds``, but leave out the cluster's start, in which every node writes a key in every round."""
        for _ in self.rounds(SETTLING_ROUNDS):
            pass
        yield from self.rounds(count, SETTLING_ROUNDS)

    def restart(self, place: int) -> None:
        """Restart the node at this index without its keys. All other nodes learn of it at once."""
        node = self.nodes[place]
        node.identity = node.identity._replace(generation_id=node.identity.generation_id + 1000)
        node.keys.clear()
        for observer in self.nodes:
            observer.heartbeats[place], observer.versions[place] = 1, 0

    def _round(self, own: int, round_number: int, time: int) -> Iterator[Packet]:
        node = self.nodes[own]
        node.heartbeats[own] += 1
        if round_number < KEYS or self._rng.random() < 0.2:
            first_key = round_number % KEYS * self._keys_per_write
            for key in range(first_key, first_key + self._keys_per_write):
                node.versions[own] += 1
                node.keys[key] = node.versions[own]
        syn = Syn(self._version, "Syn", self._cluster_id, self._digest(node))
        peers = [other + (other >= own) for other in self._rng.sample(range(len(self.nodes) - 1), FANOUT)]
        for index, peer in enumerate(peers):
            yield (
                time + index,
                node.identity.gossip_advertise_addr,
                self.nodes[peer].identity.gossip_advertise_addr,
                encode(syn),
            )
        for index, peer in enumerate(peers):
            yield from self._syn_ack_and_ack(own, peer, syn, time + STEP + 2 * index * STEP)

    def _syn_ack_and_ack(self, own: int, peer: int, syn: Syn, time: int) -> Iterator[Packet]:
        node, other = self.nodes[own], self.nodes[peer]
        own_address, peer_address = node.identity.gossip_advertise_addr, other.identity.gossip_advertise_addr
        self._read_digest(peer, [entry.heartbeat for entry in syn.digest])
        requested = [entry.max_version for entry in syn.digest]
        syn_ack = SynAck(self._version, "SynAck", self._digest(other), self._delta(other, requested))
        yield time, peer_address, own_address, encode(syn_ack)
        self._read_digest(own, [entry.heartbeat for entry in syn_ack.digest])
        versions = [entry.max_version for entry in syn_ack.digest]
        ack = Ack(self._version, "Ack", self._delta(node, versions))
        self._apply_delta(own, versions)
        yield time + STEP, own_address, peer_address, encode(ack)
        other.heartbeats[peer] += 1
        self._apply_delta(peer, node.versions)

    def _read_digest(self, own: int, heartbeats: list[int]) -> None:
        node = self.nodes[own]
        node.heartbeats = [max(pair) for pair in zip(node.heartbeats, heartbeats, strict=True)]
        node.heartbeats[own] += 1

    def _apply_delta(self, own: int, versions: list[int]) -> None:
        node = self.nodes[own]
        node.versions = [max(pair) for pair in zip(node.versions, versions, strict=True)]

    def _digest(self, node: Node) -> tuple[NodeDigest, ...]:
        entries = zip(self.nodes, node.heartbeats, node.versions, strict=True)
        return tuple(NodeDigest(*subject.identity, heartbeat, 0, version) for subject, heartbeat, version in entries)

    def _delta(self, node: Node, known: list[int]) -> tuple[DeltaItem, ...]:
        return tuple(self._sections(node, known))

    def _sections(self, node: Node, known: list[int]) -> Iterator[DeltaItem]:
        for subject, known_version, version in zip(self.nodes, known, node.versions, strict=True):
            if version > known_version:
                yield NodeOp(*subject.identity, 0, known_version)
                for key, key_version in sorted(subject.keys.items(), key=lambda entry: entry[1]):
                    if known_version < key_version <= version:
                        yield KeyValueOp(
                            f"indexer.task:{key:026}", f"hdfs-logs:01HZ8Q2X4K:{key_version}", key_version, "Set"
                        )


def interleaved_rounds(clusters: list[SyntheticCluster], rounds: int) -> Iterator[Packet]:
    """Yield the packets of several clusters in time order."""
    for round_number in range(rounds):
        yield from sorted(packet for cluster in clusters for packet in cluster.rounds(1, round_number))


def write_synthetic_capture(path: Path, packets: Iterable[Packet]) -> int:
    """Write the packets to a pcap file without fragmenting them, and return how many there were."""
    written = 0
    with path.open("wb") as file:
        file.write(pcap_header(RAW_IPV4))
        for time, source, destination, data in packets:
            file.write(pcap_record_at(time, udp_packet(data, _host(source), _host(destination), port=PORT)))
            written += 1
    return written


def _host(address: str) -> str:
    return address.rpartition(":")[0]
