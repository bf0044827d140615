# SPDX-License-Identifier: GPL-2.0-or-later
"""Reading compressed captures."""

from __future__ import annotations

import bz2
import gzip
import lzma
import struct
import tracemalloc
from collections.abc import Callable

import lz4.frame
import pytest
import zstandard

from scapy_chitchat.capture import CaptureError
from tests.support.capture_files import timed_pcap_bytes
from tests.support.encapsulations import IPV4_FRAME, IPV4_PACKET
from tests.support.small_captures import read_capture_bytes

COMPRESSORS: list[Callable[[bytes], bytes]] = [
    gzip.compress,
    zstandard.compress,
    lzma.compress,
    lz4.frame.compress,
    bz2.compress,
]


@pytest.mark.parametrize("pack", COMPRESSORS, ids=["gzip", "zstd", "xz", "lz4", "bzip2"])
def test_compressed_capture_is_recognized_without_a_file_name(pack: Callable[[bytes], bytes]) -> None:
    data = timed_pcap_bytes([(0, bytes(IPV4_FRAME))] * 5000, linktype=1)
    assert len(read_capture_bytes(pack(data))[0]) == 5000
    assert len(read_capture_bytes(pack(data[:1000]) + pack(data[1000:]))[0]) == 5000, "several streams are one"
    with pytest.raises(CaptureError, match="is cut off"):
        read_capture_bytes(pack(data)[:-20])


@pytest.mark.long
@pytest.mark.parametrize("pack", COMPRESSORS, ids=["gzip", "zstd", "xz", "lz4", "bzip2"])
def test_decompression_bomb_is_read_in_bounded_memory(pack: Callable[[bytes], bytes]) -> None:
    bomb = pack(
        timed_pcap_bytes([(0, IPV4_PACKET)]) + struct.pack("<IIII", 0, 0, 120 << 20, 120 << 20) + bytes(100 << 20)
    )
    tracemalloc.start()
    try:
        with pytest.raises(CaptureError, match="after frame 1"):
            read_capture_bytes(bomb)
        _, most = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert most < 40 << 20
