# SPDX-License-Identifier: GPL-2.0-or-later
"""Which files of a folder are read, and what the user is told about the rest."""

import os
import shutil
from pathlib import Path

import pytest

from scapy_chitchat import analyze_captures
from scapy_chitchat.capture import CaptureError, expand
from scapy_chitchat.capture.files.sources import list_captures
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run


@pytest.fixture
def folder(tmp_path):
    """A folder with one healthy capture."""
    path = tmp_path / "captures"
    path.mkdir()
    shutil.copy(THREE_NODES_PCAP, path / "a.pcap")
    return path


def names(paths):
    return [Path(path).name for path in paths]


def skipped_names(*arguments):
    return names(file.path for file in list_captures(map(str, arguments)).skipped)


@pytest.mark.parametrize("form", ["{}", "{}/*.*", "file://{}/"], ids=["folder", "pattern", "URL"])
def test_expand_finds_a_capture_with_a_banner_and_an_unusual_extension(folder, form):
    (folder / "b.out").write_bytes(b"Welcome\n\n" + THREE_NODES_PCAP.read_bytes())
    assert names(expand([form.format(folder.as_posix())])) == ["a.pcap", "b.out"]


@pytest.mark.parametrize("form", ["{}", "file://{}/"], ids=["folder", "URL"])
def test_everything_that_is_not_read_is_listed_except_hidden_clutter(folder, form):
    (folder / "notes.txt").write_text("what happened")
    (folder / "empty").touch()
    (folder / "older").mkdir()
    (folder / ".git").mkdir()
    (folder / ".DS_Store").write_bytes(b"\0\0\0\1Bud1")
    shutil.copy(THREE_NODES_PCAP, folder / ".b.pcap")
    argument = form.format(folder.as_posix())
    assert names(expand([argument])) == ["a.pcap"]
    assert skipped_names(argument) == [".b.pcap", "empty", "notes.txt", "older"]


@pytest.mark.skipif(not hasattr(os, "mkfifo"), reason="needs named pipes")
def test_named_pipe_and_broken_link_are_listed_without_blocking(folder):
    os.mkfifo(folder / "pipe")
    (folder / "link.pcap").symlink_to("nowhere")
    assert skipped_names(folder) == ["link.pcap", "pipe"]


def test_subfolder_that_another_argument_includes_is_not_listed(folder):
    (folder / "older").mkdir()
    shutil.copy(THREE_NODES_PCAP, folder / "older")
    assert skipped_names(folder, folder / "older") == []
    assert skipped_names(folder / "**") == []


@pytest.mark.parametrize("command", ["read", "diagnose", "state"])
def test_command_names_a_skipped_file_once_and_still_exits_0(folder, command):
    (folder / "b.pcap").write_bytes(b"PK\3\4\0\0")
    result = run(command, folder)
    assert result.returncode == 0
    (note,) = [line for line in result.stderr.splitlines() if "b.pcap" in line]
    assert "archive" in note


def test_many_skipped_files_take_few_lines_and_a_broken_capture_comes_first(folder):
    for number in range(200):
        (folder / f"log-{number}.txt").write_text("a log")
    (folder / "z.pcap.gz").write_bytes(b"\x1f\x8b" + bytes(20))
    broken, others = run("read", "-c", "1", folder).stderr.splitlines()
    assert "z.pcap.gz" in broken
    assert "200 other files" in others
    assert "195 more" in others


def test_many_broken_captures_take_four_lines(folder):
    for number in range(50):
        (folder / f"b.pcap{number}").touch()
    lines = run("read", "-c", "1", folder).stderr.splitlines()
    assert len(lines) == 4
    assert "47 other files" in lines[-1]


def test_error_for_a_folder_without_captures_names_a_skipped_file(tmp_path):
    (tmp_path / "captures.zip").write_bytes(b"PK\3\4\0\0")
    with pytest.raises(CaptureError, match=r"no captures in this folder.*captures\.zip.*unpack"):
        expand([str(tmp_path)])


def test_analyze_captures_warns_about_a_skipped_file(folder):
    (folder / "b.pcap").touch()
    assert "b.pcap" in "\n".join(analyze_captures(folder).warnings)


def test_report_names_a_skipped_file_without_its_folder(folder, tmp_path):
    (folder / "b.pcap").touch()
    run("report", folder, "-o", tmp_path / "page.html")
    page = (tmp_path / "page.html").read_text("utf-8")
    assert page.count("skipped b.pcap") == 1
    assert page.count(str(folder)) == 0


def test_remote_file_that_cannot_be_downloaded_is_an_error_rather_than_skipped(folder, monkeypatch):
    def unavailable(url):
        raise OSError("503 Service Unavailable")

    (folder / "b.dump").write_bytes(b"whatever")
    monkeypatch.setattr("scapy_chitchat.capture.files.sources.RemoteFile", unavailable)
    assert names(expand([f"file://{folder.as_posix()}/"])) == ["a.pcap", "b.dump"]
