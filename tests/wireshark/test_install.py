# SPDX-License-Identifier: GPL-2.0-or-later
"""Putting the dissector where Wireshark finds it, as root and as an ordinary user."""

from __future__ import annotations

import atexit
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from scapy_chitchat.util import programs
from scapy_chitchat.wireshark import install as setup
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.commands import error_of, output_of
from tests.support.systems import IS_ROOT
from tests.support.tsharks import (
    LUA_DISSECTOR,
    NOBODY_UID,
    Tshark,
    every_chroot_tshark,
    every_dissector,
    every_tshark,
    world_readable_folder,
)

pytestmark = pytest.mark.long


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A home of its own."""
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    return tmp_path


def test_generate_prints_the_dissector(tmp_path: Path) -> None:
    assert output_of("wireshark", "generate") == LUA_DISSECTOR.read_text("utf-8")
    target = tmp_path / "chitchat.lua"
    assert "written" in output_of("wireshark", "generate", "-o", str(target))
    assert "up to date" in output_of("wireshark", "generate", "-o", str(target))
    assert target.read_text("utf-8") == LUA_DISSECTOR.read_text("utf-8")


def test_install_ends_by_suggesting_the_compiled_dissector(home: Path) -> None:
    assert "install --compiled` installs" in output_of("wireshark", "install", "--filters").splitlines()[-1]


@every_dissector
def test_second_copy_of_the_dissector_loads_without_errors(tshark: Tshark, tmp_path: Path) -> None:
    copy = tmp_path / "copy.lua"
    copy.write_text(LUA_DISSECTOR.read_text("utf-8"))
    shown = tshark.run(FIVE_NODES_PCAP, "-X", f"lua_script:{tshark.path_of(copy)}", "-c", "1")  # fails on any complaint
    assert "Syn V1, cluster prod, 1 node" in shown


def test_install_writes_the_dissector_and_uninstall_removes_it(home: Path) -> None:
    said = output_of("wireshark", "install", "--colors", "--filters")
    installed = next(home.rglob("chitchat.lua"))
    assert str(installed) in said
    assert installed.read_text("utf-8") == LUA_DISSECTOR.read_text("utf-8")
    assert "chitchat.reset" in said
    assert "(installed)" in output_of("wireshark", "where")
    said = output_of("wireshark", "uninstall")
    assert str(installed) in said
    assert not list(home.rglob("chitchat.*"))
    assert "nothing to remove" in output_of("wireshark", "uninstall")


def test_foreign_chitchat_lua_is_kept_without_force(tmp_path: Path) -> None:
    target = tmp_path / "chitchat.lua"
    target.write_text("-- mine")
    for command in ("install", "uninstall"):
        assert "--force" in error_of("wireshark", command, "--folder", str(tmp_path))
        assert target.read_text("utf-8") == "-- mine"
    output_of("wireshark", "install", "--folder", str(tmp_path), "--force")
    assert target.read_text("utf-8") == LUA_DISSECTOR.read_text("utf-8")


def test_install_replaces_an_older_version_of_the_dissector(tmp_path: Path) -> None:
    target = tmp_path / "chitchat.lua"
    target.write_text(LUA_DISSECTOR.read_text("utf-8") + "-- an old line\n")
    assert "replaced" in output_of("wireshark", "install", "--folder", str(tmp_path))
    assert target.read_text("utf-8") == LUA_DISSECTOR.read_text("utf-8")


def test_install_removes_other_copies_from_subfolders(tmp_path: Path) -> None:
    copies = [tmp_path / "4.4" / setup.FILE_NAME, tmp_path / "mine" / "older" / "gossip.lua"]
    others = tmp_path / "mine" / "other.lua"
    for path in (*copies, others):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(LUA_DISSECTOR.read_text("utf-8") if path in copies else "-- another protocol")
    said = output_of("wireshark", "install", "--folder", str(tmp_path))
    assert all(f"{path} removed" in said for path in copies)
    assert sorted(tmp_path.rglob("*.lua")) == sorted([tmp_path / setup.FILE_NAME, others])


def test_install_into_a_file_instead_of_a_folder_prints_one_error_line(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    assert "file" in error_of("wireshark", "install", "--folder", str(tmp_path / "file"))


def test_where_says_that_tshark_was_not_found(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(home))
    assert setup.folders().personal == home / ".local/lib/wireshark/plugins"
    assert "tshark not found" in output_of("wireshark", "where")
    assert "Help > About" in output_of("wireshark", "install")
    assert "--folder" in error_of("wireshark", "install", "--global")


PERSONAL = {
    "linux": ".local/lib/wireshark/plugins",
    "darwin": ".local/lib/wireshark/plugins",
    "win32": "Roaming/Wireshark/plugins",
}
SETTINGS = {"linux": ".config/wireshark", "darwin": ".config/wireshark", "win32": "Roaming/Wireshark"}


@pytest.fixture(params=PERSONAL)
def platform(request: pytest.FixtureRequest, home: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """A platform without tshark on PATH."""
    monkeypatch.setenv("PATH", str(home))
    monkeypatch.setenv("APPDATA", str(home / "Roaming"))
    monkeypatch.setenv("PROGRAMFILES", str(home / "Programs"))
    monkeypatch.delenv("WIRESHARK_CONFIG_DIR", raising=False)
    for module in (setup, programs):
        monkeypatch.setattr(module, "sys", SimpleNamespace(platform=request.param))
    return request.param


def test_install_without_tshark_uses_the_default_folders_of_the_platform(home: Path, platform: str) -> None:
    assert str(home / PERSONAL[platform] / setup.FILE_NAME) in output_of("wireshark", "install", "--profile")
    assert (home / PERSONAL[platform] / setup.FILE_NAME).read_text("utf-8") == LUA_DISSECTOR.read_text("utf-8")
    assert (home / SETTINGS[platform] / "profiles" / "chitchat" / "colorfilters").exists()


def test_tshark_is_found_in_the_installer_folder_of_that_platform_only(
    home: Path, platform: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    tshark = home / "tshark"
    tshark.write_text(f"#!/bin/sh\necho 'Personal Lua Plugins:\t{home}/told'\n")
    tshark.chmod(0o755)
    usual = {"darwin": "/Applications/Wireshark.app/Contents/MacOS", "win32": str(home / "Programs" / "Wireshark")}
    monkeypatch.setattr(
        shutil, "which", lambda _, path="": str(tshark) if usual.get(platform, "none") in path else None
    )
    assert setup.folders().asked == (platform != "linux")
    assert (setup.folders().personal == home / "told") == (platform != "linux")


def test_dot_wireshark_is_used_until_dot_config_wireshark_exists(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(home))
    monkeypatch.delenv("WIRESHARK_CONFIG_DIR", raising=False)
    (home / ".wireshark").mkdir()
    output_of("wireshark", "install", "--profile")
    assert (home / ".wireshark/profiles/chitchat").is_dir()
    assert not (home / ".config").exists()
    (home / ".config/wireshark").mkdir(parents=True)
    assert setup.folders().configuration == home / ".config/wireshark"


@pytest.mark.parametrize("command", ["install", "uninstall"])
def test_renamed_copy_in_the_settings_folder_is_listed_and_removed(command: str, home: Path, platform: str) -> None:
    copy = home / SETTINGS[platform] / "plugins" / "gossip.lua"
    setup.write(copy, LUA_DISSECTOR.read_text("utf-8"))
    assert output_of("wireshark", "where").count(f"{copy} (installed)") == 1
    assert f"{copy} removed" in output_of("wireshark", command)
    assert not copy.exists()


# --- real plugin folders, in folders that have a system of their own ---


def plugin_folders(tshark: Tshark, home: str) -> dict[str, Path]:
    """Wireshark's plugin folders inside its folder."""
    assert tshark.folder
    command = ["chroot", str(tshark.folder), "env", f"HOME={home}", "tshark", "-G", "folders"]
    said = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    names = dict(line.split(":", 1) for line in said.splitlines() if ":" in line)
    return {name: tshark.folder / names[f"{name} Lua Plugins"].strip()[1:] for name in ("Personal", "Global")}


