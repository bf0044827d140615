# SPDX-License-Identifier: GPL-2.0-or-later
# Generated from wire/layers.py by `python -m tools.regenerate`. Do not edit: change the layers, or tools/codec.
"""Reads and writes records quickly. Invalid bytes raise one of PARSE_ERRORS, and errors.py then says why."""

from collections.abc import Callable
from itertools import repeat
from struct import Struct
from typing import Any

from scapy_chitchat.records import classes
from scapy_chitchat.records.addresses import SOCKET_ADDRESSES, address_on_wire
from scapy_chitchat.records.parts import Decoded, MessageParts, Stream, WireValue, list_bytes
from scapy_chitchat.wire import protocol as enums
from scapy_chitchat.wire.encoding.codec_helpers import PARSE_ERRORS, SOCKET_SIZES, StuckError, read_blocks, unpackers
from scapy_chitchat.wire.encoding.headers import HEADER_SIZE, HEADERS, VERSION_AT
from scapy_chitchat.wire.encoding.stream import stream_bytes

_TYPES = {header: kind.name for header, kind in HEADERS.items()}
_HEADERS = {(kind.name, header[VERSION_AT]): header for header, kind in HEADERS.items()}
_read_H = Struct("<H").unpack_from
_read_xH = Struct("<xH").unpack_from
_read_xQ = Struct("<xQ").unpack_from
_read_s = unpackers("")
_read_sH = unpackers("H")
_read_sQB = unpackers("QB")
_read_sQQ = unpackers("QQ")
_read_sQQQ = unpackers("QQQ")
_write_BH = Struct("<BH").pack
_write_BQ = Struct("<BQ").pack
_write_H = Struct("<H").pack
_write_Q = Struct("<Q").pack
_write_QB = Struct("<QB").pack
_write_QQ = Struct("<QQ").pack
_write_QQQ = Struct("<QQQ").pack
_DeletionStatus_names = {each.value: each.name for each in enums.DeletionStatus}
_DeletionStatus_numbers = {each.name: each.value for each in enums.DeletionStatus}


def read_digest(
    data: bytes, pos: int, count: int | None, protocol: int, most: int = enums.MAX_ITEMS
) -> tuple[list[Any], int]:
    """Return ``count`` items of a digest (None: all in ``data``), and the offset after them.

    Raises StuckError at an item that no node writes, or if there are more than ``most``.
    """
    items: list[Any] = []
    at, end = pos, len(data)
    try:
        for _ in repeat(None, most if count is None else min(count, most)):
            at = pos
            if pos >= end:
                break
            (node_id_len,) = _read_H(data, pos)
            pos += 2
            node_id, generation_id, ip_version = _read_sQB[node_id_len](data, pos)
            pos += node_id_len + 9
            size = SOCKET_SIZES[ip_version]
            gossip_advertise_addr, heartbeat, last_gc_version, max_version = _read_sQQQ[size](data, pos)
            pos += size + 24
            items.append(
                classes.NodeDigest(
                    node_id.decode(),
                    generation_id,
                    SOCKET_ADDRESSES[gossip_advertise_addr],
                    heartbeat,
                    last_gc_version,
                    max_version,
                )
            )
        at = pos
        if len(items) != count if count is not None else pos < end:
            raise ValueError
    except PARSE_ERRORS:
        raise StuckError(items, at) from None
    return items, pos


