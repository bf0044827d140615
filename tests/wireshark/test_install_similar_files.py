# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that ``wireshark install`` and ``uninstall`` leave alone files that only resemble the dissector."""

from pathlib import Path

import pytest
from scapy.layers.vxlan import VXLAN

from scapy_chitchat import Chitchat
from scapy_chitchat.wireshark import dissector, install
from scapy_chitchat.wireshark.generic import dissector_of
from tests.support.commands import error_of, output_of
from tests.support.folders import folder_contents

both_commands = pytest.mark.parametrize("command", ["install", "uninstall"])


@pytest.fixture(autouse=True)
def _wireshark_in_current_folder(tmp_path, monkeypatch):
    folders = install.WiresharkFolders(Path("plugins"), everyone=None, configuration=Path("settings"), asked=False)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(install, "folders", lambda: folders)
    monkeypatch.setattr(install, "is_loaded", lambda plugin=None: True)


def write(path, text):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text, "utf-8", newline="\n")


def dissector_with(old, new):
    assert old in dissector.lua()
    return dissector.lua().replace(old, new)


def test_install_and_uninstall_keep_other_dissectors_forks_and_user_settings():
    write("plugins/tunnel.lua", dissector_of(VXLAN, "tunnel").text)
    write("plugins/second.lua", dissector_of(Chitchat, "second").text)
    write("plugins/fork.lua", dissector_with('Proto(PROTOCOL_NAME, "Chitchat Gossip")', 'Proto("A", "B")'))
    write("plugins/notes.lua", "-- see `scapy-chitchat wireshark generate`\n")
    write("settings/profiles/chitchat/recent", "the user's own profile\n")
    write("settings/chitchat.colorfilters", "@mine@udp@[0,0,0][0,0,0]\n")
    before = folder_contents()

    output_of("wireshark", "install")
    assert folder_contents() != before
    output_of("wireshark", "uninstall")

    assert folder_contents() == before


@both_commands
def test_renamed_dissector_from_an_early_release_is_removed(command):
    write("plugins/early.lua", dissector_with("Proto(PROTOCOL_NAME,", 'Proto("Chitchat",'))
    assert "early.lua removed" in output_of("wireshark", command)
    assert not Path("plugins/early.lua").exists()


@both_commands
def test_dissector_for_another_protocol_named_chitchat_lua_is_kept_without_force(command):
    write("plugins/chitchat.lua", dissector_of(VXLAN, "tunnel").text)
    before = folder_contents()
    assert "--force" in error_of("wireshark", command)
    assert folder_contents() == before


def test_retire_does_not_overwrite_a_file_when_it_sets_the_plugin_aside():
    write("chitchat.so", "")
    write("chitchat.aside", "mine")
    assert install.retire(Path("chitchat.so"))
    assert folder_contents() == {Path("chitchat.aside"): b"mine"}


@both_commands
def test_hidden_copy_is_kept_but_a_copy_in_a_hidden_folder_is_removed(command):
    hidden_file, in_hidden_folder = Path("plugins/.chitchat.lua"), Path("plugins/.old/gossip.lua")
    for path in (hidden_file, in_hidden_folder):
        write(path, dissector.lua())
    output_of("wireshark", command)
    assert (hidden_file.exists(), in_hidden_folder.exists()) == (True, False)


def test_hidden_copy_behind_a_link_is_not_reported():
    write("shared/.chitchat.lua", dissector.lua())
    Path("plugins").mkdir()
    try:
        Path("plugins/shared").symlink_to(Path("shared").resolve())
    except OSError:
        pytest.skip("this user can't create symbolic links")
    assert ".chitchat.lua" not in output_of("wireshark", "install")
