# SPDX-License-Identifier: GPL-2.0-or-later
"""What may be lost on the way, and what must not be: fragments, files in parts, duplicates, sealed messages."""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
import struct
import tracemalloc
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path

import lz4.frame
import pytest
import zstandard
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import CookedLinuxV2
from scapy.layers.vxlan import VXLAN
from scapy.packet import Packet, Raw

from scapy_chitchat import Chitchat, ChitchatSyn, ChitchatSynAck, NodeDigest, read_messages
from scapy_chitchat.capture import CaptureError, CaptureFile, Counters, expand, notes
from scapy_chitchat.capture.files.frame import Frame
from scapy_chitchat.capture.files.reader import Source, in_time
from scapy_chitchat.capture.reassembly import MAX_REMEMBERED, MAX_WAITING_BYTES, Piece, Reassembler
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.addresses import address_text
from tests.support import PCAPS
from tests.support.capture_files import ACK, START, capture
from tests.support.wrapped import FRAME4, IP4, SYN

LARGE = bytes(Chitchat() / ChitchatSyn(cluster_id="c", digest=[NodeDigest(node_id=f"n{i:04}") for i in range(300)]))


def pieces(ident: int = 7, payload: bytes = LARGE) -> list[bytes]:
    packet = IP(src="10.0.0.1", dst="10.0.0.2", id=ident) / UDP(sport=7280, dport=7281) / Raw(payload)
    return list(map(bytes, fragment(packet, 1400)))  # type: ignore[no-untyped-call]


def read(data: bytes, **options: object) -> tuple[list[bytes], Counters]:
    counters = Counters()
    found = read_messages(io.BytesIO(data), counters=counters, **options)  # type: ignore[arg-type]
    return [each.data for each in found], counters


# --- fragments ---


def test_a_frame_with_a_time_far_ahead_throws_nothing_away() -> None:
    first, *rest = pieces()
    ahead = (100.0, IP4)
    found, counters = read(capture([(0, first), ahead, *((0.001, each) for each in rest)]))
    assert (found, counters.incomplete) == ([SYN, LARGE], 0)
    late = [(0, first), (100.0, rest[0]), *((0.001, each) for each in rest[1:])]
    assert read(capture(late))[0] == [LARGE]


def test_a_fragment_that_comes_twice_at_the_end_is_no_loss() -> None:
    doubled = [(0.0, each) for each in pieces() for _ in range(2)]
    found, counters = read(capture(doubled))
    assert (found, counters.incomplete) == ([LARGE], 0)


def test_a_datagram_with_the_number_of_an_old_one_is_not_mixed_with_it() -> None:
    other = LARGE[:-1] + b"\x07"
    old, new = pieces(), pieces(payload=other)
    found, counters = read(capture([(0, old[0]), *((60, each) for each in new)]))
    assert (found, counters.incomplete) == ([other], 1)


def part(at: int, size: int, *, more: bool = True, fill: bytes = b"") -> bytes:
    """A fragment of LARGE in UDP: so many bytes from a place on, or others."""
    payload = bytes(UDP(sport=7280, dport=7281) / Raw(LARGE))
    place = at // 8 | (0x2000 if more else 0)
    head = struct.pack(">BBHHHBBH", 0x45, 0, 20 + size, 7, place, 64, 17, 0) + bytes([10, 0, 0, 1, 10, 0, 0, 2])
    return head + (fill * size or payload[at : at + size].ljust(size, b"x"))


def part6(at: int, size: int, *, more: bool = True, fill: bytes = b"") -> bytes:
    """The same in IPv6."""
    data = part(at, size, more=more, fill=fill)[20:]
    head = struct.pack(">IHBB", 0x60000000, 8 + len(data), 44, 64) + bytes(15) + b"\1" + bytes(15) + b"\2"
    return head + struct.pack(">BBHI", 17, 0, at | more, 7) + data


REST = len(LARGE) + 8 - 2400


@pytest.mark.parametrize("made", [part, part6])
@pytest.mark.parametrize(
    "liar",
    [
        {"at": 800, "size": 2400, "fill": b"x"},
        {"at": 2392, "size": REST + 8, "more": False},
        {"at": 2400, "size": REST + 100, "more": False},
        {"at": 2400, "size": 80, "more": False},
    ],
    ids=["in the middle", "at the start", "another end behind", "another end before"],
)
def test_fragments_that_overlap_are_dropped_with_their_datagram(
    made: Callable[..., bytes], liar: dict[str, int]
) -> None:
    """As Linux does for both versions (net/ipv4/inet_fragment.c) and RFC 5722 demands."""
    last = made(2400, REST, more=False)
    frames = [(0.0, each) for each in (made(0, 1200), last, made(**liar), made(1200, 1200))]
    found, counters = read(capture(frames))
    assert (found, counters.overlapping, counters.incomplete) == ([], 1, 0)
    assert list(notes(counters)) == ["1 datagram skipped: the fragments overlap, so a node would drop them too"]
    later = [(60.0, each) for each in (made(0, 1200), made(1200, 1200), last)]
    assert read(capture([*frames, *later]))[0] == [LARGE]


