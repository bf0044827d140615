# SPDX-License-Identifier: GPL-2.0-or-later
"""Messages as plain records, and back.

``decode`` accepts what a chitchat 0.13 node accepts, within the limits of protocol.py. It knows only what nodes send.
If it fails, errors.py reads the message again and finds the wrong byte and the reason.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any, Generic, NamedTuple, SupportsBytes, TypeAlias, TypeVar, cast, get_args

import msgspec

from scapy_chitchat.records.addresses import SOCKET_ADDRESSES, split_socket_address
from scapy_chitchat.records.base import JsonObject, as_in_json
from scapy_chitchat.records.classes import (
    Ack,
    BadCluster,
    DeltaItem,
    KeyValueOp,
    Message,
    NodeDigest,
    NodeOp,
    OtherMessage,
    SetMaxVersionOp,
    Syn,
    SynAck,
)
from scapy_chitchat.records.columns import DIGESTS
from scapy_chitchat.wire import items
from scapy_chitchat.wire.headers import HEADER_SIZE, HEADERS
from scapy_chitchat.wire.protocol import STREAM_LIMIT, DeletionStatus, DeltaOpTag
from scapy_chitchat.wire.stream import stream_bytes


class DecodeError(ValueError):
    """The error for a message that a node refuses: a finding code, a place and a reason.

    ``offset`` counts the bytes of the message or, if ``stream`` names a field, the decompressed bytes of that field.
    """

    def __init__(self, code: str, offset: int, reason: str, stream: str | None = None) -> None:
        super().__init__(code, offset, reason, stream)
        self.code = code
        self.offset = offset
        self.reason = reason
        self.stream = stream
        self._read: dict[str, object] = {}

    @classmethod
    def of(cls, trouble: Any, read: dict[str, object]) -> DecodeError:
        """Return a copy of the error ``trouble`` that also has ``read``, the values before the error."""
        error = cls(trouble.code, trouble.offset, trouble.reason, trouble.stream)
        error._read = read
        return error

    def __str__(self) -> str:
        where = f" of the decompressed {self.stream}" if self.stream else ""
        return f"{self.code} at byte {self.offset}{where}: {self.reason}"

    @property
    def partial(self) -> JsonObject:
        """The values before the error, with the keys of the message's JSON."""
        return as_in_json(self._read)


# --- reading ---

Stream: TypeAlias = tuple[str, bytes, int, int]
"""A compressed stream: the name of the list in it, the bytes of that list, and where its blocks begin and end."""

_TYPES = {header: kind.name for header, kind in HEADERS.items()}
_UNUSABLE = (*items.ODD, TypeError, AttributeError)
"""The errors for data that no node would send, whether it is read or written."""

_Digest = TypeVar("_Digest")
_Delta = TypeVar("_Delta")


class MessageParts(msgspec.Struct, Generic[_Digest, _Delta], frozen=True, gc=False):
    """The result of ``read_message``. Digest and delta have the form that the caller's functions gave them."""

    version: int
    type: str
    cluster_id: str | None
    digest: _Digest | None
    delta: _Delta | tuple[()]
    end: int
    """The offset after the last byte of the message."""
    streams: tuple[Stream, ...]


def read_message(
    data: bytes,
    limit: int,
    read_digest: Callable[[bytes, int, int | None], tuple[_Digest, int]],
    read_delta: Callable[[bytes], _Delta],
) -> MessageParts[_Digest, _Delta]:
    """Return the parts of the message in ``data``.

    ``limit``: the most decompressed bytes of a stream. ``read_digest``: gets bytes, an offset and the number of entries
    (None: all), and returns a digest and the offset after it. ``read_delta``: makes a delta from its bytes. Raises
    struct.error, ValueError or LookupError for bytes that no node writes.
    """
    kind = _TYPES[data[:HEADER_SIZE]]
    version = data[2]
    pos = HEADER_SIZE
    cluster_id = digest = None
    delta: _Delta | tuple[()] = ()
    streams: tuple[Stream, ...] = ()
    if kind == "Syn" or kind == "SynAck":
        if version:
            held, end = items.read_blocks(data, pos, limit)
            digest, _ = read_digest(held, 0, None)
            streams = (("digest", held, pos, end),)
            pos = end
        else:
            digest, pos = read_digest(data, pos + 2, items.u16(data, pos)[0])
    if kind == "SynAck" or kind == "Ack":
        held, end = items.read_blocks(data, pos, limit)
        delta = read_delta(held)
        streams += (("delta", held, pos, end),)
        pos = end
    elif kind == "Syn":
        cluster_id, pos = items.read_text(data, pos)
    elif kind != "BadCluster":  # a type that has no record yet
        pos = len(data)
    return MessageParts(version, kind, cluster_id, digest, delta, pos, streams)


