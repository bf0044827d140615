# SPDX-License-Identifier: GPL-2.0-or-later
"""Reassembling IP fragments: wrong times, overlaps, copies and limits."""

from __future__ import annotations

import struct
import tracemalloc
from collections.abc import Callable

import pytest
from scapy.layers.inet import UDP
from scapy.packet import Raw

from scapy_chitchat.capture import Counters, notes
from scapy_chitchat.capture.reassembly import MAX_REMEMBERED, MAX_WAITING_BYTES, Piece, Reassembler
from tests.support.capture_files import timed_pcap_bytes
from tests.support.encapsulations import IPV4_PACKET
from tests.support.packets import LARGE_SYN, SYN
from tests.support.small_captures import ip_fragments, read_capture_bytes


def test_one_timestamp_far_in_the_future_does_not_expire_fragments() -> None:
    first, *rest = ip_fragments()
    ahead = (100.0, IPV4_PACKET)
    found, counters = read_capture_bytes(timed_pcap_bytes([(0, first), ahead, *((0.001, each) for each in rest)]))
    assert (found, counters.incomplete) == ([SYN, LARGE_SYN], 0)
    late = [(0, first), (100.0, rest[0]), *((0.001, each) for each in rest[1:])]
    assert read_capture_bytes(timed_pcap_bytes(late))[0] == [LARGE_SYN]


def test_late_copy_of_a_fragment_is_not_counted_as_a_loss() -> None:
    doubled = [(0.0, each) for each in ip_fragments() for _ in range(2)]
    found, counters = read_capture_bytes(timed_pcap_bytes(doubled))
    assert (found, counters.incomplete) == ([LARGE_SYN], 0)


def test_reused_ip_id_does_not_mix_two_packets() -> None:
    other = LARGE_SYN[:-1] + b"\x07"
    old, new = ip_fragments(), ip_fragments(payload=other)
    found, counters = read_capture_bytes(timed_pcap_bytes([(0, old[0]), *((60, each) for each in new)]))
    assert (found, counters.incomplete) == ([other], 1)


def ipv4_fragment(at: int, size: int, *, more: bool = True, fill: bytes = b"") -> bytes:
    """A fragment of LARGE_SYN in UDP: so many bytes from a place on, or others."""
    payload = bytes(UDP(sport=7280, dport=7281) / Raw(LARGE_SYN))
    place = at // 8 | (0x2000 if more else 0)
    head = struct.pack(">BBHHHBBH", 0x45, 0, 20 + size, 7, place, 64, 17, 0) + bytes([10, 0, 0, 1, 10, 0, 0, 2])
    return head + (fill * size or payload[at : at + size].ljust(size, b"x"))


def ipv6_fragment(at: int, size: int, *, more: bool = True, fill: bytes = b"") -> bytes:
    """The same in IPv6."""
    data = ipv4_fragment(at, size, more=more, fill=fill)[20:]
    head = struct.pack(">IHBB", 0x60000000, 8 + len(data), 44, 64) + bytes(15) + b"\1" + bytes(15) + b"\2"
    return head + struct.pack(">BBHI", 17, 0, at | more, 7) + data


LAST_SIZE = len(LARGE_SYN) + 8 - 2400


@pytest.mark.parametrize("made", [ipv4_fragment, ipv6_fragment])
@pytest.mark.parametrize(
    "liar",
    [
        {"at": 800, "size": 2400, "fill": b"x"},
        {"at": 2392, "size": LAST_SIZE + 8, "more": False},
        {"at": 2400, "size": LAST_SIZE + 100, "more": False},
        {"at": 2400, "size": 80, "more": False},
    ],
    ids=["in the middle", "at the start", "another end behind", "another end before"],
)
def test_overlapping_fragments_drop_their_datagram(made: Callable[..., bytes], liar: dict[str, int]) -> None:
    """As Linux does for both versions (net/ipv4/inet_fragment.c) and RFC 5722 demands."""
    last = made(2400, LAST_SIZE, more=False)
    frames = [(0.0, each) for each in (made(0, 1200), last, made(**liar), made(1200, 1200))]
    found, counters = read_capture_bytes(timed_pcap_bytes(frames))
    assert (found, counters.overlapping, counters.incomplete) == ([], 1, 0)
    assert list(notes(counters)) == ["1 datagram skipped: the fragments overlap, so a node would drop them too"]
    later = [(60.0, each) for each in (made(0, 1200), made(1200, 1200), last)]
    assert read_capture_bytes(timed_pcap_bytes([*frames, *later]))[0] == [LARGE_SYN]


@pytest.mark.parametrize("made", [ipv4_fragment, ipv6_fragment])
def test_refragmented_copies_do_not_count_as_overlapping(made: Callable[..., bytes]) -> None:
    """A router captured on both sides, the second of which takes smaller packets."""
    last = made(2400, LAST_SIZE, more=False)
    frames = [made(0, 2400), made(0, 1200), made(1200, 1200), made(0, 2400), last]
    found, counters = read_capture_bytes(timed_pcap_bytes([(0, each) for each in frames]))
    assert (found, counters.overlapping, counters.incomplete) == ([LARGE_SYN], 0, 0)


@pytest.mark.parametrize("before", ["whole", "incomplete"])
def test_reused_ip_id_is_recognized_when_fragments_arrive_in_reverse(before: str) -> None:
    """No other frame lies between, so nothing but the fragments' own times tells the datagrams apart."""
    first, *rest = ip_fragments()
    changed = bytearray(first)
    changed[40] ^= 1
    old = [first, *rest] if before == "whole" else [first]
    new = [(60 + number / 1000, each) for number, each in enumerate([*reversed(rest), bytes(changed)])]
    found, counters = read_capture_bytes(timed_pcap_bytes([*((0, each) for each in old), *new]))
    wanted = bytearray(LARGE_SYN)
    wanted[40 - 28] ^= 1
    assert (found[-1], len(found)) == (bytes(wanted), 1 + (before == "whole"))
    assert counters.incomplete == (before == "incomplete")


@pytest.mark.long
def test_memory_use_stays_near_max_waiting_bytes() -> None:
    counters = Counters()
    waiting = Reassembler(counters)
    tracemalloc.start()
    try:
        for key in range(600):
            for offset in range(0, 8 * 500, 8):
                waiting.add((key,), Piece(offset, True, 8, bytes(8), (), 0.0), 0.0)
        _, most = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert counters.incomplete > 0
    assert most < 1.5 * MAX_WAITING_BYTES


@pytest.mark.parametrize("others", [MAX_REMEMBERED - 1, MAX_REMEMBERED])
def test_late_copies_are_recognized_for_max_remembered_packets(others: int) -> None:
    counters = Counters()
    waiting = Reassembler(counters)
    halves = (Piece(0, True, 8, b"one half", (), 0.0), Piece(8, False, 9, b"the other", (), 0.0))
    for key in range(others + 1):
        for piece in halves:
            waiting.add(key, piece, 0.0)
    assert counters.reassembled == others + 1
    waiting.add(0, halves[1], 0.0)
    waiting.finish()
    assert counters.incomplete == (others == MAX_REMEMBERED)
