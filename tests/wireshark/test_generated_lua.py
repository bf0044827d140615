# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the Lua file that ``wireshark generate`` assembles.

The tests generate it from the current source. ``.ci/run lint`` checks that lua/chitchat.lua is up to date.
"""

import subprocess

import pytest

from scapy_chitchat.wireshark import dissector
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.commands import output_of
from tests.support.programs import needs_programs, skip_unless_installed
from tests.support.tsharks import current_lua_dissector, every_dissector


def test_generate_prints_the_dissector():
    assert output_of("wireshark", "generate") == dissector.lua()


def test_generate_only_writes_its_output_file_if_it_has_changed(tmp_path):
    target = tmp_path / "chitchat.lua"
    assert "written" in output_of("wireshark", "generate", "-o", target)
    assert "up to date" in output_of("wireshark", "generate", "-o", target)
    assert target.read_text("utf-8") == dissector.lua()


@pytest.mark.parametrize("compiler", ["luac5.1", "luac5.2", "luac5.3", "luac5.4"])
def test_dissector_is_valid_syntax_in_every_lua_version(compiler):
    skip_unless_installed(compiler)
    result = subprocess.run([compiler, "-p", current_lua_dissector()], capture_output=True, text=True)
    assert result.returncode == 0, result.stderr


@needs_programs("luac5.4")
def test_dissector_sets_no_global_variables():
    bytecode = subprocess.check_output(["luac5.4", "-l", "-l", "-p", current_lua_dissector()], text=True)
    assert [line for line in bytecode.splitlines() if "SETTABUP" in line and "_ENV" in line] == []


@every_dissector
def test_second_copy_of_the_dissector_loads_without_errors(tshark, tmp_path):
    copy = tmp_path / "copy.lua"
    copy.write_text(dissector.lua(), "utf-8")
    output = tshark.run(FIVE_NODES_PCAP, "-c", "1", "-X", f"lua_script:{tshark.path_of(copy)}")
    assert "Syn V1, cluster prod, 1 node" in output
