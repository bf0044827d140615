# SPDX-License-Identifier: GPL-2.0-or-later
"""Splits a capture into rotated files, at the most awkward places: between the fragments of a datagram."""

from pathlib import Path

from scapy_chitchat.capture import CaptureFile, read_messages
from scapy_chitchat.capture.writing import CaptureWriter


def split_capture(capture: Path, folder: Path, count: int = 3) -> list[Path]:
    """Write a capture as ``count`` files of about the same size, and return their paths in order.

    If the capture has IP fragments, each file but the last ends in the middle of a datagram.
    """
    with CaptureFile(capture) as file:
        frames = list(file)
    completes_a_message = {message.frame for message in read_messages(capture)}
    starts = [0]
    for part in range(1, count):
        even_split = max(starts[-1] + 1, len(frames) * part // count)
        # Frame numbers start at 1, so the frame after number N has the index N.
        after_a_fragment = (number for number in range(even_split, len(frames)) if number not in completes_a_message)
        starts.append(next(after_a_fragment, even_split))

    folder.mkdir(exist_ok=True)
    name = capture.name.partition(".")[0]
    paths = [folder / f"{name}-{part:02}.pcapng" for part in range(count)]
    for path, start, end in zip(paths, starts, [*starts[1:], len(frames)], strict=True):
        with CaptureWriter(path) as writer:
            for frame in frames[start:end]:
                writer.frame(frame)
    return paths
