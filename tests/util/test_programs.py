# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for finding programs that may not be on PATH."""

import sys

import pytest

from scapy_chitchat.util.programs import find_program
from tests.support.systems import needs_unix

pytestmark = needs_unix("executable bit")

NAME = "made-up-capture-program"
MACOS_BUNDLE = "Applications/Wireshark.app/Contents/MacOS"


def install_in(folder, mode=0o755):
    folder.mkdir(parents=True)
    (folder / NAME).touch(mode)
    return str(folder / NAME)


@pytest.fixture(autouse=True)
def _empty_home_and_path(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))


def test_find_program_ignores_a_file_that_is_not_executable(tmp_path):
    install_in(tmp_path / "bin", mode=0o644)
    assert find_program(NAME) is None


def test_find_program_looks_in_the_wireshark_bundle_only_on_macos(tmp_path, monkeypatch):
    in_bundle = install_in(tmp_path / MACOS_BUNDLE)
    monkeypatch.setattr(sys, "platform", "darwin")
    assert find_program(NAME) == in_bundle
    monkeypatch.setattr(sys, "platform", "linux")
    assert find_program(NAME) is None


def test_find_program_looks_in_program_files_on_windows(tmp_path, monkeypatch):
    search_paths = []
    monkeypatch.setattr("shutil.which", lambda name, path=None: search_paths.append(path))
    monkeypatch.setattr(sys, "platform", "win32")
    monkeypatch.setenv("PROGRAMFILES", str(tmp_path))
    assert find_program(NAME) is None
    assert search_paths[-1] == str(tmp_path / "Wireshark")


def test_find_program_prefers_path_to_the_usual_folders(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "platform", "darwin")
    install_in(tmp_path / MACOS_BUNDLE)
    on_path = install_in(tmp_path / "bin")
    assert find_program(NAME) == on_path