def _read_digest(data: bytes, pos: int, count: int | None) -> tuple[tuple[NodeDigest, ...], int]:
    (layout, values), end = DIGESTS(data, pos, count)
    return tuple(map(NodeDigest, *layout.columns, values[1::4], values[2::4], values[3::4])), end


OPERATIONS: tuple[Any, ...] = get_args(DeltaItem)
"""The records of operations, in the order of their tags."""
STATUSES = tuple(status.name for status in DeletionStatus)
"""The names of the statuses, by their numbers."""

SHORT = 4096
"""Up to this size in bytes, deltas are remembered: most are changes on their way through the cluster."""


def operations(delta: bytes) -> tuple[DeltaItem, ...]:
    """Return the operations in the bytes of a delta, or of a section of it. Raises ValueError if a node refuses one."""
    return _recent_operations[delta] if len(delta) <= SHORT else _read_operations(delta)


def _read_operations(delta: bytes) -> tuple[DeltaItem, ...]:
    found, _ = items.read_delta(delta, 0, OPERATIONS, SOCKET_ADDRESSES, STATUSES)
    if wrong := out_of_sequence(found):
        raise ValueError(wrong[2])
    return tuple(found)


_recent_operations = items.BoundedCache(_read_operations, most=256)


def out_of_sequence(delta: Sequence[DeltaItem]) -> tuple[int, str, str] | None:
    """Return index, finding code and reason of the first operation that a node refuses due to earlier ones, or None.

    A delta must begin with a Node operation, and have one section for each node. The versions in a section must rise.
    """
    known: set[tuple[str, int, str]] = set()
    highest = None
    for index, op in enumerate(delta):
        if type(op) is NodeOp:
            node = (op.node_id, op.generation_id, op.gossip_advertise_addr)
            if node in known:
                return index, "duplicate-node", f"a second section of node {op.node_id!r}"
            known.add(node)
            highest = 0
        elif highest is None:
            return index, "no-node", "there is no Node operation before this one"
        elif type(op) is SetMaxVersionOp:
            highest = op.max_version
        elif type(op) is KeyValueOp:
            if op.version <= highest:
                reason = f"version {op.version} of key {op.key!r} is not above {highest}, the highest of its section"
                return index, "version-order", reason
            highest = op.version
    return None


class Decoded(NamedTuple):
    """A message, the offset after its last byte, and its compressed streams."""

    message: Message
    end: int
    streams: tuple[Stream, ...]


def message_layer(pkt: Any) -> Any:
    """Return the layer at which the message begins, given any layer of a Scapy packet. Other objects are unchanged."""
    if not hasattr(pkt, "getlayer"):
        return pkt
    if getattr(pkt.underlayer, "name", "") == "Chitchat":
        return pkt.underlayer
    udp = pkt.getlayer("UDP")
    return pkt.getlayer("Chitchat") or (pkt if udp is None else udp.payload)


def message_bytes(layer: Any) -> bytes:
    """Return the bytes of a Scapy layer without the padding of its Ethernet frame, or those of any other object."""
    return bytes(layer.do_build() if hasattr(layer, "do_build") else layer)


