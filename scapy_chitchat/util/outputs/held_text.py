# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps text in memory while its pipe or terminal is full, so that a capture can end without waiting for the reader."""

import os
import select
import sys
from contextlib import suppress
from typing import IO
lazy import ctypes
lazy import tempfile

from scapy_chitchat.util.outputs.closed_output import discard
from scapy_chitchat.util.waiting import wait_until_ready

if sys.platform != "win32":  # nothing is ever held on Windows
    import fcntl
    import termios


class HeldText:
    """The text that is written to a descriptor between ``hold`` and ``release``."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._output = os.dup(descriptor)
        self._memory = _file_in_memory()
        self._delivered = 0

    def hold(self) -> None:
        """Redirect the descriptor. A signal handler can do this during a write, which Python then resumes (PEP 475)."""
        os.dup2(self._memory.fileno(), self._descriptor)

    @property
    def is_pending(self) -> bool:
        """True if some of the text hasn't been delivered."""
        return self._delivered < os.fstat(self._memory.fileno()).st_size

    def deliver_some(self) -> bool:
        """Wait briefly for room, and write what fits. Return True if the reader has taken anything."""
        unread = self._unread_bytes()
        if not wait_until_ready(self._output, 0.1, to_write=True):
            return self._unread_bytes() != unread  # a pipe only has room again once a whole page has been read
        text = os.pread(self._memory.fileno(), select.PIPE_BUF, self._delivered)
        try:
            self._delivered += os.write(self._output, text)
        except OSError:  # the reader is gone, so nobody is missing the text
            self._delivered += len(text)
        return True

    def _unread_bytes(self) -> bytes:
        with suppress(OSError):
            return fcntl.ioctl(self._output, termios.FIONREAD, bytes(4))
        return b""

    def finish_line(self) -> None:
        """Deliver the rest of the current line, if the output is a pipe that Linux lets us enlarge for it."""
        self._memory.seek(self._delivered)
        rest = self._memory.readline()
        with suppress(OSError, AttributeError):  # only Linux has these constants
            size = fcntl.fcntl(self._output, fcntl.F_GETPIPE_SZ)
            fcntl.fcntl(self._output, fcntl.F_SETPIPE_SZ, size + len(rest))
            self._delivered += os.write(self._output, rest)

    def release(self) -> None:
        """Give the descriptor its output back. If some text is missing, discard all that follows it instead."""
        if self.is_pending:
            discard(self._descriptor)
        else:
            os.dup2(self._output, self._descriptor)
        os.close(self._output)
        self._memory.close()


def _file_in_memory() -> IO[bytes]:
    if sys.platform == "linux":  # not every build of Python has os.memfd_create, and a container may have no /tmp
        return open(ctypes.CDLL(None).memfd_create(b"text", 0), "r+b")
    return tempfile.TemporaryFile()
