# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the handling of Ctrl-C, SIGTERM and SIGHUP.

The SIGTERM handler starts a timer and may exit the process, so those tests run a short script in a subprocess.
"""

import signal
import subprocess
import sys
from textwrap import dedent
from unittest.mock import Mock

import pytest

from scapy_chitchat.util import signals
from tests.support.systems import needs_unix
from tests.support.waiting import TIMEOUT

needs_unix_signals = needs_unix("SIGHUP, SIGUSR1 and interval timers")


@pytest.fixture(autouse=True)
def _no_earlier_ctrl_c(monkeypatch):
    monkeypatch.setattr(signals, "STOP", signals.Stop())


def press_ctrl_c():
    signal.raise_signal(signal.SIGINT)


# --- Ctrl-C ---


def test_on_ctrl_c_calls_the_action_and_restores_the_previous_handler():
    previous_handler = signal.getsignal(signal.SIGINT)
    action = Mock()
    with signals.on_ctrl_c(action):
        press_ctrl_c()
    action.assert_called_once_with()
    assert signal.getsignal(signal.SIGINT) is previous_handler


@pytest.mark.parametrize(("repeat_window", "expected_calls"), [(TIMEOUT, 1), (0, 2)], ids=["inside", "outside"])
def test_second_ctrl_c_is_ignored_only_inside_the_repeat_window(monkeypatch, repeat_window, expected_calls):
    monkeypatch.setattr(signals, "_REPEAT_WITHIN", repeat_window)
    action = Mock()
    with signals.on_ctrl_c(action):
        press_ctrl_c()
        press_ctrl_c()
    assert action.call_count == expected_calls


def test_deferred_ctrl_c_finishes_the_current_step_before_raising():
    def interrupted_step(number):
        press_ctrl_c()
        return number

    results = signals.DeferredCtrlC().map(interrupted_step, [1, 2])
    assert next(results) == 1
    with pytest.raises(KeyboardInterrupt):
        next(results)


def test_deferred_ctrl_c_raises_at_once_while_waiting_for_the_next_item():
    def items():
        yield 1
        press_ctrl_c()
        yield 2

    results = signals.DeferredCtrlC().map(str, items())
    assert next(results) == "1"
    with pytest.raises(KeyboardInterrupt):
        next(results)


def test_repeat_is_still_ignored_after_the_ctrl_c_action_has_changed(monkeypatch):
    monkeypatch.setattr(signals, "_REPEAT_WITHIN", TIMEOUT)
    outer_action = Mock()
    with signals.on_ctrl_c(outer_action):
        with signals.on_ctrl_c(Mock()):
            press_ctrl_c()
        press_ctrl_c()
    outer_action.assert_not_called()


# --- SIGTERM and SIGHUP ---


def exit_code_of_script(body):
    """Run Python code that can use the ``signal``, ``signals`` and ``time`` modules. Its output is never read."""
    script = "import signal, time\nfrom scapy_chitchat.util import signals\n" + dedent(body)
    with subprocess.Popen([sys.executable, "-c", script], stdout=subprocess.PIPE) as process:
        try:
            return process.wait(TIMEOUT)
        finally:
            process.kill()


@needs_unix_signals
@pytest.mark.parametrize(("name", "sigint_handler"), [("SIGTERM", "default_int_handler"), ("SIGHUP", "SIG_IGN")])
def test_sigterm_and_sighup_raise_keyboard_interrupt_even_if_ctrl_c_is_ignored(name, sigint_handler):
    script = f"""
        signal.signal(signal.SIGINT, signal.{sigint_handler})
        signals.STOP.install_handlers()
        try:
            signal.raise_signal(signal.{name})
        except KeyboardInterrupt:
            raise SystemExit(42)
    """
    assert exit_code_of_script(script) == 42


@needs_unix_signals
def test_install_handlers_leaves_ignored_signals_ignored():
    script = """
        signal.signal(signal.SIGHUP, signal.SIG_IGN)  # as nohup does
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # as a shell does for background jobs
        signals.STOP.install_handlers()
        signal.raise_signal(signal.SIGHUP)
        signal.raise_signal(signal.SIGINT)
    """
    assert exit_code_of_script(script) == 0


@needs_unix_signals
def test_blocked_output_is_discarded_after_sigterm():
    script = """
        signals.BLOCKED_AFTER = 0.01
        signals.STOP.install_handlers()
        with signals.on_ctrl_c(lambda: None):
            signal.raise_signal(signal.SIGTERM)
            print("x" * 1_000_000, flush=True)  # far more than the pipe can hold
    """
    assert exit_code_of_script(script) == 0


@needs_unix_signals
def test_deadline_exits_143_if_the_program_hangs_after_sigterm():
    script = """
        signals.BLOCKED_AFTER = signals.DEADLINE = 0.01
        signals.STOP.install_handlers()
        signals.STOP.has_deadline = True
        with signals.on_ctrl_c(lambda: None):
            signal.raise_signal(signal.SIGTERM)
            time.sleep(3600)
    """
    assert exit_code_of_script(script) == 128 + signal.SIGTERM


# --- other uses of signals ---


@needs_unix_signals
def test_on_signals_calls_the_action_only_inside_the_block():
    previous_handler = signal.getsignal(signal.SIGUSR1)
    action = Mock()
    try:
        with signals.on_signals(["SIGUSR1", "SIGNOT_ON_THIS_SYSTEM"], action):
            signal.raise_signal(signal.SIGUSR1)
        signal.raise_signal(signal.SIGUSR1)
    finally:
        signal.signal(signal.SIGUSR1, previous_handler)
    action.assert_called_once_with()


@needs_unix_signals
def test_without_interrupts_delays_ctrl_c_until_the_end_of_the_block():
    action = Mock()
    with signals.on_ctrl_c(action):
        with signals.without_interrupts():
            press_ctrl_c()
            action.assert_not_called()
        action.assert_called_once_with()
