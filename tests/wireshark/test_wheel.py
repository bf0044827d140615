# SPDX-License-Identifier: GPL-2.0-or-later
"""The dissectors from an installed wheel, which has the hand-written parts as package data."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from scapy_chitchat.wireshark import dissector
from tests.support.tsharks import LUA_DISSECTOR
from tests.support.wheels import install_wheel

SOURCE_IN_C = """
import sys
from pathlib import Path
from scapy_chitchat.wireshark import dissector
Path("chitchat.c").write_text(dissector.c(), "utf-8")
print(dissector.__file__)
"""


@pytest.mark.long
def test_installed_wheel_generates_and_installs_the_dissectors(tmp_path: Path) -> None:
    home = tmp_path / "home"
    home.mkdir()
    environment = {**install_wheel(tmp_path), "HOME": str(home)}
    environment.pop("XDG_CONFIG_HOME", None)

    def run(*arguments: str) -> str:
        command = [sys.executable, *arguments]
        done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout

    assert run("-c", SOURCE_IN_C).startswith(str(tmp_path / "installed"))
    assert (tmp_path / "chitchat.c").read_text("utf-8") == dissector.c()
    wireshark = ("-m", "scapy_chitchat", "wireshark")
    run(*wireshark, "generate", "-o", "chitchat.lua")
    assert (tmp_path / "chitchat.lua").read_text("utf-8") == LUA_DISSECTOR.read_text("utf-8")
    assert "registered on UDP 4789" in run(
        *wireshark, "generate", "--layer", "scapy.layers.vxlan:VXLAN", "-o", "vxlan.lua"
    )
    said = run(*wireshark, "install")
    (installed,) = home.rglob("chitchat.lua")
    assert str(installed) in said
    assert installed.read_text("utf-8") == LUA_DISSECTOR.read_text("utf-8")
