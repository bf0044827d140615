# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that ``fuzz run``, ``reproduce`` and ``minimize`` keep to their time limits, and say what they left undone.

The application is a model that only looks at its members every 2.5 s, on a virtual clock.
"""

import runpy
from contextlib import closing
from dataclasses import replace

import pytest

from scapy_chitchat.fuzz import Campaign, Plan, Report, TargetDownError, read_finding
from scapy_chitchat.fuzz.workflows.reproduction import try_again
from tests.support.model_applications import KEYS, Application, Bug, ModelTarget, minimize, reproduce_outcome

PANICS_IF_A_KEY_IS_DELETED = Bug("change", "panic")
APPLICATION = Application((PANICS_IF_A_KEY_IS_DELETED,), KEYS, timer=2.5, interval=1.0, initial_interval=0.1)


@pytest.fixture
def fuzz(clock, tmp_path):
    """A function that fuzzes the application until its first finding, and returns the report."""

    def report_of(seconds, application=APPLICATION, has_bug=True):
        with closing(ModelTarget(application, clock, seed=1, has_bug=has_bug)) as target:
            campaign = Campaign(target, Plan(strategies=("keys",), seconds=seconds, stop_on_first=True), tmp_path)
            campaign.progress.started = clock.now
            campaign.run()
            return Report.of(campaign)

    return report_of


@pytest.fixture
def unfinished_folder(fuzz):
    """The folder of a finding from a run that had no time left to replay it."""
    (finding,) = fuzz(seconds=9).findings
    return finding.folder


# --- run ---


def test_report_lists_keys_as_unvaried_if_the_application_had_no_time_to_read_them(fuzz):
    report = fuzz(seconds=2, has_bug=False)
    assert report.seconds < 3.5
    assert report.keys == []
    assert "slots" in report.unvaried


def test_report_lists_the_tested_keys_and_the_seconds_needed_to_finish(fuzz):
    report = fuzz(seconds=30, has_bug=False)
    assert sorted(report.keys) == ["meta", "slots"]
    assert report.unvaried == []
    assert 30 < report.seconds_needed < 200
    assert fuzz(report.seconds_needed, has_bug=False).seconds_needed == 0


@pytest.mark.parametrize("trigger", ["change", pytest.param("death with a key", marks=pytest.mark.long)])
def test_case_script_uses_layers_and_keeps_the_timing_that_makes_the_node_fail(fuzz, clock, tmp_path, trigger):
    application = replace(APPLICATION, bugs=(Bug(trigger, "panic"),), interval=0.1, is_punctual=True)
    (finding,) = fuzz(seconds=600, application=application).findings
    script = tmp_path / finding.folder / "case.py"
    assert "fromhex" not in script.read_text("utf-8")

    with closing(ModelTarget(application, clock, seed=1)) as target:
        target.start()
        for item in runpy.run_path(str(script))["CASE"]:
            if isinstance(item, float):
                clock.sleep(item)
            else:
                target.tell(bytes(item))
        assert target.failure().group == finding.group


# --- reproduce ---


def test_reproduce_records_a_failure_so_that_a_fix_can_pass_later(clock, unfinished_folder):
    def outcome(has_bug):
        return reproduce_outcome(APPLICATION, clock, 1, read_finding(unfinished_folder), has_bug)

    assert outcome(has_bug=False) == "cannot tell"
    assert outcome(has_bug=True) == "fails"
    assert outcome(has_bug=False) == "passes"
    assert read_finding(unfinished_folder).cause == ""


def test_try_again_stops_after_a_minute_of_passes_unless_asked_for_over_5_tries(clock, unfinished_folder):
    finding = read_finding(unfinished_folder)
    finding.reproduced = finding.tries = 1
    with closing(ModelTarget(APPLICATION, clock, seed=1, has_bug=False)) as target:
        start = clock.now
        assert set(try_again(target, finding, tries=5)) == {None}
        assert clock.now - start < 65
        assert list(try_again(target, finding, tries=6)) == [None] * 6


# --- minimize ---


def test_minimize_stops_on_time_and_keeps_its_progress(clock, unfinished_folder):
    start = clock.now
    minimization = minimize(APPLICATION, clock, read_finding(unfinished_folder), seconds=30)
    assert clock.now - start < 33
    assert len(minimization.finding.deviations) < len(minimization.stored.deviations)
    assert minimization.finding.reproduced == 1
    assert minimization.finding.cause == ""


def test_minimize_raises_if_another_failure_hides_the_finding(clock, unfinished_folder):
    always_hangs = Application((Bug("any member", "hang"),), KEYS)
    with pytest.raises(TargetDownError, match="another failure"):
        minimize(always_hangs, clock, read_finding(unfinished_folder), seconds=120)
