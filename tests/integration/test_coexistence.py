# SPDX-License-Identifier: GPL-2.0-or-later
"""The package beside other people's Python: their pytest runs, their Scapy layers, their finders and threads."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.processes import run_pytest, run_python

OURS, SCAPY = "import scapy_chitchat\n", "import scapy.layers.dns, scapy.layers.ntp, scapy.layers.vxlan\n"
DATAGRAMS = """
from scapy.fields import ByteField
from scapy.layers.dns import DNS
from scapy.layers.inet import UDP
from scapy.layers.ntp import NTPControl
from scapy.layers.vxlan import VXLAN
from scapy.packet import Packet, bind_layers
class Mine(Packet):
    fields_desc = [ByteField("x", 1)]
bind_layers(UDP, Mine, dport=10000)
for port, data in [(53, DNS()), (53, DNS(id=0x53B0, qr=1)), (4789, VXLAN()), (123, NTPControl()), (10000, Mine())]:
    print(type(UDP(bytes(UDP(sport=7280, dport=port) / bytes(data))).payload).__name__)
print(UDP(bytes(UDP(sport=7280, dport=7280) / bytes.fromhex("53b00003"))).lastlayer().name)
"""


@pytest.mark.parametrize("imports", [OURS + SCAPY, SCAPY + OURS], ids=["ours first", "Scapy first"])
def test_other_protocols_on_port_7280_are_still_dissected_by_scapy(imports: str, tmp_path: Path) -> None:
    layers = run_python(imports + DATAGRAMS, tmp_path).split()
    assert layers == ["DNS", "DNS", "VXLAN", "NTPControl", "Mine", "ChitchatBadCluster"]


def test_pytest_plugin_does_not_import_the_package_until_it_is_needed(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text("import sys\ndef test_it():\n    assert 'scapy_chitchat' not in sys.modules\n")
    code, output = run_pytest(tmp_path, "--chitchat-findings", "known-to-the-plugin")
    assert code == 0, output


FINDERS = {
    "threads": """
import threading, scapy_chitchat, scapy.packet
lines = ["import scapy.layers.inet", "from scapy_chitchat import Chitchat", "import scapy_chitchat.layers"]
threads = [threading.Thread(target=exec, args=[line, {}]) for line in lines]
[each.start() for each in threads], [each.join() for each in threads]
""",
    "without find_spec": """
class Old:
    def find_module(self, name, path=None): return None
sys.meta_path.insert(0, Old())
import scapy_chitchat
""",
    "delegating": """
class Other:
    def find_spec(self, name, *rest):
        return next(filter(None, (each.find_spec(name, *rest) for each in sys.meta_path if each is not self)), None)
sys.meta_path.insert(0, Other())
import scapy_chitchat, importlib.util
assert "class UDP" in importlib.util.find_spec("scapy.layers.inet").loader.get_source("scapy.layers.inet")
""",
}


@pytest.mark.parametrize("case", FINDERS)
def test_import_hook_binds_the_layers_once_alongside_other_importers(case: str, tmp_path: Path) -> None:
    count = (
        "from scapy.layers.inet import UDP\nprint([each.__name__ for _, each in UDP.payload_guess].count('Chitchat'))"
    )
    assert (
        run_python(f"import sys\n{FINDERS[case]}{count}", tmp_path) == "7\n"
    )  # two for each port, and one for building
