# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``diagnose --since`` and ``--until``, on single captures and on folders of rotated files."""

import shlex
import shutil
from itertools import groupby

import pytest

from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.util.units import SECOND
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.commands import run
from tests.support.diagnosing import diagnose_text, json_lines

HEALTHY_PCAP = PCAPS / "quickwit-healthy.pcap.gz"
"""44 seconds of a healthy cluster, which include 2026-12-25 19:19:00 UTC."""
NINE_MINUTES_PCAP = DIAGNOSIS_CAPTURES / "episodes" / "quickwit-crash-in-a-long-capture.pcap.xz"
"""quickwit-searcher-1 crashes in the first half, and never comes back."""


def test_diagnose_says_so_if_the_capture_ends_before_until():
    _, output = diagnose_text("--since", "+2", "--until", "+80", HEALTHY_PCAP)
    assert "only cover part of the requested period: +2.0" in output


def test_diagnose_has_no_coverage_caveat_if_the_capture_covers_the_period():
    _, output = diagnose_text("--since", "+2", "--until", "+40", HEALTHY_PCAP)
    assert "only cover part" not in output
    assert "No problem found" in output


def test_all_clear_for_since_with_a_time_of_day_shows_the_full_date():
    _, output = diagnose_text("--since", "19:19", HEALTHY_PCAP)
    assert "(2026-12-25 19:19:00." in output


# --- rotated files ---


def write_frames(path, frames):
    with CaptureWriter(path) as writer:
        for frame in frames:
            writer.frame(frame)
    return path


@pytest.fixture(scope="module")
def rotated(tmp_path_factory):
    """A folder with a file per minute, from gossip0.pcapng on. The last is truncated, as if still being written."""
    with CaptureFile(NINE_MINUTES_PCAP) as capture:
        frames = list(capture)
    folder = tmp_path_factory.mktemp("rotated")
    start = frames[0].nanoseconds
    for minute, frames_of_minute in groupby(frames, lambda frame: (frame.nanoseconds - start) // (60 * SECOND)):
        newest = write_frames(folder / f"gossip{minute}.pcapng", frames_of_minute)
    newest.write_bytes(newest.read_bytes()[:-7])
    return folder


@pytest.fixture
def copy_of_rotated(rotated, tmp_path):
    return shutil.copytree(rotated, tmp_path / "rotated")


def test_diagnose_does_not_read_rotated_files_far_from_the_period(copy_of_rotated):
    # Only files within two minutes of the period are read, so this damage should go unnoticed.
    for path in (copy_of_rotated / "gossip0.pcapng", copy_of_rotated / "gossip8.pcapng"):
        path.write_bytes(path.read_bytes()[:20_000] + b"\xff" * 99)
    result = run("diagnose", "--json", "--since", "+270", "--until", "+280", copy_of_rotated)
    (problem,) = json_lines(result.stdout)
    assert problem["nodes"] == ["quickwit-searcher-1"]
    assert result.stderr == ""


def test_suggested_command_for_rotated_files_uses_dates_instead_of_offsets(rotated):
    """An offset such as +270 would point somewhere else once the oldest file has been deleted."""
    (problem,) = json_lines(run("diagnose", "--json", "--since", "+270", "--until", "+280", rotated).stdout)
    assert "+" not in problem["next"].removesuffix(str(rotated))
    _program, *arguments, _folder = shlex.split(problem["next"])
    assert run(*arguments, rotated).stdout != ""
