# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``wireshark generate --layer``, which writes a dissector for any Scapy layer and tries it in tshark."""

import os
import re
import shlex
import subprocess
from dataclasses import replace

import pytest
from scapy.fields import ByteField
from scapy.packet import Packet

from scapy_chitchat.wireshark import generic
from scapy_chitchat.wireshark.generic import NoDissectorError, dissector_of, try_in_tshark
from tests.support import ROOT
from tests.support.capture_files import write_datagrams
from tests.support.commands import COMMAND, run
from tests.support.dissecting import field_values
from tests.support.programs import needs_programs
from tests.support.systems import needs_unix
from tests.support.tsharks import NOBODY_UID, Tshark, can_run_tshark_as_nobody, every_tshark

VXLAN = "scapy.layers.vxlan:VXLAN"


def test_generate_layer_writes_a_dissector_for_the_given_ports(tmp_path, monkeypatch):
    monkeypatch.setattr(generic, "find_program", lambda name: None)
    target = tmp_path / "vxlan.lua"

    result = run("wireshark", "generate", "--layer", VXLAN, "-o", target, "--port", "4789", "--port", "99/tcp")

    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout.splitlines()[:2] == [f"{target} written", "registered on UDP 4789 and TCP 99"]
    _header, code = target.read_text("utf-8").split("Names and fields", 1)
    assert "chitchat" not in code


@pytest.mark.parametrize(
    ("options", "exit_code", "fragment"),
    [
        pytest.param("--layer scapy.layers.vxlan", 1, "package.module:Layer", id="no layer name"),
        pytest.param("--layer scapy.layers.vxlan:Nothing", 1, "has no layer named Nothing", id="unknown layer"),
        pytest.param("--layer no.such.module:Layer", 1, "cannot be imported", id="unknown module"),
        pytest.param("--layer scapy.layers.snmp:SNMP", 1, "does its own parsing", id="untranslatable layer"),
        pytest.param(f"--layer {VXLAN} --port 70000", 2, "--port 70000", id="port too high"),
        pytest.param("--port 7", 2, "require --layer", id="port without layer"),
    ],
)
def test_generate_explains_an_invalid_layer_or_port(options, exit_code, fragment):
    result = run("wireshark", "generate", *options.split())
    assert result.returncode == exit_code
    assert fragment in " ".join(result.stderr.split())


@pytest.mark.long
@every_tshark
def test_station_example_in_the_manual_gives_a_working_dissector(tshark, tmp_path):
    page = (ROOT / "docs" / "dissectors.md").read_text("utf-8")
    (tmp_path / "station.py").write_text(re.search(r"```python\n(.*?)```", page, re.DOTALL)[1], "utf-8")
    command = [*COMMAND, "wireshark", "generate", "--layer", "station:Station", "-o", "station.lua"]

    result = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path)

    assert result.stdout.splitlines()[:2] == ["station.lua written", "registered on UDP 5557"], result.stderr
    with_wind, without_wind = b"\x12\x02\x05north\x12\x34", b"\x10\x01\x01s"
    capture = write_datagrams(tmp_path / "station.pcap", [with_wind, without_wind], port=5557)
    fields, options = ("station.name", "station.wind"), ("-Y", "station.kind == 2")
    assert field_values(tshark, capture, *fields, options=options, script=tmp_path / "station.lua") == [
        ("north", "0x1234")
    ]


# --- trying the dissector in tshark ---


@pytest.fixture
def unprivileged_tshark(tmp_path, monkeypatch):
    """Put a tshark on PATH that doesn't run as root, since Wireshark 4.6 and later ignore root's scripts."""
    if not can_run_tshark_as_nobody():
        return
    wrapper = tmp_path / "bin" / "tshark"
    wrapper.parent.mkdir()
    as_nobody = shlex.join(["chroot", f"--userspec={NOBODY_UID}:{NOBODY_UID}", "/", Tshark().program()])
    # try_in_tshark has made a temporary home, which also holds its script.
    wrapper.write_text(f'#!/bin/sh\nchown -R {NOBODY_UID} "${{WIRESHARK_CONFIG_DIR:?}}" && exec {as_nobody} "$@"\n')
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", str(wrapper.parent), prepend=os.pathsep)


