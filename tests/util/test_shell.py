# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the command lines that we print for users to copy into their shell."""

import shlex
import sys
from unittest import mock

import pytest

from scapy_chitchat.capture.files.listing import expand
from scapy_chitchat.cli.options.preloading import preload
from scapy_chitchat.util import shell
from tests.support.systems import needs_unix


@pytest.fixture
def on_linux(monkeypatch):
    monkeypatch.setattr(sys, "platform", "linux")


@pytest.fixture
def on_windows(monkeypatch):
    monkeypatch.setattr(sys, "platform", "win32")


# --- quote and join ---


def test_join_survives_splitting_by_a_posix_shell(on_linux):
    words = ["read", "my file.pcap", "--node", "it's $(here)", ""]
    assert shlex.split(shell.join(words)) == words


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        pytest.param(r"C:\a.pcap", r"C:\a.pcap", id="plain path"),
        pytest.param("a b", '"a b"', id="space"),
        pytest.param("a b\\", r'"a b\\"', id="trailing backslash"),
        pytest.param('$a %b% "c"', '"?a ?b? ?c?"', id="characters that the shell would expand"),
    ],
)
def test_quote_on_windows_uses_double_quotes_and_replaces_active_characters(on_windows, word, expected):
    assert shell.quote(word) == expected


# --- example ---


def test_example_gives_sudo_the_full_path_of_the_program(on_linux):
    assert shell.example("sudo scapy-chitchat sniff") == 'sudo "$(which scapy-chitchat)" sniff'


def test_example_on_windows_drops_sudo_and_line_breaks(on_windows):
    assert shell.example("sudo scapy-chitchat sniff \\\n    -i eth0") == "scapy-chitchat sniff -i Ethernet"


def test_example_on_windows_turns_single_quotes_into_double_quotes(on_windows):
    assert shell.example("follow 'key-*' a.pcap") == 'follow "key-*" a.pcap'


def test_example_on_windows_leaves_double_quoted_strings_alone(on_windows):
    command = """duckdb -c "from 'messages'" """
    assert shell.example(command) == command


# --- install_command ---


@pytest.fixture
def environment_folder(on_linux, tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    return tmp_path


def test_install_command_uses_the_pip_of_the_running_python(environment_folder, monkeypatch):
    monkeypatch.setattr(shell, "find_spec", lambda name: object())
    assert shell.install_command("lz4", ".[export]") == f"{shell.quote(sys.executable)} -m pip install lz4 '.[export]'"


def test_install_command_uses_uv_if_pip_is_missing(environment_folder, monkeypatch):
    monkeypatch.setattr(shell, "find_spec", lambda name: None)
    assert shlex.split(shell.install_command("lz4")) == ["uv", "pip", "install", "--python", sys.executable, "lz4"]


def test_install_command_uses_pipx_in_a_pipx_environment(environment_folder, monkeypatch):
    monkeypatch.setattr(shell, "find_spec", lambda name: None)
    (environment_folder / "pipx_metadata.json").touch()
    assert shell.install_command("lz4") == f"pipx runpip {environment_folder.name} install lz4"


def test_install_command_works_in_an_unreadable_environment(environment_folder, monkeypatch):
    monkeypatch.setattr(shell, "find_spec", lambda name: object())
    with mock.patch("os.stat", side_effect=PermissionError):
        assert shell.install_command("lz4") == f"{shell.quote(sys.executable)} -m pip install lz4"


def test_install_command_still_uses_pipx_after_dropping_root(environment_folder):
    (environment_folder / "pipx_metadata.json").touch()
    preload()
    with mock.patch("os.stat", side_effect=PermissionError):
        assert shell.install_command("lz4") == f"pipx runpip {environment_folder.name} install lz4"


# --- fold ---


@pytest.mark.parametrize(
    ("command", "expected_lines"),
    [
        pytest.param("read --key a capture", ["read --key a capture"], id="exactly as wide as allowed"),
        pytest.param("read a.pcap --key readiness", ["read a.pcap \\", "    --key readiness"], id="option and value"),
        pytest.param("read --key 'a b c d e' f", ["read \\", "    --key 'a b c d e' \\", "    f"], id="quoted value"),
        pytest.param("read a.pcap -w - | jq .x", ["read a.pcap -w - \\", "    | jq .x"], id="pipe"),
        pytest.param("read a.pcap b.pcap cd \\\n  -v", ["read a.pcap b.pcap \\", "    cd \\", "  -v"], id="own break"),
    ],
)
def test_fold_breaks_a_long_command_between_options(on_linux, command, expected_lines):
    assert shell.fold(command, width=20) == expected_lines


def test_fold_never_breaks_a_command_on_windows(on_windows):
    assert shell.fold("read a.pcap --key readiness", width=20) == ["read a.pcap --key readiness"]


@needs_unix("control characters in file names")
@pytest.mark.parametrize("name", ["my\u00a0a.pcap", "cap[1]\u202f.pcap", "cap[1]\x1b.pcap"])
def test_capture_argument_selects_the_same_file(tmp_path, name):
    for file in (name, "my_a.pcap"):
        (tmp_path / file).touch()
    assert expand([shell.capture_argument(str(tmp_path / name))]) == [str(tmp_path / name)]
