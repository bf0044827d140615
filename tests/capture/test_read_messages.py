# SPDX-License-Identifier: GPL-2.0-or-later
"""From capture bytes to messages: formats, link layers, fragments, damage."""

from __future__ import annotations

import gzip
import io
import random
import struct
import subprocess
from pathlib import Path

import pytest
from scapy.layers.inet import IP, UDP, IPOption_Router_Alert, fragment
from scapy.layers.inet6 import IPv6, IPv6ExtHdrDestOpt, IPv6ExtHdrFragment, IPv6ExtHdrHopByHop, fragment6
from scapy.layers.l2 import CookedLinux, CookedLinuxV2, Dot1AD, Dot1Q, Ether, Loopback
from scapy.layers.ppp import PPP
from scapy.packet import Packet, Raw
from scapy.utils import PcapNgWriter, PcapWriter

from scapy_chitchat import Chitchat, ChitchatAck, KeyValueOp, NodeOp, read_messages
from scapy_chitchat.capture import CaptureError, Counters, reassembly
from scapy_chitchat.capture.reassembly import FRAGMENT_TIMEOUT, PACKET_COST, PIECE_COST
from tests.support import PCAPS
from tests.support.capture_files import RAW_IP, pcap_bytes
from tests.support.packets import LARGE_SYN, SYN
from tests.support.programs import skip_unless_installed


def messages(data: bytes, **options: object) -> list[bytes]:
    return [each.data for each in read_messages(io.BytesIO(data), **options)]  # type: ignore[arg-type]


def datagram(payload: bytes = SYN, sport: int = 7280, dport: int = 7281) -> Packet:
    return IP(src="10.0.0.1", dst="10.0.0.2", id=7) / UDP(sport=sport, dport=dport) / Raw(payload)


def datagram6(payload: bytes = SYN) -> Packet:
    return IPv6(src="fd00::1", dst="fd00::2") / UDP(sport=7280, dport=7281) / Raw(payload)


@pytest.mark.parametrize(
    ("linktype", "frame"),
    [
        pytest.param(1, Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / datagram(), id="Ethernet"),
        pytest.param(1, Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / datagram6(), id="Ethernet, IPv6"),
        pytest.param(
            1, Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / Dot1Q(vlan=5) / datagram(), id="VLAN"
        ),
        pytest.param(
            1,
            Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / Dot1AD(vlan=5) / Dot1Q(vlan=6) / datagram(),
            id="QinQ",
        ),
        pytest.param(113, CookedLinux(proto=0x0800) / datagram(), id="Linux cooked v1"),
        pytest.param(276, CookedLinuxV2(proto=0x86DD) / datagram6(), id="Linux cooked v2"),
        pytest.param(101, datagram(), id="raw IP"),
        pytest.param(228, datagram(), id="raw IPv4"),
        pytest.param(229, datagram6(), id="raw IPv6"),
        pytest.param(0, Loopback(type=2) / datagram(), id="BSD loopback"),
        pytest.param(0, Loopback(type=30) / datagram6(), id="BSD loopback, IPv6"),
        pytest.param(108, b"\0\0\0\2" + bytes(datagram()), id="OpenBSD loopback"),
        pytest.param(9, PPP(b"\x00\x21" + bytes(datagram())), id="PPP"),
    ],
)
def test_message_is_found_behind_each_common_link_layer(linktype: int, frame: Packet | bytes) -> None:
    assert messages(pcap_bytes([bytes(frame)], linktype)) == [SYN]


def test_unknown_link_type_is_skipped_and_counted() -> None:
    counters = Counters()
    assert messages(pcap_bytes([bytes(datagram())], 65000), counters=counters) == []
    assert counters.unreadable_links == {65000}


@pytest.mark.parametrize(
    "packet",
    [
        pytest.param(
            IP(src="10.0.0.1", dst="10.0.0.2", options=[IPOption_Router_Alert()]) / UDP(sport=1, dport=2) / Raw(SYN),
            id="IPv4 options",
        ),
        pytest.param(
            IPv6() / IPv6ExtHdrHopByHop() / IPv6ExtHdrDestOpt() / UDP(sport=1, dport=2) / Raw(SYN),
            id="IPv6 extension headers",
        ),
        pytest.param(
            IP(src="10.0.0.1", dst="10.0.0.2", len=40) / UDP(sport=1, dport=2) / Raw(SYN),
            id="before the network card divides it",
        ),
        pytest.param(IPv6() / IPv6ExtHdrFragment() / UDP(sport=1, dport=2) / Raw(SYN), id="IPv6 atomic fragment"),
    ],
)
def test_message_is_found_behind_unusual_ip_headers(packet: Packet) -> None:
    assert messages(pcap_bytes([bytes(packet)], RAW_IP)) == [SYN]


