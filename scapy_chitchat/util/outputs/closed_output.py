# SPDX-License-Identifier: GPL-2.0-or-later
"""Lets a command continue when nothing is reading its output, as after ``| head`` or when the terminal is closed.

Printing then raises no error, so the command can still write its files and return its exit code. A command that should
stop early instead uses ``only_printing`` or ``on_closed_output``.

Standard error is where failures are reported, so its own failures, such as a full disk, are ignored.
"""

import errno
import io
import os
import stat
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any

from scapy_chitchat.util.waiting import is_other_end_closed

_actions: list[Callable[[], None]] = []


@contextmanager
def on_closed_output(action: Callable[[], None]) -> Iterator[None]:
    """Call ``action`` once if a write in the ``with`` block finds standard output closed. It may raise an exception."""
    _actions.append(action)
    try:
        yield
    finally:
        _actions.pop()


def only_printing(code: Callable[[], int]) -> AbstractContextManager[None]:
    """Let a closed standard output end the program in the ``with`` block. ``code``: returns the exit code so far."""
    return on_closed_output(lambda: sys.exit(code()))


def run_closed_output_action() -> None:
    """Call the action of the innermost ``on_closed_output`` block, if there is one."""
    if _actions:
        _actions[-1]()


def discard(descriptor: int) -> None:
    """Discard all that is written to an open descriptor from now on."""
    with open(os.devnull, "wb") as nowhere:
        os.dup2(nowhere.fileno(), descriptor)


class DiscardingWriter(io.BufferedWriter):
    """Writes to a file, and discards the data once the reader is gone.

    Other errors are raised for standard output. For standard error, the text that couldn't be written is dropped.

    This has to be the buffered layer. In a raw file, a Ctrl-C just after a write would make the buffer above it write
    the same bytes again.
    """

    def __init__(self, file: io.FileIO, *, is_standard_output: bool) -> None:
        self.is_standard_output = is_standard_output
        """True if this writes to standard output, and False if it writes to standard error."""
        self._is_action_due = False
        self._is_discarding = False
        self._descriptor = file.fileno()  # fileno() would raise if another thread had just closed the file
        status = os.fstat(self._descriptor)
        self._is_pipe_or_socket = stat.S_ISFIFO(status.st_mode) or stat.S_ISSOCK(status.st_mode)
        self._errors = {errno.EPIPE, errno.ECONNRESET}
        if sys.platform == "win32":
            self._errors.add(errno.EINVAL)
        elif stat.S_ISCHR(status.st_mode):  # isatty() is False for a closed terminal. For a file, EIO is a bad disk.
            self._errors |= {errno.EIO, errno.ENXIO}
        super().__init__(file, getattr(status, "st_blksize", 0) or io.DEFAULT_BUFFER_SIZE)

    def write(self, data: Any, /) -> int:
        """Write or discard all of ``data``, and return its length."""
        try:
            io.BufferedWriter.write(self, data)
        except OSError as error:
            self._handle_error(error)
        if self._is_action_due:
            self._run_action()
        return len(data)

    def flush(self) -> None:
        """Write or discard what is in the buffer."""
        try:
            super().flush()
        except OSError as error:
            self._handle_error(error)
        if self._is_action_due:
            self._run_action()

    def has_lost_reader(self) -> bool:
        """Return True if the reader has gone, even if no write has failed yet. Any thread may call this.

        A closed terminal only counts after a failed write: a command that survived its SIGHUP is meant to keep running.
        """
        if self._is_discarding:
            return True
        return self._is_pipe_or_socket and is_other_end_closed(self._descriptor, to_write=True)

    def _handle_error(self, error: OSError) -> None:
        if error.errno in self._errors:
            self._is_discarding = True
            discard(self.fileno())
            super().flush()
            self._is_action_due = self.is_standard_output
        elif self.is_standard_output:
            raise error
        else:
            self._drop_buffer()

    def _drop_buffer(self) -> None:
        """Throw away the buffered bytes, but keep the file, because the disk may have room again later."""
        descriptor = self.fileno()
        original = os.dup(descriptor)
        try:
            discard(descriptor)
            super().flush()  # the only way to empty a BufferedWriter
        finally:
            os.dup2(original, descriptor)
            os.close(original)

    def _run_action(self) -> None:
        if _actions and sys.exc_info()[0] is None:  # the action must not hide an error that is being handled
            self._is_action_due = False
            run_closed_output_action()