@pytest.mark.parametrize("made", [part, part6])
def test_fragments_that_were_split_once_more_on_the_way_are_copies(made: Callable[..., bytes]) -> None:
    """A router captured on both sides, the second of which takes smaller packets."""
    last = made(2400, REST, more=False)
    frames = [made(0, 2400), made(0, 1200), made(1200, 1200), made(0, 2400), last]
    found, counters = read(capture([(0, each) for each in frames]))
    assert (found, counters.overlapping, counters.incomplete) == ([LARGE], 0, 0)


@pytest.mark.parametrize("before", ["whole", "incomplete"])
def test_a_number_that_is_used_again_with_the_last_fragments_first(before: str) -> None:
    """No other frame lies between, so nothing but the fragments' own times tells the datagrams apart."""
    first, *rest = pieces()
    changed = bytearray(first)
    changed[40] ^= 1
    old = [first, *rest] if before == "whole" else [first]
    new = [(60 + number / 1000, each) for number, each in enumerate([*reversed(rest), bytes(changed)])]
    found, counters = read(capture([*((0, each) for each in old), *new]))
    wanted = bytearray(LARGE)
    wanted[40 - 28] ^= 1
    assert (found[-1], len(found)) == (bytes(wanted), 1 + (before == "whole"))
    assert counters.incomplete == (before == "incomplete")


@pytest.mark.long
def test_what_waits_is_bounded_with_what_it_costs() -> None:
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


# --- files in parts ---


@pytest.mark.parametrize("name", ["v0-three-nodes.pcap", "v0-large-fragmented.pcap.gz"])
def test_captures_of_several_hosts_are_read_by_the_times_of_their_frames(tmp_path: Path, name: str) -> None:
    """A real capture, each frame in one of three files as if by chance, and in each file a ring's next behind half."""
    with CaptureFile(PCAPS / name) as opened:
        frames = list(opened)
    half = len(frames) // 2
    parts: dict[str, list[Frame]] = {}
    for place, frame in enumerate(frames):
        parts.setdefault(f"{zlib.crc32(frame.data) % 3} {place > half}.pcapng", []).append(frame)
    for file, inside in parts.items():
        with CaptureWriter(tmp_path / file) as writer:
            for frame in inside:
                writer.frame(frame)
    files = expand([str(tmp_path)])
    assert len(files) == 6
    whole = [(each.time_text, each.data) for each in read_messages(PCAPS / name)]
    assert [(each.time_text, each.data) for each in read_messages(files)] == whole
    assert [(each.time_text, each.data) for each in read_messages(files, as_given=True)] != whole


def test_of_files_that_follow_each_other_one_is_open_at_a_time(tmp_path: Path) -> None:
    for number in range(20):
        (tmp_path / f"{number:02}.pcap").write_bytes(capture([(number, b"a"), (number + 0.5, b"b")]))
    now: list[str] = []
    most = 0

    def read(source: Source) -> Iterator[Frame]:
        now.append(str(source))
        with CaptureFile(source) as opened:
            yield from opened
        now.remove(str(source))

    for _ in in_time(reversed(expand([str(tmp_path)])), read):
        most = max(most, len(now))
    assert (most, now) == (1, [])


def test_a_datagram_that_begins_in_one_file_and_ends_in_the_next_is_whole(tmp_path: Path) -> None:
    parts = pieces()
    (tmp_path / "a.pcap").write_bytes(capture([(1.0, each) for each in parts[4:]]))
    (tmp_path / "b.pcap").write_bytes(capture([(0.0, each) for each in parts[:4]]))
    (tmp_path / "notes.txt").write_text("no capture")
    files = expand([str(tmp_path)])
    assert [Path(each).name for each in files] == ["a.pcap", "b.pcap"]
    assert [(each.data, each.time_text) for each in read_messages(files)] == [(LARGE, f"{START + 1}.000000")]
    assert [each.time_text for each in read_messages(files, as_given=True)] == [f"{START}.000000"]
    assert expand([str(tmp_path / "*.pcap")]) == files


@pytest.mark.parametrize(("name", "said"), [("", "no captures in this folder"), ("*.pcap", "no file matches")])
def test_a_name_that_stands_for_nothing_is_refused(tmp_path: Path, name: str, said: str) -> None:
    with pytest.raises(CaptureError, match=said):
        expand([str(tmp_path / name)])


# --- packed captures ---

