# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``read_messages`` from end to end, on common link layers and file formats, and on damaged files.

The files/ and headers/ folders cover the unusual formats and headers.
"""

import gzip
import io
import random
import subprocess
from decimal import Decimal

import pytest
from scapy.layers.inet import IP, UDP, IPOption_Router_Alert
from scapy.layers.inet6 import IPv6, IPv6ExtHdrDestOpt, IPv6ExtHdrFragment, IPv6ExtHdrHopByHop
from scapy.layers.l2 import CookedLinux, CookedLinuxV2, Dot1AD, Dot1Q, Ether, Loopback
from scapy.utils import PcapNgWriter, PcapWriter

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureError
from tests.support import PCAPS
from tests.support.capture_files import RAW_IP, pcap_bytes, pcap_record
from tests.support.packets import SYN
from tests.support.programs import needs_programs
from tests.support.small_captures import read_capture_bytes

ETHERNET = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
UDP_SYN = UDP(sport=7280, dport=7281) / SYN
IPV4_SYN = IP(src="10.0.0.1", dst="10.0.0.2") / UDP_SYN
IPV6_SYN = IPv6(src="fd00::1", dst="fd00::2") / UDP_SYN


# --- headers ---


@pytest.mark.parametrize(
    ("linktype", "frame"),
    [
        pytest.param(1, ETHERNET / IPV4_SYN, id="Ethernet"),
        pytest.param(1, ETHERNET / IPV6_SYN, id="Ethernet, IPv6"),
        pytest.param(1, ETHERNET / Dot1Q(vlan=5) / IPV4_SYN, id="VLAN"),
        pytest.param(1, ETHERNET / Dot1AD(vlan=5) / Dot1Q(vlan=6) / IPV4_SYN, id="QinQ"),
        pytest.param(113, CookedLinux(proto=0x0800) / IPV4_SYN, id="Linux cooked v1"),
        pytest.param(276, CookedLinuxV2(proto=0x86DD) / IPV6_SYN, id="Linux cooked v2"),
        pytest.param(101, IPV4_SYN, id="raw IP"),
        pytest.param(228, IPV4_SYN, id="raw IPv4"),
        pytest.param(229, IPV6_SYN, id="raw IPv6"),
        pytest.param(0, Loopback(type=2) / IPV4_SYN, id="BSD loopback"),
        pytest.param(0, Loopback(type=30) / IPV6_SYN, id="BSD loopback, IPv6"),
        pytest.param(108, b"\0\0\0\2" / IPV4_SYN, id="OpenBSD loopback"),
        pytest.param(9, b"\0\x21" / IPV4_SYN, id="PPP"),
    ],
)
def test_message_is_found_behind_each_common_link_layer(linktype, frame):
    messages, _ = read_capture_bytes(pcap_bytes([bytes(frame)], linktype))
    assert messages == [SYN]


def test_unknown_link_type_is_skipped_and_counted():
    messages, counters = read_capture_bytes(pcap_bytes([bytes(IPV4_SYN)], linktype=65000))
    assert messages == []
    assert counters.unreadable_links == {65000}


@pytest.mark.parametrize(
    "ip_headers",
    [
        pytest.param(IP(src="10.0.0.1", dst="10.0.0.2", options=[IPOption_Router_Alert()]), id="IPv4 options"),
        pytest.param(IP(src="10.0.0.1", dst="10.0.0.2", len=40), id="length from before segmentation offload"),
        pytest.param(IPv6() / IPv6ExtHdrHopByHop() / IPv6ExtHdrDestOpt(), id="IPv6 extension headers"),
        pytest.param(IPv6() / IPv6ExtHdrFragment(), id="IPv6 atomic fragment"),
    ],
)
def test_message_is_found_behind_unusual_ip_headers(ip_headers):
    messages, _ = read_capture_bytes(pcap_bytes([bytes(ip_headers / UDP_SYN)]))
    assert messages == [SYN]


@pytest.mark.parametrize("linktype", [0, 1, 101, 108, 113, 228, 276])
def test_randomly_damaged_frames_are_counted_and_never_raise(linktype):
    rng = random.Random(linktype)
    intact = bytes(ETHERNET / IPV4_SYN)
    frames = []
    for _ in range(200):
        frame = bytearray(intact[: rng.randrange(len(intact) + 1)])
        for position in rng.sample(range(len(frame)), min(len(frame), rng.randrange(6))):
            frame[position] = rng.randrange(256)
        frames.append(bytes(frame))
    _, counters = read_capture_bytes(pcap_bytes(frames, linktype))
    assert counters.frames == 200


@needs_programs("tshark")
@pytest.mark.parametrize("name", ["v0-large-fragmented.pcap.gz", "v0-ipv6.pcap"])
def test_datagrams_match_those_that_tshark_reassembles(name):
    fields = ["-e", "frame.number", "-e", "udp.srcport", "-e", "udp.dstport", "-e", "udp.payload"]
    tshark = ["tshark", "-r", PCAPS / name, "-Y", "udp", "-T", "fields", *fields]
    expected = subprocess.run(tshark, capture_output=True, text=True, check=True).stdout.splitlines()
    datagrams = [message.datagram for message in read_messages(PCAPS / name)]
    lines = [f"{udp.frame}\t{udp.source_port}\t{udp.destination_port}\t{udp.data.hex()}" for udp in datagrams]
    assert lines == expected


# --- file formats ---


def write_with_scapy(writer, count=1):
    packet = IPV4_SYN.copy()
    packet.time = Decimal("1700000000.123456")
    with writer:
        for _ in range(count):
            writer.write(packet)


def test_pcapng_nanosecond_pcap_and_gzip_keep_their_timestamps(tmp_path):
    pcapng, nanosecond_pcap, gzipped = tmp_path / "a.pcapng", tmp_path / "b.pcap", tmp_path / "c.pcap.gz"
    write_with_scapy(PcapNgWriter(str(pcapng)))
    write_with_scapy(PcapWriter(str(nanosecond_pcap), linktype=RAW_IP, nano=True))
    gzipped.write_bytes(gzip.compress(pcap_bytes([bytes(IPV4_SYN)], seconds=1_700_000_000, fraction=123456)))
    assert [(message.data, message.time_text) for message in read_messages([pcapng, nanosecond_pcap, gzipped])] == [
        (SYN, "1700000000.123456"),
        (SYN, "1700000000.123456000"),
        (SYN, "1700000000.123456"),
    ]


# --- damaged files ---


def two_frames_and_part_of_a_third(kept):
    return pcap_bytes([bytes(IPV4_SYN)] * 2) + pcap_record(bytes(IPV4_SYN))[:kept]


@pytest.mark.parametrize("kept", [1, 8, 15, 17, 40])  # a record's header has 16 bytes
def test_truncated_pcap_yields_its_complete_frames_and_then_raises(kept):
    messages = read_messages(io.BytesIO(two_frames_and_part_of_a_third(kept)))
    assert [next(messages).data, next(messages).data] == [SYN, SYN]
    with pytest.raises(CaptureError, match="cut off after frame 2"):
        next(messages)


def test_on_error_gets_the_capture_error_instead_of_it_being_raised():
    errors = []
    messages, _ = read_capture_bytes(two_frames_and_part_of_a_third(kept=20), on_error=errors.append)
    assert messages == [SYN, SYN]
    (error,) = errors
    assert "after frame 2" in str(error)


def test_truncated_gzip_file_raises_capture_error(tmp_path):
    compressed = gzip.compress(pcap_bytes([random.Random(seed).randbytes(200) for seed in range(200)]))
    path = tmp_path / "truncated.pcap.gz"
    path.write_bytes(compressed[: len(compressed) // 2])
    with pytest.raises(CaptureError, match="cut off"):
        list(read_messages(path))


def test_truncated_pcapng_yields_its_complete_frames_and_then_raises(tmp_path):
    path = tmp_path / "truncated.pcapng"
    write_with_scapy(PcapNgWriter(str(path)), count=3)
    path.write_bytes(path.read_bytes()[:-10])
    messages = read_messages(path)
    assert [next(messages).data, next(messages).data] == [SYN, SYN]
    with pytest.raises(CaptureError, match="after frame 2"):
        next(messages)


@pytest.mark.parametrize(
    "content",
    [
        pytest.param(b"", id="empty"),
        pytest.param(b"\xd4", id="first byte of a pcap"),
        pytest.param(b"\xd4\xc3\xb2\xa1", id="only the magic number of a pcap"),
        pytest.param(b"GIF89a" * 10, id="image"),
        pytest.param(b"\x1f\x8bnot gzip", id="only the magic number of gzip"),
    ],
)
def test_file_that_is_not_a_capture_raises_an_error_with_its_name(tmp_path, content):
    path = tmp_path / "strange"
    path.write_bytes(content)
    with pytest.raises(CaptureError, match="strange: not a pcap or pcapng capture"):
        list(read_messages(path))


def test_empty_file_raises_an_error_that_says_it_is_empty(tmp_path):
    path = tmp_path / "nothing.pcap"
    path.touch()
    with pytest.raises(CaptureError, match="the file is empty"):
        list(read_messages(path))


def test_missing_file_raises_an_error_with_its_name():
    with pytest.raises(CaptureError, match=r"nowhere\.pcap: No such file"):
        list(read_messages("nowhere.pcap"))
