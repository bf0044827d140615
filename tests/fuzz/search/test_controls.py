# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a finding's cause only says "the same keys as a real one" if the member really had them.

A member that the fuzzer thinks is ordinary can differ from a real one in two ways. It may be missing a *late key*,
which the application only sets some time after starting. And the fuzzer rewrites the hosts in its values to loopback.
The campaigns run against model applications, on a virtual clock.
"""

from dataclasses import replace

import pytest

from scapy_chitchat import encode
from scapy_chitchat.fuzz.search import controls
from scapy_chitchat.fuzz.search.stored_cases import plain_members
from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.messages import ack, section
from scapy_chitchat.records.classes import KeyValueOp
from tests.support.model_applications import Application, Bug, minimize, run_campaign

PANICS_WITHOUT_ROLE = Bug("no role", "panic")
PANICS_FOR_ZERO_SLOTS = Bug("key", "panic")
NEEDS_ROLE = Application((PANICS_WITHOUT_ROLE, PANICS_FOR_ZERO_SLOTS), {"slots": "4", "role": "worker"})
PANICS_FOR_ANY_MEMBER = Application((Bug("any member", "panic"),), {"slots": "4"})


def findings_of(application, clock, seconds, **options):
    return run_campaign(application, clock, seed=1, seconds=seconds, **options).progress.findings


def assert_every_bug_has_its_true_cause(application, findings):
    causes = [(application.bug_of(finding), finding.cause) for finding in findings]
    assert {bug for bug, _ in causes} == set(application.bugs)
    assert [(bug, cause) for bug, cause in causes if not bug.is_described_by(cause)] == []


# --- late keys ---


@pytest.mark.parametrize(
    ("key_delay", "start_seconds"),
    [
        pytest.param(1, 0.05, id="slightly late key"),
        pytest.param(10, 0.05, id="very late key", marks=pytest.mark.long),
        pytest.param(5, 9, id="slow start"),
    ],
)
def test_missing_late_key_is_named_as_the_cause_and_hides_no_other_bug(clock, key_delay, start_seconds):
    application = replace(NEEDS_ROLE, late_keys={"role": key_delay}, start=start_seconds)
    assert_every_bug_has_its_true_cause(application, findings_of(application, clock, seconds=400))


def test_stop_on_first_waits_for_late_keys_before_naming_a_cause(clock):
    application = replace(NEEDS_ROLE, late_keys={"role": 5})
    (finding,) = findings_of(application, clock, seconds=120, stop_on_first=True)
    assert finding.cause == 'a member joins without the key "role"'


def test_key_that_appears_after_a_cause_was_named_retracts_that_cause(clock, monkeypatch):
    monkeypatch.setattr(controls, "LONGEST_START", 0.0)  # so that the fuzzer names a cause without waiting
    application = replace(NEEDS_ROLE, late_keys={"role": 3})
    assert_every_bug_has_its_true_cause(application, findings_of(application, clock, seconds=200))


def test_plain_members_are_still_blamed_if_the_late_key_makes_no_difference(clock):
    application = replace(PANICS_FOR_ANY_MEMBER, late_keys={"slots": 3})
    assert_every_bug_has_its_true_cause(application, findings_of(application, clock, seconds=120))


def test_minimize_does_not_blame_members_that_are_missing_a_late_key(clock):
    application = replace(NEEDS_ROLE, bugs=(PANICS_WITHOUT_ROLE,), late_keys={"role": 8}, start=2)
    (finding,) = findings_of(application, clock, seconds=2)  # the run ends before the key appears
    minimization = minimize(application, clock, finding, seconds=1000)
    assert minimization.finding.cause == ""
    assert minimization.missing_keys == ["role"]


# --- rewritten hosts ---

HAS_REMOTE_HOST = replace(PANICS_FOR_ANY_MEMBER, keys={"database": "db.example:5432"}, start=2)
REWRITTEN_CAUSE = (
    'a member joins with the real keys, except that the fuzzer replaced hosts with loopback addresses in "database"'
)


def test_cause_names_the_keys_whose_hosts_were_rewritten(clock):
    (finding,) = findings_of(HAS_REMOTE_HOST, clock, seconds=120)
    assert finding.cause == REWRITTEN_CAUSE


def test_cause_from_minimize_names_the_keys_whose_hosts_were_rewritten(clock):
    (unexplained,) = findings_of(HAS_REMOTE_HOST, clock, seconds=2)
    assert len(plain_members(unexplained)) == 2
    assert minimize(HAS_REMOTE_HOST, clock, unexplained, seconds=1000).finding.cause == REWRITTEN_CAUSE


def test_cause_names_rewritten_hosts_in_keys_from_a_capture(clock):
    captured = [encode(ack(section(FAKE_NODES[0], [KeyValueOp("database", "db.example:5432", 1, "Set")])))]
    (finding,) = findings_of(PANICS_FOR_ANY_MEMBER, clock, seconds=120, captured=captured)
    assert finding.cause == REWRITTEN_CAUSE


def test_cause_that_is_a_single_key_says_that_its_value_was_rewritten():
    deviation = Deviation("database", "localhost:5432", life="only-key")
    assert deviation.described(dies=False, rewritten=["database"]) == (
        'a member joins with the key "database" = "localhost:5432", in which the fuzzer replaced hosts with loopback '
        "addresses"
    )