def fragments_of(packet: Packet) -> list[bytes]:
    return list(map(bytes, fragment(packet, 1400)))  # type: ignore[no-untyped-call]


def fragments6_of(payload: bytes) -> list[bytes]:
    whole = IPv6(src="fd00::1", dst="fd00::2") / IPv6ExtHdrFragment(id=9) / UDP(sport=1, dport=2) / Raw(payload)
    return list(map(bytes, fragment6(whole, 1400)))  # type: ignore[no-untyped-call]


@pytest.mark.parametrize("version", [4, 6])
@pytest.mark.parametrize("seed", range(8))
def test_shuffled_and_duplicated_fragments_are_reassembled(version: int, seed: int) -> None:
    pieces = fragments_of(datagram(LARGE_SYN)) if version == 4 else fragments6_of(LARGE_SYN)
    assert len(pieces) > 8
    shuffled = pieces + random.Random(seed).sample(pieces, 5)
    random.Random(seed).shuffle(shuffled)
    counters = Counters()
    found = messages(pcap_bytes(shuffled, RAW_IP), counters=counters)
    assert found.count(LARGE_SYN) == len(found) >= 1
    assert counters.fragments == len(shuffled)


def test_fragmented_message_has_the_number_of_its_last_frame() -> None:
    pieces = fragments_of(datagram(LARGE_SYN))
    data = pcap_bytes([*pieces[1:], bytes(datagram()), pieces[0]], RAW_IP)
    frames = {each.data: each.frame for each in read_messages(io.BytesIO(data))}
    assert frames == {SYN: len(pieces), LARGE_SYN: len(pieces) + 1}


@pytest.mark.parametrize("version", [4, 6])
def test_fragments_expire_after_fragment_timeout(version: int) -> None:
    *first, last = fragments_of(datagram(LARGE_SYN)) if version == 4 else fragments6_of(LARGE_SYN)
    start = 1_700_000_000
    for seconds, found in ((FRAGMENT_TIMEOUT, [LARGE_SYN]), (FRAGMENT_TIMEOUT + 1, [])):
        counters = Counters()
        data = pcap_bytes(first, RAW_IP, seconds=start) + pcap_bytes([last], RAW_IP, seconds=start + seconds)[24:]
        assert messages(data, counters=counters) == found, f"the last fragment comes after {seconds} seconds"
        assert counters.reassembled == len(found)
        assert counters.incomplete == (0 if found else 2), "what came first, and the late one, which stays alone"


def test_expired_fragments_are_not_mixed_into_a_new_packet_with_the_same_id() -> None:
    old, new = fragments_of(datagram(LARGE_SYN)), fragments_of(datagram(LARGE_SYN[::-1]))
    data = pcap_bytes(old[:3], RAW_IP, seconds=1000) + pcap_bytes(new, RAW_IP, seconds=1000 + FRAGMENT_TIMEOUT + 1)[24:]
    counters = Counters()
    assert messages(data, ports=[7280], counters=counters) == [LARGE_SYN[::-1]]
    assert counters.incomplete == 1


def with_ip_id(piece: bytes, ident: int) -> bytes:
    """A fragment as if it were of another datagram."""
    return piece[:4] + struct.pack(">H", ident) + piece[6:]


@pytest.mark.parametrize(
    ("bound", "ident", "found"),
    [
        ("number", 0, []),
        ("number", 1, []),
        ("number", 3, [LARGE_SYN]),
        ("number", 11, [LARGE_SYN]),
        ("bytes", 0, []),
        ("bytes", 3, []),  # what comes of it takes the room of others, and then its own
        ("bytes", 11, [LARGE_SYN]),
    ],
)
def test_oldest_incomplete_packets_are_dropped_at_the_limits(
    monkeypatch: pytest.MonkeyPatch, bound: str, ident: int, found: list[bytes]
) -> None:
    """Of twelve datagrams that wait, no more than ten are kept, the latest."""
    first, *rest = fragments_of(datagram(LARGE_SYN))
    if bound == "number":
        monkeypatch.setattr(reassembly, "MAX_WAITING", 10)
    else:
        monkeypatch.setattr(reassembly, "MAX_WAITING_BYTES", 10 * (len(first) - 20 + PACKET_COST + PIECE_COST))
    frames = [with_ip_id(first, number) for number in range(12)]
    counters = Counters()
    whole = pcap_bytes([*frames, *(with_ip_id(piece, ident) for piece in rest)], RAW_IP)
    assert messages(whole, counters=counters) == found
    assert counters.reassembled == len(found)
    assert counters.incomplete == 12 - len(found) + (not found), "all are accounted for"