PACKINGS: list[Callable[[bytes], bytes]] = [
    gzip.compress,
    zstandard.compress,
    lzma.compress,
    lz4.frame.compress,
    bz2.compress,
]


@pytest.mark.parametrize("pack", PACKINGS, ids=["gzip", "zstd", "xz", "lz4", "bzip2"])
def test_packed_captures_are_known_by_their_content(pack: Callable[[bytes], bytes]) -> None:
    data = capture([(0, bytes(FRAME4))] * 5000, linktype=1)
    assert len(read(pack(data))[0]) == 5000
    assert len(read(pack(data[:1000]) + pack(data[1000:]))[0]) == 5000, "several streams are one"
    with pytest.raises(CaptureError, match="is cut off"):
        read(pack(data)[:-20])


@pytest.mark.long
@pytest.mark.parametrize("pack", PACKINGS, ids=["gzip", "zstd", "xz", "lz4", "bzip2"])
def test_what_is_unpacked_is_bounded_by_what_is_asked_for(pack: Callable[[bytes], bytes]) -> None:
    bomb = pack(capture([(0, IP4)]) + struct.pack("<IIII", 0, 0, 120 << 20, 120 << 20) + bytes(100 << 20))
    tracemalloc.start()
    try:
        with pytest.raises(CaptureError, match="after frame 1"):
            read(bomb)
        _, most = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert most < 40 << 20


# --- pcapng ---


def block(kind: int, body: bytes) -> bytes:
    padded = body + bytes(-len(body) % 4)
    size = struct.pack("<I", len(padded) + 12)
    return struct.pack("<I", kind) + size + padded + size


@pytest.mark.parametrize(
    ("kind", "counts"),
    [(9, True), (0x204, True), (0xBAD, True), (0x40000BAD, True), (4, False), (5, False), (10, False), (0x7777, False)],
)
def test_frames_are_numbered_as_wireshark_numbers_them(kind: int, counts: bool) -> None:
    """Measured with tshark 4.0 and 4.4: some blocks that are no packets are frames to it."""
    packet = block(6, struct.pack("<IIIII", 0, 0, 1000, len(FRAME4), len(FRAME4)) + bytes(FRAME4))
    start = block(0x0A0D0D0A, struct.pack("<IHHq", 0x1A2B3C4D, 1, 0, -1)) + block(1, struct.pack("<HHI", 1, 0, 0))
    data = io.BytesIO(start + packet + block(kind, bytes(32)) + packet)
    assert [each.number for each in CaptureFile(data)] == [1, 3 if counts else 2]


# --- duplicates ---

SYN_ACK = bytes(Chitchat() / ChitchatSynAck(digest=[NodeDigest(node_id="a", heartbeat=3)]))


def packet6(data: bytes) -> Packet:
    return IPv6(src="fd00::1", dst="fd00::2") / UDP(sport=7280, dport=7280) / Raw(data)


def cooked(packet: Packet, direction: int) -> bytes:
    return bytes(CookedLinuxV2(proto=0x86DD, pkttype=direction) / packet)


def test_what_may_be_two_messages_is_kept() -> None:
    frames = [(0.0, bytes(packet6(each))) for each in (SYN, SYN, ACK, ACK)]
    found, counters = read(capture(frames), drop_duplicates=True)
    assert (found, counters.duplicates) == ([SYN, SYN, ACK, ACK], 0)


def test_equal_syn_acks_prove_a_doubled_capture_and_link_headers_tell_the_pairs() -> None:
    seen = [cooked(packet6(each), way) for each in (SYN_ACK, SYN, SYN, ACK) for way in (4, 0)]
    found, counters = read(capture([(0.0, each) for each in seen], 276), drop_duplicates=True)
    assert (found, counters.duplicates) == ([SYN_ACK, SYN, SYN, ACK], 4)
    assert list(notes(counters)) == ["4 duplicate messages skipped"]


