# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the package gets along with other code: Scapy's layers, import hooks, and unrelated pytest runs.

What happens depends on the order of imports, so each test starts a new Python process.
"""

import pytest

from tests.support.processes import run_pytest, run_python

IMPORT_OURS = "import scapy_chitchat\n"
IMPORT_SCAPYS = "import scapy.layers.dns, scapy.layers.ntp, scapy.layers.vxlan\n"

PRINT_DISSECTED_LAYERS = """
from scapy.fields import ByteField
from scapy.layers.dns import DNS
from scapy.layers.inet import UDP
from scapy.layers.ntp import NTPControl
from scapy.layers.vxlan import VXLAN
from scapy.packet import Packet, bind_layers

class UsersLayer(Packet):
    fields_desc = [ByteField("x", 1)]

bind_layers(UDP, UsersLayer, dport=10000)

def dissect(payload, dport):
    return UDP(bytes(UDP(sport=7280, dport=dport) / bytes(payload)))

print(type(dissect(DNS(), 53).payload).__name__)
print(type(dissect(DNS(id=0x53B0, qr=1), 53).payload).__name__)  # it starts with our magic number
print(type(dissect(VXLAN(), 4789).payload).__name__)
print(type(dissect(NTPControl(), 123).payload).__name__)
print(type(dissect(UsersLayer(), 10000).payload).__name__)
print(dissect(bytes.fromhex("53b00003"), 7280).lastlayer().name)
"""


@pytest.mark.parametrize(
    "imports", [IMPORT_OURS + IMPORT_SCAPYS, IMPORT_SCAPYS + IMPORT_OURS], ids=["ours first", "Scapy's first"]
)
def test_other_protocols_on_port_7280_are_still_dissected_by_scapy(imports, tmp_path):
    layers = run_python(imports + PRINT_DISSECTED_LAYERS, tmp_path).split()
    assert layers == ["DNS", "DNS", "VXLAN", "NTPControl", "UsersLayer", "ChitchatBadCluster"]


UNRELATED_TEST = """
import sys

def test_unrelated():
    assert "scapy_chitchat" not in sys.modules
"""


def test_pytest_plugin_does_not_import_the_package_until_it_is_needed(tmp_path):
    (tmp_path / "test_unrelated.py").write_text(UNRELATED_TEST, "utf-8")
    exit_code, output = run_pytest(tmp_path, "--chitchat-findings", "findings")  # the option proves that it's loaded
    assert exit_code == 0, output


# --- the import hook, which binds our layers as soon as Scapy's UDP layer is imported ---

CONCURRENT_IMPORTS = """
import threading, scapy_chitchat, scapy.packet

imports = ["import scapy.layers.inet", "from scapy_chitchat import Chitchat", "import scapy_chitchat.layers"]
threads = [threading.Thread(target=exec, args=[statement, {}]) for statement in imports]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
"""

FINDER_WITHOUT_FIND_SPEC = """
import sys

class LegacyFinder:
    def find_module(self, name, path=None):
        return None

sys.meta_path.insert(0, LegacyFinder())
import scapy_chitchat
"""

FINDER_THAT_ASKS_THE_OTHERS = """
import importlib.util, sys

class DelegatingFinder:
    def find_spec(self, *arguments):
        specs = (finder.find_spec(*arguments) for finder in sys.meta_path if finder is not self)
        return next(filter(None, specs), None)

sys.meta_path.insert(0, DelegatingFinder())
import scapy_chitchat
assert "class UDP" in importlib.util.find_spec("scapy.layers.inet").loader.get_source("scapy.layers.inet")
"""

PRINT_BINDING_COUNT = """
from scapy.layers.inet import UDP
print([layer.__name__ for _, layer in UDP.payload_guess].count("Chitchat"))
"""


@pytest.mark.parametrize(
    "setup",
    [
        pytest.param(CONCURRENT_IMPORTS, id="concurrent imports"),
        pytest.param(FINDER_WITHOUT_FIND_SPEC, id="finder without find_spec"),
        pytest.param(FINDER_THAT_ASKS_THE_OTHERS, id="finder that asks the others"),
    ],
)
def test_import_hook_binds_the_layers_once_alongside_other_importers(setup, tmp_path):
    # Three ports are each bound as the source and as the destination, and one more binding sets the default ports.
    assert int(run_python(setup + PRINT_BINDING_COUNT, tmp_path)) == 3 * 2 + 1
