# SPDX-License-Identifier: GPL-2.0-or-later
"""Standard output that takes no more: a reader that has seen enough is no error, a full disk is one."""

from __future__ import annotations

import io
import os
import sys
from pathlib import Path

import pytest

from scapy_chitchat.cli import COMMANDS, main
from scapy_chitchat.util.output_files import write_whole
from tests.support.captures import THREE_NODES_PCAP
from tests.support.folders import file_size_limit
from tests.support.systems import needs_unix

PRINTING = [
    ["read", "--json", str(THREE_NODES_PCAP)],
    ["read", "-v", str(THREE_NODES_PCAP)],
    ["state", str(THREE_NODES_PCAP)],
    ["state", "--json", str(THREE_NODES_PCAP)],
    ["timeline", "--json", str(THREE_NODES_PCAP)],
    ["follow", "*", "--json", str(THREE_NODES_PCAP)],
    ["report", "-o", "-", str(THREE_NODES_PCAP)],
    ["wireshark", "generate", "-o", "-"],
    ["--version"],
    ["-h"],
    *([command, "-h"] for command in COMMANDS),
]


def code_of(arguments: list[str], monkeypatch: pytest.MonkeyPatch) -> object:
    """The exit code of the command, run in this process."""
    monkeypatch.setattr(sys, "argv", ["scapy-chitchat", *arguments])
    try:
        main()
    except SystemExit as ended:
        return ended.code or 0
    return 0


@pytest.mark.parametrize("arguments", PRINTING, ids=lambda arguments: " ".join(arguments[:2]))
def test_closed_pipe_on_stdout_exits_0_silently(
    arguments: list[str], monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    reading, writing = os.pipe()
    os.close(reading)
    with os.fdopen(writing, "w") as nobody_reads:
        monkeypatch.setattr(sys, "stdout", nobody_reads)
        assert (code_of(arguments, monkeypatch), capfd.readouterr().err) == (0, "")


@pytest.mark.skipif(not Path("/dev/full").is_char_device(), reason="needs /dev/full")
@pytest.mark.parametrize("arguments", PRINTING[:10], ids=lambda arguments: " ".join(arguments[:2]))
def test_full_disk_on_stdout_exits_1(
    arguments: list[str], monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    with open("/dev/full", "w") as full:
        monkeypatch.setattr(sys, "stdout", full)
        assert code_of(arguments, monkeypatch) == 1
        assert capfd.readouterr().err.endswith("scapy-chitchat: standard output: No space left on device\n")


def test_partial_write_to_unbuffered_stdout_exits_1(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    """PYTHONUNBUFFERED, as most images of containers set it."""
    raw = (tmp_path / "state.json").open("wb", buffering=0)
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(raw, write_through=True))  # type: ignore[type-var]
    with file_size_limit():
        code = code_of(["state", "--json", str(THREE_NODES_PCAP)], monkeypatch)
    assert code == 1
    assert capfd.readouterr().err == "scapy-chitchat: standard output: File too large\n"


@needs_unix("FIFOs")
def test_write_whole_writes_through_fifos_and_links(tmp_path: Path) -> None:
    """A rename over /dev/null would take it away from the whole machine."""
    pipe, link, page = tmp_path / "pipe", tmp_path / "link", tmp_path / "page"
    os.mkfifo(pipe)
    reading = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    write_whole(str(pipe), b"text")
    assert (os.read(reading, 9), pipe.is_fifo()) == (b"text", True)
    os.close(reading)
    link.symlink_to(page)
    write_whole(str(link), b"text")
    assert (page.read_bytes(), link.is_symlink()) == (b"text", True)
    assert len(list(tmp_path.iterdir())) == 3


def test_write_whole_keeps_the_old_file_if_the_disk_is_full(tmp_path: Path) -> None:
    path = tmp_path / "page"
    path.write_bytes(b"before")
    with file_size_limit(), pytest.raises(OSError, match="page") as raised:
        write_whole(str(path), bytes(2000))
    assert raised.value.filename == str(path)
    assert [path.read_bytes() for path in tmp_path.iterdir()] == [b"before"]
