# SPDX-License-Identifier: GPL-2.0-or-later
"""The text at the bottom of the screen: what is wrong with the capture itself, and the state of the playback."""

from rich.text import Text

from scapy_chitchat.util.text import counted, one_line, printable, without_middle
from scapy_chitchat.util.times import Clock
from scapy_chitchat.watch.backend.snapshot import Snapshot
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.widgets.lines import left_and_right

_MIN_SOURCE_LENGTH = 12
_HELP_HINT = "? for help "


def capture_notices(snapshot: Snapshot) -> list[str]:
    """Return a line for each error or loss in the capture, most important first."""
    dropped = f"the kernel dropped {counted(snapshot.dropped, 'frame')}" if snapshot.dropped else ""
    return [one_line(notice) for notice in (snapshot.failure, dropped, *snapshot.losses) if notice]


def playback_state(snapshot: Snapshot, speed: float | None, *, is_paused: bool) -> Text:
    """Return the start of the status line. ``speed`` is None for live traffic."""
    if snapshot.seeking:
        return Text(" seeking ", colors.badge(colors.TEXT))
    if snapshot.ended:
        return Text(" end of the capture ", colors.badge(colors.DIM))
    if is_paused:
        return Text(" paused ", colors.badge(colors.AMBER))
    return Text(" live " if speed is None else f" playing at {speed:g}x ", colors.badge(colors.BLUE))


def status_line(snapshot: Snapshot, playback: Text, clock: Clock, source: str, width: int) -> Text:
    """Return the line with the state of the playback, the time, the number of messages and their source."""
    time = clock.text(snapshot.now) if snapshot.first else "waiting for messages"
    text = Text.assemble(playback, (f" {time}  ", "bold"))
    count = f"{counted(snapshot.messages, 'message')} from "
    room = width - text.cell_len - len(_HELP_HINT) - 1
    if room - len(count) < _MIN_SOURCE_LENGTH:
        count = ""
    text.append(count + without_middle(printable(source), max(room - len(count), _MIN_SOURCE_LENGTH)), colors.DIM)
    return left_and_right(text, Text(_HELP_HINT, colors.ACCENT), width)
