# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the Lua dissector shows the same fields as Scapy in Wiregasm, which is Wireshark 4.4 in WebAssembly.

Wiregasm has no zstd, so this also shows that the dissector only needs its own decoder. Set CHITCHAT_WIREGASM to the
folder of the npm package @goodtools/wiregasm. Just starting it takes seconds, so there are no quick tests here.
test_dissector_matches_layers.py makes the same comparison with tshark.
"""

import gzip
import json
import os
import subprocess
from pathlib import Path

import pytest

from scapy_chitchat import Chitchat, findings, read_messages
from scapy_chitchat.wire.protocol import MAGIC
from tests.support import PCAPS
from tests.support.capture_files import write_datagrams
from tests.support.programs import needs_programs
from tests.support.tsharks import current_lua_dissector, first_difference, scapy_leaves

WIREGASM = os.environ.get("CHITCHAT_WIREGASM", "")
DRIVER = Path(__file__).with_name("wiregasm.mjs")

pytestmark = [
    pytest.mark.long,
    needs_programs("node"),
    pytest.mark.skipif(
        not Path(WIREGASM, "dist/wiregasm.wasm").exists(), reason="CHITCHAT_WIREGASM is not set to Wiregasm's folder"
    ),
]


def leaves_in_wiregasm(capture):
    """Return the leaves of each message, by frame number."""
    command = ["node", DRIVER, WIREGASM, current_lua_dissector(), capture]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr[-2000:]
    frames = map(json.loads, result.stdout.splitlines())
    return {frame: [(name, bytes.fromhex(data)) for name, data in leaves] for frame, leaves in frames}


def test_wiregasm_shows_the_same_fields_as_scapy_for_a_capture(tmp_path):
    capture = tmp_path / "uncompressed.pcap"
    capture.write_bytes(gzip.decompress((PCAPS / "v0-v1-mixed-fragmented.pcap.gz").read_bytes()))

    shown = leaves_in_wiregasm(capture)

    for message in read_messages(capture):
        expected = list(scapy_leaves(Chitchat(message.data)))
        assert first_difference(shown[message.frame], expected) == "", f"frame {message.frame}"


def one_of_each_kind(messages):
    """Return one message for each combination of version, type and findings."""
    by_kind = {}
    for data in messages:
        codes = tuple(finding.code for finding in findings(data))
        by_kind.setdefault((data[2:4], codes), data)
    return list(by_kind.values())


def test_wiregasm_shows_the_same_fields_as_scapy_for_malformed_messages(verdicts, tmp_path):
    messages = one_of_each_kind(bytes.fromhex(row["hex"]) for row in verdicts)  # Wiregasm is slow; tshark gets them all

    shown = leaves_in_wiregasm(write_datagrams(tmp_path / "verdicts.pcap", messages))

    for frame, data in enumerate(messages, 1):
        if data.startswith(MAGIC.to_bytes(2, "little")):
            assert first_difference(shown[frame], list(scapy_leaves(Chitchat(data)))) == "", data.hex()
        else:  # the dissector leaves it to any other protocol that may be using the port
            assert frame not in shown, data.hex()
