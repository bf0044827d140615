# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs, ``reproduce`` and ``minimize`` keep to their times, and say what is left. The clock is virtual."""

from __future__ import annotations

import runpy
from contextlib import closing

import pytest

from scapy_chitchat.fuzz import Campaign, Plan, Report, TargetDownError, read_finding
from scapy_chitchat.fuzz.workflows.minimization import Minimization
from scapy_chitchat.fuzz.workflows.reproduction import try_again
from tests.support.model_applications import KEYS, Application, Bug, ModelTarget, reproduce_outcome, virtual_time

APPLICATION = Application((Bug("change", "panic"),), KEYS, timer=2.5, interval=1.0, initial_interval=0.1)


@pytest.fixture
def clock():
    with virtual_time() as clock:
        yield clock


def report_of(clock, folder, seconds, application=APPLICATION, has_bug=True):
    with closing(ModelTarget(application, clock, 1, has_bug)) as target:
        campaign = Campaign(target, Plan(1, ("keys",), seconds=seconds, stop_on_first=True), folder)
        campaign.progress.started = clock.now
        campaign.run()
        return Report.of(campaign)


def test_report_lists_keys_as_unvaried_if_the_run_was_too_short(clock, tmp_path):
    short, longer = (report_of(clock, tmp_path, seconds, has_bug=False) for seconds in (2, 30))
    assert (short.keys, "slots" in short.unvaried, short.seconds < 3.5) == ([], True, True)
    assert (sorted(longer.keys), longer.unvaried) == (["meta", "slots"], [])
    assert 30 < longer.seconds_needed < 120
    assert report_of(clock, tmp_path, longer.seconds_needed, has_bug=False).seconds_needed == 0


def test_reproduce_records_a_failure_and_then_passes_a_fix_within_a_minute(clock, tmp_path):
    (reported,) = report_of(clock, tmp_path, 12).findings
    folder = tmp_path / reported.folder
    assert reproduce_outcome(APPLICATION, clock, 1, read_finding(folder), has_bug=False) == "cannot tell"
    assert reproduce_outcome(APPLICATION, clock, 1, read_finding(folder)) == "fails"
    assert reproduce_outcome(APPLICATION, clock, 1, read_finding(folder), has_bug=False) == "passes"
    assert not read_finding(folder).cause
    with closing(ModelTarget(APPLICATION, clock, 1, has_bug=False)) as target:
        started = clock.now
        assert not any(try_again(target, read_finding(folder), 5, lambda: None))
        assert clock.now - started < 65
        assert len(list(try_again(target, read_finding(folder), 6, lambda: None))) == 6


def test_minimize_stops_on_time_and_keeps_its_progress(clock, tmp_path):
    (reported,) = report_of(clock, tmp_path, 12).findings
    with closing(ModelTarget(APPLICATION, clock, 1)) as target:
        minimization, started = Minimization(read_finding(tmp_path / reported.folder), target), clock.now
        minimization.run(30, lambda _: None)
    assert clock.now - started < 33
    assert len(minimization.finding.deviations) < len(minimization.stored.deviations)
    assert (minimization.finding.reproduced, minimization.finding.cause) == (1, "")


def test_minimize_raises_if_another_failure_hides_the_finding(clock, tmp_path):
    (reported,) = report_of(clock, tmp_path, 30).findings
    other = Application((Bug("any member", "hang"),), KEYS)
    with closing(ModelTarget(other, clock, 1)) as target, pytest.raises(TargetDownError, match="another failure"):
        Minimization(read_finding(tmp_path / reported.folder), target).run(120, lambda _: None)


@pytest.mark.parametrize("trigger", ["change", "death with a key"])
def test_case_script_uses_layers_and_makes_the_node_fail(clock, tmp_path, trigger):
    application = Application((Bug(trigger, "panic"),), KEYS, timer=2.5, is_punctual=True, initial_interval=0.1)
    (reported,) = report_of(clock, tmp_path, 600, application).findings
    script = tmp_path / reported.folder / "case.py"
    assert "fromhex" not in script.read_text("utf-8")
    with closing(ModelTarget(application, clock, 1)) as target:
        target.start()
        for item in runpy.run_path(str(script))["CASE"]:
            clock.sleep(item) if isinstance(item, float) else target.tell(bytes(item))
        assert target.failure().group == reported.group
