# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads a pipe, and lets another thread find out whether the pipe has an end.

A paced replay consumes its input so slowly that ``zcat`` stays blocked on the full pipe, and so looks just as endless
as ``tcpdump``. The only way to tell them apart is to read ahead.
"""

import os
import threading
import time
from collections import deque
from collections.abc import Callable

from scapy_chitchat.util.waiting import wait_until_ready

MAX_READ_AHEAD = 64 * 1024 * 1024
"""The most bytes that are kept in memory while looking for the end of a pipe."""

READ_AHEAD_SECONDS = 1.0
"""How long we look for the end. A program that writes a saved capture needs far less for MAX_READ_AHEAD bytes."""

_PIPE_CAPACITY = 1 << 16


class PipeReader:
    """A pipe on Unix. ``read`` takes bytes from the ``descriptor``, and must not leave any of them in a buffer."""

    def __init__(self, descriptor: int, read: Callable[[int], bytes]) -> None:
        self._descriptor = descriptor
        self._read = read
        self._lock = threading.Lock()
        self._ahead: deque[bytes] = deque()
        self._has_ended = False

    def read(self, size: int, timeout: float | None) -> bytes | None:
        """Return up to ``size`` bytes, or None if none arrive within ``timeout`` seconds."""
        with self._lock:
            if self._ahead:
                chunk = self._ahead.popleft()
                if len(chunk) > size:
                    self._ahead.appendleft(chunk[size:])
                return chunk[:size]
            if self._has_ended:  # a named pipe could get a new writer
                return b""
            if timeout is None or wait_until_ready(self._descriptor, timeout):
                return self._read(size)
            return None

    def find_end(self) -> bool:
        """Read ahead for a moment, and return True if the pipe has ended. ``read`` still returns all of its bytes."""
        if not self._lock.acquire(timeout=READ_AHEAD_SECONDS):
            return False  # ``read`` is waiting for a writer that is still there
        try:
            self._read_ahead()
        except OSError:  # the pipe was closed in the meantime
            return True
        finally:
            self._lock.release()
        return self._has_ended

    def _read_ahead(self) -> None:
        until = time.monotonic() + READ_AHEAD_SECONDS
        size = sum(map(len, self._ahead))
        while size < MAX_READ_AHEAD and not self._has_ended:
            time_left = until - time.monotonic()
            if time_left <= 0 or not wait_until_ready(self._descriptor, time_left):
                return
            if chunk := os.read(self._descriptor, _PIPE_CAPACITY):
                self._ahead.append(chunk)
                size += len(chunk)
            else:
                self._has_ended = True
