# SPDX-License-Identifier: GPL-2.0-or-later
"""The package as a Scapy extension: each in a Scapy of its own, started afresh."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.processes import run_python
from tests.support.wheels import install_wheel

LOADED = """
from scapy.all import *
conf.exts.load("scapy-chitchat")
load_contrib("chitchat")
"""


CHECKS = {
    "the layers come into the session": """
        assert bytes(Chitchat()/ChitchatAck())
        assert "ChitchatSession" in globals() or hasattr(__builtins__, "ChitchatSession")
    """,
    "it is a module of Scapy's": """
        from scapy.contrib.chitchat import *
        import scapy.contrib.chitchat, scapy_chitchat
        assert set(scapy.contrib.chitchat.__all__) == set(scapy_chitchat.__all__)
    """,
    "there is one class of each": """
        import scapy.contrib.chitchat, scapy_chitchat.wire.layers
        assert scapy.contrib.chitchat.Chitchat is scapy_chitchat.wire.layers.Chitchat is Chitchat
        names = [layer.__name__ for layer in conf.layers]
        assert names.count("Chitchat") == names.count("NodeOp") == names.count("Malformed") == 1
    """,
    "each is bound once": """
        bound = [str(fields) for fields, layer in UDP.payload_guess if layer is Chitchat]
        assert bound and len(set(bound)) == len(bound), bound
        bodies = [fields for fields, layer in Chitchat.payload_guess]
        assert len(bodies) == 4, bodies
    """,
    "packets of its ports are dissected": """
        ether = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
        frame = bytes(ether/IP(src="127.0.0.1")/UDP(dport=7280)/Chitchat()/ChitchatSyn(cluster_id="c"))
        assert Ether(frame)[ChitchatSyn].cluster_id == "c"
    """,
    "packets can be pickled": """
        import pickle
        packet = IP(src="127.0.0.1")/UDP()/Chitchat()/ChitchatSyn(cluster_id="c", digest=[NodeDigest(node_id="n")])
        assert bytes(pickle.loads(pickle.dumps(packet))) == bytes(packet)
    """,
    "loading it twice changes nothing": """
        before = len(conf.layers), len(UDP.payload_guess)
        conf.exts.load("scapy-chitchat")
        load_contrib("chitchat")
        from scapy_chitchat import *
        assert before == (len(conf.layers), len(UDP.payload_guess))
    """,
}


def test_package_works_as_a_scapy_extension(tmp_path: Path) -> None:
    text = LOADED
    for name, lines in CHECKS.items():
        text += f"print({name!r})\n" + "\n".join(line.strip() for line in lines.splitlines()) + "\n"
    assert run_python(text, tmp_path).splitlines() == list(CHECKS)


@pytest.mark.long
def test_explore_and_ls_list_the_layers(tmp_path: Path) -> None:
    shown = run_python(LOADED + 'explore("chitchat")\nls("KeyValue")\nls(ChitchatSyn)', tmp_path)
    assert "Packets contained in scapy.contrib.chitchat" in shown
    for layer in ("Chitchat", "ChitchatSyn", "ChitchatBadCluster", "NodeDigest", "KeyValueOp", "Block"):
        assert sum(line.split("|")[0].strip() == layer for line in shown.splitlines()) == 1
    assert "WirePacket" not in shown
    assert "KeyValueOp : KeyValueOp" in shown
    assert "cluster_id : StringField" in shown


@pytest.mark.parametrize("start", [LOADED, "from scapy.all import *\nfrom scapy_chitchat import *\n"])
@pytest.mark.long
def test_conf_layers_can_list_modules_after_the_import(start: str, tmp_path: Path) -> None:
    shown = run_python(start + "print([name for name, _ in conf.layers.layers()])", tmp_path)
    assert "scapy.layers.inet" in shown
    assert ("scapy.contrib.chitchat" in shown) == (start is LOADED)


@pytest.mark.long
def test_extension_loads_from_an_installed_wheel(tmp_path: Path) -> None:
    where = run_python(
        LOADED + "import scapy_chitchat, sys\nexplore('chitchat')\nprint(scapy_chitchat.__file__)",
        tmp_path,
        **install_wheel(tmp_path),
    )
    assert where.splitlines()[-1] == str(tmp_path / "installed" / "scapy_chitchat" / "__init__.py")
    assert "ChitchatSyn" in where


@pytest.mark.long
def test_explore_finds_the_layers_after_a_plain_import(tmp_path: Path) -> None:
    shown = run_python("from scapy.all import *\nfrom scapy_chitchat import *\nexplore('chitchat')", tmp_path)
    assert "Packets contained in scapy.contrib.chitchat" in shown
    assert "KeyValueOp" in shown


@pytest.mark.long
def test_link_types_are_registered_by_the_session_and_not_on_import(tmp_path: Path) -> None:
    lines = """
from scapy.all import *
before = dict(conf.l2types.num2layer)
from scapy_chitchat import *
assert conf.l2types.num2layer == before
ChitchatSession()
print(len(conf.l2types.num2layer) > len(before))
"""
    assert run_python(lines, tmp_path) == "True\n"
