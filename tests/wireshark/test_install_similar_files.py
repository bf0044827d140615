# SPDX-License-Identifier: GPL-2.0-or-later
"""``install`` and ``uninstall`` beside files that resemble ours."""

from __future__ import annotations

from pathlib import Path

import pytest

from scapy_chitchat.wireshark import install as setup
from tests.support.commands import run
from tests.support.folders import folder_contents
from tests.support.tsharks import LUA_DISSECTOR


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(setup, "folders", lambda: setup.WiresharkFolders(Path("plugins"), None, Path("own"), False))
    monkeypatch.setattr(setup, "is_loaded", lambda *_: True)
    Path("plugins").mkdir()


def test_install_and_uninstall_keep_other_dissectors_forks_and_user_settings() -> None:
    ours = LUA_DISSECTOR.read_text("utf-8")
    for layer, name in (("scapy.layers.vxlan:VXLAN", "tunnel"), ("scapy_chitchat:Chitchat", "second")):
        assert not run("wireshark", "generate", "--layer", layer, "--name", name, "-o", f"plugins/{name}.lua")[0]
    Path("plugins/notes.lua").write_text("-- see `scapy-chitchat wireshark generate`\n")
    Path("plugins/fork.lua").write_bytes(
        ours.replace('Proto(PROTOCOL_NAME, "Chitchat Gossip")', 'Proto("A", "B")').encode()
    )
    Path("own/profiles/chitchat").mkdir(parents=True)
    Path("own/profiles/chitchat/recent").write_text("a profile of the user's\n")
    Path("own/chitchat.colorfilters").write_text("@mine@udp@[0,0,0][0,0,0]\n")
    before = folder_contents()
    for command in ("install", "uninstall"):
        Path("plugins/early.lua").write_bytes(ours.replace("Proto(PROTOCOL_NAME,", 'Proto("Chitchat",').encode())
        done = run("wireshark", command)
        assert (done.returncode, "early.lua removed" in done.stdout) == (0, True), done
    assert folder_contents() == before


@pytest.mark.parametrize("command", ["install", "uninstall"])
def test_dissector_for_another_protocol_named_chitchat_lua_is_kept_without_force(command: str) -> None:
    run("wireshark", "generate", "--layer", "scapy.layers.vxlan:VXLAN", "-o", "plugins/chitchat.lua")
    before = folder_contents()
    assert "--force" in run("wireshark", command).stderr
    assert folder_contents() == before


def test_retire_does_not_overwrite_a_file_when_it_sets_the_plugin_aside() -> None:
    Path("chitchat.so").touch()
    Path("chitchat.aside").write_text("mine")
    assert setup.retire(Path("chitchat.so"))
    assert folder_contents() == {Path("chitchat.aside"): b"mine"}