def test_truncated_message_has_a_cut_finding_and_partial_values() -> None:
    frame = bytes(datagram(LARGE_SYN))[:300]
    data = pcap_bytes([], RAW_IP) + struct.pack("<IIII", 1, 2, len(frame), len(bytes(datagram(LARGE_SYN)))) + frame
    (found,) = read_messages(io.BytesIO(data))
    assert [each.code for each in found.findings] == ["cut"]
    assert (found.message, found.error) == (None, None), "nobody can tell what a node would say"
    assert found.values()["type"] == "Syn"
    assert found.values()["digest"], "the entries before the cut are shown"
    assert b'"type":"Syn"' in found.as_json()
    assert repr(found).endswith(f" {found.wire_length} bytes, frame 1, cut>")
    assert (len(found.data), found.wire_length) == (272, 13809)


@pytest.mark.parametrize("kept", [0, 2, 3, 4, 5, 30])
def test_bytes_missing_from_the_capture_are_not_an_error(kept: int) -> None:
    """Header, type, lengths, strings: whatever the capture lacks, a node had it."""
    whole = bytes(datagram(SYN))
    frame = whole[: 28 + kept]
    data = pcap_bytes([], RAW_IP) + struct.pack("<IIII", 1, 2, len(frame), len(whole)) + frame
    (found,) = read_messages(io.BytesIO(data), ports=[7280])
    assert [(each.code, each.severity) for each in found.findings] == [("cut", "warning")]
    assert (found.message, found.error) == (None, None)


def test_error_before_the_truncation_is_still_reported() -> None:
    whole = bytes(datagram(b"\x53\xb1" + SYN[2:]))
    data = pcap_bytes([], RAW_IP) + struct.pack("<IIII", 1, 2, 40, len(whole)) + whole[:40]
    (found,) = read_messages(io.BytesIO(data), ports=[7280])
    assert [each.code for each in found.findings] == ["cut", "bad-magic"]
    assert repr(found).startswith("<CapturedMessage no message, ")
    assert repr(found).endswith("refused: bad-magic>")


def test_message_over_the_decompression_limit_is_not_an_error() -> None:
    delta = [NodeOp(node_id="n"), *(KeyValueOp(key="k", value="v" * 60000, version=i + 1) for i in range(5))]
    data = pcap_bytes([bytes(datagram(bytes(Chitchat() / ChitchatAck(delta=delta))))], RAW_IP)
    (found,) = read_messages(io.BytesIO(data), limit=100_000)
    assert (found.message, found.error) == (None, None)
    assert [each.code for each in found.findings] == ["stream-limit"]
    assert b'"error"' not in found.as_json()


def test_pcapng_nanosecond_pcap_and_gzip_keep_their_timestamps(tmp_path: Path) -> None:
    frame = datagram()
    frame.time = 1700000000.123456
    PcapNgWriter(str(tmp_path / "a.pcapng")).write(frame)
    PcapWriter(str(tmp_path / "b.pcap"), linktype=101, nano=True).write(frame)
    (tmp_path / "c.pcap.gz").write_bytes(gzip.compress(pcap_bytes([bytes(frame)], RAW_IP, fraction=123456)))
    found = [(each.data, each.time_text[:17]) for each in read_messages(sorted(tmp_path.iterdir()))]
    assert found == [(SYN, "1700000000.123456")] * 3
    nano = next(iter(read_messages(tmp_path / "b.pcap")))
    assert len(nano.time_text.partition(".")[2]) == 9


@pytest.mark.parametrize("keep", [1, 8, 15, 17, 40])
def test_truncated_pcap_yields_its_complete_frames_and_then_raises(keep: int) -> None:
    data = pcap_bytes([bytes(datagram())] * 3, RAW_IP)
    record = 16 + len(bytes(datagram()))
    found = read_messages(io.BytesIO(data[: 24 + 2 * record + keep]))
    assert [next(found).data, next(found).data] == [SYN, SYN]
    with pytest.raises(CaptureError, match="cut off after frame 2"):
        next(found)


