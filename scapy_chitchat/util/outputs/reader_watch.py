# SPDX-License-Identifier: GPL-2.0-or-later
"""Stops a command with endless input once the reader of its standard output has gone.

A command normally finds that out when a write fails (closed_output.py). But it may never write again, because a filter
matches nothing more, its input is silent, or it only prints at the end. So a thread watches the output, and uses a
signal to wake the main thread, which may be blocked in a read.
"""

import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from scapy_chitchat.util.outputs.closed_output import DiscardingWriter
from scapy_chitchat.util.outputs.files import OPEN_OUTPUTS

GRACE_SECONDS = 5.0
"""How long a command keeps running without a reader. A pipe from ``cat`` looks just like one from ``tcpdump`` until it
ends, so this gives it time to end."""

_CHECK_INTERVAL = 0.25
"""Seconds between two checks of the output."""

if sys.platform == "win32":
    from _thread import interrupt_main

    _WAKE_UP = signal.SIGABRT  # Windows has no spare signal, but this one is only simulated

    def _wake_main_thread() -> None:
        interrupt_main(_WAKE_UP)  # takes effect when a blocked read returns

else:
    from scapy_chitchat.util.waker import wake_main_thread

    _WAKE_UP = signal.SIGWINCH  # it does no harm without a handler, and our handler ignores a real one

    def _wake_main_thread() -> None:
        wake_main_thread(_WAKE_UP)


@contextmanager
def watching_reader(stop: Callable[[], None], is_endless: Callable[[], bool] = lambda: True) -> Iterator[None]:
    """Call ``stop`` once, as a signal handler, if standard output has had no reader for GRACE_SECONDS.

    ``is_endless``: returns False once the input is known to end, in which case the command may finish. It is called
    from another thread. If a capture is written to standard output, open it before entering the ``with`` block.
    """
    output = _standard_output()
    if output is None:
        yield
        return
    finished = threading.Event()
    is_armed = True
    is_due = False

    def handle_wake_up(*_: object) -> None:
        nonlocal is_armed
        if is_armed and is_due:
            is_armed = False
            stop()

    def watch() -> None:
        nonlocal is_due
        while not output.has_lost_reader():
            if finished.wait(_CHECK_INTERVAL):
                return
        finished.wait(GRACE_SECONDS)
        # A signal that arrives just before a blocking call doesn't interrupt it, so repeat it until it is handled.
        while is_armed and is_endless():
            is_due = True
            _wake_main_thread()
            finished.wait(_CHECK_INTERVAL)

    thread = threading.Thread(target=watch, name="reader watch", daemon=True)
    previous_handler = signal.getsignal(_WAKE_UP)
    signal.signal(_WAKE_UP, handle_wake_up)
    thread.start()
    try:
        yield
    finally:
        is_armed = False
        finished.set()
        thread.join()
        signal.signal(_WAKE_UP, previous_handler)


def _standard_output() -> DiscardingWriter | None:
    """Return the writer for standard output. With ``-w -`` that is the capture's, and ``sys.stdout`` is redirected."""
    for file in (getattr(sys.stdout, "buffer", None), *OPEN_OUTPUTS):
        if isinstance(file, DiscardingWriter) and file.is_standard_output and not file.closed:
            return file
    return None
