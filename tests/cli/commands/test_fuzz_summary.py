# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the summary at the end of ``fuzz run``. The campaigns test a model application on a virtual clock."""

import re

import pytest

from scapy_chitchat.cli.commands.fuzz.summary import LONGEST_LINE, summary
from scapy_chitchat.fuzz import Report
from tests.support.model_applications import KEYS, Application, Bug, run_campaign, virtual_time


@pytest.fixture
def clock():
    with virtual_time() as clock:
        yield clock


def campaign_with_a_finding(clock, seconds=8):
    return run_campaign(Application((Bug("key", "panic"),), KEYS), clock, seed=1, seconds=seconds)


def summary_text(campaign):
    return "\n".join(summary(campaign))


def test_summary_shortens_the_key_list_to_80_columns_but_the_report_keeps_it_all(clock):
    keys = {f"a_rather_long_key_{letter}": "x" for letter in "abcdefghijkl"}
    campaign = run_campaign(Application((), keys), clock, seed=1, seconds=8)
    assert [line for line in summary(campaign) if len(line) > 80] == []
    assert "and 10 more\n" in summary_text(campaign)
    assert sorted(Report.of(campaign).keys) == sorted(keys)


def test_summary_of_a_run_that_was_too_short_suggests_the_seconds_needed(clock):
    campaign = run_campaign(Application((), KEYS), clock, seed=1, seconds=8)
    assert re.findall(r"--seconds (\d+)$", summary_text(campaign), re.MULTILINE) == [
        str(Report.of(campaign).seconds_needed)
    ]


def test_summary_advises_fixing_findings_before_running_longer(clock):
    text = summary_text(campaign_with_a_finding(clock))
    assert "fix them first" in text
    assert "--seconds" not in text


def test_summary_does_not_advise_fixing_known_findings(clock):
    campaign = campaign_with_a_finding(clock)
    for finding in campaign.progress.findings:
        finding.known = True
    text = summary_text(campaign)
    assert "fix them first" not in text
    assert "may hide other bugs" in text
    assert "no findings other than the known ones" in text


def test_summary_times_add_up_and_match_the_speed(clock):
    campaign = campaign_with_a_finding(clock, seconds=60)
    text = summary_text(campaign)
    total, testing, starting, minimizing = map(float, re.findall(r"([\d.]+) s\b", text)[:4])
    cases_per_second = float(re.search(r"([\d.,]+) cases/s", text)[1].replace(",", ""))
    assert testing + starting + minimizing == pytest.approx(total)
    assert cases_per_second * testing == pytest.approx(campaign.progress.cases, rel=0.1)


def test_summary_wraps_the_details_of_an_unconfirmed_finding(clock):
    campaign = campaign_with_a_finding(clock)
    for finding in campaign.progress.findings:
        finding.tries = finding.reproduced = 0
        finding.folder = "findings/20260101-120000/01-main.rs-27"
    assert "unconfirmed" in summary_text(campaign)
    assert [line for line in summary(campaign) if len(line) > LONGEST_LINE] == []
