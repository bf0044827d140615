# SPDX-License-Identifier: GPL-2.0-or-later
"""Lets the file readers skip a *run* of unrelated records in their buffer, without creating a Frame for each.

A reader only offers ordinary records that are complete in its buffer. It handles everything else in its usual loop,
so errors don't depend on whether it skips.
"""

from collections.abc import Callable, Iterable
from itertools import chain
from math import inf

from scapy_chitchat.capture.files.frame import Frame

type Record = tuple[int, int, int, int, int]
"""A record in a buffer: its offset, its link type, the start and the end of its frame, and the size on the wire."""


class Runs:
    """Tells the readers when they may skip. It is shared by all captures that are read together."""

    def __init__(self) -> None:
        self.skip: Callable[[bytes, int, Iterable[Record]], tuple[int, int]] | None = None
        """``Sieve.skip_run`` while the sieve (capture/sieve.py) is dropping frames, and None at other times."""
        self.until = inf
        """A run must end before this time (seconds since 1970), because another capture's frames may come next."""


class SkippingFrames(chain[Frame]):
    """Frames that come straight from the readers. Any code that wraps them hides ``runs``, and so sees every frame."""

    runs: Runs

    @classmethod
    def of(cls, runs: Runs, *parts: Iterable[Frame]) -> SkippingFrames:
        """Return the frames of all ``parts``, whose readers use ``runs``."""
        frames = cls(*parts)
        frames.runs = runs
        return frames
