# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the exit code of ``diagnose``. The diagnosis itself is tested in tests/diagnosis."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from scapy_chitchat.analysis.verdict import PartVerdict
from scapy_chitchat.capture import Counters
from scapy_chitchat.cli.commands import diagnose


def exit_code(severity, *, failed=False, interrupted=False):
    """Return the exit code after reading one message and finding one problem of this severity."""
    reader = SimpleNamespace(messages=1, warnings=Mock(return_value=[]), undecoded=Mock(return_value=""))
    outcome = diagnose._ReadOutcome(
        part=SimpleNamespace(reader=reader),
        problems=[],
        counters=Counters(),
        remarks=[],
        failed=failed,
        interrupted=interrupted,
    )
    return diagnose._finish(PartVerdict([SimpleNamespace(severity=severity)]), outcome)


@pytest.mark.parametrize("severity", ["problem", "warning"])
def test_diagnose_exits_3_for_a_problem_or_a_warning(severity):
    assert exit_code(severity) == 3


def test_diagnose_exits_0_if_there_are_only_notes():
    assert exit_code("note") == 0


def test_diagnose_exits_1_for_a_damaged_capture_only_if_it_found_no_problem():
    assert exit_code("note", failed=True) == 1
    assert exit_code("warning", failed=True) == 3


def test_diagnose_exits_130_after_ctrl_c_even_if_it_found_a_problem():
    assert exit_code("warning", interrupted=True) == 130