def decode_whole(data: Any, limit: int = STREAM_LIMIT) -> Decoded:
    """Return the same as ``decode``, and also the offset after the message and its compressed streams."""
    try:
        parts = read_message(data, limit, _read_digest, operations)
    except _UNUSABLE:
        from scapy_chitchat.records.errors import why_refused

        if not isinstance(data, bytes):
            return decode_whole(message_bytes(message_layer(data)), limit)
        raise why_refused(data, limit) from None
    message: Message
    if parts.type == "Syn":
        message = Syn(parts.version, "Syn", parts.cluster_id or "", parts.digest or ())
    elif parts.type == "SynAck":
        message = SynAck(parts.version, "SynAck", parts.digest or (), parts.delta)
    elif parts.type == "Ack":
        message = Ack(parts.version, "Ack", parts.delta)
    elif parts.type == "BadCluster":
        message = BadCluster(parts.version)
    else:
        message = cast(Message, OtherMessage(parts.version, parts.type))
    return Decoded(message, parts.end, parts.streams)


def decode(data: bytes | SupportsBytes, *, limit: int = STREAM_LIMIT) -> Message:
    """Return the message in a datagram, as a node of chitchat 0.13 reads it. Bytes after the message are ignored.

    ``data``: the bytes of the datagram, or a Scapy packet with the message.
    Raises DecodeError if a node refuses the message. Only the code ``stream-limit`` has another reason: the digest or
    delta has more than ``limit`` decompressed bytes or 250,000 items. Nodes have no such limits.
    """
    return decode_whole(data, limit).message


# --- writing ---

_HEADERS = {(kind.name, header[2]): header for header, kind in HEADERS.items()}


@lru_cache(maxsize=4096, typed=True)
def _identity_bytes(node_id: str, generation_id: int, address: str) -> bytes:
    return items.identity_bytes(node_id.encode(), generation_id, *split_socket_address(address))


def _entry_bytes(entry: NodeDigest) -> bytes:
    identity = _identity_bytes(entry.node_id, entry.generation_id, entry.gossip_advertise_addr)
    return identity + items.three_u64_bytes(entry.heartbeat, entry.last_gc_version, entry.max_version)


def _operation_bytes(op: DeltaItem) -> bytes:
    if type(op) is KeyValueOp:
        return items.key_value_bytes(op.key.encode(), op.value.encode(), op.version, DeletionStatus[op.status])
    if type(op) is NodeOp:
        identity = _identity_bytes(op.node_id, op.generation_id, op.gossip_advertise_addr)
        return b"%c" % DeltaOpTag.Node + identity + items.two_u64_bytes(op.last_gc_version, op.from_version_excluded)
    return items.max_version_bytes(op.max_version)


def _joined(write: Callable[[Any], bytes], found: Sequence[Any]) -> bytes:
    try:
        return b"".join(map(write, found))
    except AttributeError:  # some may be Scapy packets
        return b"".join(item.item_bytes() if hasattr(item, "item_bytes") else write(item) for item in found)


def item_bytes(item: Any) -> bytes:
    """Return the bytes of an item of a digest or a delta. Raises ValueError for a value that cannot be encoded."""
    try:
        return _entry_bytes(item) if type(item) is NodeDigest else _operation_bytes(item)
    except _UNUSABLE as error:
        from scapy_chitchat.records.errors import why_unwritable

        raise ValueError(why_unwritable(item) or str(error)) from None


def encode(message: Message) -> bytes:
    """Return the bytes of a message as a node would send them. Raises ValueError for a value that cannot be encoded."""
    try:
        parts = [_HEADERS[message.type, message.version]]
        if isinstance(message, (Syn, SynAck)):
            digest = _joined(_entry_bytes, message.digest)
            parts += [stream_bytes(digest)] if message.version else [items.u16_bytes(len(message.digest)), digest]
        if isinstance(message, (SynAck, Ack)):
            parts.append(stream_bytes(_joined(_operation_bytes, message.delta)))
        if isinstance(message, Syn):
            cluster_id = message.cluster_id.encode()
            parts += [items.u16_bytes(len(cluster_id)), cluster_id]
        return b"".join(parts)
    except _UNUSABLE as error:
        from scapy_chitchat.records.errors import why_unencodable

        raise ValueError(why_unencodable(message) or str(error)) from None
