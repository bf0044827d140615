# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out which cluster each message belongs to, without running the cluster engine.

Only a Syn carries a cluster_id, so we infer it for other messages. The *client* of a handshake is the end that sends
the Syn, and the *server* is the end that responds. A message gets its cluster from the first of these that applies:

1. A BadCluster belongs to the cluster that was rejected, which is the one that the client last named.
2. If both ends last named the same cluster, the message belongs to it. That overrides an older Syn between the two,
   because addresses get reused, and the capture may have missed a newer one.
3. Otherwise, it belongs to the cluster in the last Syn from this client to this server.
4. If there is no such Syn, we go by the end that sent a Syn last, since the other address may have changed hands.

Each VLAN or virtual network has its own addresses, so a Syn on one says nothing about the messages on another.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from scapy_chitchat.capture.datagrams import Datagram
from scapy_chitchat.capture.messages import CapturedMessage
from scapy_chitchat.records.outlines import outline
from scapy_chitchat.wire.encoding.headers import ANSWERED_BY, type_of
from scapy_chitchat.wire.protocol import MessageType

LOOK_AHEAD = 500
"""How many messages to read ahead for a Syn. More adds delay, and fewer leaves more messages without a cluster."""
MAX_SENDERS = 100_000
"""How many addresses are remembered. Beyond that, all are forgotten and learned again."""
MAX_HANDSHAKES = 100_000
"""How many pairs of client and server are remembered. One large cluster can reach this, so it only clears the pairs."""

_RESPONSES_TO_SYN = ANSWERED_BY[MessageType.Syn]

type _Address = tuple[str, int, str]
"""An IP address, a port, and the network that they are on."""


class _Named(NamedTuple):
    """The cluster that an address named in its last Syn."""

    cluster_id: str
    syn_ending: bytes
    """The encoded cluster_id, which ends each Syn. Comparing it saves decoding every Syn."""


class ClusterFinder:
    """Finds the cluster of each message, based on the Syns that came before it."""

    def __init__(self) -> None:
        self._named_by: dict[_Address, _Named] = {}
        self._syn_count = 0
        self._last_syn_number: dict[_Address, int] = {}
        """The value of ``_syn_count`` at each sender's last Syn. It tells us which of two senders is more recent."""
        self._handshakes: dict[tuple[_Address, _Address], str] = {}
        """The cluster_id in the last Syn from each client to each server."""

    def cluster_of(self, captured: CapturedMessage) -> str | None:
        """Return the cluster_id of a message, or None if it is unknown. Call this once for each message, in order."""
        if type_of(captured.datagram.data) is MessageType.Syn:
            cluster_id = self._learn_from(captured)
            if cluster_id is not None:
                return cluster_id
        return self.infer(captured.datagram)

    def infer(self, datagram: Datagram) -> str | None:
        """Return the cluster_id that the Syns so far imply for a message, or None if neither end has sent one."""
        kind = type_of(datagram.data)
        client, server = _ends_of(datagram)
        if kind in _RESPONSES_TO_SYN:
            client, server = server, client

        by_client = self._named_by.get(client)
        by_server = self._named_by.get(server)
        if by_client is None:
            return None if by_server is None else by_server.cluster_id
        if by_client == by_server or kind is MessageType.BadCluster:
            return by_client.cluster_id
        if (client, server) in self._handshakes:
            return self._handshakes[client, server]
        if by_server is not None and self._last_syn_number[server] > self._last_syn_number[client]:
            return by_server.cluster_id
        return by_client.cluster_id

    def _learn_from(self, syn: CapturedMessage) -> str | None:
        """Remember and return the cluster_id in a Syn. Return None if it can't be read."""
        client, server = _ends_of(syn.datagram)
        named = self._named_by.get(client)
        if named is None or not syn.datagram.data.endswith(named.syn_ending):
            named = _named_in(syn)
        if named is None:
            return None

        if len(self._named_by) >= MAX_SENDERS:
            self._named_by.clear()
            self._last_syn_number.clear()
        if len(self._handshakes) >= MAX_HANDSHAKES:
            self._handshakes.clear()
        self._syn_count += 1
        self._named_by[client] = named
        self._last_syn_number[client] = self._syn_count
        self._handshakes[client, server] = named.cluster_id
        return named.cluster_id


def _ends_of(datagram: Datagram) -> tuple[_Address, _Address]:
    """Return the source and the destination of a datagram."""
    source = datagram.source, datagram.source_port, datagram.network
    destination = datagram.destination, datagram.destination_port, datagram.network
    return source, destination


def _named_in(syn: CapturedMessage) -> _Named | None:
    """Return the cluster that a Syn names, even if the rest of the Syn is invalid."""
    try:
        cluster_id = (syn.outline or outline(syn.datagram.data, syn.limit)).cluster_id
    except ValueError:
        cluster_id = syn.values().get("cluster_id")
    if cluster_id is None:
        return None
    encoded = cluster_id.encode()
    return _Named(cluster_id, len(encoded).to_bytes(2, "little") + encoded)


def with_clusters(datagrams: Iterable[Datagram]) -> Iterator[tuple[Datagram, str | None]]:
    """Yield each message with its cluster_id, or with None if neither of its ends sent a Syn around that time.

    A capture often begins in the middle of a handshake. Its first messages are then held back until a Syn turns up.
    """
    finder = ClusterFinder()
    waiting: deque[tuple[Datagram, str | None]] = deque()

    def oldest() -> tuple[Datagram, str | None]:
        datagram, cluster_id = waiting[0]
        return datagram, finder.infer(datagram) if cluster_id is None else cluster_id

    for datagram in datagrams:
        cluster_id = finder.cluster_of(CapturedMessage(datagram))
        if cluster_id is not None and not waiting:
            yield datagram, cluster_id
            continue
        waiting.append((datagram, cluster_id))
        while waiting:
            ready, cluster_id = oldest()
            if cluster_id is None and len(waiting) <= LOOK_AHEAD:
                break
            waiting.popleft()
            yield ready, cluster_id
    while waiting:
        yield oldest()
        waiting.popleft()