def read_delta(
    data: bytes, pos: int, count: int | None, protocol: int, most: int = enums.MAX_ITEMS
) -> tuple[list[Any], int]:
    """Return ``count`` items of a delta (None: all in ``data``), and the offset after them.

    Raises StuckError at an item that no node writes, or if there are more than ``most``.
    """
    items: list[Any] = []
    at, end = pos, len(data)
    section_node_id = None
    section_generation_id = None
    try:
        for _ in repeat(None, most if count is None else min(count, most)):
            at = pos
            if pos >= end:
                break
            tag = data[pos]
            if tag == 1:  # KeyValueOp
                (key_len,) = _read_xH(data, pos)
                pos += 3
                key, value_len = _read_sH[key_len](data, pos)
                pos += key_len + 2
                value, version, status = _read_sQB[value_len](data, pos)
                pos += value_len + 9
                items.append(
                    classes.KeyValueOp(
                        key.decode(),
                        value.decode(),
                        version,
                        _DeletionStatus_names[status],
                        section_node_id,
                        section_generation_id,
                    )
                )
            elif tag == 2:  # SetMaxVersionOp
                (max_version,) = _read_xQ(data, pos)
                pos += 9
                items.append(classes.SetMaxVersionOp(max_version, section_node_id, section_generation_id))
            elif tag == 0:  # NodeOp
                (node_id_len,) = _read_xH(data, pos)
                pos += 3
                node_id, generation_id, ip_version = _read_sQB[node_id_len](data, pos)
                pos += node_id_len + 9
                size = SOCKET_SIZES[ip_version]
                gossip_advertise_addr, last_gc_version, from_version_excluded = _read_sQQ[size](data, pos)
                pos += size + 16
                items.append(
                    classes.NodeOp(
                        node_id.decode(),
                        generation_id,
                        SOCKET_ADDRESSES[gossip_advertise_addr],
                        last_gc_version,
                        from_version_excluded,
                    )
                )
                section_node_id = items[-1].node_id
                section_generation_id = items[-1].generation_id
            else:
                raise ValueError
        at = pos
        if len(items) != count if count is not None else pos < end:
            raise ValueError
    except PARSE_ERRORS:
        raise StuckError(items, at) from None
    return items, pos


def read_record(
    data: bytes,
    limit: int,
    read_digest: Callable[[bytes, int, int | None, int], tuple[tuple[classes.NodeDigest, ...], int]],
    read_delta: Callable[[bytes, int], tuple[classes.DeltaItem, ...]],
) -> Decoded:
    """Return the record of a message.

    ``limit``: the most decompressed bytes of a stream.
    """
    kind, protocol, pos = _TYPES[data[:HEADER_SIZE]], data[VERSION_AT], HEADER_SIZE
    streams: tuple[Stream, ...] = ()
    if kind == "Syn":
        if protocol == 0:
            (digest_count,) = _read_H(data, pos)
            pos += 2
            digest, pos = read_digest(data, pos, digest_count, protocol)
        else:
            held, end = read_blocks(data, pos, limit)
            digest, _ = read_digest(held, 0, None, protocol)
            streams += (("digest", held, pos, end),)
            pos = end
        (cluster_id_len,) = _read_H(data, pos)
        pos += 2
        (cluster_id,) = _read_s[cluster_id_len](data, pos)
        pos += cluster_id_len
        return Decoded(classes.Syn(protocol, "Syn", cluster_id.decode(), digest), pos, streams)
    if kind == "SynAck":
        if protocol == 0:
            (digest_count,) = _read_H(data, pos)
            pos += 2
            digest, pos = read_digest(data, pos, digest_count, protocol)
        else:
            held, end = read_blocks(data, pos, limit)
            digest, _ = read_digest(held, 0, None, protocol)
            streams += (("digest", held, pos, end),)
            pos = end
        held, end = read_blocks(data, pos, limit)
        delta = read_delta(held, protocol)
        streams += (("delta", held, pos, end),)
        pos = end
        return Decoded(classes.SynAck(protocol, "SynAck", digest, delta), pos, streams)
    if kind == "Ack":
        held, end = read_blocks(data, pos, limit)
        delta = read_delta(held, protocol)
        streams += (("delta", held, pos, end),)
        pos = end
        return Decoded(classes.Ack(protocol, "Ack", delta), pos, streams)
    if kind == "BadCluster":
        return Decoded(classes.BadCluster(protocol, "BadCluster"), pos, streams)
    raise ValueError(kind)


