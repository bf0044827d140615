# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests outputs under the rules of a mounted bucket, which we imitate. ``.ci/run machines`` uses a real mount."""

import errno
import io
import os
import subprocess
import sys
from unittest.mock import Mock

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture.sniffing import live_file
from scapy_chitchat.capture.sniffing.periods import Periods
from scapy_chitchat.capture.sniffing.recording import Recording
from scapy_chitchat.util.outputs import files as output_files
from scapy_chitchat.util.outputs import locks
from scapy_chitchat.util.outputs.locks import OutputRefused
from tests.support.capture_files import write_datagrams
from tests.support.commands import PROGRAM, run
from tests.support.packets import SYN
from tests.support.programs import needs_library
from tests.support.systems import needs_linux

pytestmark = needs_linux("/proc")

BUCKET_RULES = """
import contextlib, os, sys

def is_open(path):
    for name in os.listdir("/proc/self/fd"):
        with contextlib.suppress(OSError):
            if os.readlink(f"/proc/self/fd/{name}") == path:
                return True

def apply_rules(event, arguments):
    if event == "open" and "/bucket/" in str(arguments[0]):
        path, _, flags = arguments
        updates_in_place = flags & os.O_APPEND or not flags & os.O_CREAT
        if flags & (os.O_WRONLY | os.O_RDWR) and (updates_in_place or is_open(str(path))):
            raise PermissionError(1, "Operation not permitted")

sys.addaudithook(apply_rules)
"""
"""A file can only be open for writing once, and is always written from its start."""


@pytest.fixture
def bucket(tmp_path):
    (tmp_path / "bucket").mkdir()
    return tmp_path / "bucket"


@pytest.fixture
def five_syns(tmp_path):
    return write_datagrams(tmp_path / "input.pcapng", [SYN] * 5)


def run_in_bucket(*arguments):
    result = subprocess.run([sys.executable, "-c", BUCKET_RULES + PROGRAM, *arguments], capture_output=True, text=True)
    assert result.returncode == 0, result.stderr


@pytest.mark.parametrize("command", ["read INPUT -w", "replay INPUT -w", "anonymize INPUT -o", "fuzz generate -c 5 -w"])
def test_capture_is_replaced_through_one_descriptor(bucket, five_syns, command):
    path = write_datagrams(bucket / "out.pcapng", [SYN] * 50)
    expected = bucket.parent / "expected.pcapng"
    arguments = [str(five_syns) if word == "INPUT" else word for word in command.split()]
    options = ["--seed", "1"] if command.startswith("fuzz") else []
    run_in_bucket(*arguments, path, "--force", *options)
    assert run(*arguments, expected, *options).returncode == 0
    assert len(list(read_messages(path))) == len(list(read_messages(expected)))


@needs_library("pyarrow")
def test_export_does_not_open_a_finished_table_again(bucket, five_syns):
    run_in_bucket("export", five_syns, "--jsonl", "--tables", "messages", "-o", bucket / "tables")
    (table,) = bucket.glob("tables/messages/*/*/*")
    assert len(table.read_text().splitlines()) == 5


class UnwrittenUpload(io.FileIO):
    """A bucket reports an error if an existing file is closed without having been emptied."""

    def close(self):
        super().close()
        raise PermissionError(errno.EPERM, os.strerror(errno.EPERM))


@pytest.mark.parametrize("command", [["read", "INPUT", "-w"], ["wireshark", "generate", "-o"]], ids=" ".join)
def test_error_on_closing_an_untouched_file_does_not_hide_the_refusal(bucket, five_syns, monkeypatch, command):
    def fake_open(path, mode, **options):
        return UnwrittenUpload(path, mode, **options)

    notes = bucket / "notes"
    notes.write_text("my notes")
    monkeypatch.setattr(output_files, "open", fake_open, raising=False)
    result = run(*(five_syns if word == "INPUT" else word for word in command), notes)
    assert (result.returncode, notes.read_text()) == (2, "my notes")
    assert "--force" in result.stderr


def test_file_that_is_listed_but_still_being_uploaded_is_left_alone(bucket, five_syns, monkeypatch):
    (bucket / "live").write_text("being written")
    monkeypatch.setattr(locks, "open", Mock(side_effect=OSError(errno.ENOENT, "not yet")), raising=False)
    result = run("read", five_syns, "--force", "-w", bucket / "live")
    assert (result.returncode, (bucket / "live").read_text()) == (2, "being written")
    assert "another run is writing" in result.stderr


def test_restarted_rotation_is_refused_if_its_file_cannot_be_added_to(bucket, monkeypatch):
    path = write_datagrams(bucket / "ring", [SYN])
    before = path.read_bytes()
    monkeypatch.setattr(live_file, "_readable_size", Mock(side_effect=PermissionError))
    with live_file.LiveFile(str(path)) as file, pytest.raises(OutputRefused, match="can't add to a file"):
        file.keep_contents()
    assert path.read_bytes() == before


def test_timed_rotation_does_not_look_up_each_of_its_future_names(bucket, monkeypatch):
    """On a network share, every lookup is a round trip."""
    pattern = str(bucket / "gossip-%Y%m%d-%H%M.pcapng")
    lookups = Mock(wraps=os.stat)
    monkeypatch.setattr(os, "stat", lookups)
    Recording(pattern, 0, 0, None, periods=Periods(pattern, 60, 0, print)).close()
    assert lookups.call_count < 50
