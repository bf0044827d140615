# SPDX-License-Identifier: GPL-2.0-or-later
"""Copying frames with ``CaptureWriter.frame``, as ``read -w`` does. The copy must read like the original.

The writer always produces little-endian pcapng, so most of the work is in converting big-endian files.
"""

import io
import struct

import pytest

from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.files import pcapng
from scapy_chitchat.capture.files.pcapng_options import read_options
from scapy_chitchat.capture.files.reader import in_time
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support.capture_files import (
    APPLE_PROCESS_BLOCK,
    CUSTOM_BLOCK,
    ETHERNET,
    INTERFACE_BLOCK,
    PACKET_BLOCK,
    SECTION_BLOCK,
    START_SECONDS,
    apple_process_block,
    block_bodies,
    interface_block,
    obsolete_packet_block,
    packet_block,
    padded,
    pcap_bytes,
    pcapng_block,
    section_block,
    simple_packet_block,
    wireshark_process_block,
)
from tests.support.encapsulations import ETHERNET_FRAME, IPV4_PACKET
from tests.support.small_captures import frames_in
from tests.support.tsharks import all_tsharks

PFLOG, NFLOG = 117, 239
FOUR_BYTE_FCS = 2 << 28 | 1 << 26
"""The bits of a pcap file's link type which say that each frame ends in two 16-bit words of checksum."""
START_TICKS = START_SECONDS * 10**6

# Option codes
COMMENT, NAME, EPB_DROPCOUNT, IF_TSRESOL, IF_FCSLEN, IF_TSOFFSET, APPLE_PROCESS_INDEX = 1, 2, 4, 9, 13, 14, 0x8001

both_byte_orders = pytest.mark.parametrize("order", "<>", ids=["little-endian", "big-endian"])


def header(order, interface_options=None):
    return section_block(order) + interface_block(order, interface_options)


def packet(order, options=(), *, ticks=START_TICKS, data=ETHERNET_FRAME, interface=0):
    return packet_block(order, options, data=data, ticks=ticks, interface=interface)


def written(frames):
    output = io.BytesIO()
    with CaptureWriter(output) as writer:
        for frame in frames:
            writer.frame(frame)
    return output.getvalue()


def copied(*captures):
    return written(frame for capture in captures for frame in frames_in(capture))


def options_in(capture, block_type):
    """Return the (code, value) pairs of each block of one type in a little-endian file."""
    options_at = {
        SECTION_BLOCK: 16,
        INTERFACE_BLOCK: 8,
        PACKET_BLOCK: 20 + len(padded(ETHERNET_FRAME)),
        APPLE_PROCESS_BLOCK: 4,
    }[block_type]
    return [list(read_options(body[options_at:], "<")) for body in block_bodies(capture, block_type)]


# --- options ---


def with_every_option(order):
    """Return a capture with comments, names, and each option in the pcapng draft that contains a number."""

    def pack(layout, *values):
        return struct.pack(order + layout, *values)

    section_options = [(COMMENT, b"about the file"), (4, b"a program")]
    interface_options = [
        (NAME, b"eth7"),
        (3, "Büro".encode()),  # if_description
        (4, bytes([10, 0, 0, 1, 255, 0, 0, 0])),  # if_IPv4addr has the same bytes in both orders
        (8, pack("Q", 10**9)),  # if_speed
        (11, b"\1" + pack("HBBI", 6, 0, 0, 262144)),  # if_filter, as a BPF program
        (16, pack("Q", 10**8)),  # if_txspeed
        (17, pack("Q", 10**7)),  # if_rxspeed
    ]
    packet_options = [
        (COMMENT, b"see ticket 12"),
        (COMMENT, b"and 13"),
        (2, pack("I", 1)),  # epb_flags
        (3, b"\2\xec\x1d\x87\x97"),  # epb_hash
        (EPB_DROPCOUNT, pack("Q", 7)),
        (5, pack("Q", 8)),  # epb_packetid
        (6, pack("I", 9)),  # epb_queue
        (7, b"\2" + pack("Q", 2)),  # epb_verdict from XDP
        (7, b"\0\1\2"),  # epb_verdict from the hardware
        (8, pack("II", 1234, 5)),  # epb_processid_threadid
        (2988, pack("I", 32473) + b"custom"),
    ]
    blocks = [
        section_block(order, section_options),
        interface_block(order, interface_options),
        packet(order, packet_options),
    ]
    return b"".join(blocks)


