# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the fuzzer never loses a failure, and never blames a case for one that the node has by itself.

The nodes are the models in tests/support/failing_nodes.py, on a virtual clock.
"""

from collections import Counter
from contextlib import closing
from pathlib import Path
from unittest import mock

import pytest
from msgspec import structs

from scapy_chitchat.fuzz import read_finding
from scapy_chitchat.fuzz.failures.catalogue import SILENCE
from scapy_chitchat.fuzz.findings.finding import write_finding
from scapy_chitchat.fuzz.findings.idle_control import FailsAloneError, IdleControl, OwnFailure
from scapy_chitchat.fuzz.findings.trial import Trial
from scapy_chitchat.fuzz.oracles.delayed_failures import await_failure
from tests.support.failing_nodes import FATAL, HARMLESS, LATE_PANIC, LOG, OWN_FAILURES, Judge, Scenario, mistakes_of
from tests.support.fuzzing import sample_finding
from tests.support.model_applications import KEYS, NODE, Application, Bug

FAILS_ALONE = "the node also fails when it is left alone"
CRASHES = ("exit", "panic")


def saved_files(finding):
    return {path.name: path.read_bytes() for path in Path(finding.folder).iterdir()}


# --- no failure is lost ---


def test_assert_survives_fails_if_the_node_crashes_during_a_passing_check():
    with Judge(Scenario(late_bug=1, check_seconds=3)) as judge:
        assert "src/late.rs:1" in judge.assert_survives([FATAL])


def test_assert_survives_stops_reducing_a_single_message_early_if_the_check_is_slow():
    with Judge(Scenario(late_bug=1, check_seconds=3)) as judge:
        started = judge.clock.now
        assert "src/late.rs:1" in judge.assert_survives([FATAL])
        assert judge.clock.now - started < 45


@pytest.mark.parametrize(("cases", "seconds"), [(1, None), (None, 2)], ids=["last batch", "time runs out"])
def test_run_fails_if_the_node_crashes_during_its_last_check(cases, seconds):
    with Judge(Scenario(late_bug=1, check_seconds=3, cases=cases, seconds=seconds)) as judge:
        assert [finding.group for finding in judge.run()] == [LATE_PANIC.group]


def test_node_that_was_left_dead_when_time_ran_out_is_counted_once():
    with Judge(Scenario(late_bug=0, seconds=0.01)) as judge:
        (finding,) = judge.run()
    assert finding.seen == 1


# --- no innocent case is blamed ---


@pytest.mark.parametrize("strategy", ["model", "keys"])
@pytest.mark.parametrize("own", CRASHES)
def test_run_fails_for_a_crash_of_the_nodes_own_and_says_so_with_its_log(own, strategy):
    with Judge(Scenario(own=own, own_after=1, case_pause=2.5, strategies=(strategy,), seconds=60)) as judge:
        (finding,) = judge.run()
        readme = Path(finding.folder, "README.txt").read_text("utf-8")
    assert (finding.fails, finding.reproduced, finding.cause, finding.next_step) == (True, 0, "", "")
    assert FAILS_ALONE in readme
    assert LOG in readme


def test_run_says_that_the_node_fails_alone_even_if_no_case_lasts_that_long():
    with Judge(Scenario(own="exit", own_after=3, seconds=90)) as judge:
        (finding,) = judge.run()
    assert any(FAILS_ALONE in line for line in finding.details)


@pytest.mark.parametrize("seconds", [3, 5, 8, 30])
def test_node_that_restarts_by_itself_gives_no_finding_however_short_the_run(seconds):
    with Judge(Scenario(own="restart", own_after=2, case_pause=2.5, seconds=seconds)) as judge:
        assert judge.run() == []


def test_finding_is_unconfirmed_if_there_is_no_time_for_its_idle_control():
    with Judge(Scenario(own="panic", own_after=2, case_pause=2.5, seconds=4)) as judge:
        (finding,) = judge.run()
    assert (finding.reproduced, finding.tries) == (0, 0)


@pytest.mark.parametrize("own", OWN_FAILURES)
def test_reproduce_fails_but_records_nothing_if_the_node_fails_alone(own):
    check_seconds = 0.1 if own == "check" else 0
    with Judge(Scenario(own=own, own_after=4, check_seconds=check_seconds)) as judge:
        finding = judge.stored()
        before = saved_files(finding)
        assert judge.reproduce(finding)
        assert saved_files(finding) == before
    assert FAILS_ALONE in judge.output.getvalue()


@pytest.mark.parametrize("own", CRASHES)
def test_minimize_keeps_a_correct_record_if_the_node_fails_alone(own):
    with Judge(Scenario(own=own, own_after=1, case_pause=2.5)) as judge:
        finding = structs.replace(judge.stored(), reproduced=5)
        write_finding(finding, Path(finding.folder))
        before = saved_files(finding)
        details = judge.minimize(finding).finding.details
        assert saved_files(finding) == before
    assert any(FAILS_ALONE in line for line in details)


@pytest.mark.parametrize("own", CRASHES)
def test_assert_survives_says_that_the_node_fails_alone(own):
    with Judge(Scenario(own=own, own_after=1)) as judge:
        finding = judge.stored()
        messages = [judge.assert_survives([HARMLESS]), judge.assert_survives(finding)]
        assert read_finding(finding.folder).reproduced == 0
    assert all(FAILS_ALONE in message and LOG in message for message in messages)


def test_real_bug_still_gets_its_cause_if_the_node_only_fails_alone_much_later():
    application = Application((Bug("key", "panic"),), KEYS)
    with Judge(Scenario(application, own="exit", own_after=20, strategies=("keys",), seconds=60)) as judge:
        causes = [finding.cause for finding in judge.run() if finding.kind == "panic"]
    assert causes == ['a member joins with the key "slots" = "0"']


@pytest.mark.parametrize("seconds_alone", [1, 3])
def test_dying_member_is_not_blamed_if_the_node_exits_whenever_it_has_no_peers(seconds_alone):
    scenario = Scenario(own="exit", own_after=seconds_alone, needs_peers=True, strategies=("keys",), seconds=120)
    with Judge(scenario) as judge:
        (finding,) = judge.run()
    assert (finding.reproduced, finding.cause) == (0, "")


@pytest.mark.parametrize("kind", ["panic", "silence"])
def test_node_that_has_lasted_with_members_stands_in_for_the_idle_one(kind):
    with (
        mock.patch.object(Trial, "_watch_idle_node") as watch_idle_node,
        Judge(Scenario()) as judge,
        closing(judge._new_target()) as target,
    ):
        target.start()
        for _ in range(40):
            await_failure(target, 0.5)
        IdleControl.of(target).note_survival(target)
        finding = sample_finding(group="g", kind=kind, deviations={"a": ""})
        Trial(target, finding).run_idle_control(5.0)
    watch_idle_node.assert_not_called()


def test_node_that_was_not_probed_for_a_while_is_no_evidence_against_a_pause():
    with Judge(Scenario(own="pause", own_after=2)) as judge, closing(judge._new_target()) as target:
        target.start()
        assert await_failure(target, 20.0) is None
        IdleControl.of(target).note_survival(target)
        finding = sample_finding(group=SILENCE.group, kind="silence", deviations={"a": ""})
        with pytest.raises(FailsAloneError):
            Trial(target, finding).run_idle_control(2.0)


@pytest.mark.long
def test_no_workflow_makes_a_mistake_on_random_scenarios():
    assert sum(map(mistakes_of, range(1, 41)), Counter()) == {}


def test_node_that_paused_during_its_first_check_is_no_evidence_against_a_pause():
    with Judge(Scenario(own="pause", own_after=2.9, check_seconds=3)) as judge, closing(judge._new_target()) as target:
        target.start()
        for _ in range(40):
            assert await_failure(target, 0.5) is None
        IdleControl.of(target).note_survival(target)
        watch = mock.Mock(return_value=None)
        IdleControl.of(target).run(sample_finding(group=SILENCE.group, kind="silence", deviations={"a": ""}), 3, watch)
    watch.assert_called_once()


def test_real_bug_is_still_reproduced_if_the_idle_node_only_fails_in_another_way():
    with Judge(Scenario(own="pause", own_after=1, late_bug=2.5)) as judge:
        finding = sample_finding((FATAL,), group=LATE_PANIC.group, kind="panic", receiver=NODE)
        message = judge.assert_survives(judge.stored(finding), known=[SILENCE.group])
    assert FAILS_ALONE not in message
    assert LATE_PANIC.group in message


def test_idle_control_adds_no_field_to_a_finding():
    assert "idle" not in repr(sample_finding())


def test_control_is_repeated_if_another_crash_ends_it_early():
    exit_, panic = OWN_FAILURES["exit"], OWN_FAILURES["panic"]
    results = iter([OwnFailure(exit_, age=1.8), OwnFailure(panic, age=2.1)])
    with pytest.raises(FailsAloneError):
        IdleControl().run(sample_finding(group=panic.group, kind="panic"), 2.0, lambda age: next(results))


def test_late_crash_of_an_idle_node_does_not_excuse_an_early_one():
    control = IdleControl(own_failures={LATE_PANIC.group: OwnFailure(LATE_PANIC, age=60.0)})
    finding = sample_finding(group=LATE_PANIC.group, kind="panic")
    control.run(finding, 2.0, watch=lambda age: None)
    with pytest.raises(FailsAloneError):
        control.run(finding, 59.0, watch=lambda age: None)
