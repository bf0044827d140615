# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the commands on captures from two hosts whose clocks differ. All of them except ``read`` correct the clocks."""

import json
from typing import NamedTuple

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support.commands import run
from tests.support.distributed import InlineExecutor, export_work, run_plan
from tests.support.exports import read_tables
from tests.support.rotated import split_capture
from tests.support.scripted_gossip import TROUBLE_EVENTS, A, ScriptedGossip, captures_at_two_hosts

OFFSETS = {5: "5.0 ms", 40: "40.0 ms", 1500: "1.5 s"}
"""Clock offsets in milliseconds, and how they are printed. The buffer normally holds messages back for 20 ms."""


class TwoHosts(NamedTuple):
    files: list
    clock_note: str
    """What a command should print about the second file's clock."""


def write_capture(path, messages):
    with CaptureWriter(path) as writer:
        for message in messages:
            writer.datagram((message.source, message.destination), message.data, message.nanoseconds)
    return path


def capture_on_two_hosts(folder, *, offset_ms):
    first, second = captures_at_two_hosts(ScriptedGossip().rounds(12), {A.address}, lambda _: offset_ms)
    files = [write_capture(folder / "a.pcapng", first), write_capture(folder / "b.pcapng", second)]
    return TwoHosts(files, f"scapy-chitchat: {files[1]}: the clock is {OFFSETS[offset_ms]} ahead (corrected)")


@pytest.mark.parametrize("offset_ms", OFFSETS)
@pytest.mark.parametrize("options", [[], ["--dedup"]], ids=["default", "--dedup"])
def test_timeline_merges_two_hosts_without_false_events(tmp_path, options, offset_ms):
    hosts = capture_on_two_hosts(tmp_path, offset_ms=offset_ms)
    result = run("timeline", "--json", *options, *hosts.files)
    kinds = [json.loads(line)["event"] for line in result.stdout.splitlines()]
    assert TROUBLE_EVENTS.intersection(kinds) == set()
    assert kinds.count("joined") == 3
    if not options:
        assert hosts.clock_note in result.stderr.splitlines()


def test_read_prints_every_frame_without_corrections(tmp_path):
    files = capture_on_two_hosts(tmp_path, offset_ms=40).files
    result = run("read", "--json", *files)
    assert result.stderr == ""
    printed_frames = [json.loads(line)["frame"] for line in result.stdout.splitlines()]
    assert printed_frames == [message.frame for message in read_messages(files)]


def test_export_makes_the_same_corrections_with_one_job_and_with_three(tmp_path):
    hosts = capture_on_two_hosts(tmp_path, offset_ms=40)
    serial = run("export", "--jobs", 1, *hosts.files, "-o", tmp_path / "serial")
    parallel = run("export", "--jobs", 3, *hosts.files, "-o", tmp_path / "parallel")
    assert hosts.clock_note in serial.stderr.splitlines()
    assert parallel.stderr == serial.stderr
    assert read_tables(tmp_path / "parallel") == read_tables(tmp_path / "serial")


@pytest.mark.parametrize("offset_ms", [5, 1500])
def test_distributed_export_carries_clock_corrections_from_part_to_part(tmp_path, offset_ms):
    files = capture_on_two_hosts(tmp_path, offset_ms=offset_ms).files
    rotated = [part for file in files for part in split_capture(file, tmp_path / f"ring-{file.stem}", 3)]
    run("export", "--jobs", 1, *rotated, "-o", tmp_path / "serial")
    outcome = run_plan(export_work(rotated, tmp_path / "distributed"), InlineExecutor())
    assert read_tables(tmp_path / "distributed") == read_tables(tmp_path / "serial")
    assert "ahead (corrected)" in "\n".join(outcome.corrections)
