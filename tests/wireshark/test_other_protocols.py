# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that installing the dissector has no effect on captures of other protocols, or on other plugins."""

import re
from dataclasses import replace

import pytest
from scapy.layers.dns import DNS
from scapy.layers.inet import ICMP, IP, TCP, UDP, fragment
from scapy.utils import wrpcap

from tests.support.tsharks import current_lua_dissector, every_dissector


def test_lua_dissector_does_not_use_functions_that_affect_other_plugins():
    """All Lua plugins share one interpreter."""
    assert re.findall(r"collectgarbage|os\.exit", current_lua_dissector().read_text("utf-8")) == []


def test_lua_dissector_only_creates_an_extractor_if_it_took_a_port_from_another_plugin():
    """An extractor (Field.new) slows down every dissection."""
    (line,) = (line for line in current_lua_dissector().read_text("utf-8").splitlines() if "Field.new(" in line)
    assert "next(ORIGINAL_OWNERS) and Field.new(" in line


@every_dissector
@pytest.mark.parametrize(
    "options",
    [
        pytest.param(["-T", "pdml"], id="PDML"),  # this includes hidden fields
        pytest.param(["-T", "json", "-x"], id="JSON", marks=pytest.mark.long),
        pytest.param(["-z", "io,phs"], id="packet list and protocol hierarchy", marks=pytest.mark.long),
    ],
)
def test_other_protocols_print_the_same_with_and_without_the_dissector(tshark, options, tmp_path):
    ip = IP(src="10.0.0.1", dst="10.0.0.2")
    frames = [ip / UDP() / DNS(), ip / TCP(), *fragment(ip / ICMP() / bytes(2000))]
    if tshark.in_c:  # Wireshark itself adds _ws.lua.fake to any datagram that it offers to a Lua dissector
        frames += [ip / UDP(sport=40001, dport=port) / b"unknown" for port in (7280, 40002)]
    capture = tmp_path / "other.pcap"
    wrpcap(str(capture), frames)
    empty_script = tmp_path / "empty.lua"
    empty_script.touch()

    with_dissector = tshark.run(capture, *options)
    without_dissector = replace(tshark, in_c=False).run(capture, *options, script=empty_script)

    pdml_header = "<pdml .*"  # has the current time and the capture's path
    assert re.sub(pdml_header, "", with_dissector) == re.sub(pdml_header, "", without_dissector)
