# SPDX-License-Identifier: GPL-2.0-or-later
"""Which files a folder or a pattern stands for, and how the commands tell the user about the rest."""

import gzip
import os
import random
from pathlib import Path

import pytest

from scapy_chitchat import analyze_captures
from scapy_chitchat.capture import CaptureError, expand
from scapy_chitchat.capture.files.compression import DECOMPRESSORS
from scapy_chitchat.capture.files.listing import list_captures
from tests.support.capture_files import pcap_bytes
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.programs import needs_library
from tests.support.systems import needs_unix

FOLDER_URL = pytest.param("file://{}/", marks=needs_library("fsspec"))

HEALTHY_CAPTURE = THREE_NODES_PCAP.read_bytes()
ZIP_ARCHIVE = b"PK\3\4\0\0"


@pytest.fixture
def folder(tmp_path):
    """A folder with one healthy capture, a.pcap."""
    path = tmp_path / "captures"
    path.mkdir()
    (path / "a.pcap").write_bytes(HEALTHY_CAPTURE)
    return path


def expanded_names(argument):
    return [Path(path).name for path in expand([str(argument)])]


def skipped_names(*arguments):
    return [Path(file.path).name for file in list_captures(map(str, arguments)).skipped]


@pytest.mark.parametrize("form", ["{}", "{}/*.*", FOLDER_URL], ids=["folder", "pattern", "URL"])
def test_expand_finds_a_capture_with_a_banner_and_an_unusual_extension(folder, form):
    (folder / "b.out").write_bytes(b"Welcome\n\n" + HEALTHY_CAPTURE)
    assert expanded_names(form.format(folder.as_posix())) == ["a.pcap", "b.out"]


def test_expand_takes_the_name_of_an_existing_file_literally(folder):
    (folder / "[a].pcap").touch()
    assert expanded_names(folder / "[a].pcap") == ["[a].pcap"]


@needs_library("fsspec")
@pytest.mark.parametrize("argument", ["run[1]/*.pcap", "run[1]/"])
def test_expand_takes_the_folder_in_a_file_url_literally_and_skips_subfolders(tmp_path, argument):
    for folder in ("run[1]", "run1", "run[1]/subfolder.pcap"):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "a.pcap").touch()
    base_url = f"file://{tmp_path.as_posix()}"
    assert expand([f"{base_url}/{argument}"]) == [f"{base_url}/run[1]/a.pcap"]


def test_expand_keeps_a_dash_for_standard_input_even_if_a_folder_has_that_name(folder, monkeypatch):
    monkeypatch.chdir(folder)
    Path("-").mkdir()
    assert expand(["-"]) == ["-"]


@pytest.mark.parametrize(("pattern", "problem"), [("", "no captures in this folder"), ("*.pcap", "no file matches")])
def test_expand_raises_if_a_folder_or_pattern_has_no_captures(tmp_path, pattern, problem):
    with pytest.raises(CaptureError, match=problem):
        expanded_names(tmp_path / pattern)


def test_expand_raises_for_an_empty_file_name():
    with pytest.raises(CaptureError, match="unset shell variable"):
        expand([""])


def test_error_for_a_folder_without_captures_names_a_skipped_file(tmp_path):
    (tmp_path / "captures.zip").write_bytes(ZIP_ARCHIVE)
    with pytest.raises(CaptureError, match=r"no captures in this folder.*captures\.zip.*unpack"):
        expanded_names(tmp_path)


@pytest.mark.parametrize("form", ["{}", FOLDER_URL], ids=["folder", "URL"])
def test_list_captures_lists_everything_that_it_skips_except_hidden_clutter(folder, form):
    (folder / "notes.txt").write_text("what happened")
    (folder / "empty").touch()
    (folder / "older").mkdir()
    (folder / ".git").mkdir()
    (folder / ".DS_Store").write_bytes(b"\0\0\0\1Bud1")
    (folder / ".b.pcap").write_bytes(HEALTHY_CAPTURE)
    argument = form.format(folder.as_posix())
    assert expanded_names(argument) == ["a.pcap"]
    assert skipped_names(argument) == [".b.pcap", "empty", "notes.txt", "older"]


@needs_unix("FIFOs")
def test_named_pipe_is_skipped_without_blocking_and_a_broken_link_only_if_it_is_not_named_like_a_capture(folder):
    os.mkfifo(folder / "pipe.pcap")
    (folder / "link").symlink_to("nowhere")
    (folder / "link.pcap").symlink_to("nowhere")
    assert skipped_names(folder) == ["link", "pipe.pcap"]


@pytest.mark.parametrize("form", ["{}", FOLDER_URL], ids=["folder", "URL"])
@pytest.mark.parametrize(
    "name",
    ["b.pcap", "b.pcapng3.gz", "b.pcap.br", "a.pcap.1", "a.pcap.2.lz4", "a.pcap-20270108.gz", "dump-19", "dump-19.xz"],
)
def test_unreadable_file_that_is_named_like_a_capture_counts_as_one(folder, form, name):
    (folder / "dump-18.gz").write_bytes(gzip.compress(HEALTHY_CAPTURE))
    (folder / name).write_bytes(bytes(100))
    assert name in expanded_names(form.format(folder.as_posix()))


