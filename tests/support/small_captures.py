# SPDX-License-Identifier: GPL-2.0-or-later
"""Helpers for tests that read small captures from memory."""

from __future__ import annotations

import io

from scapy.layers.inet import IP, UDP, fragment
from scapy.packet import Raw

from scapy_chitchat import read_messages
from scapy_chitchat.capture import Counters
from tests.support.packets import LARGE_SYN


def ip_fragments(ident: int = 7, payload: bytes = LARGE_SYN) -> list[bytes]:
    packet = IP(src="10.0.0.1", dst="10.0.0.2", id=ident) / UDP(sport=7280, dport=7281) / Raw(payload)
    return list(map(bytes, fragment(packet, 1400)))  # type: ignore[no-untyped-call]


def read_capture_bytes(data: bytes, **options: object) -> tuple[list[bytes], Counters]:
    counters = Counters()
    found = read_messages(io.BytesIO(data), counters=counters, **options)  # type: ignore[arg-type]
    return [each.data for each in found], counters
