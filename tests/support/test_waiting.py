# SPDX-License-Identifier: GPL-2.0-or-later
"""The waiting helpers return once their condition holds, and show what they saw when they time out."""

import pytest

from tests.support.waiting import wait_until, wait_until_at_least, wait_until_contains, wait_until_equal


def test_wait_until_returns_the_first_true_value():
    values = iter([None, 0, "ready", "too late"])
    assert wait_until(lambda: next(values)) == "ready"


def test_wait_until_adds_the_evidence_to_its_error():
    with pytest.raises(AssertionError, match="the log so far"):
        wait_until(lambda: False, timeout=0, evidence=lambda: "the log so far")


@pytest.mark.parametrize(
    ("wait", "value", "reached", "never_reached"),
    [(wait_until_equal, 41, 41, 42), (wait_until_at_least, 41, 41, 42), (wait_until_contains, "41", "4", "42")],
)
def test_timeout_shows_the_expected_and_the_last_value(wait, value, reached, never_reached):
    wait(lambda: value, reached, timeout=0)
    with pytest.raises(AssertionError, match=r"42.*41"):
        wait(lambda: value, never_reached, timeout=0)
