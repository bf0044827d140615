# SPDX-License-Identifier: GPL-2.0-or-later
"""The text of ``fuzz run`` fits a terminal, and gives advice that can be followed."""

import re

import pytest

from scapy_chitchat.cli.commands.fuzz.summary import LONGEST_LINE, summary
from scapy_chitchat.fuzz import Report
from tests.support.model_applications import KEYS, Application, Bug, run_campaign, virtual_time


def test_summary_shortens_the_key_list_to_80_columns():
    keys = {f"a_rather_long_key_{letter}": "x" for letter in "abcdefghijkl"}
    with virtual_time() as clock:
        campaign = run_campaign(Application((), keys), clock, 1, 8)
        lines, report = list(summary(campaign)), Report.of(campaign)
    assert max(map(len, lines)) <= 80
    assert sorted(report.keys) == sorted(keys)
    assert any(line.endswith("and 10 more") for line in lines)
    assert any(line.endswith(f"--seconds {report.seconds_needed}") for line in lines)


def test_summary_advises_fixing_findings_before_running_longer():
    with virtual_time() as clock:
        text = "\n".join(summary(run_campaign(Application((Bug("key", "panic"),), KEYS), clock, 1, 8)))
    assert "fix them first" in text
    assert "--seconds" not in text


def test_summary_does_not_advise_fixing_known_findings():
    with virtual_time() as clock:
        campaign = run_campaign(Application((Bug("key", "panic"),), KEYS), clock, 1, 8)
        for finding in campaign.progress.findings:
            finding.known = True
        text = "\n".join(summary(campaign))
    assert "fix them first" not in text
    assert "the known failures below may hide other bugs" in text
    assert "no findings other than the known ones" in text


def test_summary_times_add_up_and_match_the_speed():
    with virtual_time() as clock:
        campaign = run_campaign(Application((Bug("key", "panic"),), KEYS), clock, 1, 60)
        text = "\n".join(summary(campaign))
    total, testing, starting, minimizing = map(float, re.findall(r"([\d.]+) s\b", text)[:4])
    speed = float(re.search(r"([\d.,]+) cases/s", text)[1].replace(",", ""))
    assert testing + starting + minimizing == pytest.approx(total)
    assert speed * testing == pytest.approx(campaign.progress.cases, rel=0.1)


def test_summary_wraps_the_details_of_an_unconfirmed_finding():
    with virtual_time() as clock:
        campaign = run_campaign(Application((Bug("key", "panic"),), KEYS), clock, 1, 8)
        for finding in campaign.progress.findings:
            finding.tries = finding.reproduced = 0
            finding.folder = "findings/20260101-120000/01-main.rs-27"
        lines = list(summary(campaign))
    assert any("unconfirmed" in line for line in lines)
    assert max(map(len, lines)) <= LONGEST_LINE
