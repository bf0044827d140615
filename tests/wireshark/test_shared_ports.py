# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the dissector shares its ports with other plugins, with Wireshark's own dissectors and with Decode As."""

import shutil
import tempfile
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest
from scapy.layers.dns import DNS

from scapy_chitchat.wireshark.c import plugin
from scapy_chitchat.wireshark.dissector import CHITCHAT
from scapy_chitchat.wireshark.install import FILE_NAME
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import PROD_SYN, field_values
from tests.support.sharkd import Sharkd
from tests.support.tsharks import PERSONAL_PLUGINS, Tshark, every_dissector, world_readable_folder

pytestmark = every_dissector

SHARED_PORT, MDNS_PORT = 10000, 5353
QUERY = bytes(DNS(opcode=15, qdcount=1000))
"""A malformed DNS query, which Wireshark only decodes if DNS has the port. Its heuristic would find a valid one."""
DTLS_RECORD = bytes.fromhex("17fefd00010000000000010004aabbccdd")

LUA_NEIGHBOR = 'DissectorTable.get("udp.port"):add(10000, Dissector.get("NAME"))\n'

# It takes the port while protocols are being registered, which is before any plugin's handoff.
C_NEIGHBOR = """
#include <wireshark.h>
#include <epan/packet.h>
const char plugin_version[] = "1";
const int plugin_want_major = WIRESHARK_VERSION_MAJOR, plugin_want_minor = WIRESHARK_VERSION_MINOR;
static void take_port(void) { dissector_add_uint("udp.port", 10000, find_dissector("NAME")); }
static const proto_plugin plugin = { take_port, NULL };
void plugin_register(void) { proto_register_plugin(&plugin); }
"""


@dataclass(frozen=True)
class TsharkWithHome(Tshark):
    own_home: Path | None = None

    def home(self):
        return self.own_home


def with_neighbor(tshark, name, *, loaded_first=True):
    """Return a tshark in which another plugin gives SHARED_PORT to the Wireshark dissector of this name."""
    home = Path(tempfile.mkdtemp(dir=world_readable_folder(tshark.root)))
    shutil.copytree(tshark.home(), home, dirs_exist_ok=True)
    script = home / PERSONAL_PLUGINS / FILE_NAME  # Lua files load in no particular order, so the two share one
    ours = "" if tshark.in_c else script.read_text("utf-8")
    neighbor = LUA_NEIGHBOR.replace("NAME", name)
    if not loaded_first:
        script.write_text(ours + neighbor, "utf-8")
    elif tshark.in_c:
        source = home / "neighbor.c"
        source.write_text(C_NEIGHBOR.replace("NAME", name))
        target = home / PERSONAL_PLUGINS / plugin.built_for(tshark.command_prefix()) / "epan" / "neighbor.so"
        plugin.build(Path(tshark.inside(source)), Path(tshark.inside(target)), command_prefix=tshark.command_prefix())
    else:
        script.write_text(neighbor + ours, "utf-8")
    return TsharkWithHome(tshark.folder, tshark.in_c, installs_lua=not tshark.in_c, own_home=home)


def protocols(tshark, capture, *options):
    """Return each frame's Protocol column, and fail if there is a Lua error."""
    rows = field_values(tshark, capture, "_ws.col.Protocol", "_ws.lua.error", options=options)
    assert {error for _, error in rows} == {""}
    return [protocol for protocol, _ in rows]


@pytest.fixture
def query(tmp_path):
    return write_datagrams(tmp_path / "query.pcap", [QUERY], port=SHARED_PORT)


def test_earlier_plugin_gets_the_datagrams_that_are_not_gossip(tshark, tmp_path):
    capture = write_datagrams(tmp_path / "mixed.pcap", [PROD_SYN, QUERY, PROD_SYN], port=SHARED_PORT)
    assert protocols(with_neighbor(tshark, "dns"), capture) == ["CHITCHAT", "DNS", "CHITCHAT"]


@pytest.mark.long
def test_earlier_plugin_gets_a_datagram_that_is_shorter_than_skip_bytes(tshark, query):
    assert protocols(with_neighbor(tshark, "dns"), query, "-o", "chitchat.skip_bytes:64") == ["DNS"]


def test_heuristics_get_a_datagram_that_the_earlier_plugin_declines(tshark, tmp_path):
    capture = write_datagrams(tmp_path / "dtls.pcap", [DTLS_RECORD], port=SHARED_PORT)
    assert field_values(with_neighbor(tshark, "stun-udp"), capture, "frame.protocols") == [("raw:ip:udp:dtls",)]


@pytest.mark.long
def test_gossip_is_still_decoded_after_passing_on_many_truncated_datagrams(tshark, tmp_path):
    capture = write_datagrams(tmp_path / "cut.pcap", [QUERY] * 300 + [PROD_SYN], port=SHARED_PORT, truncate_by=3)
    assert protocols(with_neighbor(tshark, "dns"), capture) == ["DNS"] * 300 + ["CHITCHAT"]


def test_ports_preference_keeps_decode_as_on_a_port_that_it_drops(tshark, query):
    assert protocols(tshark, query, "-d", f"udp.port=={SHARED_PORT},dns", "-o", "chitchat.ports:7280") == ["DNS"]


def layers_with_each_setting(tshark, capture, settings):
    """Set the ports preference to each value in one session, and return the layers above UDP in the only frame."""
    layers = []
    with closing(Sharkd(tshark)) as sharkd:
        for ports in settings:
            sharkd.set_preference("chitchat.ports", ports)
            (frame,) = sharkd.column(capture, "frame.protocols")
            layers.append(frame.removeprefix("raw:ip:udp:"))
    return layers


@pytest.mark.long
@pytest.mark.usefixtures("sharkd")
@pytest.mark.parametrize(("loaded_first", "by_default"), [(True, "chitchat:dns"), (False, "dns")])
def test_other_plugin_only_loses_its_port_while_the_preference_lists_it(tshark, query, loaded_first, by_default):
    settings = ["7280", CHITCHAT.ports, "10000", CHITCHAT.ports, "9000-11000", "7280"]
    layers = layers_with_each_setting(with_neighbor(tshark, "dns", loaded_first=loaded_first), query, settings)
    assert layers == ["dns", by_default, "chitchat", by_default, "chitchat", "dns"]


@pytest.mark.long
@pytest.mark.usefixtures("sharkd")
def test_builtin_dissector_gets_its_port_back_after_overlapping_ranges(tshark, tmp_path):
    capture = write_datagrams(tmp_path / "mdns.pcap", [QUERY], port=MDNS_PORT)
    assert layers_with_each_setting(tshark, capture, ["5353,5000-6000", "7280"]) == ["chitchat", "mdns"]
