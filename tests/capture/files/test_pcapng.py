# SPDX-License-Identifier: GPL-2.0-or-later
"""What a pcapng capture says beside its packets: times of interfaces, and remarks that are written again."""

from __future__ import annotations

import io
import shutil
import struct
import subprocess
from pathlib import Path

import pytest

from scapy_chitchat.capture import CaptureFile, in_time
from scapy_chitchat.capture.files.frame import RemarkedFrame
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support.capture_files import (
    ETHERNET,
    interface_block,
    packet_block,
    pcap_header,
    pcapng_block,
    pcapng_options,
    section_block,
)
from tests.support.encapsulations import IPV4_FRAME

MOMENT = 1_700_000_000 * 10**9
TEXT = ("frame.comment", "frame.interface_name", "frame.interface_description", "frame.packet_flags")


def annotated_capture(order: str) -> bytes:
    """Three messages on two interfaces: one with nanoseconds and an offset of an hour, one with microseconds."""
    number = struct.Struct(order + "Q").pack
    out = section_block(order, [(1, b"whole capture"), (1, b"and more"), (4, b"a program")])
    out += interface_block(
        order, [(2, b"eth7"), (9, b"\x09"), (8, number(10**9)), (14, number(3600)), (3, "Büro".encode())]
    )
    out += interface_block(order, [(2, b"eth8")])
    flags = struct.pack(order + "I", 1)
    for interface, ticks, options in (
        (0, MOMENT, [(1, b"see ticket 12"), (1, b"and 13"), (2, flags)]),
        (1, MOMENT // 1000, None),
        (0, MOMENT + 1, [(4, number(7)), (1, b"last")]),
    ):
        out += packet_block(order, options, data=bytes(IPV4_FRAME), ticks=ticks, interface=interface)
    return out


@pytest.mark.parametrize("order", "<>")
def test_if_tsoffset_is_in_seconds_whatever_the_resolution(order: str) -> None:
    times = [(each.time, each.decimals) for each in CaptureFile(io.BytesIO(annotated_capture(order)))]
    hour = 3600 * 10**9
    assert times == [(MOMENT + hour, 9), (MOMENT // 1000, 6), (MOMENT + hour + 1, 9)]


@pytest.mark.parametrize("order", "<>")
def test_options_survive_merging_and_copying(order: str, tmp_path: Path) -> None:
    others = io.BytesIO(pcap_header(ETHERNET))
    with CaptureWriter(tmp_path / "kept.pcapng") as writer:
        for frame in in_time([others, io.BytesIO(annotated_capture(order))], CaptureFile):
            writer.frame(frame)
    kept, wanted = CaptureFile(tmp_path / "kept.pcapng"), CaptureFile(io.BytesIO(annotated_capture("<")))
    for frame, original in zip(kept, wanted, strict=True):
        assert isinstance(frame, RemarkedFrame)
        assert isinstance(original, RemarkedFrame)
        assert (frame, frame.remarks) == (original, original.remarks)


@pytest.mark.skipif(not shutil.which("tshark"), reason="needs tshark")
def test_copy_has_the_same_comments_and_interfaces_as_a_copy_by_tshark(tmp_path: Path) -> None:
    given, ours, its = (tmp_path / f"{name}.pcapng" for name in ("given", "ours", "its"))
    given.write_bytes(annotated_capture(">"))
    with CaptureWriter(ours) as writer:
        for frame in CaptureFile(given):
            writer.frame(frame)
    subprocess.run(["tshark", "-r", given, "-w", its], check=True, capture_output=True)
    fields = [word for name in TEXT for word in ("-e", name)]
    seen = [
        subprocess.run(["tshark", "-r", path, "-T", "fields", *fields], check=True, capture_output=True).stdout
        for path in (ours, its)
    ]
    assert seen[0] == seen[1]
    assert b"see ticket 12,and 13\teth7\tB" in seen[0]
    assert b"whole capture" in ours.read_bytes()


@pytest.mark.parametrize("order", "<>")
def test_wireshark_process_block_takes_no_frame_number(order: str) -> None:
    rest = annotated_capture(order)
    size = struct.unpack_from(order + "I", rest, 4)[0]
    described = pcapng_block(order, 0xBAD, struct.pack(order + "IIII", 32622, 3, 20, 1234))
    other = pcapng_block(order, 0xBAD, struct.pack(order + "IIII", 32622, 4, 20, 1234))
    for custom, first in ((described, 1), (other, 2)):
        frames = CaptureFile(io.BytesIO(rest[:size] + custom + rest[size:]))
        assert next(iter(frames)).number == first


def test_process_id_option_is_the_same_in_both_byte_orders() -> None:
    def first(order: str) -> object:
        out = section_block(order) + interface_block(order)
        out += packet_block(order, [(8, struct.pack(order + "II", 1234, 0))], data=bytes(IPV4_FRAME), ticks=1)
        (frame,) = CaptureFile(io.BytesIO(out))
        return frame.remarks

    assert first("<") == first(">")


@pytest.mark.parametrize("order", "<>")
def test_wireshark_process_blocks_are_copied_once(order: str, tmp_path: Path) -> None:
    """Also those in front of frames that are not written, and each once."""
    rest = annotated_capture(order)
    size = struct.unpack_from(order + "I", rest, 4)[0]
    bodies = {
        way: [
            struct.pack(way + "IIII", 32622, 3, 20, number) + pcapng_options(way, [(2, name)])
            for number, name in ((1234, b"quickwit"), (77, b"curl"))
        ]
        for way in {order, "<"}
    }
    described = b"".join(pcapng_block(order, 0xBAD, body) for body in bodies[order])
    private = pcapng_block(order, 0x40000BAD, bodies[order][0])
    path = tmp_path / "kept.pcapng"
    with CaptureWriter(path) as writer:
        for frame in list(CaptureFile(io.BytesIO(rest[:size] + described + private + rest[size:])))[1:]:
            writer.frame(frame)
    kept = path.read_bytes()
    assert [kept.count(pcapng_block("<", 0xBAD, body)) for body in bodies["<"]] == [1, 1]
    assert kept.count(struct.pack("<II", 32622, 3)) == 2
    assert [each.number for each in CaptureFile(path)] == [1, 2]
