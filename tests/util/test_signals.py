# SPDX-License-Identifier: GPL-2.0-or-later
"""Ctrl-C and time limits, without a command."""

import signal
import time
from math import inf

import pytest

from scapy_chitchat.util import signals
from tests.support.systems import needs_unix


def test_ctrl_c_waits_for_the_step_and_its_repeat_is_ignored(monkeypatch: pytest.MonkeyPatch) -> None:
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


@needs_unix("SIGALRM")
def test_an_item_that_takes_too_long_is_given_up() -> None:
    items = (time.sleep(seconds) or "item" for seconds in (0, 30))
    assert signals.next_within(items, 30) == "item"
    assert signals.next_within(items, 0.01) is None