def test_truncated_gzip_file_raises_capture_error(tmp_path: Path) -> None:
    whole = gzip.compress(pcap_bytes([random.Random(i).randbytes(200) for i in range(200)], RAW_IP))
    path = tmp_path / "cut.pcap.gz"
    path.write_bytes(whole[: len(whole) // 2])
    with pytest.raises(CaptureError, match="cut off"):
        list(read_messages(path))


def test_truncated_pcapng_yields_its_complete_frames_and_then_raises(tmp_path: Path) -> None:
    path = tmp_path / "cut.pcapng"
    writer = PcapNgWriter(str(path))
    for _ in range(3):
        writer.write(datagram())
    writer.close()
    path.write_bytes(path.read_bytes()[:-10])
    found = read_messages(path)
    assert [next(found).data, next(found).data] == [SYN, SYN]
    with pytest.raises(CaptureError, match="after frame 2"):
        next(found)


@pytest.mark.parametrize("content", [b"", b"\xd4", b"GIF89a" * 10, b"\x1f\x8bnot gzip", b"\xd4\xc3\xb2\xa1"])
def test_file_that_is_not_a_capture_raises_an_error_with_its_name(tmp_path: Path, content: bytes) -> None:
    path = tmp_path / "strange"
    path.write_bytes(content)
    with pytest.raises(CaptureError, match="strange: not a pcap or pcapng capture"):
        list(read_messages(path))


def test_empty_file_raises_an_error_that_says_it_is_empty(tmp_path: Path) -> None:
    path = tmp_path / "nothing.pcap"
    path.touch()
    with pytest.raises(CaptureError, match="the file is empty"):
        list(read_messages(path))


def test_missing_file_raises_an_error_with_its_name() -> None:
    with pytest.raises(CaptureError, match=r"nowhere\.pcap: No such file"):
        list(read_messages("nowhere.pcap"))


def test_ports_argument_selects_by_port_instead_of_by_header() -> None:
    frames = [bytes(datagram(sport=1234, dport=4321)), bytes(datagram(b"something else", 1234, 4321))]
    assert messages(pcap_bytes(frames, RAW_IP)) == [SYN]
    assert messages(pcap_bytes(frames, RAW_IP), ports=[4321]) == [SYN, b"something else"]
    assert messages(pcap_bytes(frames, RAW_IP), ports=[7280]) == []


def test_drop_duplicates_drops_a_packet_with_the_same_ip_id() -> None:
    first = datagram()
    routed: Packet = first.copy()
    routed.ttl = 3
    frames = [bytes(CookedLinuxV2(proto=0x0800) / each) for each in (first, routed, datagram(LARGE_SYN[:900]))]
    assert len(messages(pcap_bytes(frames, 276))) == 3
    counters = Counters()
    assert len(messages(pcap_bytes(frames, 276), drop_duplicates=True, counters=counters)) == 2
    assert counters.duplicates == 1


def test_randomly_damaged_frames_never_raise() -> None:
    chooser = random.Random(4)
    frames = [bytes(Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / datagram()) for _ in range(200)]
    for linktype in (0, 1, 101, 108, 113, 228, 276):
        broken = []
        for frame in frames:
            data = bytearray(frame[: chooser.randrange(len(frame) + 1)])
            for _ in range(chooser.randrange(6)):
                if data:
                    data[chooser.randrange(len(data))] = chooser.randrange(256)
            broken.append(bytes(data))
        for _ in read_messages(io.BytesIO(pcap_bytes(broken, linktype))):
            pass


@pytest.mark.parametrize("name", ["v0-large-fragmented.pcap.gz", "v0-ipv6.pcap", "v0-bad-cluster.pcap"])
def test_datagrams_match_those_that_tshark_reassembles(name: str) -> None:
    skip_unless_installed("tshark")
    command = ["tshark", "-r", str(PCAPS / name), "-Y", "udp", "-T", "fields"]
    fields = ["-e", "frame.number", "-e", "udp.srcport", "-e", "udp.dstport", "-e", "udp.payload"]
    lines = subprocess.run([*command, *fields], capture_output=True, text=True, check=True).stdout.splitlines()
    ours = [
        f"{each.frame}\t{each.datagram.source_port}\t{each.datagram.destination_port}\t{each.data.hex()}"
        for each in read_messages(PCAPS / name)
    ]
    assert ours == lines
