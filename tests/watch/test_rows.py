# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how ``watch`` lays out problems, both above the tables and on the problems screen."""

import msgspec

from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.watch import rows

TWO_LINE_PROBLEM = Problem(
    kind="split",
    severity="problem",
    nodes=["indexer-0"],
    since=0,
    text="The cluster is partitioned, and this description of that is too long to fit on a line of 80 columns.",
    evidence=[],
    next="",
)


def lines_above_tables(problems, max_lines, caveats=""):
    return rows.first_lines(caveats, problems, width=80, max_lines=max_lines, names={}).plain.splitlines()


def test_first_lines_wraps_a_problem_to_the_width_of_the_terminal():
    lines = lines_above_tables([TWO_LINE_PROBLEM], max_lines=4)
    assert " ".join(lines).split() == ["problem", *TWO_LINE_PROBLEM.text.split()]
    assert max(map(len, lines)) <= 80


def test_first_lines_counts_the_problems_that_do_not_fit():
    lines = lines_above_tables([TWO_LINE_PROBLEM] * 5, max_lines=4, caveats="Some traffic is missing.")
    first_problem = lines_above_tables([TWO_LINE_PROBLEM], max_lines=4)
    assert lines == ["Some traffic is missing.", *first_problem, "4 more: press p to see all problems"]


def test_first_lines_shows_every_problem_if_they_fit_exactly():
    one_problem = lines_above_tables([TWO_LINE_PROBLEM], max_lines=4)
    assert lines_above_tables([TWO_LINE_PROBLEM] * 2, max_lines=4) == one_problem * 2


def test_first_lines_is_empty_without_problems():
    assert lines_above_tables([], max_lines=4) == []


def test_problem_older_than_the_capture_is_shown_without_a_start_time():
    problem = msgspec.structs.replace(TWO_LINE_PROBLEM, from_start=True)
    (row,) = rows.problems([problem], Clock("start", 0), names={})
    cells = dict(zip(rows.COLUMNS["all-problems"], row.plain, strict=True))
    assert cells["when"] == "since before the capture"
