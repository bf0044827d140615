# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes captures whose strings attack whatever displays them, with HTML, terminal escapes and bidi marks."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from scapy_chitchat.records.classes import Ack, DeltaItem, KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import ChitchatId
from tests.support.synthetic_cluster import (
    INTERVAL,
    PORT,
    START_MICROSECONDS,
    STEP,
    Node,
    Packet,
    SyntheticCluster,
    write_synthetic_capture,
)

HOSTILE_NAMES = (
    "<script>alert(1)</script>",
    "]]></script><!--<svg onload=alert(2)>",
    "\x1b[31mred\x1b[0m\u202egnirts",
    '"><img src=x onerror=alert(3)>',
    "<b>bold</b>",
    "<a href='javascript:alert(4)'>$\\alpha$ <b>bold</b></a>{{ 7*7 }}%{x}\u2028\u2066",
)
"""The node IDs. The keys and values are made from them too."""

SILENT_FROM = 12
"""The first round in which the last node doesn't send anything."""


class HostileCluster(SyntheticCluster):
    """A cluster with a hostile cluster ID, node IDs, keys and values."""

    def __init__(self) -> None:
        super().__init__(len(HOSTILE_NAMES))
        self._cluster_id = "</title><script>alert(5)</script>\x1b]0;t\x07\u202e"
        for node, name in zip(self.nodes, HOSTILE_NAMES, strict=True):
            node.identity = node.identity._replace(node_id=name)

    def _sections(self, node: Node, known: list[int]) -> Iterator[DeltaItem]:
        for operation in super()._sections(node, known):
            if isinstance(operation, NodeOp):
                yield operation
            elif isinstance(operation, KeyValueOp):
                name = HOSTILE_NAMES[operation.version % len(HOSTILE_NAMES)]
                yield KeyValueOp(
                    f"{name}{operation.version % 3}", f"{name}{operation.version}", operation.version, operation.status
                )


def write_hostile_capture(path: Path) -> None:
    """Write a capture in which the cluster is healthy at first, and then its last node falls silent."""
    cluster = HostileCluster()
    silent_address = cluster.nodes[-1].identity.gossip_advertise_addr
    packets = list(cluster.rounds(SILENT_FROM))
    for time, source, destination, message in cluster.rounds(15, first=SILENT_FROM):
        if source != silent_address:
            packets.append((time, source, destination, message))
    write_synthetic_capture(path, packets)


# --- clusters with faults ---

CONTROLS = "\x1b[2J\x1b]0;t\x07\x9b31m\x85\r\nFORGED\x08\x7f\x0b\u202e\u2066\u2028\t\x00"
"""Terminal escapes, C1 controls, line breaks and bidi overrides. If a line starts with FORGED, a break got through."""

STALLS, DIES, RESTARTS, NOT_READY, BLOCKED_FROM, BLOCKED_TO, HEALTHY = range(7)
"""What happens to the node at each index of a ``FaultyCluster``."""
_ROUNDS = 45


class FaultyCluster:
    """Seven nodes with the addresses 127.NETWORK.0.1 to 127.NETWORK.0.7, whose faults make ``diagnose`` suggest
    ``read`` and ``timeline`` commands. Each node sets a key whose name and value are ``text``.

    ``captured_on`` keeps only the traffic of the node with that index, which is about a quarter of the messages.
    """

    def __init__(
        self,
        cluster_id: str,
        node_ids: Sequence[str],
        text: str = "text",
        network: int = 1,
        captured_on: int | None = None,
    ) -> None:
        self.cluster_id = cluster_id
        self.ids = [ChitchatId(name, 1, f"127.{network}.0.{n}:{PORT}") for n, name in enumerate(node_ids, 1)]
        self._text = text
        self._captured_on = captured_on
        self._heartbeats = [dict.fromkeys(self.ids, 1) for _ in self.ids]
        self._versions = [dict.fromkeys(self.ids, 0) for _ in self.ids]
        """What each node knows about each generation."""
        self._changes: dict[ChitchatId, list[KeyValueOp]] = {}

    def packets(self) -> Iterator[Packet]:
        """Yield the packets in time order. In each round, every node gossips with the next two."""
        count = len(self.ids)
        for second in range(_ROUNDS):
            self._change(second)
            for node in range(count):
                if not _is_running(node, second):
                    continue
                self._heartbeats[node][self.ids[node]] += 1
                start = START_MICROSECONDS + second * INTERVAL + node * INTERVAL // count
                for distance in (1, 2):
                    peer = (node + distance) % count
                    # The nodes learn from a handshake even if it isn't captured.
                    handshake = list(self._handshake(node, peer, second, start + 3 * distance * STEP))
                    if self._captured_on in (None, node, peer):
                        yield from handshake

    def _change(self, second: int) -> None:
        if second == 1:
            for node in range(len(self.ids)):
                self._set(node, self._text, self._text)
                self._set(node, "readiness", "READY")
        elif second == 5:
            self._set(NOT_READY, "readiness", "NOT_READY")
        elif second == 20:
            restarted = self.ids[RESTARTS] = self.ids[RESTARTS]._replace(generation_id=2)
            self._heartbeats[RESTARTS], self._versions[RESTARTS] = {restarted: 1}, {restarted: 0}

    def _set(self, node: int, key: str, value: str) -> None:
        changes = self._changes.setdefault(self.ids[node], [])
        changes.append(KeyValueOp(key, value, len(changes) + 1, "Set"))
        self._versions[node][self.ids[node]] = len(changes)

    def _handshake(self, node: int, peer: int, second: int, time: int) -> Iterator[Packet]:
        there = self.ids[node].gossip_advertise_addr, self.ids[peer].gossip_advertise_addr
        yield time, *there, encode(Syn(cluster_id=self.cluster_id, digest=self._digest(node)))
        if not _is_running(peer, second) or (node, peer) == (BLOCKED_FROM, BLOCKED_TO):
            return
        self._read_digest(peer, node)
        syn_ack = SynAck(digest=self._digest(peer), delta=tuple(self._send_changes(peer, node)))
        yield time + STEP, there[1], there[0], encode(syn_ack)
        self._read_digest(node, peer)
        yield time + 2 * STEP, *there, encode(Ack(delta=tuple(self._send_changes(node, peer))))
        self._heartbeats[peer][self.ids[peer]] += 1

    def _digest(self, node: int) -> tuple[NodeDigest, ...]:
        heartbeats = sorted(self._heartbeats[node].items())
        return tuple(NodeDigest(*known, beat, 0, self._versions[node][known]) for known, beat in heartbeats)

    def _read_digest(self, reader: int, sender: int) -> None:
        heartbeats = self._heartbeats[reader]
        for known, heartbeat in self._heartbeats[sender].items():
            heartbeats[known] = max(heartbeats.get(known, 0), heartbeat)
            self._versions[reader].setdefault(known, 0)
        heartbeats[self.ids[reader]] += 1

    def _send_changes(self, sender: int, receiver: int) -> Iterator[DeltaItem]:
        for known, version in self._versions[sender].items():
            received = self._versions[receiver].get(known, 0)
            if version > received:
                yield NodeOp(*known, 0, received)
                yield from self._changes[known][received:version]
                self._versions[receiver][known] = version


def _is_running(node: int, second: int) -> bool:
    if node == STALLS:
        return not 6 <= second < 15
    return node != DIES or second < 28


def write_faulty_capture(path: Path, *clusters: FaultyCluster) -> Path:
    """Write the traffic of these clusters to one capture, and return its path."""
    write_synthetic_capture(path, sorted(packet for cluster in clusters for packet in cluster.packets()))
    return path
