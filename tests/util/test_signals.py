# SPDX-License-Identifier: GPL-2.0-or-later
"""Ctrl-C, without a command."""

import signal
from math import inf

import pytest

from scapy_chitchat.util import signals


def test_deferred_ctrl_c_waits_for_the_step_and_ignores_a_repeat(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(signals, "_handled_at", -inf)
    monkeypatch.setattr(signals, "_REPEAT_WITHIN", 60)

    def step(number: int) -> int:
        signal.raise_signal(signal.SIGINT)
        return number

    with signals.on_ctrl_c(lambda: pytest.fail("the repeat was handled")):
        results = signals.DeferredCtrlC().map(step, [1, 2])
        assert next(results) == 1
        with pytest.raises(KeyboardInterrupt):
            next(results)
        signal.raise_signal(signal.SIGINT)
