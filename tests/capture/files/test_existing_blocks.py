# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how we find the whole blocks of a pcapng file, and which files have nothing to lose."""

import io
import struct

import pytest

from scapy_chitchat.capture.files.existing_blocks import counts_as_empty, whole_blocks
from tests.support.captures import THREE_NODES_PCAP

SECTION, INTERFACE, STATISTICS, PACKET, SECRETS = 0x0A0D0D0A, 1, 5, 6, 10


def blocks(order, *kinds):
    """Return a section header, followed by a block of each kind. Every block has 28 bytes."""
    return b"".join(struct.pack(f"{order}IIIH10xI", kind, 28, 0x1A2B3C4D, 1, 28) for kind in (SECTION, *kinds))


def test_only_whole_blocks_are_found_wherever_the_file_is_cut():
    data = blocks("<", PACKET) + blocks(">", INTERFACE, PACKET) + blocks("<", PACKET)
    kinds = [SECTION, PACKET, SECTION, INTERFACE, PACKET, SECTION, PACKET]
    expected = [(kind, 28 * number) for number, kind in enumerate(kinds, start=1)]
    for size in range(len(data) + 1):
        assert list(whole_blocks(io.BytesIO(data[:size]))) == expected[: size // 28]


@pytest.mark.parametrize(
    ("data", "is_empty"),
    [
        pytest.param(b"", True, id="no bytes"),
        pytest.param(THREE_NODES_PCAP.read_bytes()[:24], True, id="pcap header"),
        pytest.param(b"\x34\xcd\xb2\xa1" + THREE_NODES_PCAP.read_bytes()[4:24], True, id="modified pcap header"),
        pytest.param(blocks("<", INTERFACE, STATISTICS), True, id="pcapng headers"),
        pytest.param(blocks(">", INTERFACE), True, id="big-endian headers"),
        pytest.param(THREE_NODES_PCAP.read_bytes()[:50], False, id="torn pcap record"),
        pytest.param(blocks("<", INTERFACE, PACKET), False, id="packet"),
        pytest.param(blocks("<", INTERFACE, PACKET)[:-1], False, id="torn packet"),
        pytest.param(blocks("<", SECRETS), False, id="decryption secrets"),
        pytest.param(b"\n", False, id="text"),
    ],
)
def test_file_counts_as_empty_if_it_has_nothing_but_headers(tmp_path, data, is_empty):
    (tmp_path / "file").write_bytes(data)
    assert counts_as_empty(str(tmp_path / "file")) is is_empty
