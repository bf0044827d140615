# SPDX-License-Identifier: GPL-2.0-or-later
"""What Wireshark displays changes no link, name or mark, and the dissector leaves other protocols alone."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest
from scapy.layers.dns import DNS
from scapy.layers.inet import ICMP, IP, TCP, UDP, fragment
from scapy.utils import wrpcap

from tests.support.captures import THREE_NODES_PCAP
from tests.support.dissecting import ScriptedCapture, field_values, info_column, info_tags
from tests.support.tsharks import LUA_DISSECTOR, Tshark, both_dissectors, every_dissector, every_dissector_with_captures

CONCLUSIONS = [
    f"chitchat.{name}"
    for name in ("src", "dst", "cluster", "exchange_id", "response_in", "response_time", "copy_of", "finding.node")
]


@every_dissector_with_captures
def test_name_resolution_does_not_change_names_or_links(tshark: Tshark, capture: Path, tmp_path: Path) -> None:
    """All addresses get one name, as the pods behind a headless service do."""
    fields, options = ("ip.src_host", "ipv6.src_host", info_column(tshark), *CONCLUSIONS), ("-2", "-c", "2000")
    plain = field_values(tshark, capture, *fields, options=("-n", *options))
    addresses = {address for row in plain for address in ",".join(row[:2]).split(",") if address}
    (hosts := tmp_path / "hosts").write_text("".join(f"{address} service\n" for address in addresses))
    resolved = field_values(tshark, capture, *fields, options=("-N", "n", "-H", tshark.path_of(hosts), *options))
    assert any("service" in row[0] + row[1] for row in resolved)
    assert [row[2:] for row in resolved] == [row[2:] for row in plain]


@both_dissectors
@pytest.mark.parametrize(("milliseconds", "mark"), [(200, "[Late response: bob, 300 ms]"), (400, None)])
def test_response_slower_than_late_after_is_tagged_late(tshark, tmp_path, milliseconds, mark):
    story = ScriptedCapture()
    story.syn(0, "alice", "bob")
    story.answer(0.3, "bob", "alice")
    capture, option = story.write(tmp_path), f"-ochitchat.late_after:{milliseconds}"
    assert info_tags(tshark, capture, option).get(2) == mark
    assert ("and the limit is 200 ms" in tshark.run(capture, option, "-V")) == bool(mark)


def test_lua_dissector_does_not_use_functions_that_affect_other_plugins() -> None:
    assert not re.findall(r"collectgarbage|os\.exit|Field\.new\(", LUA_DISSECTOR.read_text("utf-8"))


@pytest.mark.long
@every_dissector
def test_display_filter_does_not_change_the_packet_list(tshark):
    plain = tshark.run(THREE_NODES_PCAP)
    every_field = " || ".join(row[2] for row in tshark.glossary("fields"))
    for condition in ("chitchat.src && chitchat.dst", every_field):
        assert tshark.run(THREE_NODES_PCAP, "-Y", condition) == plain


@pytest.mark.long
@every_dissector
@pytest.mark.parametrize("form", ["-V", "-Tjson", "-Tjsonraw", "-Tek", "-Tpdml", "-Tpsml", "-zio,phs"])
def test_other_protocols_print_the_same_with_and_without_the_dissector(tshark, form, tmp_path):
    ip = IP(src="10.0.0.1", dst="10.0.0.2")
    frames = [ip / UDP() / DNS(), ip / TCP(), *fragment(ip / ICMP() / bytes(2000))]
    if tshark.in_c:  # Wireshark adds _ws.lua.fake to a datagram that it offers to Lua
        frames += [ip / UDP(sport=40001, dport=port) / b"unknown" for port in (7280, 40002)]
    wrpcap(str(capture := tmp_path / "other.pcap"), frames)
    (nothing := tmp_path / "nothing.lua").touch()
    outputs = tshark.run(capture, form), replace(tshark, in_c=False).run(capture, form, script=nothing)
    ours, plain = (re.sub("<pdml .*", "", output) for output in outputs)  # that line has the time and the path
    assert ours == plain
