# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that every option whose value is SECONDS also accepts a unit, as in ``10m``."""

from dataclasses import replace

import pytest

from tests.support.commands import run
from tests.support.options import ALL_OPTIONS

DURATION_OPTIONS = [option for option in ALL_OPTIONS if option.parameter.declared.metavar == "SECONDS"]


@pytest.mark.parametrize("option", DURATION_OPTIONS, ids=str)
def test_every_seconds_option_accepts_units(option):
    without_minimum = replace(option.parameter.declared, min=0)
    seconds = [without_minimum.value_of(text, float) for text in ("2.5", "500ms", "1.5h")]
    assert seconds == [2.5, 0.5, 5400]


def test_duration_with_an_unknown_unit_exits_2():
    result = run("state", "--interval", "10x")
    assert result.returncode == 2
    assert "'10x' is not a duration" in result.stderr


def test_duration_below_the_minimum_exits_2():
    result = run("fuzz", "minimize", "folder", "--seconds=500ms")
    assert result.returncode == 2
    assert "at least 1.0, not 0.5" in result.stderr