def read_message[AnyDigest, AnyDelta](
    data: bytes,
    limit: int,
    read_digest: Callable[[bytes, int, int | None, int], tuple[AnyDigest, int]],
    read_delta: Callable[[bytes, int], AnyDelta],
) -> MessageParts[AnyDigest, AnyDelta]:
    """Return the parts of a message, with digest and delta as the two readers return them.

    ``limit``: the most decompressed bytes of a stream.
    """
    kind, protocol, pos = _TYPES[data[:HEADER_SIZE]], data[VERSION_AT], HEADER_SIZE
    streams: tuple[Stream, ...] = ()
    if kind == "Syn":
        if protocol == 0:
            (digest_count,) = _read_H(data, pos)
            pos += 2
            digest, pos = read_digest(data, pos, digest_count, protocol)
        else:
            held, end = read_blocks(data, pos, limit)
            digest, _ = read_digest(held, 0, None, protocol)
            streams += (("digest", held, pos, end),)
            pos = end
        (cluster_id_len,) = _read_H(data, pos)
        pos += 2
        (cluster_id,) = _read_s[cluster_id_len](data, pos)
        pos += cluster_id_len
        return MessageParts(protocol, kind, cluster_id.decode(), digest, (), pos, streams)
    if kind == "SynAck":
        if protocol == 0:
            (digest_count,) = _read_H(data, pos)
            pos += 2
            digest, pos = read_digest(data, pos, digest_count, protocol)
        else:
            held, end = read_blocks(data, pos, limit)
            digest, _ = read_digest(held, 0, None, protocol)
            streams += (("digest", held, pos, end),)
            pos = end
        held, end = read_blocks(data, pos, limit)
        delta = read_delta(held, protocol)
        streams += (("delta", held, pos, end),)
        pos = end
        return MessageParts(protocol, kind, None, digest, delta, pos, streams)
    if kind == "Ack":
        held, end = read_blocks(data, pos, limit)
        delta = read_delta(held, protocol)
        streams += (("delta", held, pos, end),)
        pos = end
        return MessageParts(protocol, kind, None, None, delta, pos, streams)
    if kind == "BadCluster":
        return MessageParts(protocol, kind, None, None, (), pos, streams)
    raise ValueError(kind)


def cut_delta(data: bytes, protocol: int) -> list[bytes]:
    """Return the bytes of each section of a delta, without a check of the values in them."""
    pieces: list[bytes] = []
    pos, start, end = 0, 0, len(data)
    if data and data[0] != enums.DeltaOpTag.Node:
        raise ValueError
    for _ in repeat(None, enums.MAX_ITEMS):
        if pos >= end:
            break
        tag = data[pos]
        if tag == 1:  # KeyValueOp
            pos += 3 + (data[pos + 1] | data[pos + 2] << 8)
            pos += 11 + (data[pos] | data[pos + 1] << 8)
        elif tag == 2:  # SetMaxVersionOp
            pos += 9
        elif tag == 0:  # NodeOp
            if pos:
                pieces.append(data[start:pos])
                start = pos
            pos += 3 + (data[pos + 1] | data[pos + 2] << 8)
            pos += 25 + SOCKET_SIZES[data[pos + 8]]
        else:
            raise ValueError
    if pos != end:
        raise ValueError
    return [*pieces, data[start:]] if data else pieces


def write_node_digest(item: classes.NodeDigest, protocol: int) -> bytes:
    """Return the bytes of a NodeDigest."""
    raw_node_id = item.node_id.encode()
    return b"".join(
        (
            _write_H(len(raw_node_id)),
            raw_node_id,
            _write_Q(item.generation_id),
            address_on_wire(item.gossip_advertise_addr),
            _write_QQQ(item.heartbeat, item.last_gc_version, item.max_version),
        )
    )


def write_node_op(item: classes.NodeOp, protocol: int) -> bytes:
    """Return the bytes of a NodeOp."""
    raw_node_id = item.node_id.encode()
    return b"".join(
        (
            _write_BH(0, len(raw_node_id)),
            raw_node_id,
            _write_Q(item.generation_id),
            address_on_wire(item.gossip_advertise_addr),
            _write_QQ(item.last_gc_version, item.from_version_excluded),
        )
    )


def write_key_value_op(item: classes.KeyValueOp, protocol: int) -> bytes:
    """Return the bytes of a KeyValueOp."""
    raw_key = item.key.encode()
    raw_value = item.value.encode()
    return b"".join(
        (
            _write_BH(1, len(raw_key)),
            raw_key,
            _write_H(len(raw_value)),
            raw_value,
            _write_QB(item.version, _DeletionStatus_numbers[item.status]),
        )
    )


def write_set_max_version_op(item: classes.SetMaxVersionOp, protocol: int) -> bytes:
    """Return the bytes of a SetMaxVersionOp."""
    return _write_BQ(2, item.max_version)