@every_chroot_tshark
@pytest.mark.parametrize("user", ["root", "ordinary"])
@pytest.mark.parametrize("where", ["Personal", "Global"])
def test_dissector_loads_from_both_plugin_folders_except_the_personal_one_of_root(
    tshark: Tshark, user: str, where: str, tmp_path: Path
) -> None:
    assert tshark.folder
    home = world_readable_folder(tshark.folder) / f"{user}-{where}"
    home.mkdir()
    shutil.chown(home, NOBODY_UID if user == "ordinary" else 0)
    inside = f"/{home.relative_to(tshark.folder)}"
    target = plugin_folders(tshark, inside)[where]
    target.mkdir(parents=True, exist_ok=True)
    shutil.copy(LUA_DISSECTOR, tmp_path / "chitchat.lua")
    (tmp_path / "chitchat.lua").chmod(0o644)
    tmp_path.chmod(0o755)
    # mounted for this one process: other tests run the same tshark meanwhile, with dissectors of their own
    mounted = [
        "unshare",
        "--mount",
        "sh",
        "-ec",
        'mount --bind "$0" "$1"; shift; exec "$@"',
        str(tmp_path),
        str(target),
    ]
    identity = [f"--userspec={NOBODY_UID}:{NOBODY_UID}"] if user == "ordinary" else []
    command = ["chroot", *identity, str(tshark.folder), "env", f"HOME={inside}", "tshark"]
    ran = subprocess.run(
        [*mounted, *command, "-r", tshark.path_of(FIVE_NODES_PCAP), "-c", "1"],
        capture_output=True,
        text=True,
        check=True,
    )
    loaded = "Syn V1, cluster prod, 1 node" in ran.stdout
    # from 4.4 on Wireshark loads no personal plugins for root; install says so and names --global
    assert loaded == (not (user == "root" and where == "Personal" and tshark.version() >= (4, 4))), ran.stderr


