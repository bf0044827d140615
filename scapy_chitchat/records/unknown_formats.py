# SPDX-License-Identifier: GPL-2.0-or-later
"""Searches for addresses in a message that we can't decode, because it may come from a newer chitchat."""

from __future__ import annotations

import re

from scapy_chitchat.net.targets import stays_here
from scapy_chitchat.records.addresses import SOCKET_ADDRESSES
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT
from scapy_chitchat.wire.stream import TOO_LARGE_ERROR, UnpackError, decompress_block, frame_size, unpacked_size

UNKNOWN_FORMAT_CODES = "bad-version", "bad-type", "bad-tag"
"""The finding codes for an unknown protocol version, message type or operation."""

_MAX_SEARCHED = 2 * 1024 * 1024

# An address can span two blocks, so the type and length in front of a block's data have to be left out.
_COMPRESSED_HEADER = re.compile(rb"(?:\x01..)?(?=\x28\xb5\x2f\xfd)", re.DOTALL)  # followed by zstd's magic number
_UNCOMPRESSED_HEADER = re.compile(rb"\x02..", re.DOTALL)

# An IP version and an address. The first lookahead rules out loopback, since doing that in Python would be too slow for
# a hostile message. The second keeps the length of a 4-byte or 6-byte string (04 00, 06 00) from passing for a version:
# in practice, only the unspecified, IPv4-mapped and NAT64 addresses start with a zero byte.
_IPV4 = rb"\x04(?!\x7f)(?=[^\x00]|\x00{4})(.{4})"
_IPV6 = rb"\x06(?!\x00{15}\x01|\x00{10}\xff\xff\x7f)(?=[^\x00]|\x00{10}|\x00\x64\xff\x9b)(.{16})"


def has_remote_address(data: bytes, ports: set[int], receiver: str) -> bool:
    """Return True if a message has an address with one of these ``ports`` that isn't loopback or the ``receiver``.

    Without the ports, random bytes would often look like an address. Raises UnpackError if it's too large to search.
    """
    unpacked = _unpack(data)
    for port in ports - {0}:  # otherwise, a 64-bit number with the value 4 would look like 0.0.0.0:0
        suffix = re.escape(port.to_bytes(2, "little"))
        # Searching for the port and then looking behind it is faster, and finds overlapping addresses too.
        pattern = b"%b(?:(?<=%b..)|(?<=%b..))" % (suffix, _IPV4, _IPV6)
        for match in re.finditer(pattern, unpacked, re.DOTALL):
            if not stays_here(SOCKET_ADDRESSES[(match[1] or match[2]) + match[0]], receiver):
                return True
    return False


def _unpack(data: bytes) -> bytes:
    """Return a message with each zstd block replaced by its contents. A damaged block stays as it is."""
    parts = []
    budget = _MAX_SEARCHED
    pos = 0
    while header := _COMPRESSED_HEADER.search(data, pos):
        start = header.end()
        end = start + (frame_size(data[start:]) or 1)
        try:
            contents = decompress_block(data[start:end])
        except UnpackError as error:
            if TOO_LARGE_ERROR in str(error) and unpacked_size(data[start:end]) >= MAX_BLOCK_OUTPUT:
                raise
            parts.append(data[pos:end])
            budget -= MAX_BLOCK_OUTPUT  # zstd may have produced that much before it failed
        else:
            parts += data[pos : header.start()], contents
            budget -= len(contents)
        if budget < 0:
            raise UnpackError("the message is too large to search")
        next_header = _UNCOMPRESSED_HEADER.match(data, end)
        pos = next_header.end() if next_header else end
    return b"".join([*parts, data[pos:]])
