# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides which unreadable files in a folder are errors, and briefly tells the user about the ones that are skipped.

A file is an error if it's named like a capture, or like the other files of a rotation. The exception is ``a.pcap.gz``
next to a readable ``a.pcap``, because a rotation may be compressing it right now.
"""

import os
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from scapy_chitchat.util.text import counted, one_line

_CAPTURE_NAME = re.compile(r"\.(pcapng|pcap|cap)([._-]?[0-9]+)*+(\.(gz|xz|zst|lz4|bz2))*($|\?)", re.IGNORECASE)
_COMPRESSION_SUFFIX = re.compile(r"(\.(gz|xz|zstd?|lz4|bz2|lzma|lzo|lz|br|z|zip|7z))+$", re.IGNORECASE)
"""This includes formats that we can't decompress, because ``tcpdump -z`` can run any program."""
_MAX_EXPLAINED = 3
"""How many files get a line of their own."""
_MAX_LISTED = 5
"""How many names the line for all the other files has."""


class SkippedFile(NamedTuple):
    """A file or subfolder that was found in a folder, but isn't read."""

    path: str
    reason: str


def is_named_like_a_capture(path: str) -> bool:
    """Return True for a path or URL that ends in ``.pcap``, ``.pcapng07``, ``.cap.gz`` or similar."""
    return _CAPTURE_NAME.search(path) is not None


def meant_as_captures(unreadable: Sequence[str], readable: Sequence[str]) -> Iterator[str]:
    """Yield the ``unreadable`` files of a folder that are named like a capture, or like a ``readable`` one."""
    readable_paths = set(map(without_compression, readable)) if unreadable else set()
    series = set(map(_without_digits_and_compression, readable)) if unreadable else set()
    for path in unreadable:
        uncompressed = without_compression(path)
        is_compressed = uncompressed != path
        if is_compressed and uncompressed in readable_paths:  # it's being compressed, and we read the original instead
            continue
        if is_named_like_a_capture(uncompressed) or _without_digits_and_compression(path) in series:
            yield path


def without_compression(path: str) -> str:
    """Return a path without suffixes such as ``.gz``."""
    return _COMPRESSION_SUFFIX.sub("", path)


def _without_digits_and_compression(path: str) -> str:
    return re.sub(r"\d+", "", without_compression(path))


def skipped_notes(skipped: Sequence[SkippedFile]) -> list[str]:
    """Return the lines that name the skipped files. Those that were probably meant as captures come first."""
    by_importance = sorted(skipped, key=_importance, reverse=True)
    has_room_for_all = len(skipped) <= _MAX_EXPLAINED
    explained = by_importance if has_room_for_all else list(filter(_importance, by_importance[:_MAX_EXPLAINED]))
    lines = list(map(_explanation, explained))

    others = by_importance[len(explained) :]
    if others:
        names = ", ".join(file.path for file in others[:_MAX_LISTED])
        if len(others) > _MAX_LISTED:
            names += f" and {len(others) - _MAX_LISTED:,} more"
        count = counted(len(others), "other file" if explained else "file")
        lines.append(f"skipped {count} that couldn't be read as a capture: {names}")
    return list(map(one_line, lines))


def trailing_bytes_note(name: str) -> str:
    """Return the line about a compressed capture that is followed by something else."""
    return f"{name}: ignored the trailing bytes after the compressed data, which may hide another capture"


def _explanation(file: SkippedFile) -> str:
    reason = file.reason
    if not is_named_like_a_capture(file.path):
        reason, _, _advice = reason.partition(";")  # nobody needs to be told how to turn notes.txt into a capture
    return f"skipped {file.path}: {reason}"


def _importance(file: SkippedFile) -> int:
    """Return 2 for what looks like a capture, 1 for a subfolder, which may hold some, and 0 for anything else."""
    if is_named_like_a_capture(file.path):
        return 2
    return 1 if file.path.endswith(("/", os.sep)) else 0
