# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a real tshark loads the dissector from where ``wireshark install`` puts it."""

import os
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from scapy_chitchat import __version__
from scapy_chitchat.wireshark import dissector, install
from scapy_chitchat.wireshark.install import FILE_NAME
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.commands import output_of
from tests.support.systems import IS_ROOT, needs_linux
from tests.support.tsharks import (
    NOBODY_UID,
    PERSONAL_PLUGINS,
    can_run_tshark_as_nobody,
    every_chroot_tshark,
    every_tshark,
    world_readable_folder,
)

pytestmark = needs_linux("Debian-style plugin folders")


@pytest.fixture
def user_home(tshark, home, monkeypatch):
    """An empty home, with ``tshark`` on PATH. For root, that runs as another user, or it would ignore the plugins."""
    if not IS_ROOT:
        yield home
        return
    if not can_run_tshark_as_nobody():
        pytest.skip("root can't switch to an ordinary user here")
    folder = Path(tempfile.mkdtemp(dir=world_readable_folder(tshark.root)))
    shutil.chown(folder, NOBODY_UID)
    user_home = Path(tshark.inside(folder))
    monkeypatch.setenv("HOME", str(user_home))

    chroot = f"{shutil.which('chroot')} --userspec={NOBODY_UID}:{NOBODY_UID} {tshark.root}"
    (folder / "tshark").write_text(f'#!/bin/sh\nexec {chroot} {shlex.quote(tshark.program())} "$@"\n')
    (folder / "tshark").chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")

    if tshark.folder:  # the paths that tshark reports must also work outside its chroot
        user_home.parent.symlink_to(folder.parent)
    yield user_home
    if tshark.folder:
        user_home.parent.unlink()


@every_tshark
def test_install_confirms_that_tshark_loads_the_dissector(tshark, user_home):
    assert "tshark loaded the dissector" in output_of("wireshark", "install", "--profile")

    assert (user_home / PERSONAL_PLUGINS / FILE_NAME).exists()
    name = "coloring_rules.jsonc" if tshark.version() >= (5,) else "colorfilters"
    colouring_rules = (user_home / ".config/wireshark/profiles/chitchat" / name).read_text("utf-8")
    assert "ICMP errors" in colouring_rules  # one of Wireshark's own, from the data folder that tshark reported


@pytest.mark.long
@every_tshark
def test_tshark_no_longer_loads_the_dissector_after_uninstall(user_home):
    output_of("wireshark", "install", "--profile")
    assert f"{user_home / PERSONAL_PLUGINS / FILE_NAME} removed" in output_of("wireshark", "uninstall")
    assert list(user_home.rglob("chitchat*")) == []
    assert install.is_loaded() is False


@pytest.mark.long
@every_tshark
def test_is_loaded_is_true_for_only_one_of_two_copies(user_home):
    copies = [user_home / PERSONAL_PLUGINS / FILE_NAME, user_home / ".config/wireshark/plugins/gossip.lua"]
    for copy in copies:
        install.write(copy, dissector.lua())
    assert sorted(map(install.is_loaded, copies)) == [False, True]


@pytest.mark.long
@every_tshark
def test_is_loaded_is_false_if_the_script_fails_halfway(user_home):
    broken = dissector.lua().replace("PROTOCOL.dissector = ", "error('halfway') PROTOCOL.dissector = ")
    assert broken != dissector.lua()
    install.write(user_home / PERSONAL_PLUGINS / FILE_NAME, broken)
    assert install.is_loaded() is False


@every_tshark
def test_install_does_not_report_success_while_init_lua_runs_an_old_copy(user_home):
    old_copy = user_home / "old.lua"
    install.write(old_copy, dissector.lua().replace(f'VERSION = "{__version__}"', 'VERSION = "1.2.0"'))
    install.write(user_home / ".config/wireshark/init.lua", f"dofile('{old_copy}')")
    output = output_of("wireshark", "install")
    assert "tshark loaded the dissector" not in output
    assert "version 1.2.0" in output
    assert "init.lua" in output


