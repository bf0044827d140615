# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the C plugin is built, and how it's installed next to the Lua dissector.

What it shows is tested elsewhere: every test with the ``every_dissector`` mark runs on both dissectors.
"""

import shlex
import subprocess
import sys

import pytest

from scapy_chitchat.wireshark import dissector, install
from scapy_chitchat.wireshark.c import plugin
from scapy_chitchat.wireshark.install import FILE_NAME, PLUGIN_NAME
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.commands import error_of, output_of
from tests.support.programs import needs_programs
from tests.support.systems import needs_root, needs_unix
from tests.support.tsharks import c_plugin_skip_reason, every_c_dissector

CANNOT_BUILD = c_plugin_skip_reason()
needs_headers = pytest.mark.skipif(bool(CANNOT_BUILD), reason=CANNOT_BUILD)

ELF_MAGIC = b"\x7fELF"
OUR_PLUGIN = ELF_MAGIC + f"\0`{install.MARK}`".encode()
"""The least that ``install`` recognises as a plugin that it built."""
PLUGIN_FOR_4_4 = f"4.4/epan/{PLUGIN_NAME}"


def dissectors_in(folder):
    return sorted(path.relative_to(folder).as_posix() for path in folder.rglob("chitchat.*"))


def put_plugin(folder, content):
    path = folder / PLUGIN_FOR_4_4
    path.parent.mkdir(parents=True)
    path.write_bytes(content)
    return path


# --- building ---


def quick_if_possible(test):
    """Make a test ``long`` if it has to be skipped, because CI's quick stage has no headers and allows no skips."""
    return pytest.mark.long(test) if CANNOT_BUILD else test


@quick_if_possible
@needs_headers
def test_c_source_compiles_without_warnings():
    include_paths = subprocess.check_output(["pkg-config", "--cflags", *plugin.LIBRARIES], text=True)
    command = ["cc", *plugin.FLAGS, "-Werror", "-fsyntax-only", *shlex.split(include_paths), "-x", "c", "-"]
    result = subprocess.run(command, input=dissector.c(), capture_output=True, encoding="utf-8")
    assert result.returncode == 0, result.stderr


@pytest.mark.long
@needs_headers
def test_build_writes_the_plugin_and_its_source(tmp_path):
    binary, source = tmp_path / "plugin.so", tmp_path / "source.c"
    output = output_of("wireshark", "build", "-o", binary, "--source", source)
    assert f"for Wireshark {plugin.built_for()}" in output
    assert binary.read_bytes().startswith(ELF_MAGIC)
    assert source.read_text("utf-8") == dissector.c()


