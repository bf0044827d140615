# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a bug triggered by a member's death gets its cause in a short run, and that a slow one isn't misjudged."""

import pytest

from tests.support.model_applications import KEYS, Application, Bug, run_campaign

KEYS_SECONDS = 54
"""What the ``keys`` strategy gets of a one-minute run once the application has failed."""


def only_cause(application, clock, seconds, *, stop_on_first=False):
    (finding,) = run_campaign(application, clock, 1, seconds, stop_on_first).progress.findings
    return finding.cause


@pytest.mark.parametrize(
    ("trigger", "timing"),
    [
        pytest.param("death", {}, id="any member"),
        pytest.param("death", {"interval": 1.0, "timer": 1.0}, id="any member, on a timer"),
        pytest.param("death with a key", {}, id="with a key"),
    ],
)
def test_death_gets_its_cause_within_a_minute(clock, trigger, timing):
    bug = Bug(trigger, "panic")
    assert bug.is_described_by(only_cause(Application((bug,), KEYS, **timing), clock, KEYS_SECONDS))


@pytest.mark.parametrize("trigger", ["any member", "key"])
def test_late_reaction_to_a_live_member_is_not_blamed_on_its_death(clock, trigger):
    """The timer first fires just after the members of the first test have begun to die."""
    bug = Bug(trigger, "panic")
    cause = only_cause(Application((bug,), KEYS, timer=9.3, is_punctual=True), clock, seconds=1800, stop_on_first=True)
    assert bug.is_described_by(cause)
    assert "dies" not in cause