@every_tshark
@pytest.mark.parametrize("other_script", ["a.lua", "z.lua"])
def test_install_mentions_init_lua_if_it_runs_an_old_copy_and_there_are_other_plugins(user_home, other_script):
    old_copy = user_home / "old.lua"
    install.write(old_copy, dissector.lua().replace(f'VERSION = "{__version__}"', 'VERSION = "1.2.0"'))
    install.write(user_home / ".config/wireshark/init.lua", f"dofile('{old_copy}')")
    install.write(user_home / PERSONAL_PLUGINS / other_script, 'local notes = Proto("notes", "Notes")')
    assert "init.lua" in output_of("wireshark", "install")


@every_tshark
@pytest.mark.parametrize("place", [f"{PERSONAL_PLUGINS}/a", ".config/wireshark/plugins/mine"])
def test_install_names_a_script_of_the_same_name_only_if_it_hides_the_dissector(user_home, place):
    script = user_home / place / FILE_NAME
    install.write(script, 'local notes = Proto("notes", "Notes")')
    output = output_of("wireshark", "install")
    is_hidden = not install.is_loaded()  # that depends on the order in which tshark finds the files
    assert (str(script) in output, "tshark loaded the dissector" not in output) == (is_hidden, is_hidden)


BROKEN_PLUGIN = """
local other = Proto("other", "Other")
function other.dissector() error("broken") end
register_postdissector(other)
"""


@every_tshark
def test_error_in_another_plugin_does_not_fail_the_check(user_home):
    install.write(user_home / PERSONAL_PLUGINS / "not-chitchat.lua", BROKEN_PLUGIN)
    assert "tshark loaded the dissector" in output_of("wireshark", "install")


@every_tshark
@pytest.mark.parametrize("name", [FILE_NAME, pytest.param("a" * 70 + ".lua", marks=pytest.mark.long)])
def test_error_in_our_dissector_after_decoding_fails_the_check(user_home, name):
    broken = dissector.lua().replace("  Cache.remember(message)\n", "  error('broken')\n")
    assert broken != dissector.lua()
    install.write(user_home / PERSONAL_PLUGINS / name, broken)
    assert install.is_loaded() is False


def lua_plugin_folder(tshark, scope, home):
    """Return the "Personal" or "Global" plugin folder of a tshark in a chroot, as a path on this machine."""
    command = [*tshark.command_prefix(), "env", f"HOME={home}", "tshark", "-G", "folders"]
    output = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    folders = dict(line.split(":", 1) for line in output.splitlines() if ":" in line)
    return tshark.folder / folders[f"{scope} Lua Plugins"].strip().removeprefix("/")


@pytest.mark.long
@every_chroot_tshark
@pytest.mark.parametrize("uid", [pytest.param(0, id="root"), pytest.param(NOBODY_UID, id="nobody")])
@pytest.mark.parametrize("scope", ["Personal", "Global"])
def test_dissector_loads_from_both_plugin_folders_except_the_personal_one_of_root(tshark, uid, scope, tmp_path):
    home = Path(tempfile.mkdtemp(dir=world_readable_folder(tshark.root)))
    shutil.chown(home, uid)
    plugin_folder = lua_plugin_folder(tshark, scope, tshark.inside(home))
    plugin_folder.mkdir(parents=True, exist_ok=True)
    (tmp_path / FILE_NAME).write_text(dissector.lua(), "utf-8")
    (tmp_path / FILE_NAME).chmod(0o644)
    tmp_path.chmod(0o755)
    # A private mount keeps the file away from other tests that are running the same tshark.
    mount = ["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" "$1"; shift; exec "$@"', tmp_path, plugin_folder]
    chroot = ["chroot", f"--userspec={uid}:{uid}", tshark.folder, "env", f"HOME={tshark.inside(home)}"]
    read_one_frame = ["tshark", "-r", tshark.path_of(FIVE_NODES_PCAP), "-c", "1"]

    result = subprocess.run([*mount, *chroot, *read_one_frame], capture_output=True, text=True, check=True)

    if uid == 0 and scope == "Personal" and tshark.version() >= (4, 4):  # this is why install suggests --global
        assert " UDP " in result.stdout
    else:
        assert "Syn V1, cluster prod, 1 node" in result.stdout, result.stderr
