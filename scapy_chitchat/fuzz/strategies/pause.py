# SPDX-License-Identifier: GPL-2.0-or-later
"""Pauses in a case: a Pause is an item among the messages, and becomes the time between two packets in a capture."""

import re
from collections.abc import Iterable, Iterator

from scapy_chitchat.fuzz.strategies.registry import CaseMessages

PACKET_GAP_NS = 1000
"""Nanoseconds between two packets in a capture when there is no pause between them."""

MAX_STORED_WAIT = 24 * 3600
"""The longest wait that a finding or a corpus may ask for, in seconds. Anything longer would look like a hang."""


class Pause(bytes):
    """A pause between the messages of a case. It is a ``bytes`` subclass, but you should wait instead of sending it."""

    def __new__(cls, milliseconds: int) -> Pause:
        """Return a pause of at least 1 ms."""
        return super().__new__(cls, b"pause of %d ms" % milliseconds)

    def __getnewargs__(self) -> tuple[int]:  # type: ignore[override]  # bytes has its own
        """Return the arguments that pickle needs to copy the pause."""
        return (int(self.split()[2]),)

    @property
    def seconds(self) -> float:
        """The length of the pause in seconds."""
        return int(self.split()[2]) / 1000


def restore_pause(data: bytes) -> bytes:
    """Return the Pause that ``bytes(pause)`` has turned into plain bytes. Any other data is returned unchanged."""
    match = re.fullmatch(rb"pause of (\d+) ms", data)
    return Pause(int(match[1])) if match else data


def pause_seconds(messages: Iterable[bytes]) -> float:
    """Return the length of all pauses in a case together, in seconds."""
    return sum(item.seconds for item in messages if isinstance(item, Pause))


def count_messages(messages: Iterable[bytes]) -> int:
    """Return the number of messages in a case, not counting its pauses."""
    return sum(not isinstance(item, Pause) for item in messages)


def steps_of(messages: Iterable[bytes]) -> Iterator[tuple[CaseMessages, float]]:
    """Split a case at its pauses. Yield each run of messages, and the seconds to wait after it."""
    step: list[bytes] = []
    seconds = 0.0
    for message in messages:
        if isinstance(message, Pause):
            seconds += message.seconds
            continue
        if seconds:
            yield tuple(step), seconds
            step, seconds = [], 0.0
        step.append(message)
    yield tuple(step), seconds


def with_times(messages: Iterable[bytes], start: int) -> Iterator[tuple[int, bytes]]:
    """Yield each message with its time in nanoseconds. The first has the time ``start``. Pauses delay the next ones."""
    for message in messages:
        if isinstance(message, Pause):
            start += round(message.seconds * 10**9)
        else:
            yield start, message
            start += PACKET_GAP_NS


def with_pauses(packets: Iterable[tuple[int, bytes]]) -> CaseMessages:
    """Return packets of a capture as a case with pauses. ``packets``: the time in nanoseconds and the data of each."""
    case: list[bytes] = []
    last = None
    for moment, message in packets:
        wait = 0 if last is None else round((moment - last) / 10**6)
        if wait > 0:
            case.append(Pause(wait))
        case.append(message)
        last = moment
    return tuple(case)
