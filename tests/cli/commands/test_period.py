# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``--since`` and ``--until``, mainly in ``diagnose`` and ``report``.

These two commands keep reading outside the period, so that they can tell when each problem began and ended.
"""

import json
import shlex

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import time_range
from scapy_chitchat.util import times
from scapy_chitchat.util.units import SECOND
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import output_of, run

METASTORE_KILLED = PCAPS / "quickwit-metastore-killed.pcap.gz"
"""A 66-second capture in which the metastore is killed after 7.7 seconds."""


def diagnose(*arguments, **streams):
    output = run("diagnose", "--json", *arguments, **streams).stdout
    return [json.loads(line) for line in output.splitlines()]


# --- which problems are reported ---


def test_diagnose_reports_a_problem_in_full_if_it_overlaps_the_period():
    in_period = diagnose("--since", "+20", "--until", "+25", METASTORE_KILLED)
    assert in_period[0]["text"] == diagnose(METASTORE_KILLED)[0]["text"]


def test_diagnose_leaves_out_a_problem_that_begins_after_the_period():
    assert diagnose("--until", "+6", METASTORE_KILLED) == []
    assert diagnose(METASTORE_KILLED) != []


def test_diagnose_since_suggests_times_relative_to_the_capture_start():
    (problem,) = diagnose("--since", "+5", METASTORE_KILLED)
    assert " --since +7 " in problem["next"]


def test_diagnose_until_suggests_a_state_command_at_the_end_of_the_period():
    capture = DIAGNOSIS_CAPTURES / "faults" / "gone-before-the-capture.pcap.xz"
    (problem,) = diagnose("--since", "+20", "--until", "+35", capture)
    _program, command, *options, _file = shlex.split(problem["next"])
    assert command == "state"
    assert "at +35" in run(command, *options, capture).stdout


# --- a period that ends during a pause ---

DURING_PAUSE = "+28"
"""In STORY_PCAP, searcher-0 is paused for 15.9 seconds from +14, and for 16.9 seconds from +37."""


def nodes_still_gone(problems):
    ongoing = [problem for problem in problems if problem["kind"] in ("dead", "unreachable") and not problem["until"]]
    return {node for problem in ongoing for node in problem["nodes"]}


@pytest.mark.long
def test_paused_node_looks_dead_if_the_capture_itself_ends_during_the_pause(tmp_path):
    """This shows what the next two tests would see if --until simply stopped reading."""
    shortened = tmp_path / "shortened.pcapng"
    output_of("read", "--stats", "--until", DURING_PAUSE, "-w", shortened, STORY_PCAP)
    assert "searcher-0" in nodes_still_gone(diagnose(shortened))


@pytest.mark.long
@pytest.mark.parametrize("source", [STORY_PCAP, "-"], ids=["file", "standard input"])
def test_diagnose_until_during_a_pause_reports_the_node_as_paused_and_not_dead(source):
    problems = diagnose("--until", DURING_PAUSE, source, read_from=STORY_PCAP)
    assert nodes_still_gone(problems) == set()
    assert [problem["kind"] for problem in problems if "searcher-0" in problem["nodes"]] == ["paused"]


@pytest.mark.long
def test_report_until_during_a_pause_shows_that_pause_in_full_but_not_the_next():
    page = output_of("report", "--until", DURING_PAUSE, STORY_PCAP, "-o", "-")
    assert "stalled for 15.9 s" in page
    assert "has been gone" not in page
    assert "stalled for 16.9 s" not in page


# --- times that count back from now ---


def set_clock(monkeypatch, capture, *, seconds_after_start):
    now = next(read_messages(capture)).nanoseconds + seconds_after_start * SECOND
    monkeypatch.setattr(times, "time_ns", lambda: now)
    monkeypatch.setattr(time_range, "time_ns", lambda: now)


def test_read_with_a_negative_since_keeps_only_recent_messages(monkeypatch):
    set_clock(monkeypatch, THREE_NODES_PCAP, seconds_after_start=61)
    last_minute = run("read", "--since", "-1m", THREE_NODES_PCAP).stdout
    assert last_minute == run("read", "--since", "+1", THREE_NODES_PCAP).stdout
    assert 0 < len(last_minute.splitlines()) < 564


def test_diagnose_explains_a_negative_since_that_misses_an_old_capture(short_capture, monkeypatch):
    set_clock(monkeypatch, short_capture, seconds_after_start=3600)
    result = run("diagnose", "--since", "-1m", short_capture)
    assert result.returncode == 1
    assert "counts back from now" in result.stderr


# --- selecting nothing must not look like a healthy cluster ---


@pytest.mark.parametrize("command", ["diagnose", "report -o -"])
@pytest.mark.parametrize(
    ("period", "exit_code", "error"),
    [
        pytest.param("--since +9 --until +8", 2, "--since +9 is after --until +8", id="backwards"),
        pytest.param("--since +500", 1, "after --since: the last one is at 2026-11-24", id="after the capture"),
        pytest.param("--until 5", 1, "no messages by that time", id="before the capture"),
    ],
)
def test_period_without_messages_fails_and_prints_no_result(command, period, exit_code, error, short_capture):
    result = run(*command.split(), *period.split(), short_capture)
    assert (result.returncode, result.stdout) == (exit_code, "")
    assert error in result.stderr


@pytest.mark.parametrize("command", ["diagnose", "diagnose --json", "report -o -"])
def test_period_with_an_unknown_cluster_exits_1_and_prints_no_result(command, short_capture):
    result = run(*command.split(), "--cluster", "typo", "--until", "+0.3", short_capture)
    assert (result.returncode, result.stdout) == (1, "")
    assert "no match for cluster" in result.stderr


def test_diagnose_on_an_interface_rejects_since_and_suggests_seconds():
    result = run("diagnose", "-i", "lo", "--since", "-1m")
    assert result.returncode == 2
    assert "--seconds" in result.stderr