@both_byte_orders
def test_options_of_sections_interfaces_and_packets_are_copied_as_little_endian(order):
    copy, expected = copied(with_every_option(order)), with_every_option("<")
    assert options_in(copy, SECTION_BLOCK) == options_in(expected, SECTION_BLOCK)
    assert options_in(copy, PACKET_BLOCK) == options_in(expected, PACKET_BLOCK)
    (interface_options,) = options_in(expected, INTERFACE_BLOCK)
    assert options_in(copy, INTERFACE_BLOCK) == [[(IF_TSRESOL, b"\6"), *interface_options]]


def test_options_survive_merging_with_another_capture():
    sources = [io.BytesIO(pcap_bytes([])), io.BytesIO(with_every_option("<"))]
    assert written(in_time(dict(enumerate(sources)), CaptureFile, as_given=False)) == copied(with_every_option("<"))


@both_byte_orders
def test_do_not_copy_option_is_dropped_from_every_type_of_block(order):
    options = [(19372, b"\0\0\0\0secret")]
    original = section_block(order, options) + interface_block(order, options) + packet(order, options)
    assert copied(original) == copied(header("<") + packet("<"))


def test_each_interface_is_described_once_and_keeps_its_packets():
    interfaces = interface_block("<", [(NAME, b"eth7")]) + interface_block("<", [(NAME, b"eth8")])
    packets = b"".join(packet("<", interface=index) for index in (0, 1, 0))
    copy = copied(section_block() + interfaces + packets)
    assert [dict(options)[NAME] for options in options_in(copy, INTERFACE_BLOCK)] == [b"eth7", b"eth8"]
    assert [frame.interface for frame in frames_in(copy)] == [0, 1, 0]


@both_byte_orders
@pytest.mark.parametrize(
    ("dropped", "options"), [(3, [(EPB_DROPCOUNT, struct.pack("<Q", 3))]), (0xFFFF, [])], ids=["known", "unknown"]
)
def test_drop_count_of_an_obsolete_packet_block_becomes_an_option(order, dropped, options):
    original = header(order) + obsolete_packet_block(order, data=ETHERNET_FRAME, ticks=1, dropped=dropped)
    assert options_in(copied(original), PACKET_BLOCK) == [options]


def test_fcs_length_in_a_pcap_header_becomes_an_interface_option_in_bits():
    copy = copied(pcap_bytes([ETHERNET_FRAME], ETHERNET | FOUR_BYTE_FCS))
    (options,) = options_in(copy, INTERFACE_BLOCK)
    assert dict(options)[IF_FCSLEN] == bytes([32])


# --- timestamps ---

CLOCKS = {
    "picoseconds with an offset": {"resolution": 12, "offset": START_SECONDS, "ticks": 1_500_000_001_000},
    "microseconds with an offset": {"resolution": 6, "offset": 3600, "ticks": START_TICKS + 1},
    "negative offset": {"resolution": 9, "offset": -3600, "ticks": START_SECONDS * 10**9 + 1},
    "whole seconds": {"resolution": 0, "offset": 0, "ticks": START_SECONDS},
    "1024ths of a second": {"resolution": 0x80 | 10, "offset": 60, "ticks": START_SECONDS * 1024 + 512},
}


def interface_and_packet(order, *, resolution, offset, ticks, interface=0):
    options = [(IF_TSRESOL, bytes([resolution])), (IF_TSOFFSET, struct.pack(order + "q", offset))]
    return interface_block(order, options) + packet(order, ticks=ticks, interface=interface)


@both_byte_orders
@pytest.mark.parametrize("clock", CLOCKS)
def test_timestamps_survive_any_resolution_and_offset(order, clock):
    original = section_block(order) + interface_and_packet(order, **CLOCKS[clock])
    assert frames_in(copied(original)) == frames_in(original)