@needs_unix("shell scripts")
@pytest.mark.parametrize(
    ("pkg_config_script", "packages"),
    [
        pytest.param(None, "pkg-config", id="no pkg-config"),
        pytest.param('[ "$2" = glib-2.0 ]', "libwireshark-dev libzstd-dev", id="only the GLib headers"),
        pytest.param("exit 0", "gcc", id="no compiler"),
    ],
)
def test_build_names_the_missing_packages(pkg_config_script, packages, tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    if pkg_config_script:
        (tmp_path / "pkg-config").write_text(f"#!/bin/sh\n{pkg_config_script}\n")
        (tmp_path / "pkg-config").chmod(0o755)

    (error,) = error_of("wireshark", "build", "-o", tmp_path / "plugin.so").splitlines()

    assert error.endswith(f"apt-get install {packages}")
    assert not (tmp_path / "plugin.so").exists()


def test_build_error_that_is_not_utf_8_is_reported(tmp_path):
    script = r"import os, sys; os.write(2, b'error: caf\xe9'); sys.exit('cc' in sys.argv)"
    with pytest.raises(plugin.CannotBuildError, match="error: caf"):
        plugin.build(tmp_path / "plugin.c", tmp_path / "plugin.so", command_prefix=[sys.executable, "-c", script])


@every_c_dissector
def test_plugin_in_the_personal_folder_decodes_messages(tshark):
    assert "Syn V1, cluster prod, 1 node" in tshark.run(FIVE_NODES_PCAP, "-c", "1")


@every_c_dissector
def test_plugin_is_listed_as_a_dissector(tshark):
    listed = subprocess.run([*tshark.command(), "-G", "plugins"], capture_output=True, text=True, check=True).stdout
    (row,) = (line.split() for line in listed.splitlines() if line.startswith("chitchat.so"))
    assert row[2] == "dissector"


# --- installing ---


@pytest.fixture
def unoptimized(monkeypatch):
    """Compile in a third of the time."""
    monkeypatch.setattr(plugin, "FLAGS", (*plugin.FLAGS, "-O0"))


@pytest.mark.long
@needs_headers
def test_lua_and_c_plugins_coexist_and_uninstall_removes_both(tmp_path, without_tshark, unoptimized):
    output_of("wireshark", "install", "--compiled", "--folder", tmp_path)
    assert dissectors_in(tmp_path) == [f"{plugin.built_for()}/epan/{PLUGIN_NAME}", FILE_NAME]

    second_output = output_of("wireshark", "install", "--compiled", "--folder", tmp_path)
    assert second_output.count("is up to date") == 2

    output_of("wireshark", "uninstall", "--folder", tmp_path)
    assert dissectors_in(tmp_path) == []


@pytest.mark.parametrize(
    ("lua_loads", "status", "remaining"),
    [
        pytest.param(True, "removed", [FILE_NAME], id="Lua loads"),
        pytest.param(False, "is still in use", [PLUGIN_FOR_4_4, FILE_NAME], id="Lua does not load"),
        pytest.param(None, "is still in use", [PLUGIN_FOR_4_4, FILE_NAME], id="no tshark to ask"),
    ],
)
def test_plain_install_removes_the_c_plugin_only_if_lua_loads(lua_loads, status, remaining, tmp_path, monkeypatch):
    c_plugin = put_plugin(tmp_path, OUR_PLUGIN)
    folders = install.WiresharkFolders(personal=tmp_path, everyone=None, configuration=tmp_path, asked=True)
    monkeypatch.setattr(install, "folders", lambda: folders)
    # Like the real tshark, this sees a working dissector for as long as the C plugin is in place.
    monkeypatch.setattr(install, "is_loaded", lambda plugin=None: c_plugin.exists() or lua_loads)

    output = output_of("wireshark", "install")

    assert f"{c_plugin} {status}" in output
    assert dissectors_in(tmp_path) == remaining


@pytest.mark.parametrize("command", ["install --compiled", "install", "uninstall"])
def test_foreign_plugin_with_our_name_is_kept_without_force(command, tmp_path, without_tshark, monkeypatch):
    monkeypatch.setattr("scapy_chitchat.cli.commands.wireshark.install.built_plugin", lambda: ("4.4", OUR_PLUGIN))
    foreign = put_plugin(tmp_path, ELF_MAGIC + b" not ours")

    assert "--force" in error_of("wireshark", *command.split(), "--folder", tmp_path)

    assert foreign.read_bytes() == ELF_MAGIC + b" not ours"
    assert dissectors_in(tmp_path) == [PLUGIN_FOR_4_4]


@pytest.mark.long
@needs_headers
@needs_root
@needs_programs("tshark")
def test_install_compiled_as_root_explains_why_the_plugin_is_not_loaded(home, unoptimized):
    assert "when run as root" in output_of("wireshark", "install", "--compiled")

    # Older versions of tshark still load root's Lua dissector.
    packet_list = subprocess.run(["tshark", "-r", FIVE_NODES_PCAP, "-c", "1"], capture_output=True, text=True).stdout
    assert ("CHITCHAT" in packet_list) == bool(install.is_loaded()), packet_list
