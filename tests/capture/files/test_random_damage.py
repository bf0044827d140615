# SPDX-License-Identifier: GPL-2.0-or-later
"""Captures damaged at random are read as Wireshark reads them, up to the damage, and in little memory."""

from __future__ import annotations

import ctypes
import struct
from pathlib import Path

import pytest

from scapy_chitchat.capture import CaptureError, CaptureFile
from tests.support.capture_files import ETHERNET, interface_block, pcap_header, section_block
from tests.support.wiretap import LIBRARIES
from tools.capture_mutations import run


def has_reference_libraries() -> bool:
    """Whether Wireshark's library is here, in the version whose structures are known, and tcpdump's."""
    try:
        for name in (*LIBRARIES, "libpcap.so.0.8"):
            ctypes.CDLL(name)
    except OSError:
        return False
    return True


@pytest.mark.skipif(not has_reference_libraries(), reason="needs the libraries of Wireshark 4.0 and tcpdump")
@pytest.mark.parametrize("count", [3000, pytest.param(20_000, marks=pytest.mark.long)])
def test_randomly_damaged_captures_give_the_same_frames_as_in_wireshark(count: int, tmp_path: Path) -> None:
    found = run(count, 7, 0, tmp_path)
    assert not [verdict for verdict in found if verdict.startswith("!")]
    assert found["the same frames, damage told"] > count / 2


def pcap_of_version(version: int, minor: int, *lengths: int) -> bytes:
    return (
        pcap_header(ETHERNET, snap_length=65535, version=(version, minor))
        + struct.pack("<4I", 5, 6, *lengths)
        + bytes(4)
    )


@pytest.mark.parametrize(("minor", "lengths"), [(4, (4, 9)), (3, (4, 9)), (3, (9, 4)), (2, (9, 4))])
def test_swapped_lengths_in_old_pcap_versions_are_corrected(
    minor: int, lengths: tuple[int, int], tmp_path: Path
) -> None:
    path = tmp_path / "old.pcap"
    path.write_bytes(pcap_of_version(2, minor, *lengths))
    (frame,) = CaptureFile(path)
    assert (len(frame.data), frame.length) == (4, 9)


def test_pcap_version_1_raises_capture_error(tmp_path: Path) -> None:
    path = tmp_path / "damaged.pcap"
    path.write_bytes(pcap_of_version(1, 4, 4, 4))
    with pytest.raises(CaptureError, match=r"unknown pcap version 1\.4"):
        CaptureFile(path)


def test_packet_longer_than_its_block_is_reported_as_damage(tmp_path: Path) -> None:
    path = tmp_path / "damaged.pcapng"
    packet = struct.pack("<IIIIIII4xI", 6, 36, 0, 0, 0, 5, 5, 36)
    path.write_bytes(section_block() + interface_block() + packet)
    with pytest.raises(CaptureError, match="is damaged after frame 0"):
        list(CaptureFile(path))


def test_too_short_journal_block_is_reported_as_damage(tmp_path: Path) -> None:
    path = tmp_path / "damaged.pcapng"
    path.write_bytes(section_block() + struct.pack("<II8xI", 9, 20, 20))
    with pytest.raises(CaptureError, match="is damaged after frame 0"):
        list(CaptureFile(path))