def test_frame_without_a_timestamp_does_not_gain_its_interfaces_offset():
    original = header("<", [(IF_TSOFFSET, struct.pack("<q", 3600))]) + simple_packet_block(data=ETHERNET_FRAME)
    (frame,) = frames_in(copied(original))
    assert frame.time == 0


# --- link-layer headers in the capturing host's byte order ---


def nflog_frame(order):
    hardware_protocol = struct.pack(order + "HH", 8, 1) + b"\x08\0\1\0"
    payload = padded(struct.pack(order + "HH", 4 + len(IPV4_PACKET), 9) + IPV4_PACKET)
    return b"\2\0\0\0" + hardware_protocol + payload


def pflog_frame(order):
    user_and_process_ids = struct.pack(order + "4I", 1000, 4242, 0, 77)
    return bytes([61, 2, 0, 0]) + b"em0".ljust(40, b"\0") + user_and_process_ids + b"\1\0\0\0" + IPV4_PACKET


@both_byte_orders
def test_nflog_header_from_pcap_or_pcapng_is_written_as_little_endian(order):
    in_pcap = pcap_bytes([nflog_frame(order)], NFLOG, order=order)
    in_pcapng = section_block(order) + interface_block(order, linktype=NFLOG) + packet(order, data=nflog_frame(order))
    assert [frame.data for frame in frames_in(copied(in_pcap, in_pcapng))] == [nflog_frame("<")] * 2


def test_ethernet_frame_from_a_big_endian_pcap_is_copied_unchanged():
    original = pcap_bytes([ETHERNET_FRAME], ETHERNET, order=">")
    assert frames_in(copied(original)) == frames_in(original)


def test_ethernet_capture_appended_to_a_big_endian_nflog_one_is_copied_unchanged():
    original = pcap_bytes([nflog_frame(">")], NFLOG, order=">") + pcap_bytes([ETHERNET_FRAME], ETHERNET)
    assert [frame.data for frame in frames_in(copied(original))] == [nflog_frame("<"), ETHERNET_FRAME]


# --- descriptions of processes ---


def from_macos(order, names_by_process_id):
    """Return a capture with one packet from each process. The last process sends first."""
    processes = [apple_process_block(order, pid, [(NAME, name)]) for pid, name in names_by_process_id.items()]
    packets = [packet_of_apple_process(order, index) for index in reversed(range(len(processes)))]
    return b"".join([header(order), *processes, *packets])


def packet_of_apple_process(order, index):
    return packet(order, [(APPLE_PROCESS_INDEX, struct.pack(order + "I", index))])


def apple_process_of_each_packet(capture):
    """Return the process ID that each packet refers to, or None if it doesn't refer to a process."""
    process_ids = [int.from_bytes(body[:4], "little") for body in block_bodies(capture, APPLE_PROCESS_BLOCK)]
    indexes = [dict(options).get(APPLE_PROCESS_INDEX) for options in options_in(capture, PACKET_BLOCK)]
    return [process_ids[int.from_bytes(index, "little")] if index else None for index in indexes]


def wireshark_process_ids(capture):
    return [int.from_bytes(body[12:16], "little") for body in block_bodies(capture, CUSTOM_BLOCK)]


@both_byte_orders
def test_packets_from_several_macos_captures_keep_their_processes(order):
    copy = copied(from_macos(order, {10: b"curl", 20: b"quickwit"}), from_macos(order, {30: b"other"}))
    assert apple_process_of_each_packet(copy) == [20, 10, 30]
    assert options_in(copy, APPLE_PROCESS_BLOCK) == [[(NAME, b"quickwit")], [(NAME, b"curl")], [(NAME, b"other")]]


def test_packets_from_one_macos_process_share_its_block_and_keep_their_other_options():
    options = [(COMMENT, b"kept"), (APPLE_PROCESS_INDEX, bytes(4))]
    copy = copied(header("<") + apple_process_block("<", 10) + packet("<", options) * 2)
    assert len(block_bodies(copy, APPLE_PROCESS_BLOCK)) == 1
    assert options_in(copy, PACKET_BLOCK) == [options, options]


