# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for loading the package as a Scapy extension, and for what Scapy's ``explore()`` and ``ls()`` then show.

Loading changes Scapy for good, so it happens in new Python processes. Each prints its observations as JSON.
"""

import json

import pytest

from scapy_chitchat.wire.protocol import MessageType
from tests.support.processes import run_python
from tests.support.wheels import install_wheel

LOAD_EXTENSION = """
from scapy.all import *
conf.exts.load("scapy-chitchat")
load_contrib("chitchat")
"""

OBSERVE_SCAPY = """
import contextlib, io, json

def printed_by(function, argument):
    with contextlib.redirect_stdout(io.StringIO()) as output:
        function(argument)
    return output.getvalue()

observed = {}
observed["modules"] = [name for name, _ in conf.layers.layers()]
observed["explore"] = printed_by(explore, "chitchat")
"""

OBSERVE_EXTENSION = """
observed["names"] = [name for name in ("Chitchat", "ChitchatAck", "ChitchatSession") if hasattr(__builtins__, name)]
observed["base classes"] = printed_by(ls, "Layer") + printed_by(ls, "Key")
observed["ls"] = printed_by(ls, "KeyValue") + printed_by(ls, ChitchatSyn)

import pickle, scapy.contrib.chitchat, scapy_chitchat, scapy_chitchat.wire.layers
from scapy.contrib.chitchat import *

observed["contrib exports"] = sorted(scapy.contrib.chitchat.__all__)
observed["package exports"] = sorted(scapy_chitchat.__all__)
observed["Chitchat classes"] = len({Chitchat, scapy.contrib.chitchat.Chitchat, scapy_chitchat.wire.layers.Chitchat})

def registrations():
    return {
        "layers": [layer.__name__ for layer in conf.layers],
        "UDP bindings": [str(fields) for fields, layer in UDP.payload_guess if layer is Chitchat],
        "message types": [layer.__name__ for _, layer in Chitchat.payload_guess],
    }

observed["after one load"] = registrations()
conf.exts.load("scapy-chitchat")
load_contrib("chitchat")
from scapy_chitchat import *
observed["after two loads"] = registrations()

packet = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / IP(src="127.0.0.1") / UDP(dport=7280)
packet /= Chitchat() / ChitchatSyn(cluster_id="c", digest=[NodeDigest(node_id="n")])
observed["dissected cluster ID"] = Ether(bytes(packet))[ChitchatSyn].cluster_id
observed["packet"] = bytes(packet).hex()
observed["unpickled packet"] = bytes(pickle.loads(pickle.dumps(packet))).hex()

print(json.dumps(observed))
"""


@pytest.fixture(scope="module")
def extension(tmp_path_factory):
    """What a process observes after ``load_contrib("chitchat")``."""
    return json.loads(run_python(LOAD_EXTENSION + OBSERVE_SCAPY + OBSERVE_EXTENSION, tmp_path_factory.mktemp("scapy")))


def test_load_contrib_makes_the_packages_names_available(extension):
    assert extension["names"] == ["Chitchat", "ChitchatAck", "ChitchatSession"]


def test_scapy_contrib_chitchat_exports_the_same_names_and_classes_as_the_package(extension):
    assert extension["contrib exports"] == extension["package exports"]
    assert extension["Chitchat classes"] == 1


def test_each_layer_is_registered_and_bound_once(extension):
    registrations = extension["after one load"]
    assert [registrations["layers"].count(name) for name in ("Chitchat", "NodeOp", "Malformed")] == [1, 1, 1]
    assert len(registrations["UDP bindings"]) == len(set(registrations["UDP bindings"])) > 0
    assert sorted(registrations["message types"]) == sorted(f"Chitchat{kind.name}" for kind in MessageType)


def test_loading_the_extension_again_changes_nothing(extension):
    assert extension["after two loads"] == extension["after one load"]


def test_extension_dissects_packets_on_port_7280(extension):
    assert extension["dissected cluster ID"] == "c"


def test_packets_from_the_extension_can_be_pickled(extension):
    assert extension["unpickled packet"] == extension["packet"]


def test_explore_lists_each_public_layer_once(extension):
    assert "Packets contained in scapy.contrib.chitchat" in extension["explore"]
    listed = [line.split("|")[0].strip() for line in extension["explore"].splitlines()]
    layers = "Chitchat", "ChitchatSyn", "ChitchatBadCluster", "NodeDigest", "KeyValueOp", "Block"
    assert {layer: listed.count(layer) for layer in layers} == dict.fromkeys(layers, 1)
    assert "WirePacket" not in extension["explore"]


def test_ls_finds_the_layers_and_lists_their_fields(extension):
    assert "KeyValueOp : KeyValueOp" in extension["ls"]
    assert "cluster_id : StringField" in extension["ls"]


def test_ls_leaves_out_our_base_classes(extension):
    assert "KeyValueOp" in extension["base classes"]
    assert not any(name in extension["base classes"] for name in ("HeaderLayer", "BodyLayer", "VersionedKey"))


def test_conf_layers_lists_the_extension_among_scapys_modules(extension):
    """The interactive ``explore()`` builds its menu from this list."""
    assert {"scapy.layers.inet", "scapy.contrib.chitchat"} <= set(extension["modules"])


# --- a plain import ---

IMPORT_AND_COUNT_LINK_TYPES = """
from scapy.all import *
link_types = {"before": len(conf.l2types.num2layer)}
from scapy_chitchat import *
link_types["after import"] = len(conf.l2types.num2layer)
ChitchatSession()
link_types["after session"] = len(conf.l2types.num2layer)
"""


@pytest.fixture(scope="module")
def plain_import(tmp_path_factory):
    """What a process observes after ``from scapy_chitchat import *``, without loading the extension."""
    script = IMPORT_AND_COUNT_LINK_TYPES + OBSERVE_SCAPY + 'print(json.dumps(observed | {"link types": link_types}))'
    return json.loads(run_python(script, tmp_path_factory.mktemp("scapy")))


@pytest.mark.long
def test_explore_finds_the_layers_after_a_plain_import(plain_import):
    assert "Packets contained in scapy.contrib.chitchat" in plain_import["explore"]
    assert "KeyValueOp" in plain_import["explore"]


@pytest.mark.long
def test_conf_layers_lists_only_scapys_modules_after_a_plain_import(plain_import):
    assert "scapy.layers.inet" in plain_import["modules"]
    assert "scapy.contrib.chitchat" not in plain_import["modules"]


@pytest.mark.long
def test_link_types_are_registered_by_the_session_and_not_on_import(plain_import):
    counts = plain_import["link types"]
    assert counts["before"] == counts["after import"] < counts["after session"]


@pytest.mark.long
def test_extension_loads_from_an_installed_wheel(tmp_path):
    script = LOAD_EXTENSION + "import scapy_chitchat\nexplore('chitchat')\nprint(scapy_chitchat.__file__)"
    output = run_python(script, tmp_path, **install_wheel(tmp_path))
    assert output.splitlines()[-1] == str(tmp_path / "installed" / "scapy_chitchat" / "__init__.py")
    assert "ChitchatSyn" in output
