# SPDX-License-Identifier: GPL-2.0-or-later
"""A pcapng file may have times that are finer than nanoseconds."""

import pytest
from scapy.utils import rdpcap

from tests.support.capture_files import RAW_IP, interface_block, packet_block, section_block
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import json_output_of

IF_TSRESOL = 9


def with_decimals(folder, decimals):
    blocks = [section_block(), interface_block(options=[(IF_TSRESOL, bytes([decimals]))], linktype=RAW_IP)]
    for milliseconds, packet in enumerate(rdpcap(str(THREE_NODES_PCAP), 30), 1000):
        data, ticks = bytes(packet["IP"]), milliseconds * 10 ** (decimals - 3)
        blocks.append(packet_block(data=data, ticks=ticks))
    (path := folder / f"{decimals}.pcapng").write_bytes(b"".join(blocks))
    return path


@pytest.mark.parametrize("command", ["timeline", "state"])
def test_picoseconds_give_the_same_results_as_nanoseconds(command, tmp_path):
    fine, usual = (json_output_of(command, "--json", with_decimals(tmp_path, decimals)) for decimals in (12, 9))
    assert fine == usual != []
