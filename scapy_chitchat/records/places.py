# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the offsets of values in an encoded message or item, using the field descriptions in VALUES."""

from msgspec import structs

from scapy_chitchat.records.base import Record
from scapy_chitchat.records.classes import Message
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.columns import DIGESTS
from scapy_chitchat.records.generated import READERS, VALUES, read_message
from scapy_chitchat.records.parts import Decoded
from scapy_chitchat.wire.encoding.headers import HEADER_SIZE
from scapy_chitchat.wire.protocol import STREAM_LIMIT


def digest_place(decoded: Decoded, data: bytes) -> tuple[int, int]:
    """Return the offset of the digest in the message ``data``, and the size of its count (0 if it is compressed)."""
    message, _, streams = decoded
    stream_ends = {name: end for name, _, _, end in streams}
    pos = HEADER_SIZE
    for value in VALUES[message.type, message.version]:
        if value.name == "digest":
            return pos, value.size
        if value.kind == "counted":
            _, pos = READERS[value.name](data, pos + value.size, len(getattr(message, value.name)), message.version)
        else:
            pos = stream_ends[value.name] if value.kind == "stream" else value.end(data, pos)
    raise ValueError(f"a {message.type} has no digest")


def length_fields(item: Record, data: bytes, protocol: int) -> list[tuple[int, int]]:
    """Return the offset and the size of each length and IP version in ``data``, the encoded ``item``."""
    found, pos = [], 0
    for value in VALUES[type(item).__name__, protocol]:
        if value.kind in ("text", "address"):
            found.append((pos, value.size))
        pos = value.end(data, pos)
    return found


def with_blocks(message: Message, field: str, blocks: bytes) -> bytes:
    """Return the bytes of a message with ``blocks``, each with type and length, as the content of ``field``.

    ``field``: ``delta``, or ``digest``, which has no blocks in V0.
    """
    rest = encode(structs.replace(message, **{field: ()}))
    streams = read_message(rest, STREAM_LIMIT, DIGESTS, lambda held, _: held).streams
    start, end = next((start, end) for name, _, start, end in streams if name == field)
    return rest[:start] + blocks + rest[end:]
