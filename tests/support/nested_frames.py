# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates frames in which the same headers repeat, from the reader's own tables.

Nothing here knows the format of a link layer or a tunnel. We give each opener the example frames of encapsulations.py,
write the keys of the reader's tables over their bytes, and note which opener it says comes next. That gives a graph of
the headers that can follow one another, and each cycle in it is a way to nest them.
"""

import struct
from collections import deque
from contextlib import suppress
from functools import cache
from itertools import product
from typing import NamedTuple

from scapy_chitchat.capture.headers.ethertypes import ETHERTYPES, Guess, TooDeep, ethernet, ip, unknown
from scapy_chitchat.capture.headers.link_types import LINKS
from scapy_chitchat.capture.headers.tunnels import OVER_IPV4, OVER_IPV6, PORTS, vxlan_on_any_port
from tests.support.encapsulations import ETHERNET_FRAME, IPV4_PACKET, IPV6_PACKET, link_type_frames, tunnel_frames

UDP = 17
_ANY_PORT = 5000
_IPV4_ADDRESSES = bytes([10, 0, 0, 1, 10, 0, 0, 2])
_IPV6_ADDRESSES = (b"\xfd" + bytes(15)) * 2
_MAC_ADDRESSES = (bytes(12), b"\x42" + bytes(11))
"""After an MPLS label, the first looks like a control word and the second like IPv4, so the reader has to guess."""
_SELECTOR_AREA = 16
"""How many bytes at each end of a header may say what follows it."""


class Header(NamedTuple):
    """A header, with the opener that reads it and the one that reads what follows.

    An IP header includes the UDP header, if there is one.
    """

    opener: object
    data: bytes
    then: object
    length_fields: tuple[tuple[int, int], ...] = ()
    """For each 16-bit length, its offset, and the offset from which it counts to the end of the frame."""


def ipv4_header(protocol, then=None, *, fragment_field=0):
    data = struct.pack(">BxHHHBB2x", 0x45, 0, 1, fragment_field, 64, protocol) + _IPV4_ADDRESSES
    return Header(ip, data, then, ((2, 0),))


def ipv6_header(protocol, then=None):
    return Header(ip, struct.pack(">B3xHBB", 0x60, 0, protocol, 64) + _IPV6_ADDRESSES, then, ((4, 40),))


def udp_headers(port, then=None):
    ipv4 = ipv4_header(UDP).data
    return Header(ip, ipv4 + struct.pack(">HH4x", 54321, port), then, ((2, 0), (len(ipv4) + 4, len(ipv4))))


def joined(headers, payload=IPV4_PACKET):
    """Return the bytes of these headers and a payload. A length that doesn't fit is left at 0, as in a jumbogram."""
    frame = bytearray(b"".join(header.data for header in headers) + payload)
    start = 0
    for header in headers:
        for field_at, counted_from in header.length_fields:
            length = len(frame) - start - counted_from
            if length <= 0xFFFF:
                struct.pack_into(">H", frame, start + field_at, length)
        start += len(header.data)
    return bytes(frame)


def openers_in_tables():
    return [*LINKS.values(), *ETHERTYPES.values(), *OVER_IPV4.values(), *OVER_IPV6.values(), *PORTS.values()]


def _possible_next_headers(opener, data):
    with suppress(IndexError, KeyError, struct.error, TooDeep):
        found = opener(data, 0)
        possible = (*found.candidates, found.otherwise) if isinstance(found, Guess) else (found,)
        return [header for header in possible if header is not None and header.at <= len(data)]
    return []


def _example_inputs():
    """Return the bytes that each opener is given while the example frames are read."""
    inputs = {}
    pending = [(LINKS[example.linktype], example.frame) for example in (*link_type_frames(), *tunnel_frames())]
    while pending:
        opener, data = pending.pop()
        if opener is not ip:
            inputs.setdefault(opener, []).append(data)
            pending += [(header.then, data[header.at :]) for header in _possible_next_headers(opener, data)]
        elif len(data) < 28 or data[0] != 0x45:
            continue
        elif data[9] in OVER_IPV4:
            pending.append((OVER_IPV4[data[9]], data[20:]))
        elif data[9] == UDP:
            pending.append((PORTS.get(int.from_bytes(data[22:24], "big"), vxlan_on_any_port), data[28:]))
    return inputs


