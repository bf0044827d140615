# SPDX-License-Identifier: GPL-2.0-or-later
"""Strategies with malformed messages: wrong lengths, odd compression, changed and missing bytes."""

import random
from collections.abc import Sequence
from functools import cache
from typing import Any

import zstandard
from scapy.packet import Packet, fuzz
from scapy.volatile import VolatileValue

from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES, LENGTHS, Draw
from scapy_chitchat.fuzz.strategies.messages import (
    draw_version,
    entry,
    key_values,
    ordinary_message,
    section,
    syn,
    syn_ack,
)
from scapy_chitchat.fuzz.strategies.registry import CaseMessages, strategy
from scapy_chitchat.records.base import Record
from scapy_chitchat.records.codec import DecodeError, decode, encode, item_bytes
from scapy_chitchat.records.places import length_fields, with_blocks
from scapy_chitchat.records.sections import delta_of, digest_of
from scapy_chitchat.wire import layers
from scapy_chitchat.wire.conditions import inner, removed_numbers, versioned_fields
from scapy_chitchat.wire.encoding.stream import block_bytes, stream_bytes
from scapy_chitchat.wire.errors import UnbuildableError
from scapy_chitchat.wire.fields import measured_by
from scapy_chitchat.wire.packet.wire_packet import WirePacket
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT, MAX_DATAGRAM, BlockType, ProtocolVersion


def _base(draw: Draw) -> bytes:
    """Return the message that a strategy changes: a captured message, or a random one as a node could send it."""
    captured = draw.context.captured
    return draw.pick(captured) if captured and draw.chance(80) else encode(ordinary_message(draw))


def _packet_bytes(pkt: Packet) -> CaseMessages:
    """Return the bytes of a packet as a case, or no case if it has invalid values or is too long."""
    try:
        return _if_it_fits(bytes(pkt))
    except UnbuildableError:
        return ()


def _if_it_fits(data: bytes) -> CaseMessages:
    """Return the message as a case, or no case if it is too long for a datagram."""
    return (data,) if len(data) <= MAX_DATAGRAM else ()


# --- by Scapy ---


@strategy(share=1)
def scapy_fuzz(draw: Draw, case_number: int) -> CaseMessages:
    """Send a valid header followed by random values from Scapy's own fuzz()."""
    before = random.getstate()
    random.seed(draw.bits(64))  # where Scapy's volatile values come from
    try:
        digest = [_random_item(layers.NodeDigest) for _ in range(draw.below(4))]
        changes = (layers.KeyValueOp, layers.KeyValueOp, layers.SetMaxVersionOp)
        ops = [_random_item(draw.pick(changes)) for _ in range(draw.below(4))]
        delta = [_random_item(layers.NodeOp), *ops]
        body = draw.pick((layers.ChitchatSyn, layers.ChitchatSynAck, layers.ChitchatAck))
        values: dict[str, Any] = {"digest": digest, "delta": delta, "cluster_id": draw.context.cluster_id}
        message = body(**{name: value for name, value in values.items() if name in body().fieldtype})
        return _packet_bytes(layers.Chitchat(version=draw_version(draw)) / message)
    finally:
        random.setstate(before)


_LOCAL_ADDRESS: dict[str, Any] = {"ip": "127.66.1.1", "port": 9}
"""The address of every random node. Messages that contain other machines' addresses wouldn't be sent."""


def _random_fields(layer: type[WirePacket]) -> dict[str, Any]:
    """Return Scapy's random values for the fields of an item that V0 and V1 have."""
    values = dict(fuzz(layer()).default_fields)
    for field in versioned_fields(layer):
        if field.name not in removed_numbers(layer):
            values.pop(field.name, None)
    return {name: _LOCAL_ADDRESS.get(name, value) for name, value in values.items() if isinstance(value, VolatileValue)}


_RANDOM_FIELDS: dict[type[WirePacket], dict[str, Any]] = {
    layer: _random_fields(layer)
    for layer in (layers.NodeDigest, layers.KeyValueOp, layers.SetMaxVersionOp, layers.NodeOp)
}
"""Scapy's random values for each item's fields. Creating them inside a case would consume random numbers."""


def _random_item(layer: type[WirePacket]) -> bytes:
    """Return the bytes of an item of the type ``layer``, with random values. This is faster than Scapy's fuzz()."""
    fields = _RANDOM_FIELDS[layer].items()
    values = {name: value._fix() if isinstance(value, VolatileValue) else value for name, value in fields}
    return layer(**values).item_bytes()


# --- wrong lengths ---


@strategy(share=3)
def lengths(draw: Draw, case_number: int) -> CaseMessages:
    """Put incorrect values in length and count fields."""
    data = _base(draw)
    # 78 % of all lengths in a message are in its items
    return _lie_in_item(draw, data) if draw.chance(78) else _lie_in_layer(draw, data)


def _wrong_length(draw: Draw, truth: int) -> int:
    return draw.pick((*LENGTHS, max(truth - 1, 0), min(truth + 1, 65535), draw.below(65536)))


