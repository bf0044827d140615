# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads message headers straight from bytes, and defines which message type answers which."""

from scapy_chitchat.wire.protocol import MAGIC, MessageType, ProtocolVersion, first_version

MAGIC_BYTES = MAGIC.to_bytes(2, "little")
"""The two bytes that every chitchat message starts with."""

HEADERS = {
    MAGIC_BYTES + bytes((version, kind)): kind
    for kind in MessageType
    for version in ProtocolVersion
    if version >= first_version(kind)
}
"""Maps every valid header to its message type."""

VERSION_AT, TYPE_AT, HEADER_SIZE = 2, 3, 4
"""The offsets of a message's version, of its type, and of its body."""

ANSWERED_BY: dict[MessageType, tuple[MessageType, ...]] = {
    MessageType.Syn: (MessageType.SynAck, MessageType.BadCluster),
    MessageType.SynAck: (MessageType.Ack,),
}
"""Maps each message type that gets a response to the types that the response can have."""


def type_of(data: bytes) -> MessageType | None:
    """Return the type of a message from its header, or None if the header is invalid."""
    return HEADERS.get(data[:HEADER_SIZE])


def stated_type(data: bytes) -> int:
    """Return the type byte of a message, even if the header is invalid, or -1 if the datagram ends before it."""
    return data[TYPE_AT] if len(data) > TYPE_AT else -1


def version_of(data: bytes) -> int:
    """Return the protocol version of a message."""
    return data[VERSION_AT]


def is_start_of_header(data: bytes) -> bool:
    """Return True if ``data`` is shorter than a header, and a header could begin with it."""
    return len(data) < HEADER_SIZE and MAGIC_BYTES.startswith(data[:2])


def has_unknown_type(data: bytes) -> bool:
    """Return True if a datagram has a valid chitchat header except for the message type, which no node knows."""
    return len(data) >= HEADER_SIZE and data[:HEADER_SIZE] not in HEADERS and data[:TYPE_AT] + b"\0" in HEADERS


def has_unknown_header(data: bytes) -> bool:
    """Return True if a datagram has chitchat's magic number, but a version or a type that no known release has."""
    return data[:HEADER_SIZE] not in HEADERS and len(data) >= HEADER_SIZE and data.startswith(MAGIC_BYTES)


def starts_like_message(data: bytes) -> bool:
    """Return True if a datagram has a valid header, and isn't a DNS query.

    One query in 65,536 has our magic number as its ID, and would pass for a Syn. We recognize it by the second byte of
    its flags, and by having one question and no records. It takes all seven bytes, because real Syns can match fewer.
    """
    return data[:HEADER_SIZE] in HEADERS and data[3:10] != b"\0\0\1\0\0\0\0"


def looks_like_dns(data: bytes) -> bool:
    """Return True if a datagram may be a DNS query or response: it counts one question, and fewer than 256 records."""
    return data[4:7] == b"\0\1\0" and data[8:9] == b"\0"


def looks_like_message(data: bytes, at_home: bool) -> bool:
    """Return True if a datagram starts like a message. If ``at_home`` (a usual port), the magic number is enough."""
    return data[:2] == MAGIC_BYTES and (at_home or starts_like_message(data))
