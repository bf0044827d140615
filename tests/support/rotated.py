# SPDX-License-Identifier: GPL-2.0-or-later
"""Captures as a ring of files, cut where it hurts: within fragmented datagrams."""

from __future__ import annotations

from pathlib import Path

from scapy_chitchat.capture import CaptureFile, read_messages
from scapy_chitchat.capture.writing import CaptureWriter


def split_capture(capture: Path, folder: Path, count: int = 3) -> list[Path]:
    """The frames of a capture in so many files; each but the last ends within a datagram, if there are fragments."""
    with CaptureFile(capture) as opened:
        frames = list(opened)
    complete = {each.frame for each in read_messages(capture)}
    cuts = [0]
    for part in range(1, count):
        after = max(cuts[-1] + 1, len(frames) * part // count)
        cuts.append(next((each for each in range(after, len(frames)) if each not in complete), after))
    folder.mkdir(exist_ok=True)
    name = capture.name.partition(".")[0]
    parts = [folder / f"{name}-{number:02}.pcapng" for number in range(count)]
    for path, start, end in zip(parts, cuts, [*cuts[1:], len(frames)], strict=True):
        with CaptureWriter(path) as writer:
            for frame in frames[start:end]:
                writer.frame(frame)
    return parts