def _lie_in_item(draw: Draw, data: bytes) -> CaseMessages:
    """Return the message ``data`` with a wrong length in one of its items, or no case if no item has a length."""
    try:
        message = decode(data)
    except DecodeError:
        return ()
    lists: dict[str, Sequence[Record]] = {"digest": digest_of(message), "delta": delta_of(message)}
    positions = [(name, index) for name, items in lists.items() for index in range(len(items))]
    if not positions:
        return ()
    name, index = draw.pick(positions)
    encoded = [item_bytes(item, message.version) for item in lists[name]]  # far faster than packets
    item = encoded[index]
    fields = length_fields(lists[name][index], item, message.version)
    if not fields:
        return ()
    start, size = draw.pick(fields)
    length = _wrong_length(draw, int.from_bytes(item[start : start + size], "little"))
    if length >= 256**size:  # it doesn't fit in the field
        return ()
    old_stream = b"".join(encoded)
    encoded[index] = item[:start] + length.to_bytes(size, "little") + item[start + size :]
    stream = b"".join(encoded)
    if name == "digest" and not message.version:  # the digest of V0 has no blocks
        return (data.replace(old_stream, stream, 1),)
    return _if_it_fits(with_blocks(message, name, stream_bytes(stream)))


def _lie_in_layer(draw: Draw, data: bytes) -> CaseMessages:
    """Return the message ``data`` with a wrong length of its cluster_id or of a block, or a wrong digest_count."""
    pkt = layers.Chitchat(data)
    parts = [pkt, pkt.payload] if pkt.payload else [pkt]
    for name in ("digest_blocks", "delta_blocks"):
        if name in pkt.payload.fieldtype:
            blocks = pkt.payload.getfieldval(name)
            if isinstance(blocks, list):
                parts += blocks
    fields = [(part, name) for part in parts for name in _length_field_names(part)]
    if not fields:
        return ()
    part, name = draw.pick(fields)
    part.setfieldval(name, _wrong_length(draw, part.getfieldval(name)))
    return _packet_bytes(pkt)


def _length_field_names(layer: Packet) -> list[str]:
    """Return the names of the length and count fields that have a value in this layer."""
    names = [field.name for field in layer.fields_desc if measured_by(inner(field))]
    return [name for name in names if isinstance(layer.getfieldval(name), int)]