@pytest.mark.parametrize("missing_bytes", [0, 20])
def test_compressed_file_is_only_skipped_if_it_is_a_copy_of_its_twin(tmp_path, missing_bytes):
    this_round, last_round = (pcap_bytes([random.Random(seed).randbytes(500)] * 2) for seed in (1, 2))
    for name, compressed in ("ring.pcap0", this_round), ("ring.pcap1", last_round):
        (tmp_path / name).write_bytes(this_round)
        (tmp_path / f"{name}.gz").write_bytes(gzip.compress(compressed)[: -missing_bytes or None])
    assert expanded_names(tmp_path) == ["ring.pcap0", "ring.pcap1", "ring.pcap1.gz"]


def test_compressed_file_is_not_skipped_if_its_twin_was_only_partly_unpacked(tmp_path):
    whole = pcap_bytes([bytes(50_000)] * 20)
    (tmp_path / "a.pcap").write_bytes(whole[:600_000])
    (tmp_path / "a.pcap.gz").write_bytes(gzip.compress(whole))
    assert "a.pcap.gz" in expanded_names(tmp_path)


def test_files_of_a_running_rotation_and_other_clutter_are_skipped(folder):
    (folder / "a.pcap.gz").write_bytes(gzip.compress(HEALTHY_CAPTURE)[:20])
    (folder / "a.pcap.sha256").write_text("a checksum")
    (folder / "._a.pcap").write_bytes(bytes(100))
    (folder / "b.pcap").touch()
    (folder / "c.pcap").mkdir()
    assert expanded_names(folder) == ["a.pcap"]


@pytest.mark.parametrize("command", ["read", "diagnose", "state"])
def test_unreadable_capture_fails_the_command_and_rules_out_an_all_clear(folder, command):
    (folder / "b.pcap").write_bytes(ZIP_ARCHIVE)
    result = run(command, folder)
    assert result.returncode == 1
    assert result.stderr.count("b.pcap") == 1
    assert "No problem" not in result.stdout


def test_capture_whose_decompressor_is_not_installed_is_an_error(folder, monkeypatch):
    def not_installed():
        raise ImportError

    magic = bytes.fromhex("04224d18")
    monkeypatch.setitem(DECOMPRESSORS, magic, not_installed)
    (folder / "b.pcap.lz4").write_bytes(magic + bytes(100))
    with pytest.raises(CaptureError, match="compressed with lz4"):
        analyze_captures(folder)


def test_subfolder_that_another_argument_includes_is_not_listed_as_skipped(folder):
    (folder / "older").mkdir()
    (folder / "older" / "b.pcap").write_bytes(HEALTHY_CAPTURE)
    assert skipped_names(folder, folder / "older") == []
    assert skipped_names(folder / "**") == []


@needs_library("fsspec")
def test_remote_file_that_cannot_be_downloaded_is_kept_so_that_its_error_is_reported(folder, monkeypatch):
    def unavailable(url):
        raise OSError("503 Service Unavailable")

    (folder / "b.dump").write_bytes(b"whatever")
    monkeypatch.setattr("scapy_chitchat.capture.files.listing.RemoteFile", unavailable)
    assert expanded_names(f"file://{folder.as_posix()}/") == ["a.pcap", "b.dump"]


@pytest.mark.parametrize("command", ["read", "diagnose", "state"])
def test_command_names_a_skipped_file_once_and_still_exits_0(folder, command):
    (folder / "b.zip").write_bytes(ZIP_ARCHIVE)
    result = run(command, folder)
    assert result.returncode == 0, result.stderr
    (note,) = [line for line in result.stderr.splitlines() if "b.zip" in line]
    assert "archive" in note


def test_read_summarizes_many_skipped_files_after_the_empty_capture(folder):
    for number in range(10):
        (folder / f"log-{number}.txt").write_text("a log")
    (folder / "z.pcap.gz").touch()
    capture_line, others_line = run("read", "-c", "1", folder).stderr.splitlines()
    assert "z.pcap.gz" in capture_line
    assert "10 other files" in others_line


def test_analyze_captures_warns_about_a_skipped_file(folder):
    (folder / "b.pcap").touch()
    assert "b.pcap" in "\n".join(analyze_captures(folder).warnings)


@needs_library("plotly")
def test_report_names_a_skipped_file_without_its_folder(folder, tmp_path):
    (folder / "b.pcap").touch()
    run("report", folder, "-o", tmp_path / "page.html")
    page = (tmp_path / "page.html").read_text("utf-8")
    assert page.count("skipped b.pcap") == 1
    assert page.count(str(folder)) == 0
