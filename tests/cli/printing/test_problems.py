# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for how diagnosed problems are printed and counted, and for the command that is suggested below each one."""

import re

import pytest

from scapy_chitchat.cli.options.shared import FileOptions
from scapy_chitchat.cli.printing.problems import capture_words, count_by_severity, print_worst, problem_lines
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.util import shell
from scapy_chitchat.util.times import Clock
from scapy_chitchat.util.units import SECOND


def lines_of_problem(*, from_start=False, until=None, max_lines=20):
    """Return the lines for a problem that was first seen one second into the capture."""
    problem = Problem(
        kind="dead",
        severity="problem",
        nodes=["a"],
        since=SECOND,
        until=until,
        from_start=from_start,
        text="a is dead",
        evidence=[],
        next="scapy-chitchat state FILE",
    )
    lines = problem_lines([problem], Clock("start", 0), width=100, max_lines=max_lines, wraps=False)
    return [line.text.strip() for line in lines]


@pytest.mark.parametrize(
    ("from_start", "until", "period"),
    [
        (False, 2 * SECOND, "+1.000 to +2.000"),
        (False, SECOND, "at +1.000"),
        (False, None, "since +1.000"),
        (True, 2 * SECOND, "before the capture to +2.000"),
        (True, None, "since before the capture"),
    ],
)
def test_problem_is_followed_by_its_period_and_its_suggested_command(from_start, until, period):
    lines = lines_of_problem(from_start=from_start, until=until)
    assert lines == ["problem  a is dead", f"({period})", "scapy-chitchat state FILE"]


def test_problem_shares_a_line_with_its_period_if_it_would_not_fit_otherwise():
    assert lines_of_problem(max_lines=2) == ["problem  a is dead (since +1.000)", "scapy-chitchat state FILE"]


def test_capture_words_quotes_paths_and_replaces_stdin_with_a_placeholder():
    assert capture_words(["a b.pcap", "-"], FileOptions()) == f"{shell.quote('a b.pcap')} FILE"


def test_capture_words_repeats_the_reading_options():
    words = capture_words(["a.pcap"], FileOptions(ports=[7281, 7283], dedup=True, skip_bytes=4))
    assert words == "--port 7281 --port 7283 --dedup --skip-bytes 4 a.pcap"


# --- summing up several problems ---


def dead_node(node_id, severity, *, until=None):
    return Problem(
        kind="dead", severity=severity, nodes=[node_id], since=1, until=until, text=node_id, evidence=[], next=""
    )


PAST_PROBLEM = dead_node("dora", "problem", until=5)
PROBLEMS = [PAST_PROBLEM, dead_node("anna", "problem"), dead_node("bert", "warning")]


def test_print_worst_prints_the_worst_ongoing_problem_and_counts_the_others(capsys):
    print_worst("", PROBLEMS, "a.pcap")
    output = capsys.readouterr().out
    assert re.findall("anna|bert|dora", output) == ["anna"]
    assert "1 more" in output


def test_print_worst_prints_nothing_if_all_problems_are_over(capsys):
    print_worst("", [PAST_PROBLEM], "a.pcap")
    assert capsys.readouterr().out == ""


def test_count_by_severity_counts_problems_and_warnings_separately():
    assert count_by_severity(PROBLEMS) == "2 problems, 1 warning"