def test_where_nothing_else_tells_the_pairs_the_distance_does() -> None:
    frames = [bytes(packet6(each)) for each in (SYN_ACK, SYN, SYN, ACK) for _ in range(2)]
    found, _ = read(capture([(index // 2 * 0.001, each) for index, each in enumerate(frames)]), drop_duplicates=True)
    assert found == [SYN_ACK, SYN, SYN, ACK]


def test_a_packet_seen_inside_and_outside_of_a_tunnel_is_one() -> None:
    inside = packet6(SYN)
    outside = IP(src="10.0.0.1", dst="10.0.0.2") / inside
    found, counters = read(capture([(0.0, bytes(outside)), (0.001, bytes(inside))]), drop_duplicates=True)
    assert (found, counters.duplicates) == ([SYN], 1)


# --- sealed and signed messages, other datagrams ---


def sealed(port: int, data: bytes) -> bytes:
    return bytes(IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=port, dport=port) / Raw(data))


def test_a_signature_before_the_message_is_told_of_and_can_be_skipped() -> None:
    data = capture([(0, sealed(7280, b"\xaa" * 64 + SYN))])
    found, counters = read(data)
    assert found == []
    assert list(notes(counters)) == [
        "1 datagram skipped on a chitchat port: a message starts after 64 bytes, so try --skip-bytes 64"
    ]
    assert read(data, skip_bytes=64)[0] == [SYN]


def test_messages_on_ports_that_are_not_asked_for_are_no_strange_datagrams() -> None:
    found, counters = read(capture([(0, sealed(7280, SYN))]), ports=[53])
    assert found == []
    assert list(notes(counters)) == []


def test_sealed_messages_are_opened_by_who_can() -> None:
    frames = [(0.0, sealed(7280, bytes(each ^ 0x55 for each in SYN))), (0.0, sealed(7280, b"\xff"))]

    def unwrap(data: bytes) -> bytes | None:
        return None if data == b"\xff" else bytes(each ^ 0x55 for each in data)

    found, counters = read(capture(frames), unwrap=unwrap)
    assert (found, counters.other) == ([SYN], 1)


@pytest.mark.parametrize(("port", "said"), [(7280, 1), (7282, 1), (10000, 0), (9999, 0)])
def test_foreign_datagrams_are_spoken_of_where_gossip_alone_is_at_home(port: int, said: int) -> None:
    _, counters = read(capture([(0, sealed(port, b"\xffsomething else"))]))
    assert len(list(notes(counters))) == said


NAMED = b"\x06\0node-0"
RUN, PLACE, VERSIONS = bytes(8), b"\x04\x7f\0\0\1\x70\x1c", bytes(16)


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"\0\1\0" + NAMED + RUN + PLACE + VERSIONS + b"\1\0c", 1),
        (b"\1\1\0" + NAMED + PLACE + VERSIONS, 1),
        (bytes.fromhex("000100002112a442") + bytes(12), 0),
        (bytes.fromhex("000100442112a442") + bytes(80), 0),
        (bytes.fromhex("010100442112a442") + bytes(80), 0),
        (b"\0" * 40, 0),
        (b"\3", 0),
    ],
    ids=["0.7", "0.5", "STUN request", "STUN request with attributes", "STUN answer", "zeros", "one byte"],
)
def test_only_what_names_nodes_is_called_an_old_message(data: bytes, said: int) -> None:
    found, counters = read(capture([(0, sealed(10000, data))]))
    assert (found, counters.old) == ([], said)
    assert ["older than 0.8" in line for line in notes(counters)] == [True] * said


def in_vxlan(snap: int) -> bytes:
    """A message in VXLAN, of whose packet a traffic mirror sends only the start."""
    return bytes(IP(src="10.0.0.8", dst="10.0.0.9") / UDP(sport=4789, dport=4789) / VXLAN(vni=1) / bytes(FRAME4)[:snap])


def test_packets_that_a_mirror_cut_are_distinguished_from_a_snap_length() -> None:
    mirrored = in_vxlan(len(FRAME4) - 4)
    _, counters = read(capture([(0, mirrored)]))
    (note,) = notes(counters)
    assert note.startswith("1 message truncated before reaching the capture")
    assert "mirror session's packet length" in note
    record = struct.pack("<IIII", START, 0, len(mirrored) - 4, len(mirrored))
    _, counters = read(capture([]) + record + mirrored[:-4])
    assert list(notes(counters)) == ["1 message truncated by the capture's snap length: capture with -s 0"]


@pytest.mark.parametrize("kept", [0, 1, 2, 3])
def test_datagrams_that_are_cut_before_their_header_are_not_called_encrypted(kept: int) -> None:
    packet = sealed(7280, SYN)
    record = struct.pack("<IIII", START, 0, 28 + kept, len(packet))
    _, counters = read(capture([]) + record + packet[: 28 + kept])
    assert list(notes(counters)) == ["1 message truncated by the capture's snap length: capture with -s 0"]


@pytest.mark.parametrize(
    ("raw", "text"),
    [
        ("00000000000000000000000000030001", "::3:1"),
        ("00000000000000000000000000000001", "::1"),
        ("00000000000000000000000000000000", "::"),
        ("00000000000000000000ffff0a000001", "::ffff:10.0.0.1"),
        ("20010db8000000010001000100010001", "2001:db8:0:1:1:1:1:1"),
        ("fd000000000000000000000000000001", "fd00::1"),
    ],
)
def test_addresses_are_spelt_as_nodes_do(raw: str, text: str) -> None:
    assert address_text(bytes.fromhex(raw)) == text


@pytest.mark.parametrize("others", [MAX_REMEMBERED - 1, MAX_REMEMBERED])
def test_so_many_packets_are_known_when_their_fragments_come_again(others: int) -> None:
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
