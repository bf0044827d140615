# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for how a diagnosed problem is printed, along with the command that is suggested below it."""

import pytest

from scapy_chitchat.analysis.formatting.times import SECOND, Clock
from scapy_chitchat.cli.options.shared import FileOptions
from scapy_chitchat.cli.printing.problems import capture_words, problem_lines
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.util import shell


def lines_of_problem(*, from_start=False, until=None):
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
    return [line.text for line in problem_lines([problem], Clock("start", 0), width=100, max_lines=20, wraps=False)]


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
def test_problem_line_ends_with_its_period(from_start, until, period):
    description, _command = lines_of_problem(from_start=from_start, until=until)
    assert description.endswith(f" a is dead ({period})")


def test_problem_is_followed_by_its_suggested_command():
    _description, command = lines_of_problem()
    assert command.strip() == "scapy-chitchat state FILE"


def test_capture_words_quotes_paths_and_replaces_stdin_with_a_placeholder():
    assert capture_words(["a b.pcap", "-"], FileOptions()) == f"{shell.quote('a b.pcap')} FILE"