@strategy(share=4)
def truncation(draw: Draw, case_number: int) -> CaseMessages:
    """Truncate messages at every possible byte."""
    whole = _base(draw.shared(case_number, CUTS))
    # In a long message, pick a random one of the positions that this case is responsible for.
    cut = case_number % CUTS + CUTS * draw.below(len(whole) // CUTS + 1)
    return (whole[: cut % (len(whole) + 1)],)


CUTS = 256
"""How many consecutive cases truncate the same message. That covers every byte, unless the message is longer."""


# --- blocks ---


@strategy(share=3)
def blocks(draw: Draw, case_number: int) -> CaseMessages:
    """Use unusual or corrupt compression: multiple frames, checksums, large windows, decompression bombs."""
    identity = draw.pick(FAKE_NODES)
    ops = section(identity, key_values(draw, 6))
    stream = b"".join(item_bytes(op, ProtocolVersion.V0) for op in ops)
    parts = _split(draw, stream) if draw.chance(60) else [_compressed_block(draw, stream)]
    if draw.chance(20):
        parts += _growing_blocks(draw)
    if draw.chance(25):
        wrong = block_bytes(draw.pick((0, 1, 2, 3, 255)), draw.data(draw.below(8)))
        parts.insert(draw.below(len(parts) + 1), wrong)
    if draw.chance(90):
        parts.append(block_bytes(BlockType.NoMoreBlocks))
    wire = b"".join(parts)
    if draw.chance(30):
        return _if_it_fits(with_blocks(syn(draw, (), 1), "digest", wire))
    known = entry(identity._replace(gossip_advertise_addr="127.66.1.1:9"), 0)
    return _if_it_fits(with_blocks(syn_ack([known], ()), "delta", wire))


def _split(draw: Draw, stream: bytes) -> list[bytes]:
    """Split ``stream``, the bytes of items, into blocks of any size. A block may end in the middle of an item."""
    parts = []
    for _ in range(draw.between(1, 8)):
        size = draw.pick((1, 2, 7, 40, 300, 20000))
        piece, stream = stream[:size], stream[size:]
        parts.append(_compressed_block(draw, piece) if draw.chance(50) else block_bytes(BlockType.Uncompressed, piece))
    return [*parts, block_bytes(BlockType.Uncompressed, stream)] if stream else parts


_SKIPPABLE = b"\x50\x2a\x4d\x18\x04\0\0\0skip"
"""A zstd skippable frame, which a decoder should ignore."""

_WIDE_WINDOW = b"\x28\xb5\x2f\xfd\0%c\x01\0\0"
"""An empty zstd frame. The placeholder is the byte that specifies its window size."""

_ODDITIES = (
    "checksum", "no content size", "other window", "two frames", "skippable frames", "corrupt", "truncated",
    "empty frame", "none",
)  # fmt: skip


def _compressed_block(draw: Draw, stream: bytes) -> bytes:
    """Compress ``stream`` into a block, usually a damaged one or one that no real node would produce."""
    oddity = draw.pick(_ODDITIES)
    window = draw.pick((10, 17, 21)) if oddity == "other window" else 0
    level = draw.pick((-5, 1, 3, 9))
    compress = _compressor(level, oddity == "checksum", oddity != "no content size", window).compress
    frames = compress(stream)
    split = draw.below(len(stream) + 1)
    if oddity == "two frames":
        frames = compress(stream[:split]) + compress(stream[split:])
    elif oddity == "skippable frames":
        frames = _SKIPPABLE + frames + _SKIPPABLE
    elif oddity == "corrupt":
        frames = _change_bytes(draw, frames)
    elif oddity == "truncated":
        frames = frames[: draw.below(len(frames) + 1)]
    elif oddity == "empty frame":
        frames = _WIDE_WINDOW % draw.below(256) + frames
    return block_bytes(BlockType.Compressed, frames)


@cache
def _compressor(level: int, checksum: bool, content_size: bool, window: int) -> zstandard.ZstdCompressor:
    parameters = zstandard.ZstdCompressionParameters.from_level(
        level, write_checksum=checksum, write_content_size=content_size, window_log=window
    )
    return zstandard.ZstdCompressor(compression_params=parameters)


def _growing_blocks(draw: Draw) -> list[bytes]:
    """Return a decompression bomb: small blocks that each expand to about the maximum size that a node allows."""
    valid_op = bytes(layers.SetMaxVersionOp(max_version=7))
    unit = draw.pick((b"\0" * 9, valid_op, bytes(layers.KeyValueOp(version=7)), b"\x02" * 9))
    count = draw.pick((1, 1, 2, 2, 3, 3, 8, 20))
    if draw.chance(3):
        count = 300
        if draw.below(8) == 0:  # rare, because a node needs more than a second for a datagram full of valid operations
            unit, count = valid_op, 60000
    expanded = unit * (MAX_BLOCK_OUTPUT // len(unit))
    if draw.below(2):  # sometimes one byte over the limit
        expanded = (expanded + unit)[: MAX_BLOCK_OUTPUT + 1]
    frame = _compressor(3, False, True, 0).compress(expanded)
    count = min(count, 60000 // (len(frame) + 3))  # a block's header takes 3 bytes
    return [block_bytes(BlockType.Compressed, frame)] * count


# --- bytes ---


@strategy(share=6)
def mutation(draw: Draw, case_number: int) -> CaseMessages:
    """Change bytes in a message, or in its decompressed contents."""
    data = _base(draw)
    if draw.chance(50):
        return _mutate_items(draw, data)
    for _ in range(draw.between(1, 3)):
        data = draw.pick((_change_bytes, _change_bytes, _overwrite_number, _insert_or_remove))(draw, data)
    return (data[:MAX_DATAGRAM],)


def _mutate_items(draw: Draw, data: bytes) -> CaseMessages:
    """Return the message ``data`` with some bytes of its items changed. They are compressed again, as a node does."""
    try:
        message = decode(data)
    except DecodeError:
        return (_change_bytes(draw, data),)
    lists = {"digest": digest_of(message) if message.version else (), "delta": delta_of(message)}
    choices = [(name, items) for name, items in lists.items() if items]
    if not choices:
        return (_change_bytes(draw, data),)
    name, items = draw.pick(choices)
    stream = b"".join(item_bytes(item, message.version) for item in items)
    changed = draw.pick((_change_bytes, _overwrite_number, _insert_or_remove))(draw, stream)
    return _if_it_fits(with_blocks(message, name, stream_bytes(changed)))


def _change_bytes(draw: Draw, data: bytes) -> bytes:
    out = bytearray(data or b"\0")
    for _ in range(draw.between(1, 2)):
        out[draw.below(len(out))] = draw.pick((0, 1, 2, 3, 4, 6, 127, 128, 255, draw.below(256)))
    return bytes(out)


def _overwrite_number(draw: Draw, data: bytes) -> bytes:
    size = draw.pick((2, 2, 8))
    place = draw.below(max(1, len(data) - size + 1))
    number = draw.pick(LENGTHS) if size == 2 else draw.number()
    return data[:place] + number.to_bytes(size, "little") + data[place + size :]


def _insert_or_remove(draw: Draw, data: bytes) -> bytes:
    position = draw.below(len(data) + 1)
    source = draw.below(len(data) + 1)
    kind = draw.below(3)
    if kind == 0:  # insert a copy of another part
        return data[:position] + data[source : source + 100] + data[position:]
    inserted = draw.data(draw.between(1, 9)) if kind == 1 else b""
    removed = draw.below(3)
    return data[:position] + inserted + data[position + removed :]
