# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the wheel includes the Lua and C sources from which the dissectors are assembled."""

import re
import subprocess
import sys

import pytest

from scapy_chitchat.wireshark import dissector
from tests.support import ROOT
from tests.support.wheels import install_wheel

WRITE_C_SOURCE = """
from pathlib import Path
from scapy_chitchat.wireshark import dissector
Path("chitchat.c").write_text(dissector.c(), "utf-8")
print(dissector.__file__)
"""


def test_package_data_patterns_cover_every_lua_and_c_source():
    package = ROOT / "scapy_chitchat"
    (setting,) = re.findall(r"^scapy_chitchat = \[.*\]$", (ROOT / "pyproject.toml").read_text("utf-8"), re.MULTILINE)
    packaged = {path for pattern in re.findall('"(.*?)"', setting) for path in package.glob(pattern)}
    sources = {path for path in (package / "wireshark").rglob("*") if path.suffix in (".lua", ".c", ".h")}
    assert sources
    assert sources - packaged == set()


@pytest.mark.long
def test_installed_wheel_generates_and_installs_the_dissectors(tmp_path):
    environment = install_wheel(tmp_path)

    def python(*arguments):
        command = [sys.executable, *arguments]
        result = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
        assert result.returncode == 0, result.stderr
        return result.stdout

    imported_from = python("-c", WRITE_C_SOURCE)
    assert imported_from.startswith(str(tmp_path / "installed"))
    assert (tmp_path / "chitchat.c").read_text("utf-8") == dissector.c()

    wireshark = ("-m", "scapy_chitchat", "wireshark")
    output = python(*wireshark, "generate", "--layer", "scapy.layers.vxlan:VXLAN", "-o", "vxlan.lua")
    assert "registered on UDP 4789" in output

    python(*wireshark, "install", "--folder", "plugins")
    assert (tmp_path / "plugins/chitchat.lua").read_text("utf-8") == dissector.lua()