class Beacon(Packet):
    """Wireshark already has a protocol whose filter name is "beacon"."""

    fields_desc = [ByteField("version", 1)]


@needs_programs("tshark")
@pytest.mark.usefixtures("unprivileged_tshark")
def test_try_in_tshark_confirms_a_working_dissector():
    assert try_in_tshark(dissector_of(Beacon, "weather")) == "tshark loaded it successfully"


@pytest.mark.long
@needs_programs("tshark")
def test_try_in_tshark_suggests_name_option_if_wireshark_already_uses_the_name():
    with pytest.raises(NoDissectorError, match=r"Bluetooth Mesh Beacon; .* --name"):
        try_in_tshark(dissector_of(Beacon))


@pytest.mark.long
@needs_programs("tshark")
@pytest.mark.usefixtures("unprivileged_tshark")
def test_try_in_tshark_raises_on_a_lua_error():
    working = dissector_of(Beacon, "weather")
    with pytest.raises(NoDissectorError, match="cannot load"):
        try_in_tshark(replace(working, text=working.text + "error('no')"))


@pytest.mark.long
@needs_programs("tshark")
@pytest.mark.usefixtures("unprivileged_tshark")
def test_try_in_tshark_raises_if_the_dissector_stops_tshark_from_starting():
    working = dissector_of(Beacon, "weather")
    with pytest.raises(NoDissectorError, match=r"tshark does not start.*less than two"):
        try_in_tshark(replace(working, text=working.text + "Proto('x', 'X')"))


@needs_unix("the false command")
def test_try_in_tshark_does_not_blame_the_dissector_for_a_broken_tshark(monkeypatch):
    monkeypatch.setattr(generic, "find_program", lambda name: "false")
    assert try_in_tshark(dissector_of(Beacon, "weather")) == "not tested: tshark failed: exit code 1"


@pytest.mark.long
@needs_programs("tshark")
def test_generate_does_not_write_a_file_that_tshark_cannot_load(tmp_path):
    result = run("wireshark", "generate", "--layer", VXLAN, "--name", "tcp", "-o", tmp_path / "vxlan.lua")
    assert (result.returncode, list(tmp_path.iterdir())) == (1, [])
    assert "--name" in result.stderr


# --- names ---


@pytest.mark.parametrize("name", ["x", "12", "and", "Not", "-a", "a.", "a..b", "a b", "été", "ab\n"])
def test_name_that_wireshark_refuses_is_an_error_even_without_tshark(name):
    with pytest.raises(NoDissectorError, match=r"Wireshark does not accept .* --name"):
        dissector_of(Beacon, name)


@pytest.mark.parametrize("name", ["ab", "3d", "Weather", "my-own.beacon_2"])
def test_name_that_wireshark_accepts_is_kept(name):
    assert dissector_of(Beacon, name).name == name


def test_layer_with_a_one_letter_name_needs_the_name_option():
    class X(Beacon):
        pass

    with pytest.raises(NoDissectorError, match="--name"):
        dissector_of(X)


@pytest.mark.long
@needs_programs("tshark")
@pytest.mark.usefixtures("unprivileged_tshark")
def test_layer_named_after_a_lua_keyword_loads():
    class End(Beacon):
        pass

    assert try_in_tshark(dissector_of(End)) == "tshark loaded it successfully"


@pytest.mark.parametrize("name", ["Xor", "bitand", "true", "False", "inf", "infinity", "NaN"])
def test_keyword_of_a_newer_wireshark_is_refused_as_a_name(name):
    with pytest.raises(NoDissectorError, match="is a keyword"):
        dissector_of(Beacon, name)
