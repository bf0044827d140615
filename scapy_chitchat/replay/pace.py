# SPDX-License-Identifier: GPL-2.0-or-later
"""The timing of a replay: checks the user's settings, and calculates when each message is due."""

from dataclasses import dataclass

from scapy_chitchat.util.arguments import check_number

SLOWEST = 0.001
"""The lowest speed or rate that a user may ask for."""

LONGEST_SLEEP = 0.5
"""The longest single sleep, in seconds. A Ctrl-C that arrives just before a system call is only noticed after it, and a
capture may ask for a pause of centuries, which no system call accepts."""


@dataclass(frozen=True)
class Pace:
    """How fast to replay."""

    speed: float = 1.0
    """A multiple of the original speed, so 2 is twice as fast."""
    rate: float | None = None
    """Send this many messages per second, ignoring ``speed`` and the captured times."""
    asap: bool = False
    """Send without any delay. This overrides the other fields."""
    max_gap: float | None = None
    """Longer pauses in the capture are shortened to this many seconds."""


class BitRate(Pace):
    """A pace whose ``rate`` is in bits per second, instead of messages per second."""


_HEADER_BYTES = 14 + 20 + 8  # Ethernet, IPv4 and UDP, which tcpreplay also counts toward a bit rate


def pace_of(speed: float | None, rate: float | None, asap: bool, max_gap: float | None, *, each: bool) -> Pace:
    """Return the pace for these settings. With ``each``, the capture's timing is ignored by default."""
    wants_timing = speed is not None or rate is not None or max_gap is not None
    if each and not wants_timing:
        return Pace(asap=True)
    return Pace(1.0 if speed is None else speed, rate, asap, max_gap)


def check_timing(
    pace: Pace, loop: int, seconds: float | None, *, no_window: bool = False, as_options: bool = False
) -> None:
    """Raise TypeError or ValueError if a timing setting is invalid, or conflicts with another one.

    ``loop`` is the number of passes, ``seconds`` the time limit, and ``no_window`` turns off flow control.
    ``as_options``: refer to the settings by their command-line names, such as ``--max-gap`` instead of ``max_gap``.
    """

    def name(setting: str) -> str:
        return "--" + setting.replace("_", "-") if as_options else setting

    check_number(name("speed"), pace.speed, SLOWEST)
    check_number(name("loop"), loop, 0, whole=True)
    optional = [("rate", pace.rate, SLOWEST), ("max_gap", pace.max_gap, 0), ("seconds", seconds, 0)]
    for setting, value, minimum in optional:
        if value is not None:
            check_number(name(setting), value, minimum)
    chosen = [pace.speed != 1.0, bool(pace.rate), bool(pace.asap)]
    if sum(chosen) > 1:
        raise ValueError(f"choose one of {name('speed')}, {name('rate')} and {name('asap')}")
    if no_window and not pace.asap:
        raise ValueError(f"{name('no_window')} needs {name('asap')}")
    if pace.max_gap is not None and (pace.rate or pace.asap):
        others = f"{name('rate')} or {name('asap')}"
        raise ValueError(f"{name('max_gap')} cannot be used with {others}, which ignore the capture's timing")


MAX_REORDERING = 10**9
"""If time goes backwards by more than this many nanoseconds, the capture's clock was set back. Smaller steps just mean
that frames are out of order."""


class Timetable:
    """Calculates when to send each message, over several captures and passes."""

    def __init__(self, pace: Pace) -> None:
        self.pace = pace
        self._count = 0  # messages, or bits for a BitRate
        self._due = 0.0
        self._latest_time: int | None = None

    def new_capture(self) -> None:
        """Start on another capture, whose first message is due immediately."""
        self._latest_time = None

    def due(self, captured_at: int, size: int) -> float:
        """Schedule the next message, of ``size`` bytes, and return when to send it, in seconds into the replay.

        ``captured_at`` is in nanoseconds since 1970. A message that is out of order is due with the one before it.
        If the capture's clock was set back, pauses are calculated from the new time.
        """
        if self.pace.asap:
            return 0.0
        if self.pace.rate:
            due = self._count / self.pace.rate
            self._count += 8 * (_HEADER_BYTES + size) if isinstance(self.pace, BitRate) else 1
            return due
        if self._latest_time is None or captured_at < self._latest_time - MAX_REORDERING:
            self._latest_time = captured_at
        elif captured_at > self._latest_time:
            gap = (captured_at - self._latest_time) / 10**9 / self.pace.speed
            self._due += gap if self.pace.max_gap is None else min(gap, self.pace.max_gap)
            self._latest_time = captured_at
        return self._due
