# SPDX-License-Identifier: GPL-2.0-or-later
"""Problems as lines of text, and the commands suggested under them."""

from __future__ import annotations

import pytest

from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.cli.options.shared import FileOptions
from scapy_chitchat.cli.printing.problems import capture_words, problem_lines
from scapy_chitchat.diagnosis import Problem


@pytest.mark.parametrize(
    ("from_start", "until", "when"),
    [
        (False, 2, "+1.000 to +2.000"),
        (False, 1, "at +1.000"),
        (False, None, "since +1.000"),
        (True, 2, "before the capture to +2.000"),
        (True, None, "since before the capture"),
    ],
)
def test_problem_line_ends_with_its_period(from_start: bool, until: int | None, when: str) -> None:
    problem = Problem(
        kind="dead",
        severity="problem",
        nodes=["a"],
        since=10**9,
        until=until and until * 10**9,
        from_start=from_start,
        text="a is dead",
        evidence=[],
        next="look",
    )
    first, second = problem_lines([problem], Clock("start", 0), 100, 20, wraps=False)
    assert first.text.endswith(f" a is dead ({when})")
    assert second.text.strip() == "look"


def test_capture_words_quotes_paths_and_replaces_stdin_with_file() -> None:
    assert capture_words(["a b.pcap", "-"], FileOptions()).replace('"', "'") == "'a b.pcap' FILE"
