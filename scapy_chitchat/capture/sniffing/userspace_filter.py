# SPDX-License-Identifier: GPL-2.0-or-later
"""Filters out other programs' packets where the kernel's filter can't: IP fragments, and frames with VLAN tags.

Only the first fragment of a datagram has ports, so its verdict is remembered and applied to the others. A fragment that
arrives before the first one is held. If the first one never comes, the held fragments are passed on only if the same
hosts have exchanged fragmented gossip before, so that lost gossip is reported but unrelated traffic isn't saved.
"""

from __future__ import annotations

import struct
from collections import OrderedDict, deque
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from scapy_chitchat.capture.files.frame import Frame
from scapy_chitchat.capture.headers.link_types import USUAL_HEADERS, ip_offset
from scapy_chitchat.capture.headers.tunnels import PORTS, VXLAN_START
from scapy_chitchat.net.packets import PROTOCOL_UDP

HOLD = 10**9
"""Nanoseconds for which a fragment waits for the first fragment of its datagram."""
MAX_HELD = MAX_KNOWN = 4096
"""The maximum number of held fragments, and of remembered datagrams and host pairs."""

_FRAGMENT_HEADER = 44
_EXTENSION_HEADERS = (0, 43, 60)
_UNFRAGMENTED = (b"\0\0", b"\x40\0")
"""The flags and offset of an IPv4 packet that is whole."""


class _HeldFragment(NamedTuple):
    key: bytes
    """The addresses and the identification."""
    frame: Frame


class PortFilter:
    """Selects the frames and fragments of UDP datagrams to or from ``ports``. ``tunnels``: also select all tunnels."""

    def __init__(self, ports: Collection[int], *, tunnels: bool) -> None:
        self._ports = {*ports, *(PORTS if tunnels else ())}
        self._tunnels = tunnels
        self._verdicts: OrderedDict[bytes, tuple[bool, int]] = OrderedDict()
        """By addresses and identification: whether the datagram is wanted, and when its first fragment came."""
        self._hosts: set[bytes] = set()
        """The address pairs that have exchanged fragmented datagrams which we wanted."""
        self._held: deque[_HeldFragment] = deque()
        self.skipped_at = 0
        """If the last None stands for a foreign frame, its time in nanoseconds since 1970. Otherwise 0."""

    def select(self, frames: Iterable[Frame | None]) -> Iterator[Frame | None]:
        """Yield the wanted frames, and each None. The frames must have passed the filter of bpf.py."""
        for frame in frames:
            if frame is not None:
                data = frame.data
                type_at, at = USUAL_HEADERS.get(frame.linktype, (0, 0))
                if not at or data[type_at : type_at + 2] != b"\x08\0" or data[at + 6 : at + 8] not in _UNFRAGMENTED:
                    if wanted := self._classify(frame):
                        yield from wanted
                    else:  # a flood of foreign frames must not stop the caller's clock
                        self.skipped_at = frame.nanoseconds
                        yield None
                        self.skipped_at = 0
                    continue
            yield frame

    def overdue(self, now: int) -> list[Frame]:
        """Stop holding the fragments that have waited too long, and return those between hosts known to gossip."""
        found = []
        while self._held and (len(self._held) > MAX_HELD or abs(now - self._held[0].frame.nanoseconds) > HOLD):
            key, frame = self._held.popleft()
            if key[:-4] in self._hosts:
                found.append(frame)
        return found

    def _classify(self, frame: Frame) -> Sequence[Frame]:
        """Return the frames that are wanted now that this one has come."""
        try:
            at = ip_offset(frame.linktype, frame.data)
            if at is None:
                return [frame] if self._tunnels else []
            key, is_first, protocol, payload = _parts(frame.data, at)
            is_wanted = is_first and self._is_wanted(protocol, payload)
        except (IndexError, KeyError, struct.error):
            return [frame]  # the reader counts what is damaged or of an unknown link type
        if not key:
            return [frame] if is_wanted else []
        now = frame.nanoseconds
        if not is_first:
            is_wanted, since = self._verdicts.get(key, (False, 0))
            if abs(now - since) <= HOLD:
                return [frame] if is_wanted else []
            self._held.append(_HeldFragment(key, frame))
            return self.overdue(now)
        self._verdicts.pop(key, None)
        self._verdicts[key] = is_wanted, now
        if len(self._verdicts) > MAX_KNOWN:
            self._verdicts.popitem(last=False)
        if is_wanted and len(self._hosts) < MAX_KNOWN:
            self._hosts.add(key[:-4])
        earlier = [held for its, held in self._held if its == key]
        if earlier:
            self._held = deque(held for held in self._held if held.key != key)
        return [*earlier, frame] if is_wanted else []

    def _is_wanted(self, protocol: int, payload: bytes) -> bool:
        if protocol != PROTOCOL_UDP:
            return self._tunnels
        is_vxlan = self._tunnels and payload[8:12] == VXLAN_START
        return is_vxlan or not self._ports.isdisjoint(struct.unpack_from(">HH", payload))


def _parts(data: bytes, at: int) -> tuple[bytes, bool, int, bytes]:
    """Return four things about the IP packet at offset ``at``.

    They are the addresses and identification if it is a fragment; whether it has the start of the payload; the protocol
    of the payload; and its first bytes.
    """
    key, offset = b"", 0
    if data[at] >> 4 == 4:
        (place,) = struct.unpack_from(">H", data, at + 6)
        if place & 0x3FFF:
            key, offset = data[at + 12 : at + 20] + data[at + 4 : at + 6] * 2, place & 0x1FFF
        protocol, start = data[at + 9], at + (data[at] & 15) * 4
    else:
        protocol, start = data[at + 6], at + 40
        while not offset and protocol in (*_EXTENSION_HEADERS, _FRAGMENT_HEADER):
            size = (data[start + 1] + 1) * 8
            if protocol == _FRAGMENT_HEADER:
                key, size = data[at + 8 : at + 40] + data[start + 4 : start + 8], 8
                offset = struct.unpack_from(">H", data, start + 2)[0] >> 3
            protocol, start = data[start], start + size
    return key, not offset, protocol, data[start : start + 12]