@pytest.mark.parametrize(
    ("process_block", "expected_process"),
    [
        pytest.param(apple_process_block("<", 10), 10, id="only a process ID"),
        pytest.param(pcapng_block("<", APPLE_PROCESS_BLOCK, b""), None, id="empty block"),
        pytest.param(b"", None, id="no block"),
    ],
)
def test_reference_to_a_macos_process_is_dropped_unless_its_block_has_an_id(process_block, expected_process):
    copy = copied(header("<") + process_block + packet_of_apple_process("<", 0))
    assert apple_process_of_each_packet(copy) == [expected_process]


@both_byte_orders
def test_wireshark_process_blocks_are_copied_once_even_if_the_next_frame_is_left_out(order):
    def process_blocks(order):
        curl = wireshark_process_block(order, 77, [(NAME, b"curl")])
        return curl + wireshark_process_block(order, 1234, [(NAME, b"quickwit")])

    _, *later_frames = frames_in(header(order) + process_blocks(order) + packet(order, options=None) * 3)
    assert block_bodies(written(later_frames), CUSTOM_BLOCK) == block_bodies(process_blocks("<"), CUSTOM_BLOCK)


def test_wireshark_process_block_marked_do_not_copy_is_dropped():
    original = header("<") + wireshark_process_block("<", 77, copy=False) + packet("<")
    assert copied(original) == copied(header("<") + packet("<"))


@pytest.mark.parametrize(("block_size", "expected_ids"), [(8192, [77]), (8196, [])])
def test_wireshark_process_block_is_only_copied_up_to_8_kib(block_size, expected_ids):
    overhead = len(wireshark_process_block("<", 77, [(NAME, b"")]))
    process = wireshark_process_block("<", 77, [(NAME, b"x" * (block_size - overhead))])
    assert wireshark_process_ids(copied(header("<") + process + packet("<"))) == expected_ids


def test_only_max_processes_blocks_of_each_kind_are_copied(monkeypatch):
    monkeypatch.setattr(pcapng, "MAX_PROCESSES", 2)
    wireshark_processes = b"".join(wireshark_process_block("<", pid) for pid in (10, 20, 30))
    assert wireshark_process_ids(copied(header("<") + wireshark_processes + packet("<"))) == [10, 20]
    macos_capture = from_macos("<", {10: b"a", 20: b"b", 30: b"c"})
    assert apple_process_of_each_packet(copied(macos_capture)) == [None, 20, 10]


# --- tshark's view ---


def unusual_originals():
    """Return captures with everything that needs converting. One has most of it, since each takes a tshark run."""
    big_endian = with_every_option(">") + obsolete_packet_block(">", data=ETHERNET_FRAME, ticks=START_TICKS, dropped=3)
    big_endian += interface_block(">", linktype=NFLOG) + packet(">", data=nflog_frame(">"), interface=1)
    for interface, clock in enumerate(CLOCKS.values(), start=2):
        big_endian += interface_and_packet(">", **clock, interface=interface)
    return [
        big_endian,
        from_macos("<", {10: b"curl", 20: b"quickwit"}),
        pcap_bytes([nflog_frame(">")], NFLOG, order=">"),
        pcap_bytes([pflog_frame(">")], PFLOG, order=">"),
        pcap_bytes([ETHERNET_FRAME + b"\1\2\3\4"], ETHERNET | FOUR_BYTE_FCS),
    ]


def dissection(tshark, path, capture):
    """Return tshark's tree up to IP, without the lines that depend on a frame's position in its file."""
    path.write_bytes(capture)
    lines = [line.strip() for line in tshark.run(path, "-n", "-V", "--disable-protocol", "udp").splitlines()]
    positional = ("Frame ", "Section number", "Interface id", "Interface name: unknown", "[Time delta", "[Time since")
    return [line for line in lines if not line.startswith(positional)]


@pytest.mark.parametrize("tshark", all_tsharks())
def test_tshark_reads_the_copy_like_the_originals(tshark, tmp_path):
    originals = unusual_originals()
    expected = []
    for number, original in enumerate(originals):
        expected += dissection(tshark, tmp_path / f"original-{number}", original)
    assert {"see ticket 12", "Interface name: eth7", "Interface description: Büro"} <= set(expected)
    assert dissection(tshark, tmp_path / "copy", copied(*originals)) == expected
