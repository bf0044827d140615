# SPDX-License-Identifier: GPL-2.0-or-later
"""Find out why a message cannot be read or written: the first wrong byte or value, and the reason.

codec.py stops at anything that no node would send. Then this module reads the message again: lists quickly up to the
item that is odd, and this item field by field.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Any, get_args

from msgspec import structs

from scapy_chitchat.net.addresses import ADDRESS_SIZES
from scapy_chitchat.records.addresses import SOCKET_ADDRESSES, split_socket_address
from scapy_chitchat.records.classes import Message, NodeDigest
from scapy_chitchat.records.codec import OPERATIONS, STATUSES, DecodeError, item_bytes, out_of_sequence
from scapy_chitchat.wire.items import StuckError, read_blocks, read_delta, read_digest
from scapy_chitchat.wire.protocol import (
    MAGIC,
    MAX_U64,
    MOST_ITEMS,
    BlockType,
    DeletionStatus,
    DeltaOpTag,
    MessageType,
    ProtocolVersion,
)
from scapy_chitchat.wire.stream import UnpackerMissing, UnpackError, decompress_block


class Fields:
    """Reads the fields in ``data`` one by one. Raises DecodeError for what a node refuses.

    ``stream``: ``digest`` or ``delta`` if ``data`` is one of these, decompressed; None if ``data`` is a message.
    """

    def __init__(self, data: bytes, pos: int = 0, stream: str | None = None) -> None:
        self.data = data
        self.pos = pos
        self.stream = stream

    def refusal(self, code: str, reason: str, at: int | None = None) -> DecodeError:
        """Return a DecodeError for the byte at offset ``at``, by default for the next byte to read."""
        return DecodeError(code, self.pos if at is None else at, reason, self.stream)

    def take(self, name: str, size: int, short: str = "field-short") -> bytes:
        """Read the ``size`` bytes of the field ``name``. ``short``: the finding code if bytes are missing."""
        left = len(self.data) - self.pos
        if size > left:
            raise self.refusal(short, f"{name} needs {size:,} bytes, {left:,} are left")
        self.pos += size
        return self.data[self.pos - size : self.pos]

    def number(self, name: str, size: int = 8, short: str = "field-short") -> int:
        """Read the field ``name``, an integer of ``size`` bytes. ``short``: the finding code if bytes are missing."""
        return int.from_bytes(self.take(name, size, short), "little")

    def one_of(self, known: type[IntEnum], name: str, unknown: str, short: str = "field-short") -> int:
        """Read the byte ``name``. Finding codes: ``unknown`` if it is not in ``known``, ``short`` if it is missing."""
        value = self.number(name, 1, short)
        if value not in known.__members__.values():
            named = ", ".join(f"{member:d} ({member.name})" for member in known)
            raise self.refusal(unknown, f"{name} is {value}; a node knows {named}", self.pos - 1)
        return value

    def text(self, name: str) -> str:
        """Read the string ``name``, and its length before it."""
        size = self.number(f"{name}_len", 2)
        data = self.take(name, size, "string-short")
        try:
            return data.decode()
        except UnicodeDecodeError as error:
            at = self.pos - size + error.start
            raise self.refusal("bad-utf8", f"{name} is no UTF-8: {error.reason}", at) from None


# --- the format, field by field ---


def _read_identity(fields: Fields) -> None:
    fields.text("node_id")
    fields.number("generation_id")
    version = fields.number("ip_version", 1)
    if version not in ADDRESS_SIZES:
        raise fields.refusal("bad-ip-version", f"ip_version is {version}, not 4 or 6", fields.pos - 1)
    fields.take("ip", ADDRESS_SIZES[version])
    fields.number("port", 2)


def _read_entry(fields: Fields) -> None:
    _read_identity(fields)
    fields.number("heartbeat")
    fields.number("last_gc_version")
    fields.number("max_version")


def _read_operation(fields: Fields) -> None:
    tag = fields.one_of(DeltaOpTag, "tag", "bad-tag")
    if tag == DeltaOpTag.Node:
        _read_identity(fields)
        fields.number("last_gc_version")
        fields.number("from_version_excluded")
    elif tag == DeltaOpTag.KeyValue:
        fields.text("key")
        fields.text("value")
        fields.number("version")
        fields.one_of(DeletionStatus, "status", "bad-status")
    elif tag == DeltaOpTag.SetMaxVersion:
        fields.number("max_version")
    else:
        raise fields.refusal("bad-tag", f"operations with tag {tag} have no record yet", fields.pos - 1)


def _read_block(fields: Fields, name: str) -> None:
    start = fields.pos
    kind = fields.one_of(BlockType, "type", "bad-block-type")
    if kind != BlockType.NoMoreBlocks:
        data = fields.take("data", fields.number("len", 2), "block-short")
        if kind == BlockType.Compressed:
            try:
                decompress_block(data)
            except UnpackError as error:
                code = "stream-limit" if isinstance(error, UnpackerMissing) else "bad-zstd"
                raise fields.refusal(code, f"{name}: {error}", start) from None


# --- why a message cannot be read ---


def why_refused(data: bytes, limit: int) -> DecodeError:
    """Return the first error in a message that a node refuses, with the values before it. ``limit``: see ``decode``."""
    read: dict[str, Any] = {}
    try:
        _read_message(Fields(data), limit, read)
    except DecodeError as error:
        return DecodeError.of(error, read)  # without a traceback, which would keep what was decompressed
    raise AssertionError("codec.py does not read a message in which nothing is wrong")


def _read_message(fields: Fields, limit: int, read: dict[str, Any]) -> None:
    """Read a message into the dict ``read``. Raises DecodeError at the first error. ``limit``: see ``decode``."""
    size = len(fields.data)
    if size < 3:
        raise fields.refusal("too-short", f"{size} bytes, a header has at least 3")
    magic = fields.number("magic", 2)
    if magic != MAGIC:
        raise fields.refusal("bad-magic", f"magic is {magic}, not {MAGIC}", 0)
    version = fields.one_of(ProtocolVersion, "version", "bad-version")
    kind = MessageType(fields.one_of(MessageType, "type", "bad-type", "bad-type"))
    read.update(version=version, type=kind.name)
    if kind in (MessageType.Syn, MessageType.SynAck):
        if version:
            _read_stream(fields, "digest", limit, read)
        else:
            _read_list(fields, "digest", fields.number("digest_count", 2), read)
    if kind in (MessageType.SynAck, MessageType.Ack):
        _read_stream(fields, "delta", limit, read)
    if kind == MessageType.Syn:
        read["cluster_id"] = fields.text("cluster_id")
    if wrong := out_of_sequence(read.get("delta", ())):
        index, code, reason = wrong
        raise DecodeError(code, sum(len(item_bytes(op)) for op in read["delta"][:index]), reason, "delta")


def _read_stream(fields: Fields, name: str, limit: int, read: dict[str, Any]) -> None:
    """Read the compressed digest or delta ``name`` into the dict ``read``. ``limit``: the most decompressed bytes."""
    try:
        held, fields.pos = read_blocks(fields.data, fields.pos, limit)
    except StuckError as stuck:
        start = fields.pos = stuck.pos
        _read_block(fields, name)
        reason = f"{name} holds more than {limit:,} bytes, the rest is left"
        raise fields.refusal("stream-limit", reason, start) from None
    _read_list(Fields(held, 0, name), name, None, read)


def _read_list(fields: Fields, name: str, count: int | None, read: dict[str, Any]) -> None:
    """Read ``count`` items of the digest or delta ``name`` into the dict ``read``, or all if ``count`` is None."""
    try:
        if name == "digest":
            read[name], fields.pos = read_digest(fields.data, fields.pos, count, NodeDigest, SOCKET_ADDRESSES)
        else:
            read[name], fields.pos = read_delta(fields.data, fields.pos, OPERATIONS, SOCKET_ADDRESSES, STATUSES)
        return
    except StuckError as stuck:
        read[name], fields.pos = stuck.items, stuck.pos
    if len(read[name]) < MOST_ITEMS:
        _read_entry(fields) if name == "digest" else _read_operation(fields)
    raise fields.refusal("stream-limit", f"{name} has more than {MOST_ITEMS:,} items")


# --- why a message cannot be written ---


def why_unencodable(message: Any) -> str:
    """Return why a message cannot be written, by its first wrong value; empty if it can be written."""
    if type(message) not in get_args(Message):
        return f"{message!r} is no message"
    if message.version not in list(ProtocolVersion):
        return f"version: there is no {message.version!r}"
    if why := _why_unfit("cluster_id", getattr(message, "cluster_id", "")):
        return f"cluster_id: {why}"
    for name, records in (("digest", (NodeDigest,)), ("delta", OPERATIONS)):
        items = getattr(message, name, ())
        if not isinstance(items, (tuple, list)):
            return f"{name}: {items!r} is no list"
        if name == "digest" and not message.version and len(items) > 65535:
            return f"digest: {len(items):,} entries, at most 65,535 in V0"
        for item in items:
            if why := why_unwritable(item) if type(item) in records else f"{name}: {item!r} does not belong there":
                return why
    return ""


def why_unwritable(item: Any) -> str:
    """Return why an item of a digest or delta cannot be written, by its first wrong value; empty if it can."""
    if type(item) not in (NodeDigest, *OPERATIONS):
        return f"{item!r} is no item of a digest or a delta"
    is_about_node = hasattr(item, "gossip_advertise_addr")
    for name, value in structs.asdict(item).items():
        is_written = is_about_node or name not in ("node_id", "generation_id")  # otherwise the section says them
        if is_written and (why := _why_unfit(name, value)):
            return f"{type(item).__name__}.{name}: {why}"
    return ""


def _why_unfit(name: str, value: object) -> str:
    """Return why a value does not fit the field ``name``; empty if it fits."""
    if name not in ("cluster_id", "node_id", "key", "value", "gossip_advertise_addr", "status"):
        if not isinstance(value, int):
            return f"{value!r} is no number"
        return "" if 0 <= value <= MAX_U64 else f"{value} does not fit 64 bits"
    if not isinstance(value, str):
        return f"{value!r} is no text"
    if name == "status":
        return "" if value in STATUSES else f"{value!r} is none of {', '.join(STATUSES)}"
    try:
        size = len(value.encode())
        if name == "gossip_advertise_addr":
            split_socket_address(value)
    except ValueError as error:
        return str(error)
    return "" if size <= 65535 else f"{size:,} bytes, at most 65,535"
