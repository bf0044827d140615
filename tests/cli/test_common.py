# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the decisions that all commands share: the exit code, and whether to use colours."""

from types import SimpleNamespace

import pytest

from scapy_chitchat.cli.common import exit_code, is_coloured

TERMINAL = SimpleNamespace(isatty=lambda: True)
PIPE = SimpleNamespace(isatty=lambda: False)


@pytest.fixture(autouse=True)
def _colour_terminal(monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)


def test_is_coloured_is_true_for_a_terminal_but_not_for_a_pipe():
    assert is_coloured(TERMINAL)
    assert not is_coloured(PIPE)


@pytest.mark.parametrize(("variable", "value"), [("NO_COLOR", "1"), ("TERM", "dumb"), ("TERM", "unknown")])
def test_is_coloured_is_false_with_no_color_or_a_dumb_terminal(monkeypatch, variable, value):
    monkeypatch.setenv(variable, value)
    assert not is_coloured(TERMINAL)


def test_exit_code_is_1_only_if_reading_failed():
    assert exit_code(interrupted=False, failed=False) == 0
    assert exit_code(interrupted=False, failed=True) == 1


def test_exit_code_is_130_after_ctrl_c_even_if_reading_failed():
    assert exit_code(interrupted=True, failed=True) == 130