def write_message(item: Any) -> bytes:
    """Return the bytes of a message."""
    kind, protocol = type(item).__name__, item.version
    header = _HEADERS[item.type, protocol]
    if kind == "Syn":
        if protocol == 0:
            raw_cluster_id = item.cluster_id.encode()
            return b"".join(
                (
                    header,
                    _write_H(len(item.digest)),
                    list_bytes(item.digest, WRITERS["digest"], protocol),
                    _write_H(len(raw_cluster_id)),
                    raw_cluster_id,
                )
            )
        else:
            raw_cluster_id = item.cluster_id.encode()
            return b"".join(
                (
                    header,
                    stream_bytes(list_bytes(item.digest, WRITERS["digest"], protocol)),
                    _write_H(len(raw_cluster_id)),
                    raw_cluster_id,
                )
            )
    if kind == "SynAck":
        if protocol == 0:
            return b"".join(
                (
                    header,
                    _write_H(len(item.digest)),
                    list_bytes(item.digest, WRITERS["digest"], protocol),
                    stream_bytes(list_bytes(item.delta, WRITERS["delta"], protocol)),
                )
            )
        else:
            return b"".join(
                (
                    header,
                    stream_bytes(list_bytes(item.digest, WRITERS["digest"], protocol)),
                    stream_bytes(list_bytes(item.delta, WRITERS["delta"], protocol)),
                )
            )
    if kind == "Ack":
        return b"".join((header, stream_bytes(list_bytes(item.delta, WRITERS["delta"], protocol))))
    if kind == "BadCluster":
        return header
    raise TypeError(kind)


READERS: dict[str, Callable[[bytes, int, int | None, int], tuple[list[Any], int]]] = {
    "digest": read_digest,
    "delta": read_delta,
}
"""The reader of each list, by its name."""

WRITERS: dict[str, dict[type, Callable[[Any, int], bytes]]] = {
    "digest": {classes.NodeDigest: write_node_digest},
    "delta": {
        classes.NodeOp: write_node_op,
        classes.KeyValueOp: write_key_value_op,
        classes.SetMaxVersionOp: write_set_max_version_op,
    },
}
"""For each list, the writer of each record that it may have."""

_LAYOUTS: dict[tuple[str, tuple[int, ...]], tuple[WireValue, ...]] = {
    ("Syn", (0,)): (
        WireValue("digest", "counted", 2),
        WireValue("cluster_id", "text", 2),
    ),
    ("Syn", (1,)): (
        WireValue("digest", "stream", 0),
        WireValue("cluster_id", "text", 2),
    ),
    ("SynAck", (0,)): (
        WireValue("digest", "counted", 2),
        WireValue("delta", "stream", 0),
    ),
    ("SynAck", (1,)): (
        WireValue("digest", "stream", 0),
        WireValue("delta", "stream", 0),
    ),
    ("Ack", (0, 1)): (WireValue("delta", "stream", 0),),
    ("BadCluster", (0, 1)): (),
    ("NodeDigest", (0, 1)): (
        WireValue("node_id", "text", 2),
        WireValue("generation_id", "number", 8),
        WireValue("gossip_advertise_addr", "address", 1),
        WireValue("heartbeat", "number", 8),
        WireValue("last_gc_version", "number", 8),
        WireValue("max_version", "number", 8),
    ),
    ("NodeOp", (0, 1)): (
        WireValue("tag", "tag", 1, enums.DeltaOpTag, "bad-tag"),
        WireValue("node_id", "text", 2),
        WireValue("generation_id", "number", 8),
        WireValue("gossip_advertise_addr", "address", 1),
        WireValue("last_gc_version", "number", 8),
        WireValue("from_version_excluded", "number", 8),
    ),
    ("KeyValueOp", (0, 1)): (
        WireValue("tag", "tag", 1, enums.DeltaOpTag, "bad-tag"),
        WireValue("key", "text", 2),
        WireValue("value", "text", 2),
        WireValue("version", "number", 8),
        WireValue("status", "choice", 1, enums.DeletionStatus, "bad-status"),
    ),
    ("SetMaxVersionOp", (0, 1)): (
        WireValue("tag", "tag", 1, enums.DeltaOpTag, "bad-tag"),
        WireValue("max_version", "number", 8),
    ),
}
VALUES = {(name, protocol): values for (name, protocols), values in _LAYOUTS.items() for protocol in protocols}
"""The values on the wire, by the name of a record and the protocol version."""
