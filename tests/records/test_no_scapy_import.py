# SPDX-License-Identifier: GPL-2.0-or-later
"""Records do without Scapy, which takes longer to load than most captures to read."""

from __future__ import annotations

import subprocess
import sys

from tests.support.captures import FIVE_NODES_PCAP

WITHOUT_SCAPY = f"""
import sys
from scapy_chitchat.capture import read_messages
from scapy_chitchat.cluster import Cluster
from scapy_chitchat.node.probe import probe
from scapy_chitchat.records.checks import findings
from scapy_chitchat.records.codec import decode, encode

data = next(read_messages({str(FIVE_NODES_PCAP)!r})).data
assert encode(decode(data)) == data
assert findings(data[:9])
try:
    encode(None)
except ValueError:
    print("scapy" in sys.modules)
"""

WITH_SCAPY = """
from scapy_chitchat import decode
from scapy.layers.inet import UDP

print(UDP(bytes.fromhex("1c701c70000c0000" "53b00003")).lastlayer().name)
"""


def printed_by(script: str) -> str:
    """What a program prints."""
    return subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout.strip()


def test_decode_encode_and_findings_do_not_import_scapy() -> None:
    assert printed_by(WITHOUT_SCAPY) == "False"


def test_importing_only_decode_still_binds_the_scapy_layers() -> None:
    assert printed_by(WITH_SCAPY) == "ChitchatBadCluster"