def _variants(opener, example):
    """Yield an example, and copies of it with each key of the reader's tables at each offset of its header."""
    yield example
    keys = {struct.pack(">H", key) for key in (*ETHERTYPES, 0, 0x0281)} | {struct.pack("<H", key) for key in LINKS}
    keys |= {bytes([key]) for key in (*OVER_IPV4, *range(8))}
    size = max((header.at for header in _possible_next_headers(opener, example)), default=_SELECTOR_AREA)
    offsets = [at for at in range(size) if at < _SELECTOR_AREA or at >= size - _SELECTOR_AREA]
    for at, key in product(offsets, sorted(keys)):
        yield example[:at] + key + example[at + len(key) :]


def _headers_read_by(opener, examples):
    """Return one header for each opener that can follow this one."""
    headers = {}
    by_start = {example[:4]: example for example in examples}
    for example in (*by_start.values(), IPV4_PACKET, IPV6_PACKET, ETHERNET_FRAME, bytes(64), b"\2" * 64):
        for data in _variants(opener, example):
            for found in _possible_next_headers(opener, data):
                headers.setdefault(found.then, Header(opener, data[: found.at], found.then))
    if opener is not ethernet:
        return list(headers.values())
    return [header._replace(data=macs + header.data[12:]) for header in headers.values() for macs in _MAC_ADDRESSES]


@cache
def headers_by_opener():
    """Return the headers that each opener reads."""
    examples = _example_inputs()
    graph = {
        unknown: [],
        ip: [
            *(ipv4_header(protocol, opener) for protocol, opener in OVER_IPV4.items()),
            *(ipv6_header(protocol, opener) for protocol, opener in OVER_IPV6.items()),
            *(udp_headers(port, opener) for port, opener in PORTS.items()),
            udp_headers(_ANY_PORT, vxlan_on_any_port),
        ],
    }
    pending = [*openers_in_tables(), vxlan_on_any_port]
    while pending:
        opener = pending.pop()
        if opener not in graph:
            graph[opener] = _headers_read_by(opener, examples.get(opener, []))
            pending += [header.then for header in graph[opener]]
    return graph


@cache
def shortest_path(start, goal):
    """Return the fewest headers that lead from one opener to another, or None if none do."""
    paths = {start: ()}
    pending = deque([start])
    while pending and goal not in paths:
        opener = pending.popleft()
        for header in headers_by_opener()[opener]:
            if header.then not in paths:
                paths[header.then] = (*paths[opener], header)
                pending.append(header.then)
    return paths.get(goal)


def _cycles_through(runs):
    """Close each run of headers into a cycle, and leave out those that can't come round again."""
    ways_back = ((run, shortest_path(run[-1].then, run[0].opener)) for run in runs)
    return list(dict.fromkeys((*run, *back) for run, back in ways_back if back is not None))


def _all_headers():
    return [header for headers in headers_by_opener().values() for header in headers]


def cycles_of_each_header():
    return _cycles_through((header,) for header in _all_headers())


def cycles_of_each_pair():
    graph = headers_by_opener()
    return _cycles_through((first, second) for first in _all_headers() for second in graph[first.then])


def nested_frame(cycle, depth, linktype=None):
    """Return a link type, and a frame that has ``depth`` times the headers of ``cycle`` in front of a Syn.

    By default, the link type is the first that can carry those headers.
    """
    start = cycle[0].opener
    if linktype is None:
        linktype = next(number for number in (1, *LINKS) if shortest_path(LINKS[number], start) is not None)
    return linktype, joined([*shortest_path(LINKS[linktype], start), *cycle * depth, *shortest_path(start, ip)])


def pseudowires_in_vlans(depth):
    """Return MPLS in VLANs in MPLS. Each pseudowire can be read both with and without a control word."""
    level = bytes.fromhex("8847 00000100") + bytes(12) + bytes.fromhex("8100 0000")
    return bytes(12) + level * depth + b"\x08\0"
