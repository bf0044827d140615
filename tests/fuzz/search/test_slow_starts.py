# SPDX-License-Identifier: GPL-2.0-or-later
"""Causes are found with few starts, and more time finds more."""

from contextlib import closing
from dataclasses import replace

import pytest

from scapy_chitchat.fuzz.search.bisection import first_culprit
from scapy_chitchat.fuzz.search.key_schedule import Schedule, Stage
from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.workflows.minimization import Minimization
from tests.support.model_applications import KEYS, Application, Bug, ModelTarget, campaign_of, virtual_time

SLOW = Application((Bug("key", "panic"),), KEYS, interval=1.0, start=9)


def findings(application, clock, seconds):
    return campaign_of(application, clock, 1, seconds).progress.findings


def test_a_slow_start_makes_fewer_tests_fail():
    def failures(culprit, start):
        results = []
        found = first_culprit(list(range(128)), lambda part: results.append(culprit in part) or results[-1], 0.5, start)
        assert found == culprit
        return sum(results)

    assert sum(failures(each, 9) for each in range(128)) < 2 * 128 < sum(failures(each, 0.1) for each in range(128))


def test_a_run_explains_a_failure_of_a_slow_node():
    with virtual_time() as clock:
        (finding,) = findings(SLOW, clock, 150)
    assert SLOW.bugs[0].is_true(finding.cause)


def test_minimize_says_how_long_it_needs_and_spares_starts():
    with virtual_time() as clock, closing(ModelTarget(SLOW, clock, 1)) as target:
        (finding,) = findings(SLOW, clock, 3)
        assert len(finding.deviations) > 100
        first = Minimization(finding, target)
        first.run(10, lambda _: None)
        assert not first.finding.cause
        starts, second = target.starter.starts, Minimization(first.finding, target)
        second.run(first.seconds_needed, lambda _: None)
    assert SLOW.bugs[0].is_true(second.finding.cause)
    assert (second.seconds_needed, target.starter.starts - starts <= 9) == (0, True)


@pytest.mark.parametrize("loading", [0.8, 13])
def test_a_value_is_varied_again_when_its_shape_changes(loading):
    application = Application((Bug("ready field", "panic"),), {}, loading=loading)
    with virtual_time() as clock:
        (finding,) = findings(application, clock, 90)
    assert application.bugs[0].is_true(finding.cause)


def test_a_value_that_expires_gets_no_other_key_blamed():
    application = Application((Bug("expired", "hang"),), KEYS, lease=20)
    with virtual_time() as clock:
        causes = [each.cause for each in findings(application, clock, 400) if each.cause]
    assert causes
    assert all(map(application.bugs[0].is_true, causes))


def test_a_culprit_does_not_hide_the_other_parts_of_its_value():
    culprit, alike, other = (
        Deviation("k", value, part=part) for value, part in (("a", "/2"), ("b", "/2"), ("c", "/1"))
    )
    schedule = Schedule([Stage.QUICK], 10)
    schedule.add([alike, other])
    schedule.sent.update(dict.fromkeys([alike, other]))
    while schedule.defer_similar(culprit, [alike, other]):
        pass
    assert schedule.next_test(10, lambda _: False, include_deferred=False) == (Stage.QUICK, [other])
    assert schedule.waiting_for(Stage.QUICK) == 1


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 10))])
def test_the_advised_seconds_finish_the_plan(seed):
    application = replace(Application.with_changing_values(seed, (0.1, 2, 9)[seed % 3]), bugs=())
    with virtual_time() as clock:
        advised = campaign_of(application, clock, seed, 20).seconds_needed
        assert advised > 20
        assert campaign_of(application, clock, seed, advised).seconds_needed == 0
