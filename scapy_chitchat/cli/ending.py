# SPDX-License-Identifier: GPL-2.0-or-later
"""Lets SIGTERM and SIGHUP end a command as Ctrl-C does, also if nobody reads its output."""

from __future__ import annotations

import atexit
import os
import signal
import sys
import time
from contextlib import suppress

from scapy_chitchat.net.interrupts import on_ctrl_c

BLOCKED_AFTER = 2.0
"""Seconds after the signal from which an output that takes nothing is discarded."""
DEADLINE = 8.0
"""Seconds after the signal at which a live capture or ``watch`` ends in any case. Docker kills after ten."""

_ENDING = [getattr(signal, name) for name in ("SIGTERM", "SIGHUP", "SIGBREAK") if hasattr(signal, name)]
_has_deadline = False


def end_like_ctrl_c() -> None:
    """Let SIGTERM, SIGHUP and Windows' Ctrl-Break do the same as Ctrl-C, unless they are ignored, as after nohup."""
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        on_ctrl_c(signal.default_int_handler)
    for number in _ENDING:
        if signal.getsignal(number) is signal.SIG_DFL:
            signal.signal(number, _press_ctrl_c)


def set_deadline() -> None:
    """Let the process end DEADLINE seconds after the signal, whatever it is doing."""
    global _has_deadline
    _has_deadline = True


def _press_ctrl_c(number: int, _: object) -> None:
    for each in _ENDING:  # a repeat would move the deadline
        signal.signal(each, signal.SIG_IGN)
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:  # a shell does so for programs in the background
        on_ctrl_c(signal.default_int_handler)
    if hasattr(signal, "setitimer"):
        deadline = time.monotonic() + DEADLINE
        signal.signal(signal.SIGALRM, lambda *_: _unblock(number, deadline))
        signal.setitimer(signal.ITIMER_REAL, BLOCKED_AFTER, 0.5)
        atexit.register(signal.setitimer, signal.ITIMER_REAL, 0)
    signal.raise_signal(signal.SIGINT)


def _unblock(number: int, deadline: float) -> None:
    """Turn full pipes and stopped terminals into /dev/null. Python then repeats the interrupted write (PEP 475)."""
    import select

    from scapy_chitchat.net.writing import OPEN_OUTPUTS

    if _has_deadline and time.monotonic() >= deadline:
        os._exit(128 + number)
    for file in (sys.stdout, sys.stderr, *OPEN_OUTPUTS):
        with suppress(OSError, ValueError):  # it may be closed
            if not select.select([], [file], [], 0.1)[1]:
                os.dup2(os.open(os.devnull, os.O_WRONLY), file.fileno())