@pytest.fixture
def ordinary_home(tshark: Tshark, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Make this process an ordinary user, who has ``tshark`` on PATH. Return that user's home."""
    if not IS_ROOT:
        pytest.skip("needs root")
    home = Path(tempfile.mkdtemp(dir=world_readable_folder(tshark.root)))
    shutil.chown(home, NOBODY_UID)
    inside = Path("/") / home.relative_to(tshark.root)
    if not inside.parent.exists():  # so that the paths which tshark names are right outside its system too
        inside.parent.symlink_to(home.parent)
        atexit.register(inside.parent.unlink)
    # sh returns to the real user, root, which chroot needs
    chroot = f"{shutil.which('chroot')} --userspec={NOBODY_UID}:{NOBODY_UID} {tshark.root}"
    (home / "tshark").write_text(f'#!/bin/sh\nexec {chroot} /usr/bin/tshark "$@"\n')
    (home / "tshark").chmod(0o755)
    monkeypatch.setenv("PATH", f"{home}:{os.environ['PATH']}")
    monkeypatch.setenv("HOME", str(inside))
    for name in ("XDG_CONFIG_HOME", "WIRESHARK_CONFIG_DIR"):
        monkeypatch.delenv(name, raising=False)
    # that user may be unable to read the repository: import and read everything now
    for command in ("install", "uninstall"):
        output_of("wireshark", command, "--help")
    text = LUA_DISSECTOR.read_text("utf-8")
    monkeypatch.setattr("scapy_chitchat.cli.commands.wireshark.install.lua", lambda: text)
    os.seteuid(NOBODY_UID)
    try:
        yield inside
    finally:
        os.seteuid(0)


@every_tshark
def test_install_as_an_ordinary_user_confirms_that_tshark_loads_the_dissector(ordinary_home: Path) -> None:
    assert "tshark loaded the dissector" in output_of("wireshark", "install", "--profile")
    installed = ordinary_home / PERSONAL["linux"] / setup.FILE_NAME
    assert installed.stat().st_uid == NOBODY_UID
    assert "@ICMP errors@" in (ordinary_home / SETTINGS["linux"] / "profiles/chitchat/colorfilters").read_text("utf-8")
    assert f"{installed} removed" in output_of("wireshark", "uninstall")
    assert not list(ordinary_home.rglob("chitchat*"))
    assert setup.is_loaded() is False


@every_tshark
def test_is_loaded_is_true_for_only_one_of_two_copies(ordinary_home: Path) -> None:
    output_of("wireshark", "install")
    installed = ordinary_home / PERSONAL["linux"] / setup.FILE_NAME
    text, other = installed.read_text("utf-8"), ordinary_home / SETTINGS["linux"] / "plugins" / "gossip.lua"
    setup.write(other, text)
    assert [setup.is_loaded(installed), setup.is_loaded(other)].count(True) == 1
    other.unlink()
    assert "PROTOCOL.dissector = " in text
    installed.write_text(text.replace("PROTOCOL.dissector = ", "error('halfway') PROTOCOL.dissector = "))
    assert setup.is_loaded() is False
