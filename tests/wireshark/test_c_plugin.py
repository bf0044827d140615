# SPDX-License-Identifier: GPL-2.0-or-later
"""The dissector in C: built, put in place of the one in Lua, and one line where it cannot be.

That it shows what the one in Lua shows is tested with that one: every test with ``every_dissector`` runs on both.
"""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from scapy_chitchat.wireshark import dissector
from scapy_chitchat.wireshark import install as setup
from scapy_chitchat.wireshark.c import plugin as compiled
from scapy_chitchat.wireshark.install import FILE_NAME, PLUGIN_NAME
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.commands import error_of, output_of
from tests.support.programs import skip_unless_installed
from tests.support.systems import IS_ROOT
from tests.support.tsharks import Tshark, every_c_dissector

pytestmark = pytest.mark.long  # each test builds the plugin


@pytest.fixture
def version() -> str:
    """The Wireshark that plugins built here are for."""
    try:
        return compiled.built_for()
    except compiled.CannotBuildError as error:
        pytest.skip(str(error))


def dissectors_in(folder: Path) -> list[str]:
    """The dissectors below a folder."""
    return [str(path.relative_to(folder)) for path in folder.rglob("chitchat.*")]


def test_lua_and_c_plugins_coexist_and_uninstall_removes_both(tmp_path: Path, version: str) -> None:
    folder = ("--folder", str(tmp_path))
    plugin = f"{version}/epan/{PLUGIN_NAME}"
    output_of("wireshark", "install", "--compiled", *folder)
    assert sorted(dissectors_in(tmp_path)) == [plugin, FILE_NAME]
    assert "written" not in output_of("wireshark", "install", "--compiled", *folder)
    output_of("wireshark", "uninstall", *folder)
    assert dissectors_in(tmp_path) == []


@pytest.mark.parametrize("loaded", [True, False, None])
def test_plain_install_removes_the_c_plugin_only_if_lua_loads(
    loaded: bool | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    plugin = tmp_path / "4.4" / "epan" / PLUGIN_NAME
    plugin.parent.mkdir(parents=True)
    plugin.write_bytes(f"\x7fELF\0`{setup.MARK}`".encode())
    found = setup.WiresharkFolders(tmp_path, None, tmp_path, True)
    monkeypatch.setattr(setup, "folders", lambda: found)
    without = []

    def is_loaded(of: Path | None = None) -> bool | None:
        without.append(not plugin.exists())
        return loaded

    monkeypatch.setattr(setup, "is_loaded", is_loaded)
    said = output_of("wireshark", "install")
    assert without[0], "tshark was asked while the plugin was there"
    assert plugin.exists() == (not loaded)
    assert f"{plugin} {'removed' if loaded else 'is still in use'}" in said
    assert dissectors_in(tmp_path) == [FILE_NAME, *([] if loaded else [f"4.4/epan/{PLUGIN_NAME}"])]


def test_foreign_plugin_with_our_name_is_kept_without_force(tmp_path: Path, version: str) -> None:
    plugin = tmp_path / version / "epan" / PLUGIN_NAME
    plugin.parent.mkdir(parents=True)
    plugin.write_bytes(b"\x7fELF mine")
    for command in (("install", "--compiled"), ("install",), ("uninstall",)):
        assert "--force" in error_of("wireshark", *command, "--folder", str(tmp_path))
        assert plugin.read_bytes() == b"\x7fELF mine"
        assert dissectors_in(tmp_path) == [f"{version}/epan/{PLUGIN_NAME}"]


def test_install_global_warns_about_a_copy_in_the_personal_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    personal, everyone = tmp_path / "personal", tmp_path / "everyone"
    monkeypatch.setattr(setup, "folders", lambda: setup.WiresharkFolders(personal, everyone, tmp_path, True))
    assert "also loaded" not in output_of("wireshark", "install")
    assert f"{personal / FILE_NAME} is also loaded" in output_of("wireshark", "install", "--global")


def test_build_writes_the_plugin_and_its_source(tmp_path: Path, version: str) -> None:
    plugin, source = tmp_path / "plugin.so", tmp_path / "source.c"
    assert f"for Wireshark {version}" in output_of("wireshark", "build", "-o", str(plugin), "--source", str(source))
    assert plugin.read_bytes()[:4] == b"\x7fELF"
    assert source.read_text("utf-8") == dissector.c()


def test_build_names_the_missing_packages(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    tools = tmp_path / "tools"
    tools.mkdir()
    monkeypatch.setenv("PATH", str(tools))
    assert re.search(
        r"^pkg-config is missing: apt-get install pkg-config$",
        error_of("wireshark", "build", "-o", str(tmp_path / "plugin.so")),
    )
    pkg_config = tools / "pkg-config"
    pkg_config.write_text('#!/bin/sh\n[ "$2" = glib-2.0 ]\n')
    pkg_config.chmod(0o755)
    assert re.search(
        r"missing: apt-get install libwireshark-dev libzstd-dev$",
        error_of("wireshark", "build", "-o", str(tmp_path / "plugin.so")),
    )
    pkg_config.write_text("#!/bin/sh\n")
    assert re.search(
        r"^no C compiler found; install one, for example with apt-get install gcc$",
        error_of("wireshark", "build", "-o", str(tmp_path / "plugin.so")),
    )
    assert not (tmp_path / "plugin.so").exists()


def test_install_compiled_as_root_explains_why_the_plugin_is_not_loaded(
    tmp_path: Path, version: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    if not IS_ROOT:
        pytest.skip("needs root")
    skip_unless_installed("tshark")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    output_of("wireshark", "install")
    assert "it only reads the global plugin folder when run as root" in output_of("wireshark", "install", "--compiled")
    shown = subprocess.run(["tshark", "-r", str(FIVE_NODES_PCAP), "-c", "1"], capture_output=True, text=True).stdout
    assert ("CHITCHAT" in shown) == bool(setup.is_loaded())


@every_c_dissector
def test_plugin_in_the_personal_folder_decodes_messages(tshark: Tshark) -> None:
    assert "Syn V1, cluster prod, 1 node" in tshark.run(FIVE_NODES_PCAP, "-c", "1")
