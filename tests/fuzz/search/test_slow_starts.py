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


def test_a_run_explains_a_failure_of_a_slow_node():
    with virtual_time() as clock:
        (finding,) = findings(SLOW, clock, 150)
    assert SLOW.bugs[0].is_described_by(finding.cause)


def test_minimize_says_how_long_it_needs_and_spares_starts():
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
def test_a_value_is_varied_again_when_its_shape_changes(loading):
    application = Application((Bug("ready field", "panic"),), {}, loading=loading)
    with virtual_time() as clock:
        (finding,) = findings(application, clock, 90)
    assert application.bugs[0].is_described_by(finding.cause)


def test_a_value_that_expires_gets_no_other_key_blamed():
    application = Application((Bug("expired", "hang"),), KEYS, lease=20)
    with virtual_time() as clock:
        causes = [each.cause for each in findings(application, clock, 400) if each.cause]
    assert causes
    assert all(map(application.bugs[0].is_described_by, causes))


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 10))])
def test_the_advised_seconds_finish_the_plan(seed):
    application = replace(Application.with_changing_values(seed, (0.1, 2, 9)[seed % 3]), bugs=())
    with virtual_time() as clock:
        advised = run_campaign(application, clock, seed, 20).seconds_needed
        assert advised > 20
        assert run_campaign(application, clock, seed, advised).seconds_needed == 0
