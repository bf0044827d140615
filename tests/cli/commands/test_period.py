# SPDX-License-Identifier: GPL-2.0-or-later
"""``diagnose`` and ``report`` on a part of a capture, and times that count back from now."""

import json
import shlex
import time

import pytest

from scapy_chitchat.analysis.formatting import times as moments
from scapy_chitchat.analysis.formatting.times import SECOND, parse_moment
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import run

KILLED = PCAPS / "quickwit-metastore-killed.pcap.gz"
"""The metastore dies after 8 s of 66."""


def problems(*arguments, **named):
    return [json.loads(line) for line in run("diagnose", "--json", *arguments, **named).stdout.splitlines()]


def gone(found):
    return {
        node
        for each in found
        if each["kind"] in ("dead", "unreachable") and not each["until"]
        for node in each["nodes"]
    }


def test_diagnose_period_reports_only_overlapping_problems_in_full():
    assert problems("--since", "+20", "--until", "+25", KILLED)[0]["text"] == problems(KILLED)[0]["text"]
    assert problems("--until", "+6", KILLED) == []


def test_diagnose_since_suggests_times_relative_to_the_capture_start():
    (found,) = problems("--since", "+5", KILLED)
    assert " --since +7 " in found["next"]


def test_diagnose_until_suggests_a_state_command_at_the_end_of_the_period():
    before = DIAGNOSIS_CAPTURES / "faults" / "gone-before-the-capture.pcap.xz"
    (found,) = problems("--since", "+20", "--until", "+35", before)
    words = shlex.split(found["next"])
    assert words[1] == "state"
    assert "at +35" in run(*words[1:-1], before).stdout


@pytest.mark.long
def test_until_during_a_pause_does_not_report_the_node_as_dead(tmp_path):
    capture, until, node, kind = STORY_PCAP, "+28", "searcher-0", "paused"
    cut = tmp_path / "cut.pcapng"
    run("read", "--stats", "--until", until, "-w", cut, capture)
    assert node in gone(problems(cut))
    for found in (problems("--until", until, capture), problems("--until", until, "-", read_from=capture)):
        assert not gone(found)
        assert [each["kind"] for each in found if node in each["nodes"]] == [kind]
    run("report", "--until", until, capture, "-o", tmp_path / "page.html")
    page = (tmp_path / "page.html").read_text("utf-8")
    assert "stalled for 15.9 s" in page
    assert "has been gone" not in page
    assert "stalled for 16.9 s" not in page  # the second pause, after the part


def test_negative_since_counts_back_from_now(monkeypatch):
    assert abs(parse_moment("-90").nanoseconds + 90 * SECOND - time.time_ns()) < 60 * SECOND
    three = THREE_NODES_PCAP
    first = parse_moment(run("read", "-c", "1", "--fields", "time", three).stdout.strip()).nanoseconds
    monkeypatch.setattr(moments, "time_ns", lambda: first + 61 * SECOND)
    selected = run("read", "--since", "-1m", three).stdout
    assert selected == run("read", "--since", "+1", three).stdout != run("read", three).stdout
    monkeypatch.setattr(moments, "time_ns", lambda: first + 3600 * SECOND)
    done = run("diagnose", "--since", "-1m", three)
    assert done.returncode == 1
    assert "counts back from now" in done.stderr


@pytest.mark.parametrize("command", [["diagnose"], ["report", "-o", "-"]])
@pytest.mark.parametrize(
    ("times", "code", "says"),
    [
        (["--since", "+9", "--until", "+8"], 2, "--since +9 is after --until +8"),
        (["--since", "+500"], 1, "no messages after --since: the last one is at 2026-11-24"),
        (["--until", "5"], 1, "no messages by that time"),
    ],
)
def test_period_without_messages_fails(command, times, code, says):
    done = run(*command, *times, THREE_NODES_PCAP)
    assert (done.returncode, done.stdout) == (code, "")
    assert says in done.stderr


def test_diagnose_on_an_interface_rejects_since():
    done = run("diagnose", "-i", "lo", "--since", "-1m")
    assert done.returncode == 2
    assert "--seconds" in done.stderr


@pytest.mark.parametrize("command", [["diagnose"], ["diagnose", "--json"], ["report", "-o", "-"]])
def test_unknown_cluster_exits_1(command):
    done = run(*command, "--cluster", "typo", "--until", "+15", KILLED)
    assert (done.returncode, done.stdout) == (1, "")
    assert "no match for cluster" in done.stderr
