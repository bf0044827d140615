# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the layers are bound to UDP ports, and how users can bind their own layers next to them or on top."""

from functools import reduce
from operator import truediv

import pytest
from scapy.fields import IntField
from scapy.layers.dns import DNS
from scapy.layers.inet import IP, UDP
from scapy.layers.l2 import GRE
from scapy.packet import Packet, Padding, Raw, bind_layers, split_layers

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, Malformed, bind
from scapy_chitchat.wire.hooks import late_binding
from tests.support import ROOT
from tests.support.call_counts import limit_steps
from tests.support.packets import EMPTY_ACK, SYN, redissect
from tests.support.processes import run_python
from tests.wire.samples import UNKNOWN

OTHER_PORT = 40000


def dissect_udp(payload, sport=OTHER_PORT, dport=7280):
    """Return the layer that Scapy makes of the payload of a UDP datagram."""
    return UDP(bytes(UDP(sport=sport, dport=dport, chksum=0) / payload)).payload


@pytest.fixture
def restore_udp_bindings(monkeypatch):
    monkeypatch.setattr(UDP, "payload_guess", list(UDP.payload_guess))


# --- ports ---


@pytest.mark.parametrize("port", [7280, 7282, 10000])
def test_messages_are_dissected_to_and_from_the_usual_ports(port):
    assert ChitchatAck in dissect_udp(EMPTY_ACK, sport=OTHER_PORT, dport=port)
    assert ChitchatAck in dissect_udp(EMPTY_ACK, sport=port, dport=OTHER_PORT)


@pytest.mark.parametrize("port", [7280, 7282, 10000])
def test_other_protocol_on_a_gossip_port_stays_raw(port):
    assert type(dissect_udp(b"\x80\x60 an RTP packet", dport=port)) is Raw


def test_magic_number_is_enough_on_a_gossip_port():
    assert dissect_udp(b"\x53\xb0" + bytes([UNKNOWN]))[Malformed].code == "bad-version"


def test_valid_header_is_dissected_on_any_port_that_no_other_layer_claims(restore_udp_bindings):
    assert ChitchatAck in dissect_udp(EMPTY_ACK, dport=45679)
    UDP.payload_guess.append(({"dport": 45679}, Padding))
    assert type(dissect_udp(EMPTY_ACK, dport=45679)) is Padding


@pytest.mark.parametrize("payload", [b"other", b"\x53\xb0", bytes(DNS(id=0x53B0))], ids=["text", "magic", "DNS"])
def test_other_traffic_on_an_unbound_port_stays_raw(payload):
    assert type(dissect_udp(payload, dport=45679)) is Raw


def test_removing_a_binding_turns_off_its_port_and_removing_all_turns_off_every_port(restore_udp_bindings):
    split_layers(UDP, Chitchat, dport=7282)
    assert type(dissect_udp(SYN, dport=7282)) is Raw
    assert type(dissect_udp(SYN, dport=45679)) is Chitchat
    UDP.payload_guess = [binding for binding in UDP.payload_guess if binding[1] is not Chitchat]
    assert type(dissect_udp(SYN, dport=45679)) is Raw


def test_bind_makes_the_magic_number_enough_on_another_port(restore_udp_bindings):
    newer = b"\x53\xb0" + bytes([UNKNOWN, 0])
    assert type(dissect_udp(newer, dport=45679)) is Raw
    bind(45679)
    assert dissect_udp(newer, dport=45679)[Malformed].code == "bad-version"


def test_bind_gives_gossip_to_our_layers_on_every_taken_port_and_leaves_the_rest(restore_udp_bindings):
    taken = [{"sport": OTHER_PORT, "dport": OTHER_PORT} | ports for ports, _ in UDP.payload_guess]
    other_traffic = b"\0\5" + bytes(60)
    before = [dissect_udp(other_traffic, **ports).layers() for ports in taken]
    bind(*{port for ports in taken for port in (ports["sport"], ports["dport"])} - {OTHER_PORT})
    assert all(ChitchatSyn in dissect_udp(SYN, **ports) for ports in taken)
    assert [dissect_udp(other_traffic, **ports).layers() for ports in taken] == before


def test_bind_also_wins_over_the_layer_of_the_other_ends_port(restore_udp_bindings):
    bind(45679)
    assert ChitchatSyn in dissect_udp(SYN, sport=4754, dport=45679)
    assert ChitchatSyn in dissect_udp(SYN, sport=45679, dport=4754)


