# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the cluster of each message without the cluster engine: only a Syn names it, for its sender."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator

from scapy_chitchat.capture.datagrams import Datagram
from scapy_chitchat.capture.messages import CapturedMessage
from scapy_chitchat.wire.headers import type_of
from scapy_chitchat.wire.protocol import MessageType

LOOK_AHEAD = 500
"""How many messages are read ahead at most to find a Syn from one of a message's two ends."""
MOST_SENDERS = 100_000
"""How many addresses are remembered. Beyond that, all are forgotten and learned again."""


def with_clusters(datagrams: Iterable[Datagram]) -> Iterator[tuple[Datagram, str | None]]:
    """Yield each message with its cluster_id, or with None if neither of its ends sent a Syn around that time.

    A capture often begins in the middle of an exchange. Its first messages then wait for a later Syn.
    """
    named: dict[tuple[str, int], tuple[str, bytes]] = {}  # by address: its cluster_id, and how its Syns end
    waiting: deque[tuple[Datagram, str | None]] = deque()

    def cluster_of(datagram: Datagram) -> str | None:
        kind = type_of(datagram.data)
        first, second = datagram[3:5], datagram[5:7]
        if kind is MessageType.Syn:
            if first not in named or not datagram.data.endswith(named[first][1]):
                learn(first, getattr(CapturedMessage(datagram).message, "cluster_id", None))
        elif kind is not MessageType.Ack:  # an answer to the Syn of its receiver
            first, second = second, first
        found = named.get(first) or named.get(second)
        return found[0] if found else None

    def learn(sender: tuple[str, int], cluster_id: str | None) -> None:
        if len(named) >= MOST_SENDERS:
            named.clear()
        if cluster_id is not None:
            encoded = cluster_id.encode()
            named[sender] = cluster_id, len(encoded).to_bytes(2, "little") + encoded

    def oldest() -> tuple[Datagram, str | None]:
        datagram, cluster_id = waiting[0]
        return datagram, cluster_of(datagram) if cluster_id is None else cluster_id

    for datagram in datagrams:
        cluster_id = cluster_of(datagram)
        if cluster_id is not None and not waiting:
            yield datagram, cluster_id
            continue
        waiting.append((datagram, cluster_id))
        while waiting and ((ready := oldest())[1] is not None or len(waiting) > LOOK_AHEAD):
            waiting.popleft()
            yield ready
    while waiting:
        yield oldest()
        waiting.popleft()
