# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests of ``fuzz run`` against buggy_application.py, which runs a real node and describes each of its bugs.

These take real time. test_culprits.py and its neighbours cover the same search quickly, with model applications.
"""

import json
import re
import shlex
import sys
from pathlib import Path

import pytest

from tests.support.commands import run
from tests.support.fuzzing import spawn_options, spawns_real_node
from tests.support.peers import peer_program
from tests.support.releases import NEWEST

pytestmark = [pytest.mark.long, spawns_real_node]

SLOTS_IS_NOT_A_NUMBER = r'a member joins with the key "slots" = "\D.*"'
ZONE_IS_MISSING_OR_EMPTY = 'a member (joins with|joins without|deletes) the key "zone"( = "")?'
"""Each of these triggers the bug. Which one is found first depends on how quickly the machine provides the memory."""
TWO_GENERATIONS = "two generations of a member with the real keys are live at once"


def application(bug, status_file=""):
    program = Path(__file__).with_name("buggy_application.py")
    command = shlex.join([sys.executable, "-IS", str(program), str(peer_program()), NEWEST])
    return f"{command} {{listen}} {bug} {status_file}"


@pytest.fixture
def fuzz(tmp_path):
    """A function that fuzzes an application with some options, and returns the JSON report."""

    def report_of(command, *options):
        result = run("fuzz", "run", *spawn_options(command), "-o", tmp_path, "--json", "--known", "crate", *options)
        assert result.returncode in (0, 1), result.stderr
        return json.loads(result.stdout)

    return report_of


@pytest.mark.parametrize(
    ("bug", "kind", "cause"),
    [
        pytest.param("late", "panic", SLOTS_IS_NOT_A_NUMBER, id="late"),
        pytest.param("twin", "panic", TWO_GENERATIONS, id="twin"),
        pytest.param("spin", "slow", SLOTS_IS_NOT_A_NUMBER, id="spin"),
        pytest.param("memory", "growth", ZONE_IS_MISSING_OR_EMPTY, id="memory"),
    ],
)
def test_run_finds_the_kind_and_cause_of_an_application_bug(fuzz, bug, kind, cause):
    (finding,) = fuzz(application(bug), "--seconds", 300, "--stop-on-first")["findings"]
    assert finding["kind"] == kind
    assert re.fullmatch(cause, finding["cause"])


@pytest.mark.parametrize("bug", ["library", "errors"])
def test_bugs_with_the_same_symptom_are_told_apart_by_their_keys(fuzz, bug):
    report = fuzz(application(bug), "--strategy", "keys", "-c", 30)
    assert {finding["subject"] for finding in report["findings"]} == {'key "slots"', 'key "zone"'}


def test_report_without_findings_lists_the_keys_and_members_that_were_tested(fuzz):
    report = fuzz(application("none"), "--strategy", "keys", "-c", 60)
    assert report["findings"] == []
    assert sorted(report["keys"]) == ["name", "ready", "slots", "zone"]
    assert report["unvaried"] == []
    assert report["members"] >= report["live_members"] > 0


def test_report_lists_keys_as_unvaried_if_there_were_too_few_cases(fuzz):
    assert "zone" in fuzz(application("none"), "--strategy", "keys", "-c", 2)["unvaried"]


def test_report_lists_strategies_as_untried_if_time_ran_out(fuzz):
    assert "order" in fuzz(application("none"), "--seconds", 0.001)["untried"]


def test_failing_check_is_a_finding_that_reproduces_only_with_trust(fuzz, tmp_path):
    status_file = tmp_path / "status"
    command, check = application("check", status_file), f"grep -qx ok {status_file}"
    report = fuzz(command, "--check", check, "--timeout", 1, "--strategy", "keys", "-c", 300, "--stop-on-first")
    (finding,) = report["findings"]
    assert finding["kind"] == "check"
    assert "the node's own node_id" in finding["cause"]

    without_trust = run("fuzz", "reproduce", finding["folder"], "--spawn", command)
    assert without_trust.returncode == 2
    assert check in without_trust.stderr

    with_trust = run("fuzz", "reproduce", finding["folder"], "--trust", "--tries", 1)
    assert with_trust.returncode == 1
    assert "the check failed" in with_trust.stdout
