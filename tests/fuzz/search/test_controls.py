# SPDX-License-Identifier: GPL-2.0-or-later
"""A cause only says "the same keys as a real one" if the member really had them."""

from contextlib import closing
from dataclasses import replace

import pytest

from scapy_chitchat import encode
from scapy_chitchat.fuzz.search import controls
from scapy_chitchat.fuzz.search.stored_cases import plain_members
from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.messages import ack, section
from scapy_chitchat.fuzz.strategies.real_keys import RealKeys
from scapy_chitchat.fuzz.workflows.minimization import Minimization
from scapy_chitchat.records.classes import KeyValueOp
from tests.support.model_applications import Application, Bug, ModelTarget, run_campaign, virtual_time

NEEDS_ROLE = Application((Bug("no role", "panic"), Bug("key", "panic")), {"slots": "4", "role": "worker"})
ANY_MEMBER = Application((Bug("any member", "panic"),), {"slots": "4"})
REWRITTEN = (
    'a member joins with the real keys, except that the fuzzer replaced hosts with loopback addresses in "database"'
)


@pytest.fixture
def clock():
    with virtual_time() as clock:
        yield clock


def findings(application, clock, seconds, **options):
    return run_campaign(application, clock, 1, seconds, **options).progress.findings


def minimized(application, clock, finding):
    with closing(ModelTarget(application, clock, 1)) as target:
        minimization = Minimization(finding, target)
        minimization.run(1000, lambda _: None)
    return minimization


def assert_all_explained(application, found):
    assert {application.bug_of(finding) for finding in found} == set(application.bugs)
    assert all(application.bug_of(finding).is_described_by(finding.cause) for finding in found)


@pytest.mark.parametrize(("delay", "start"), [(1, 0.05), (10, 0.05), (5, 9)])
def test_missing_late_key_is_named_as_the_cause_and_hides_no_other_bug(clock, delay, start):
    application = replace(NEEDS_ROLE, late_keys={"role": delay}, start=start)
    assert_all_explained(application, findings(application, clock, 400))


def test_stop_on_first_waits_for_late_keys_before_naming_a_cause(clock):
    application = replace(NEEDS_ROLE, late_keys={"role": 5})
    (finding,) = findings(application, clock, 120, stop_on_first=True)
    assert finding.cause == 'a member joins without the key "role"'


def test_key_that_appears_after_a_cause_was_named_retracts_that_cause(clock, monkeypatch):
    monkeypatch.setattr(controls, "LONGEST_START", 0.0)
    application = replace(NEEDS_ROLE, late_keys={"role": 3})
    assert_all_explained(application, findings(application, clock, 200))


def test_plain_members_are_still_blamed_if_the_late_key_makes_no_difference(clock):
    application = replace(ANY_MEMBER, late_keys={"slots": 3})
    assert_all_explained(application, findings(application, clock, 120))


def test_outdated_in_reports_new_keys_and_shapes_but_not_new_numbers():
    real, latest = RealKeys(), {"state": "ready", "uptime": "9", "cache": "warm"}
    real.learn(KeyValueOp(key, value, 1, "Set") for key, value in latest.items())
    assert list(map(str, real.outdated_in({"state": "loading", "uptime": "1"}))) == [
        'a member joins with the key "state" = "loading"',
        'a member joins without the key "cache"',
    ]


def test_minimize_does_not_blame_members_that_are_missing_a_late_key(clock):
    application = replace(NEEDS_ROLE, bugs=NEEDS_ROLE.bugs[:1], late_keys={"role": 8}, start=2)
    (finding,) = findings(application, clock, 2)
    minimization = minimized(application, clock, finding)
    assert (minimization.finding.cause, minimization.missing_keys) == ("", ["role"])


def test_cause_names_the_keys_whose_hosts_were_rewritten(clock):
    application = replace(ANY_MEMBER, keys={"database": "db.example:5432"}, start=2)
    assert [finding.cause for finding in findings(application, clock, 120)] == [REWRITTEN]
    (unexplained,) = findings(application, clock, 2)
    assert len(plain_members(unexplained)) == 2
    assert minimized(application, clock, unexplained).finding.cause == REWRITTEN


def test_cause_names_rewritten_hosts_in_keys_from_a_capture(clock):
    captured = [encode(ack(section(FAKE_NODES[0], [KeyValueOp("database", "db.example:5432", 1, "Set")])))]
    assert [finding.cause for finding in findings(ANY_MEMBER, clock, 120, captured=captured)] == [REWRITTEN]


def test_only_key_cause_says_that_its_value_was_rewritten():
    cause = Deviation("database", "localhost:5432", life="only-key").described(dies=False, rewritten=["database"])
    assert cause == (
        'a member joins with the key "database" = "localhost:5432", in which the fuzzer replaced hosts with loopback '
        "addresses"
    )
