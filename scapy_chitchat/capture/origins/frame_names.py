# SPDX-License-Identifier: GPL-2.0-or-later
"""Adds the name of their file to frame numbers, because the numbers start over in each capture."""

import json
import os
from collections.abc import Iterable, Iterator, Sequence

from scapy_chitchat.capture.messages import CapturedMessage
from scapy_chitchat.util.text import one_line


class FrameInFile(int):
    """A frame number that is printed as ``gossip.pcap#101``.

    It is still an integer, so the cluster engine can carry it into events and sentences without knowing about files.
    """

    path: str
    name: str

    def __str__(self) -> str:
        return f"{self.name}#{self:d}"


def file_of(frame: int | None) -> str | None:
    """Return the path of the file that a frame number belongs to, or None if it doesn't name one."""
    return frame.path if isinstance(frame, FrameInFile) else None


def with_file_key(json_object: bytes, frame: int | None) -> bytes:
    """Add the ``file`` key to the JSON of a message or an event."""
    return b'{"file":%s,%s' % (json.dumps(file_of(frame)).encode(), json_object[1:])


class FrameNames:
    """Names the files that are read together: by their base names, or by their paths if a base name is repeated."""

    def __init__(self, files: Sequence[str]) -> None:
        # A path doesn't have to be valid UTF-8, but JSON does.
        self._paths = [os.fsencode(file).decode(errors="backslashreplace") for file in files]
        base_names = [os.path.basename(path) for path in self._paths]
        are_distinct = len(set(base_names)) == len(base_names)
        self._names = [one_line(name) for name in (base_names if are_distinct else self._paths)]
        self.width = max(map(len, self._names), default=0)
        """How much wider a column of frame numbers has to be to fit the names."""

    def add_to(self, messages: Iterable[CapturedMessage]) -> Iterator[CapturedMessage]:
        """Yield the messages, with a FrameInFile as their frame number."""
        for message in messages:
            datagram = message.datagram
            frame = FrameInFile(datagram.frame)
            frame.path = self._paths[datagram.capture]
            frame.name = self._names[datagram.capture]
            message.datagram = datagram._replace(frame=frame)
            yield message
