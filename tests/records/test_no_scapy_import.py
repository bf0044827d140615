# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that records work without Scapy, which takes longer to import than most captures take to read."""

from tests.support import ROOT
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.processes import run_python

USE_RECORDS = f"""
import sys
from scapy_chitchat.capture import read_messages
from scapy_chitchat.cluster import Cluster
from scapy_chitchat.node.probing.probe import probe
from scapy_chitchat.records.checks import findings
from scapy_chitchat.records.codec import decode, encode

data = next(read_messages({str(FIVE_NODES_PCAP)!r})).data
assert encode(decode(data)) == data

# The code that explains errors is imported on demand, so provoke an error in each direction.
assert findings(data[:9])
try:
    encode(None)
except ValueError:
    print([name for name in sys.modules if name.partition(".")[0] == "scapy"])
"""

IMPORT_SCAPY_AFTERWARDS = """
from scapy_chitchat import decode
from scapy.layers.inet import UDP

udp_header, bad_cluster = "1c70 1c70 000c 0000", "53b0 00 03"
print(UDP(bytes.fromhex(udp_header + bad_cluster)).lastlayer().name)
"""


def test_decode_encode_and_findings_do_not_import_scapy():
    assert run_python(USE_RECORDS, ROOT) == "[]\n"


def test_importing_only_decode_still_binds_the_scapy_layers():
    assert run_python(IMPORT_SCAPY_AFTERWARDS, ROOT) == "ChitchatBadCluster\n"
