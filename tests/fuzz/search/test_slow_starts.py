# SPDX-License-Identifier: GPL-2.0-or-later
"""Causes are found with few starts, and more time finds more."""

from contextlib import closing
from dataclasses import replace

import pytest

from scapy_chitchat.fuzz.workflows.minimization import Minimization
from tests.support.model_applications import KEYS, Application, Bug, ModelTarget, run_campaign, virtual_time

SLOW = Application((Bug("key", "panic"),), KEYS, interval=1.0, start=9)


def findings(application, clock, seconds):
    return run_campaign(application, clock, 1, seconds).progress.findings


def test_campaign_finds_the_cause_on_a_node_that_starts_slowly():
    with virtual_time() as clock:
        (finding,) = findings(SLOW, clock, 150)
    assert SLOW.bugs[0].is_described_by(finding.cause)


def test_minimize_finds_the_cause_in_the_advised_time_with_few_restarts():
    with virtual_time() as clock, closing(ModelTarget(SLOW, clock, 1)) as target:
        (finding,) = findings(SLOW, clock, 3)
        assert len(finding.deviations) > 100
        first = Minimization(finding, target)
        first.run(10, lambda _: None)
        assert not first.finding.cause
        starts, second = target.starter.starts, Minimization(first.finding, target)
        second.run(first.seconds_needed, lambda _: None)
    assert SLOW.bugs[0].is_described_by(second.finding.cause)
    assert (second.seconds_needed, target.starter.starts - starts <= 9) == (0, True)


@pytest.mark.parametrize("loading", [0.8, 13])
def test_value_is_varied_again_when_its_shape_changes(loading):
    application = Application((Bug("ready field", "panic"),), {}, loading=loading)
    with virtual_time() as clock:
        (finding,) = findings(application, clock, 90)
    assert application.bugs[0].is_described_by(finding.cause)


def test_expiring_value_does_not_get_another_key_blamed():
    application = Application((Bug("expired", "hang"),), KEYS, lease=20)
    with virtual_time() as clock:
        causes = [each.cause for each in findings(application, clock, 400) if each.cause]
    assert causes
    assert all(map(application.bugs[0].is_described_by, causes))


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 10))])
def test_run_of_the_advised_length_finishes_the_planned_tests(seed):
    application = replace(Application.with_changing_values(seed, (0.1, 2, 9)[seed % 3]), bugs=())
    with virtual_time() as clock:
        advised = run_campaign(application, clock, seed, 20).seconds_needed
        assert advised > 20
        assert run_campaign(application, clock, seed, advised).seconds_needed == 0
