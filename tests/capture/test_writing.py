# SPDX-License-Identifier: GPL-2.0-or-later
"""Frames that CaptureWriter copies, as ``read -w`` does, make a valid pcapng file that reads like the original."""

import io
import struct

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.files.pcapng_options import read_options
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support.capture_files import pcapng_block
from tests.support.encapsulations import IPV4_FRAME
from tests.support.tsharks import all_tsharks

ETHERNET_FRAME = bytes(IPV4_FRAME)
IP_PACKET = ETHERNET_FRAME[14:]
SECONDS = 1_790_000_000

ETHERNET, PFLOG, NFLOG = 1, 117, 239
SECTION, INTERFACE, OLD_PACKET, PACKET, APPLE_PROCESS = 0x0A0D0D0A, 1, 2, 6, 0x80000001
COMMENT, FLAGS, TIME_RESOLUTION, TIME_OFFSET, APPLE_PROCESS_INDEX = 1, 2, 9, 14, 0x8001

both_byte_orders = pytest.mark.parametrize("order", "<>", ids=["little-endian", "big-endian"])


def padded(data):
    return data + bytes(-len(data) % 4)


def encoded(order, options):
    return b"".join(struct.pack(order + "HH", code, len(value)) + padded(value) for code, value in options) + bytes(4)


def section(order, options=()):
    return pcapng_block(order, SECTION, struct.pack(order + "IHHq", 0x1A2B3C4D, 1, 0, -1) + encoded(order, options))


def interface(order, options=(), linktype=ETHERNET):
    return pcapng_block(order, INTERFACE, struct.pack(order + "HHI", linktype, 0, 0) + encoded(order, options))


def packet(order, options=(), ticks=SECONDS * 10**6, data=ETHERNET_FRAME):
    header = struct.pack(order + "5I", 0, *divmod(ticks, 1 << 32), len(data), len(data))
    return pcapng_block(order, PACKET, header + padded(data) + encoded(order, options))


def pcap(order, network, data):
    header = struct.pack(order + "IHH4I", 0xA1B2C3D4, 2, 4, 0, 0, 65535, network)
    return header + struct.pack(order + "4I", SECONDS, 0, len(data), len(data)) + data


def copied(*captures):
    output = io.BytesIO()
    with CaptureWriter(output) as writer:
        for capture in captures:
            for frame in CaptureFile(io.BytesIO(capture)):
                writer.frame(frame)
    return output.getvalue()


def blocks_of(capture, wanted_type):
    """Return the bodies of one type of block in a little-endian file, without using the reader under test."""
    bodies, at = [], 0
    while at < len(capture):
        block_type, size = struct.unpack_from("<II", capture, at)
        if block_type == wanted_type:
            bodies.append(capture[at + 8 : at + size - 4])
        at += size
    return bodies


def packet_options(capture):
    options_at = 20 + len(padded(ETHERNET_FRAME))
    return [list(read_options(body[options_at:], "<")) for body in blocks_of(capture, PACKET)]


def every_option(order):
    """A capture with each option of the pcapng draft that contains a number."""

    def pack(layout, *values):
        return struct.pack(order + layout, *values)

    interface_options = [
        (2, b"eth7"),
        (4, bytes([10, 0, 0, 1, 255, 0, 0, 0])),  # if_IPv4addr has the same bytes in both orders
        (8, pack("Q", 10**9)),  # if_speed
        (11, b"\1" + pack("HBBI", 6, 0, 0, 262144)),  # if_filter, as a BPF program
        (16, pack("Q", 10**8)),  # if_txspeed
        (17, pack("Q", 10**7)),  # if_rxspeed
    ]
    options = [
        (COMMENT, b"first"),
        (COMMENT, b"second"),
        (FLAGS, pack("I", 1)),
        (3, b"\2\xec\x1d\x87\x97"),  # epb_hash
        (4, pack("Q", 7)),  # epb_dropcount
        (5, pack("Q", 8)),  # epb_packetid
        (6, pack("I", 9)),  # epb_queue
        (7, b"\2" + pack("Q", 2)),  # epb_verdict from XDP
        (7, b"\0\1\2"),  # epb_verdict from the hardware
        (8, pack("II", 1234, 5)),  # epb_processid_threadid
        (2988, pack("I", 32473) + b"custom"),
    ]
    return section(order, [(4, b"a program")]) + interface(order, interface_options) + packet(order, options)


def with_time_options(order, resolution, offset, ticks):
    options = [(TIME_RESOLUTION, bytes([resolution])), (TIME_OFFSET, struct.pack(order + "q", offset))]
    return section(order) + interface(order, options) + packet(order, ticks=ticks)


TIMES = {
    "picoseconds with an offset": {"resolution": 12, "offset": SECONDS, "ticks": 1_500_000_001_000},
    "microseconds with an offset": {"resolution": 6, "offset": 3600, "ticks": SECONDS * 10**6 + 1},
    "negative offset": {"resolution": 9, "offset": -3600, "ticks": SECONDS * 10**9 + 1},
    "whole seconds": {"resolution": 0, "offset": 0, "ticks": SECONDS},
    "1024ths of a second": {"resolution": 0x80 | 10, "offset": 60, "ticks": SECONDS * 1024 + 512},
}


def nflog_frame(order):
    hardware_protocol = struct.pack(order + "HH", 8, 1) + b"\x08\0\1\0"
    return b"\2\0\0\0" + hardware_protocol + padded(struct.pack(order + "HH", 4 + len(IP_PACKET), 9) + IP_PACKET)


