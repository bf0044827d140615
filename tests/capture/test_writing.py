# SPDX-License-Identifier: GPL-2.0-or-later
"""Frames that CaptureWriter copies, as ``read -w`` does, make a valid pcapng file that reads like the original."""

import io
import struct

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.files.pcapng_options import read_options
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support.capture_files import (
    ETHERNET,
    PACKET_BLOCK,
    interface_block,
    packet_block,
    padded,
    pcap_bytes,
    pcapng_block,
    pcapng_options,
    section_block,
)
from tests.support.encapsulations import IPV4_FRAME
from tests.support.tsharks import all_tsharks

ETHERNET_FRAME = bytes(IPV4_FRAME)
IP_PACKET = ETHERNET_FRAME[14:]
SECONDS = 1_790_000_000

PFLOG, NFLOG = 117, 239
OLD_PACKET, APPLE_PROCESS = 2, 0x80000001
COMMENT, FLAGS, TIME_RESOLUTION, TIME_OFFSET, APPLE_PROCESS_INDEX = 1, 2, 9, 14, 0x8001

both_byte_orders = pytest.mark.parametrize("order", "<>", ids=["little-endian", "big-endian"])


def packet(order, options=(), ticks=SECONDS * 10**6, data=ETHERNET_FRAME):
    return packet_block(order, options, data=data, ticks=ticks)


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
    return [list(read_options(body[options_at:], "<")) for body in blocks_of(capture, PACKET_BLOCK)]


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
    return (
        section_block(order, [(4, b"a program")]) + interface_block(order, interface_options) + packet(order, options)
    )


def with_time_options(order, resolution, offset, ticks):
    options = [(TIME_RESOLUTION, bytes([resolution])), (TIME_OFFSET, struct.pack(order + "q", offset))]
    return section_block(order) + interface_block(order, options) + packet(order, ticks=ticks)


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
        pcapng_block(order, APPLE_PROCESS, struct.pack(order + "I", process_id) + pcapng_options(order, [(2, name)]))
        for process_id, name in processes
    ]
    indexes = reversed(range(len(processes)))
    packets = [packet(order, [(APPLE_PROCESS_INDEX, struct.pack(order + "I", index))]) for index in indexes]
    return b"".join([section_block(order), interface_block(order), *blocks, *packets])


def with_old_packet_block(order):
    size = len(ETHERNET_FRAME)
    header = struct.pack(order + "HH4I", 0, 3, *divmod(SECONDS * 10**6, 1 << 32), size, size)  # 3 packets were dropped
    return section_block(order) + interface_block(order) + pcapng_block(order, OLD_PACKET, header + ETHERNET_FRAME)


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
    capture = (
        section_block(order, [option] * (option[0] != FLAGS))
        + interface_block(order)
        + packet(order, [option, (1, b"kept")])
    )
    assert copied(capture) == copied(section_block("<") + interface_block("<") + packet("<", [(COMMENT, b"kept")]))


def test_only_the_first_of_repeated_flags_is_copied():
    inbound, outbound = (FLAGS, b"\1\0\0\0"), (FLAGS, b"\2\0\0\0")
    assert packet_options(copied(section_block("<") + interface_block("<") + packet("<", [inbound, outbound]))) == [
        [inbound]
    ]


@pytest.mark.parametrize(("order", "expected"), [("<", [(99, b"new!")]), (">", [])], ids=["little", "big"])
def test_unknown_option_is_only_copied_if_it_needs_no_conversion(order, expected):
    assert packet_options(copied(section_block(order) + interface_block(order) + packet(order, [(99, b"new!")]))) == [
        expected
    ]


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
    capture = section_block("<") + interface_block("<") + packet("<", [(APPLE_PROCESS_INDEX, bytes(4))])
    assert packet_options(copied(capture)) == [[]]


@both_byte_orders
def test_nflog_is_read_in_either_byte_order(order):
    (message,) = read_messages(io.BytesIO(pcap_bytes([nflog_frame(order)], NFLOG, seconds=SECONDS, order=order)))
    assert message.data == IP_PACKET[28:]


FOUR_BYTE_FCS = 2 << 28 | 1 << 26
"""The bits of a pcap file's link type which say that each frame ends in two 16-bit words of checksum."""

ORIGINALS = {
    "every option": every_option(">"),
    "macOS processes": from_macos("<", (10, b"curl"), (20, b"quickwit")),
    "old packet block": with_old_packet_block(">"),
    "NFLOG in pcap": pcap_bytes([nflog_frame(">")], NFLOG, seconds=SECONDS, order=">"),
    "NFLOG in pcapng": section_block(">") + interface_block(">", linktype=NFLOG) + packet(">", data=nflog_frame(">")),
    "pflog": pcap_bytes([pflog_frame(">")], PFLOG, seconds=SECONDS, order=">"),
    "frame check sequence": pcap_bytes(
        [ETHERNET_FRAME + b"\1\2\3\4"], ETHERNET | FOUR_BYTE_FCS, seconds=SECONDS, order="<"
    ),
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
