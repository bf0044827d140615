# SPDX-License-Identifier: GPL-2.0-or-later
"""What the names of capture files say about rotation, as done by ``tcpdump -G`` and ``-C``.

A *series* is a set of files whose names differ only in a counter or a time, such as gossip.pcap1 and gossip.pcap2.
The name alone isn't proof of rotation, because host1.pcap and host2.pcap look the same. But those overlap in time,
whereas each rotated file starts where the previous one ends.
"""

import os
import re

_COMPRESSED = re.compile(r"\.(gz|xz|zst|lz4|bz2)$")
"""With ``tcpdump -z``, all but the newest file are compressed."""
_TIME_OF_DAY = r"(?<![0-9])(?<![0-9][-_:.])[0-2][0-9](?:[-_:.][0-5][0-9]){2}(?![-_:.]?[0-9])"
_COUNTER = re.compile(rf"(?:[0-9]{{4}}|{_TIME_OF_DAY}).*|[0-9]+(?!.*[0-9])")
"""The part of a name that changes between files: everything from a long number or a time on, or the last number."""
_RING_FILE = re.compile(r"(.*\.(?:pcapng|pcap|cap))([0-9]*)")
_TIMESTAMP = re.compile(rf"[0-9]{{4,}}|{_TIME_OF_DAY}")
_NUMBER = re.compile("[0-9]+")


def series_of(file: str) -> tuple[str, str]:
    """Return what the paths of all files of one rotation have in common."""
    folder, name = os.path.split(file)
    name = _COMPRESSED.sub("", name)
    return folder, _COUNTER.sub(lambda counter: _NUMBER.sub("", counter[0]), name)


def ring_of(file: str) -> str:
    """Return a path without the number that ``-C`` adds after the extension: eth0.pcap for eth0.pcap and eth0.pcap7.

    Unlike a series, a ring does prove rotation, because nobody numbers their hosts that way.
    """
    path = _COMPRESSED.sub("", file)
    numbered = _RING_FILE.fullmatch(path)
    return numbered[1] if numbered else path


def is_named_as_next(earlier: str, later: str) -> bool:
    """Return True if only a program that rotates files would have given two files these names, in this order."""
    earlier, later = _COMPRESSED.sub("", earlier), _COMPRESSED.sub("", later)
    earlier_in_ring, later_in_ring = _RING_FILE.fullmatch(earlier), _RING_FILE.fullmatch(later)
    if earlier_in_ring and later_in_ring and earlier_in_ring[1] == later_in_ring[1]:
        return int(later_in_ring[2] or 0) in (int(earlier_in_ring[2] or 0) + 1, 0)  # with -W, it wraps around
    return earlier < later and _TIMESTAMP.sub("", earlier) == _TIMESTAMP.sub("", later)


def likeness(file: str, other: str) -> tuple[bool, ...]:
    """Return a value that is higher the more two names suggest one rotation, or () if they can't belong to one."""
    is_same_ring = ring_of(file) == ring_of(other)
    if not is_same_ring and series_of(file) != series_of(other):
        return ()
    # A series doesn't separate 20261230-1200-host1.pcap from 20261230-1200-host2.pcap, so later numbers count most.
    numbers, other_numbers = (_NUMBER.findall(_COMPRESSED.sub("", name))[::-1] for name in (file, other))
    return is_same_ring, *(number == other_number for number, other_number in zip(numbers, other_numbers, strict=False))