def pflog_frame(order):
    header = bytes([61, 2, 0, 0]) + b"em0".ljust(32, b"\0") + bytes(8) + struct.pack(order + "4I", 1000, 4242, 0, 77)
    return header + b"\1\0\0\0" + IP_PACKET


def from_macos(order, *processes):
    """A capture with one packet from each process, which are (ID, name). The last process sends first."""
    blocks = [
        pcapng_block(order, APPLE_PROCESS, struct.pack(order + "I", process_id) + encoded(order, [(2, name)]))
        for process_id, name in processes
    ]
    indexes = reversed(range(len(processes)))
    packets = [packet(order, [(APPLE_PROCESS_INDEX, struct.pack(order + "I", index))]) for index in indexes]
    return b"".join([section(order), interface(order), *blocks, *packets])


def with_old_packet_block(order):
    size = len(ETHERNET_FRAME)
    header = struct.pack(order + "HH4I", 0, 3, *divmod(SECONDS * 10**6, 1 << 32), size, size)  # 3 packets were dropped
    return section(order) + interface(order) + pcapng_block(order, OLD_PACKET, header + ETHERNET_FRAME)


def test_big_endian_options_are_converted():
    assert copied(every_option(">")) == copied(every_option("<"))
    assert packet_options(copied(every_option("<"))) == packet_options(every_option("<"))


@both_byte_orders
@pytest.mark.parametrize(
    "option",
    [(19372, b"\0\0\0\0text"), (19373, b"\0\0\0\0\1"), (0x9000, b"local"), (FLAGS, b"\1\0"), (2988, b"\0")],
    ids=["do-not-copy string", "do-not-copy bytes", "local use", "short flags", "custom without an owner"],
)
def test_option_that_must_not_be_copied_is_dropped(order, option):
    capture = section(order, [option] * (option[0] != FLAGS)) + interface(order) + packet(order, [option, (1, b"kept")])
    assert copied(capture) == copied(section("<") + interface("<") + packet("<", [(COMMENT, b"kept")]))


def test_only_the_first_of_repeated_flags_is_copied():
    inbound, outbound = (FLAGS, b"\1\0\0\0"), (FLAGS, b"\2\0\0\0")
    assert packet_options(copied(section("<") + interface("<") + packet("<", [inbound, outbound]))) == [[inbound]]


@pytest.mark.parametrize(("order", "expected"), [("<", [(99, b"new!")]), (">", [])], ids=["little", "big"])
def test_unknown_option_is_only_copied_if_it_needs_no_conversion(order, expected):
    assert packet_options(copied(section(order) + interface(order) + packet(order, [(99, b"new!")]))) == [expected]


@both_byte_orders
@pytest.mark.parametrize("times", TIMES)
def test_timestamps_survive_any_resolution_and_offset(order, times):
    original = with_time_options(order, **TIMES[times])
    (before,), (after,) = CaptureFile(io.BytesIO(original)), CaptureFile(io.BytesIO(copied(original)))
    assert (after.time, after.decimals) == (before.time, before.decimals)


@both_byte_orders
def test_packets_from_several_macos_captures_keep_their_processes(order):
    output = copied(from_macos(order, (10, b"curl"), (20, b"quickwit")), from_macos(order, (30, b"other")))
    process_ids = [int.from_bytes(body[:4], "little") for body in blocks_of(output, APPLE_PROCESS)]
    indexes = [int.from_bytes(value, "little") for ((_, value),) in packet_options(output)]
    assert [process_ids[index] for index in indexes] == [20, 10, 30]


def test_reference_to_a_missing_macos_process_is_dropped():
    capture = section("<") + interface("<") + packet("<", [(APPLE_PROCESS_INDEX, bytes(4))])
    assert packet_options(copied(capture)) == [[]]


@both_byte_orders
def test_nflog_is_read_in_either_byte_order(order):
    (message,) = read_messages(io.BytesIO(pcap(order, NFLOG, nflog_frame(order))))
    assert message.data == IP_PACKET[28:]


FOUR_BYTE_FCS = 2 << 28 | 1 << 26
"""The bits of a pcap file's link type which say that each frame ends in two 16-bit words of checksum."""

ORIGINALS = {
    "every option": every_option(">"),
    "macOS processes": from_macos("<", (10, b"curl"), (20, b"quickwit")),
    "old packet block": with_old_packet_block(">"),
    "NFLOG in pcap": pcap(">", NFLOG, nflog_frame(">")),
    "NFLOG in pcapng": section(">") + interface(">", linktype=NFLOG) + packet(">", data=nflog_frame(">")),
    "pflog": pcap(">", PFLOG, pflog_frame(">")),
    "frame check sequence": pcap("<", ETHERNET | FOUR_BYTE_FCS, ETHERNET_FRAME + b"\1\2\3\4"),
    **{name: with_time_options(">", **values) for name, values in TIMES.items()},
}


def dissection(tshark, path):
    """Return tshark's tree, without what only describes the file: a pcap has no sections or interfaces."""
    lines = tshark.run(path, "-n", "-V").splitlines()
    about_the_file = ("Frame ", "Section number", "Interface id", "Interface name: unknown")
    return [line for line in lines if not line.strip().startswith(about_the_file)]


@pytest.mark.parametrize("tshark", all_tsharks())
@pytest.mark.parametrize("name", ORIGINALS)
def test_tshark_reads_the_copy_like_the_original(tshark, name, tmp_path):
    original, copy = tmp_path / "original", tmp_path / "copy"
    original.write_bytes(ORIGINALS[name])
    copy.write_bytes(copied(ORIGINALS[name]))
    assert dissection(tshark, copy) == dissection(tshark, original)
