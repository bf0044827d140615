# SPDX-License-Identifier: GPL-2.0-or-later
"""Handle Ctrl-C once, even if its signal comes twice.

``timeout`` and a terminal that closes send their signal to the process and again to its group. The repeat would
interrupt the command while it writes its results.
"""

from __future__ import annotations

import atexit
import signal
import time
from collections.abc import Callable
from math import inf
from types import FrameType

_REPEAT_WITHIN = 1.0
"""The seconds after a Ctrl-C in which another one is ignored."""

_handled_at = -inf


def on_ctrl_c(handler: Callable[[int, FrameType | None], object]) -> None:
    """Make a function the handler of SIGINT. It does not get the repeat of a signal that it or another one got."""

    def handle(number: int, frame: FrameType | None) -> None:
        global _handled_at
        now = time.monotonic()
        if now >= _handled_at + _REPEAT_WITHIN:
            _handled_at = now
            atexit.register(signal.signal, signal.SIGINT, signal.SIG_IGN)  # Python removes handlers before it ends
            handler(number, frame)

    signal.signal(signal.SIGINT, handle)
