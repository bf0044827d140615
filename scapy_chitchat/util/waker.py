# SPDX-License-Identifier: GPL-2.0-or-later
"""A thread that keeps interrupting the main thread once a signal has asked the process to stop.

Python only runs a signal handler in the main thread, and only between two system calls. So if that thread is blocked in
a write, it never handles a signal that came just before the write, or one that the kernel gave to another thread. But
Python also notes every signal in a pipe, which this thread reads.
"""

import os
import signal
import threading
import time
from collections.abc import Collection
from typing import cast

from scapy_chitchat.util.waiting import wait_until_ready

_WAKE_EVERY = 0.2
_IDLE_SECONDS = 3600.0


def wake_main_thread(number: int) -> None:
    """Interrupt the main thread's system call with a signal."""
    signal.pthread_kill(cast(int, threading.main_thread().ident), number)


class Waker:
    """Waits for one of the ``stop_signals``. It only works on Unix."""

    def __init__(self, stop_signals: Collection[int]) -> None:
        self._stop_signals = stop_signals
        self.is_waking = False
        """True once the process has been asked to stop."""
        self._start()

    def _start(self) -> None:
        reader, self._writer = os.pipe()
        os.set_blocking(self._writer, False)
        self._thread = threading.Thread(target=self._run, args=(reader,), name="waker", daemon=True)
        # The thread inherits this mask, so that it never takes a signal itself.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        try:
            signal.set_wakeup_fd(self._writer, warn_on_full_buffer=False)
            self._thread.start()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def restart(self) -> None:
        """Replace the thread with one that has the same privileges as the caller."""
        old_writer, old_thread = self._writer, self._thread
        self._start()
        os.close(old_writer)
        old_thread.join()
        if self.is_waking:  # the old thread may have been the one to read the signal
            os.write(self._writer, b"\0")

    def _run(self, reader: int) -> None:
        with open(reader, "rb", buffering=0) as pipe:
            while True:
                if wait_until_ready(reader, 0 if self.is_waking else _IDLE_SECONDS):
                    numbers = pipe.read(4096)
                    if not numbers:
                        return
                    if any(number in self._stop_signals for number in numbers):
                        self.is_waking = True
                if self.is_waking:
                    time.sleep(_WAKE_EVERY)
                    wake_main_thread(signal.SIGURG)  # it does no harm without a handler
