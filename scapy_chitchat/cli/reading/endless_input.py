# SPDX-License-Identifier: GPL-2.0-or-later
"""Stops a command that is reading a live pipe, or looping forever, when nobody reads its output any more."""

import os
import stat
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress

from scapy_chitchat.capture import CaptureSet
from scapy_chitchat.capture.files.sources import is_pipe
from scapy_chitchat.cli.common import complain
from scapy_chitchat.util.outputs.closed_output import run_closed_output_action
from scapy_chitchat.util.outputs.files import descriptor_of
from scapy_chitchat.util.outputs.reader_watch import watching_reader
from scapy_chitchat.util.signals import press_ctrl_c
from scapy_chitchat.util.waiting import is_other_end_closed


@contextmanager
def stopping_without_reader(is_endless: Callable[[], bool] = lambda: True) -> Iterator[None]:
    """Interrupt the ``with`` block, as Ctrl-C would, if standard output loses its reader while ``is_endless()``.

    Inside ``only_printing``, the command exits quietly instead.
    """
    was_interrupted = False

    def stop() -> None:
        nonlocal was_interrupted
        with suppress(KeyboardInterrupt):  # an action that asks for Ctrl-C gets it below, with the explanation
            run_closed_output_action()
        was_interrupted = True
        press_ctrl_c()

    try:
        with watching_reader(stop, is_endless):
            yield
    finally:
        if was_interrupted:  # stop() runs as a signal handler, where printing isn't safe
            complain("standard output was closed, so the command stopped before the end of its input")


def stopping_live_pipes(captures: CaptureSet) -> AbstractContextManager[None]:
    """Apply ``stopping_without_reader`` for as long as a program may still be writing to one of the ``captures``."""
    if not captures.has_pipes:
        return nullcontext()
    return stopping_without_reader(lambda: _has_live_pipe(captures))


def _has_live_pipe(captures: CaptureSet) -> bool:
    unfinished = (file for number, file in enumerate(captures.files) if not captures.has_ended(number))
    pipes = (file for file in unfinished if is_pipe(file) and _may_have_writer(file))
    return not all(map(captures.find_end_of_pipe, pipes))


def _may_have_writer(pipe: str) -> bool:
    descriptor = sys.stdin.fileno() if pipe == "-" else descriptor_of(pipe)
    if descriptor is None:  # a named pipe, which we can't inspect without becoming a second reader
        return True
    if stat.S_ISREG(os.fstat(descriptor).st_mode):  # as in "read - < capture.pcap"
        return False
    return not is_other_end_closed(descriptor)
