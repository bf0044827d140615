# SPDX-License-Identifier: GPL-2.0-or-later
"""Every option that takes SECONDS takes a unit, too."""

from __future__ import annotations

from dataclasses import replace

import pytest

from scapy_chitchat.cli.declarations import Option
from scapy_chitchat.util.text import parse_duration
from tests.support.commands import run
from tests.support.options import ALL_OPTIONS, CommandOption

DURATIONS = {"2.5": 2.5, "1e2": 100, "500ms": 0.5, "40s": 40, "10m": 600, "1.5h": 5400}


@pytest.mark.parametrize("use", [use for use in ALL_OPTIONS if use.parameter.declared.metavar == "SECONDS"], ids=str)
def test_every_seconds_option_accepts_units(use: CommandOption) -> None:
    declared = use.parameter.declared
    assert isinstance(declared, Option)
    assert {text: replace(declared, min=0).value_of(text, float) for text in DURATIONS} == DURATIONS
    done = run(*use.command.split(), *use.option, "10x")
    assert (done.returncode, "'10x' is not a duration: use" in done.stderr) == (2, True)


def test_duration_below_the_minimum_exits_2() -> None:
    done = run("fuzz", "minimize", "folder", "--time=500ms")
    assert (done.returncode, "must be at least 1.0, not 0.5" in done.stderr) == (2, True)


@pytest.mark.parametrize("text", ["", "s", "ms", "1d", "1m30s", "ten"])
def test_parse_duration_rejects_invalid_strings(text: str) -> None:
    with pytest.raises(ValueError, match="is not a duration"):
        parse_duration(text)
