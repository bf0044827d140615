# SPDX-License-Identifier: GPL-2.0-or-later
"""A pcapng file may have times that are finer than nanoseconds."""

import struct

import pytest
from scapy.utils import rdpcap

from tests.support.capture_files import pcapng_block
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import json_output_of

RAW_IP, IF_TSRESOL = 101, 9


def with_decimals(folder, decimals):
    blocks = [
        pcapng_block("<", 0x0A0D0D0A, struct.pack("<IHHq", 0x1A2B3C4D, 1, 0, -1)),
        pcapng_block("<", 1, struct.pack("<HHIHHII", RAW_IP, 0, 0, IF_TSRESOL, 1, decimals, 0)),
    ]
    for milliseconds, packet in enumerate(rdpcap(str(THREE_NODES_PCAP), 30), 1000):
        data, ticks = bytes(packet["IP"]), milliseconds * 10 ** (decimals - 3)
        blocks.append(pcapng_block("<", 6, struct.pack("<5I", 0, *divmod(ticks, 2**32), len(data), len(data)) + data))
    (path := folder / f"{decimals}.pcapng").write_bytes(b"".join(blocks))
    return path


@pytest.mark.parametrize("command", ["timeline", "state"])
def test_picoseconds_give_the_same_results_as_nanoseconds(command, tmp_path):
    fine, usual = (json_output_of(command, "--json", with_decimals(tmp_path, decimals)) for decimals in (12, 9))
    assert fine == usual != []
