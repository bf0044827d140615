# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads a generator of packets or messages one item at a time, like a pipe. It may be live, or never end.

The generator runs in the caller's thread. Another thread could give up on a generator that blocks, but it would stay
behind holding the generator's files and locks, and it would break generators that are tied to their thread.
"""

import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from scapy_chitchat.capture.files.frame import Frame
from scapy_chitchat.capture.files.sources import Deadline, TimeIsUp, pipe_deadline

_END = sentinel("_END")


class _GeneratorError(Exception):
    """Carries an exception from the user's generator past our own handlers for capture and network errors."""


@contextmanager
def original_errors() -> Iterator[None]:
    """Let exceptions from generators leave the block unchanged. Put this around any code that reads their frames."""
    try:
        yield
    except _GeneratorError as carrier:
        (error,) = carrier.args
    else:
        return
    raise error  # outside of the handler, so that the carrier doesn't show up in the traceback


def before_deadline(items: Iterable[Any], deadline: float | Deadline) -> Iterator[Any]:
    """Yield ``items``, and raise TimeIsUp at the deadline, even if they come from ``read_messages`` on a quiet pipe."""
    iterator = iter(items)
    while time.perf_counter() < float(deadline):
        with pipe_deadline(float(deadline)):
            item = next(iterator, _END)
        if item is _END:
            return
        yield item
    raise TimeIsUp


class GeneratedFrames:
    """The frames of a generator, which are made on demand.

    ``keep``: remember the frames, so that they can be read more than once.
    """

    def __init__(self, frames: Iterator[Frame], *, keep: bool) -> None:
        self._frames = frames
        self._keep = keep
        self._kept: list[Frame] = []

    def __iter__(self) -> Iterator[Frame]:
        yield from self._kept
        try:
            for frame in self._frames:
                if self._keep:
                    self._kept.append(frame)
                yield frame
        except Exception as error:
            raise _GeneratorError(error) from None