def test_tunnels_nested_on_a_shared_port_are_each_dissected_once(restore_udp_bindings):
    """GRE has a dispatch_hook, which we have to call on Scapy's behalf."""
    UDP.payload_guess.insert(0, ({"sport": 7280}, Chitchat))
    tunnels = IP(src="127.0.0.1", dst="127.0.0.2") / UDP(sport=7280, dport=4754) / GRE()
    data = bytes(reduce(truediv, [tunnels] * 20))
    with limit_steps(200_000):
        assert IP(data).layers().count(GRE) == 20


@pytest.mark.parametrize("port", [0, 65536])
def test_bind_rejects_an_invalid_port(port):
    with pytest.raises(ValueError, match="not a valid UDP port"):
        bind(port)


class Dispatcher(Packet):
    """A layer that picks another class for each packet, as many of Scapy's own do."""

    @classmethod
    def dispatch_hook(cls, *_arguments, **_options):
        return Padding


@pytest.mark.parametrize(
    "other_layer", [Padding, Dispatcher, lambda data, **_: Padding(data)], ids=["layer", "dispatch_hook", "function"]
)
def test_other_layer_bound_to_the_port_gets_the_other_datagrams(restore_udp_bindings, other_layer):
    UDP.payload_guess.append(({"sport": OTHER_PORT}, other_layer))
    assert type(dissect_udp(SYN)) is Chitchat
    assert type(dissect_udp(b"other")) is Padding
    assert type(Chitchat(_underlayer=UDP(sport=OTHER_PORT))) is Chitchat


# --- the user's own message types ---


class Ping(Packet):
    """A message that no node knows."""

    fields_desc = [IntField("number", 0)]


@pytest.fixture(
    params=[{"version": 0, "type": UNKNOWN}, {"version": UNKNOWN, "type": 0}, {"version": UNKNOWN, "type": UNKNOWN}],
    ids=["unknown type", "unknown version", "both unknown"],
)
def ping_header(request):
    """The header fields to which Ping is bound during the test."""
    bind_layers(Chitchat, Ping, **request.param)
    yield request.param
    split_layers(Chitchat, Ping, **request.param)


def test_layer_can_be_bound_to_an_unknown_type_or_version(ping_header):
    message = redissect(Chitchat() / Ping(number=5))
    assert message.payload == Ping(number=5)
    assert {"version": message.version, "type": message.type} == ping_header


def test_bound_layer_is_also_used_for_an_empty_body(ping_header):
    assert type(redissect(Chitchat(**ping_header)).payload) is Ping


def test_binding_a_layer_to_the_header_does_not_affect_other_messages(ping_header):
    other_unknown_type = redissect(Chitchat(type=UNKNOWN - 1) / Raw(b"12345"))
    assert (other_unknown_type.type, type(other_unknown_type.payload)) == (UNKNOWN - 1, Malformed)
    assert type(Chitchat(SYN).payload) is ChitchatSyn


# --- binding when Scapy is imported later ---

DISSECT_A_BAD_CLUSTER = """
from scapy.layers.inet import UDP
print(UDP(bytes.fromhex("1c70 1c70 000c 0000  53b0 00 03")).lastlayer().name)
"""


@pytest.mark.parametrize(
    "imports",
    [
        pytest.param("import scapy.layers.inet, scapy_chitchat", id="UDP layer first"),
        pytest.param("import scapy.config, scapy_chitchat", id="part of Scapy first"),
        pytest.param(
            "import scapy_chitchat.capture, importlib.util, sys\n"
            "assert 'scapy' not in sys.modules\n"
            "importlib.util.find_spec('scapy.layers.inet')",
            id="package first, and Scapy is looked up before it is imported",
        ),
    ],
)
def test_layers_are_bound_whatever_the_import_order(imports):
    assert run_python(imports + DISSECT_A_BAD_CLUSTER, ROOT) == "ChitchatBadCluster\n"


@pytest.mark.parametrize("module", ["scapy.layers.inet", "this"], ids=["already loaded", "unrelated"])
def test_import_hook_leaves_other_modules_to_the_other_finders(module):
    assert late_binding._Finder().find_spec(module) is None


@pytest.mark.parametrize(
    "removal",
    [
        "del conf.layers.ldict; type(conf.layers).register = list.append",
        "conf.exts = object()",
        "del scapy.config.ScapyExt",
    ],
)
def test_layers_work_without_the_private_names_behind_explore_and_load_contrib(tmp_path, removal):
    script = f"""
import scapy.config
from scapy.config import conf
from scapy.layers.inet import IP, UDP
{removal}
from scapy_chitchat import *
ChitchatSession()
print(IP(bytes(IP() / UDP() / Chitchat() / ChitchatSyn(cluster_id="demo"))).cluster_id)
"""
    assert run_python(script, tmp_path).strip() == "demo"
