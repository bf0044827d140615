# SPDX-License-Identifier: GPL-2.0-or-later
"""Detects datagrams that Linux coalesced into one before they were captured (generic receive offload, GRO).

With ``rx-udp-gro-forwarding`` or ``rx-gro-list``, the kernel merges consecutive datagrams between the same two sockets.
A capture on that machine then shows a single datagram with their payloads concatenated. They all have the same size,
except that the last one may be shorter.

The UDP checksum shows what happened:

- If it is correct for the whole payload, this was sent as one datagram.
- After rx-gro-list, it is still the checksum of the first datagram.
- After rx-udp-gro-forwarding, it is a *partial* checksum, which only covers the addresses and the length. A datagram
  captured on its sender has one of those too, but no node sends two messages in one datagram.
"""

import re
from itertools import islice

from scapy_chitchat.capture.decode_cache import RECENT
from scapy_chitchat.net.packets import UDP_HEADER_SIZE, checksum, pseudo_header, udp_header
from scapy_chitchat.records.skimming import has_all_blocks
from scapy_chitchat.wire.encoding.headers import HEADERS
from scapy_chitchat.wire.errors import ERRORS_OF_MISSING_BYTES

# A crafted datagram can consist of nothing but message headers, so these two limit the work for it.
_MAX_HEADERS = 256
"""A datagram with more headers isn't split. Linux coalesces at most 128, and the rest is room for lookalikes."""
_MAX_SIZES = 4
"""How many of the possible sizes we try. Only a lookalike in just the right place comes before the true size."""

_find_headers = re.compile(b"|".join(map(re.escape, HEADERS))).finditer


def joined_size(addresses: bytes, segment: bytes) -> int | None:
    """Return the size of each datagram if Linux joined several into this one (GRO), or 0 if it did not.

    The last datagram may be smaller. The result is None if there are several messages, but the checksum does not show
    whether Linux joined them. ``addresses``: the sender's and the receiver's. ``segment``: the UDP header and the data.
    """
    udp_length = int.from_bytes(segment[4:6], "big")
    stated_checksum = segment[6:UDP_HEADER_SIZE]
    data = segment[UDP_HEADER_SIZE:udp_length]
    sizes = _possible_sizes(data)
    if not sizes:
        return 0
    if stated_checksum == b"\0\0" or _is_loopback(addresses):  # Linux never coalesces these
        return 0

    ports = segment[:4]
    for size in sizes:
        if stated_checksum in (_partial_checksum(addresses, size), _checksum(addresses, ports, data[:size])):
            return size  # rx-gro-list
    if stated_checksum == _checksum(addresses, ports, data):
        return 0

    # A message may contain something that looks like a header, so only accept a size that leaves the first one whole.
    start = next(_find_headers(data)).start()
    size = next((size for size in sizes if _is_whole(data[start:size])), 0)
    if not size:
        return 0
    if stated_checksum == _partial_checksum(addresses, udp_length - UDP_HEADER_SIZE):
        return size  # rx-udp-gro-forwarding
    return None


def _possible_sizes(data: bytes) -> list[int]:
    """Return the smallest sizes that split ``data`` into parts which each have a message header at the same offset."""
    starts = [match.start() for match in islice(_find_headers(data), _MAX_HEADERS + 1)]
    if len(starts) > _MAX_HEADERS:
        return []
    known = set(starts)
    sizes = (start - starts[0] for start in starts[1:])
    return [size for size in sizes if known.issuperset(range(starts[0], len(data), size))][:_MAX_SIZES]


def _is_loopback(addresses: bytes) -> bool:
    """Return True if a machine sent a datagram to itself. ``addresses``: the bytes of both addresses."""
    half = len(addresses) // 2
    return addresses[:half] == addresses[half:] or (half == 4 and addresses[0] == 127)


def _checksum(addresses: bytes, ports: bytes, data: bytes) -> bytes:
    return udp_header(addresses, ports, data)[-2:]


def _partial_checksum(addresses: bytes, size: int) -> bytes:
    """Return the checksum that Linux writes for a payload of this size when the network card will complete it."""
    return (0xFFFF - checksum(pseudo_header(addresses, size)) or 0xFFFF).to_bytes(2, "big")


def _is_whole(message: bytes) -> bool:
    """Return True if no byte is missing at the end of a message.

    This avoids decompressing the message, because a live capture hasn't checked it against its budget yet.
    """
    if has_all_blocks(message):
        return True
    refusal = RECENT[message, 0].refusal
    return refusal is None or refusal.code not in {*ERRORS_OF_MISSING_BYTES, "stream-limit"}
