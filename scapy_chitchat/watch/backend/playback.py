# SPDX-License-Identifier: GPL-2.0-or-later
"""The position in a capture: playing, pausing and seeking. Nothing here waits or reads a clock."""

from typing import NamedTuple


class _Anchor(NamedTuple):
    """A reading of the monotonic clock, and the playback position at that moment."""

    clock: float
    position: int


class Playback:
    """Decides when a frame is due. Times of the capture are nanoseconds since 1970."""

    def __init__(self, speed: float | None, *, can_rewind: bool = True) -> None:
        """``speed``: 2 plays files at double speed; None is for live traffic, whose frames are always due."""
        self.speed = speed
        self.can_rewind = can_rewind
        """Whether a playback could go back in time, which pipes rule out. This means nothing for live traffic."""
        self.first = 0
        """The time of the first frame."""
        self.position = 0
        """The time up to which the capture has been played."""
        self.is_playing = True
        self.must_rewind = False
        """True if the files have to be read again from the start."""
        self._goal: int | None = None
        self._anchor: _Anchor | None = None
        self._has_ended = False

    @property
    def is_seeking(self) -> bool:
        """True until the time that the user chose is reached."""
        return self._goal is not None

    @property
    def destination(self) -> int:
        """The position once any seek is done. Counting from here lets the user skip several times in a row."""
        goal = self._goal
        return self.position if goal is None else goal

    # --- called by the view's thread ---

    def play(self, playing: bool) -> None:
        """Continue from the present position, or pause."""
        self.is_playing = playing
        self._anchor = None

    def seek(self, time: int) -> None:
        """Jump to a time, or as close to it as the source allows."""
        earliest = self.first if self.can_rewind else self.position
        goal = max(time, earliest)
        is_backwards = goal < self.position
        if self._has_ended and not is_backwards and not self.must_rewind:
            return  # no frame is left to end the seek
        self._goal = goal
        if is_backwards:
            self.must_rewind = True

    # --- called by the engine's thread ---

    def advance_towards(self, frame_time: int, clock: float) -> bool:
        """Return True if the next frame is due. Otherwise advance the position to match the monotonic ``clock``."""
        self.first = self.first or frame_time
        if self.speed is None:
            return True
        if self._goal is not None:
            if frame_time <= self._goal:
                return True
            self.reached(self._goal)
            self._goal = self._anchor = None
        if not self.is_playing:
            self._anchor = None
            return False
        anchor = self._anchor or _Anchor(clock, self.position or frame_time)
        self._anchor = anchor
        played_until = anchor.position + int((clock - anchor.clock) * self.speed * 1e9)
        if played_until >= frame_time:
            return True
        self.reached(played_until)
        return False

    def reached(self, time: int) -> None:
        """Move the position to a time, but never back: captures may be out of order."""
        if time > self.position:
            self.position = time

    def capture_ended(self) -> None:
        """Abandon any seek to a time beyond the end."""
        self._has_ended = True
        if not self.must_rewind:
            self._goal = None

    def rewound(self) -> None:
        """Restart from the beginning of the files. A seek in progress continues from there."""
        self.first = self.position = 0
        self._anchor = None
        self._has_ended = False
        self.must_rewind = False
