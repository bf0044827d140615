# SPDX-License-Identifier: GPL-2.0-or-later
"""Sends requests to a node and waits for the answers.

Gossip has no transaction IDs, so the caller has to decide whether a datagram is the answer. The requests don't change
anything on the node except its own heartbeat.
"""

import socket
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import lru_cache

from scapy_chitchat.net.udp import LARGEST_DATAGRAM, Address, Line
from scapy_chitchat.records.classes import Message, NodeDigest, Syn, SynAck
from scapy_chitchat.records.codec import DecodeError, decode_whole, encode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.util.waiting import wait_until_ready
from scapy_chitchat.wire.protocol import STREAM_LIMIT, ProtocolVersion

VERSIONS = tuple(sorted(ProtocolVersion))
"""The protocol versions to try on a node, the oldest first. A node may answer only one of them."""

USUAL_VERSIONS = (ProtocolVersion.V1, ProtocolVersion.V0)
"""Every release up to 0.14 answers one of these. Any time that is spent on a newer version is lost on those nodes."""

NEWER_VERSIONS = VERSIONS[len(USUAL_VERSIONS) :]
"""The versions after V1. A probe tries them only after the node has ignored everything in the usual versions."""

POLL_INTERVAL = 0.005
"""How often, in seconds, ``give_up`` is called while an answer is awaited."""


_encode_request = lru_cache(maxsize=4)(encode)
"""Whoever watches a node sends the same requests until it changes."""


def syn(version: int, cluster_id: str, digest: Iterable[NodeDigest] = ()) -> bytes:
    """Encode a Syn, which asks a node for its digest and for the changes that ``digest`` is missing."""
    return _encode_request(Syn(version, cluster_id=cluster_id, digest=tuple(digest)))


def empty_syn_ack(version: int, digest: Iterable[NodeDigest] = ()) -> bytes:
    """Encode a SynAck with an empty delta, which asks a node for the changes that ``digest`` is missing.

    The answer is an Ack. An Ack has no digest, so more key-values fit, and nodes send it even if a SynAck is too large
    for a datagram. Nodes do not check the cluster of a SynAck. ``version``: the protocol version.
    """
    return _encode_request(SynAck(version, digest=tuple(digest)))


def try_decode(data: bytes, *, limit: int = STREAM_LIMIT) -> Message | None:
    """Decode a datagram like ``decode``, but return None instead of raising DecodeError."""
    try:
        return decode_whole(data, limit).message
    except DecodeError:
        return None


def risen(before: Iterable[NodeDigest], after: Iterable[NodeDigest]) -> list[ChitchatId]:
    """Return the members whose heartbeat increased between two answers from a node, which include the node itself."""
    heartbeats = {id_of(entry): entry.heartbeat for entry in before}
    return [id_of(entry) for entry in after if entry.heartbeat > heartbeats.get(id_of(entry), entry.heartbeat)]


def ask[Found](
    line: Line,
    question: bytes,
    seconds: float,
    wanted: Callable[[bytes, Address], Found],
    *,
    give_up: Callable[[], bool] | None = None,
) -> Found | None:
    """Send ``question`` on the socket ``line``. Return the result of ``wanted`` for the answer; None after ``seconds``.

    ``wanted``: gets each datagram and its sender, and returns None if the datagram is not the answer. ``give_up``: is
    called from time to time, and returns True to stop waiting. Raises OSError, such as ConnectionRefusedError.
    """
    send(line, question)
    deadline = time.monotonic() + seconds
    while (left := deadline - time.monotonic()) > 0:
        if give_up is not None:
            if give_up():
                break
            left = min(left, POLL_INTERVAL)
        wait_until_ready(line.fileno(), left)
        received = line.receive()
        found = wanted(*received) if received else None
        if found is not None:
            return found
    return None


def send(line: Line | socket.socket, data: bytes) -> None:
    """Send one datagram on the socket ``line``. Wait while the system has no space for it. Raises OSError."""
    while True:
        try:
            line.send(data)
            return
        except BlockingIOError:
            wait_until_ready(line.fileno(), POLL_INTERVAL, to_write=True)


def next_datagram(opened: socket.socket, until: float) -> bytes | None:
    """Return the next datagram that a socket receives; None after the time ``until``, as ``time.monotonic`` counts."""
    while (left := until - time.monotonic()) > 0:
        opened.settimeout(left)
        with suppress(TimeoutError, ConnectionRefusedError):
            return opened.recv(LARGEST_DATAGRAM)
    return None


def cluster_id_in(data: bytes) -> str | None:
    """Return the cluster ID of a Syn, or None if ``data`` is anything else."""
    message = try_decode(data)
    return message.cluster_id if isinstance(message, Syn) else None
