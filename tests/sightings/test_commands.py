"""The stage in the commands that speak of clusters: what they say of corrections, and that all ways give the same."""

from __future__ import annotations

import json

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from tests.support.commands import run
from tests.support.distributed import InlineExecutor, export_work
from tests.support.distributed import run_plan as run_in_parts
from tests.support.exports import read_tables
from tests.support.rotated import split_capture
from tests.support.scripted_gossip import TROUBLE_EVENTS, A, ScriptedGossip, captures_at_two_hosts

AHEAD = {5: "5.0 ms", 40: "40.0 ms", 1500: "1.5 s"}


def write(messages, path):
    with CaptureWriter(path) as writer:
        for each in messages:
            of = each.datagram
            ends = Endpoints(of.source, of.source_port, of.destination, of.destination_port)
            writer.datagram(ends, of.data, of.nanoseconds)
    return path


@pytest.fixture(params=AHEAD)
def two_hosts(request, tmp_path):
    """The captures of two hosts, and what is said of their clocks."""
    captures = captures_at_two_hosts(ScriptedGossip().rounds(12), {A.address}, lambda _: request.param)
    files = [write(each, tmp_path / f"{name}.pcapng") for name, each in zip("ab", captures, strict=True)]
    return files, f"scapy-chitchat: {files[1]}: the clock is {AHEAD[request.param]} ahead (corrected)"


@pytest.mark.parametrize("options", [[], ["--dedup"]])
def test_timeline_merges_two_hosts_without_false_events(two_hosts, options):
    files, clock = two_hosts
    done = run("timeline", "--json", *options, *files)
    kinds = [json.loads(line)["event"] for line in done.stdout.splitlines()]
    assert not TROUBLE_EVENTS.intersection(kinds)
    assert kinds.count("joined") == 3
    if not options:
        assert clock in done.stderr.splitlines()


def test_read_prints_every_frame_without_corrections(two_hosts):
    files, _ = two_hosts
    done = run("read", "--json", *files)
    assert done.stderr == ""
    assert [json.loads(line)["frame"] for line in done.stdout.splitlines()] == [m.frame for m in read_messages(files)]


def test_export_makes_the_same_corrections_with_one_job_and_with_three(two_hosts, tmp_path):
    files, clock = two_hosts
    one = run("export", "--jobs", 1, *files, "-o", tmp_path / "one")
    several = run("export", "--jobs", 3, *files, "-o", tmp_path / "several")
    assert clock in one.stderr.splitlines()
    assert several.stderr == one.stderr
    assert read_tables(tmp_path / "several") == read_tables(tmp_path / "one")


def test_distributed_export_carries_clock_corrections_from_part_to_part(two_hosts, tmp_path):
    files, _ = two_hosts
    ring = [part for file in files for part in split_capture(file, tmp_path / f"ring-{file.stem}", 3)]
    run("export", "--jobs", 1, *ring, "-o", tmp_path / "one")
    outcome = run_in_parts(export_work(ring, tmp_path / "parts"), InlineExecutor())
    assert read_tables(tmp_path / "parts") == read_tables(tmp_path / "one")
    assert any("ahead (corrected)" in line for line in outcome.corrections)
