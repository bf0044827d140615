# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the recipe for editing a capture on one that has both tunneled and plain gossip."""

import doctest
import re
import subprocess
import sys

from scapy.layers.inet import IP, UDP
from scapy.layers.l2 import Ether
from scapy.layers.vxlan import VXLAN
from scapy.utils import rdpcap, wrpcap

from scapy_chitchat import read_messages
from tests.support import ROOT
from tests.support.captures import THREE_NODES_PCAP

OUTER = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / IP(src="192.0.2.1", dst="192.0.2.2")


def test_every_message_is_saved(tmp_path):
    frames = list(rdpcap(str(THREE_NODES_PCAP), 20))
    frames[1::2] = [OUTER / UDP(dport=4789) / VXLAN(flags=8) / bytes(frame) for frame in frames[1::2]]
    wrpcap(str(tmp_path / "in.pcap"), frames)
    page = (ROOT / "docs" / "recipes.md").read_text("utf-8")
    recipe = re.search(r"## Edit a message and save it.*?```python\n(.*?)```", page, re.DOTALL)[1]
    script = doctest.script_from_examples(recipe).replace("pcaps/v0-three-nodes.pcap", "in.pcap")
    subprocess.run([sys.executable, "-c", script], cwd=tmp_path, check=True)
    (saved,) = tmp_path.glob("edited.*")
    assert len(list(read_messages(saved))) == 20
