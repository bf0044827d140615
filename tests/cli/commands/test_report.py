# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the verdict that ``report`` puts on its page. The rest of the page is tested in tests/report."""

from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import output_of

ALL_CLEAR, NO_VERDICT = "No problem found", "No verdict"


def verdicts_on_page(capture):
    page = output_of("report", "-o", "-", capture)
    return [verdict for verdict in (ALL_CLEAR, NO_VERDICT) if verdict in page]


def test_report_finds_no_problem_for_a_healthy_cluster():
    assert verdicts_on_page(THREE_NODES_PCAP) == [ALL_CLEAR]


def test_report_gives_no_verdict_if_the_capture_is_too_short(short_capture):
    assert verdicts_on_page(short_capture) == [NO_VERDICT]
