# SPDX-License-Identifier: GPL-2.0-or-later
"""Carries a process's output into its log file, so that the log only ever grows.

If the process had the file itself, ``echo > /dev/stderr`` in a start script would open it again, empty it, and leave
two writers that overwrite each other.
"""

import os
import tempfile
import threading
import time
from contextlib import suppress
from typing import IO
lazy import fcntl

from scapy_chitchat.util.waiting import wait_until_ready

_PIPE_SIZE = 1024 * 1024
"""The most that Linux allows by default. One read of this size empties the pipe."""

_COPY_EVERY = 0.005
"""Seconds between two copies in the background. Without a pause, a talkative node would slow down the fuzzer."""

_CLOSE_WITHIN = 1.0
"""How many seconds the thread outlives the file if some process still has the pipe."""


class LogPipe:
    """A pipe whose contents a thread copies into ``file``. Close ``writer`` once the process has inherited it."""

    def __init__(self, file: IO[bytes]) -> None:
        self.reader, self.writer = os.pipe()
        os.set_blocking(self.reader, False)
        with suppress(AttributeError, OSError):  # only Linux can enlarge a pipe, and it limits their total size
            fcntl.fcntl(self.reader, fcntl.F_SETPIPE_SZ, _PIPE_SIZE)
        self._file = file
        self._lock = threading.Lock()
        self._has_ended = False
        self._error: OSError | None = None
        threading.Thread(target=self._keep_copying, name="node log", daemon=True).start()

    def drain(self) -> None:
        """Make sure that the file has everything that the process has written. Raises OSError if the disk is full."""
        self._copy()
        if self._error:  # we could have missed a panic
            raise OSError(self._error.errno, self._error.strerror, tempfile.gettempdir())

    def close_file(self) -> None:
        """Close the file, which also ends the thread."""
        with self._lock, suppress(OSError):
            self._has_ended = True
            self._file.close()

    def _keep_copying(self) -> None:
        while not self._has_ended:
            wait_until_ready(self.reader, _CLOSE_WITHIN)
            self._copy()
            time.sleep(_COPY_EVERY)
        with self._lock:
            os.close(self.reader)

    def _copy(self) -> None:
        with self._lock, suppress(BlockingIOError):
            if self._has_ended:
                return
            data = os.read(self.reader, _PIPE_SIZE)
            self._has_ended = not data
            try:
                self._file.write(data)
                self._file.flush()
            except OSError as error:
                self._error = error
