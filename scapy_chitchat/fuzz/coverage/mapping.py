# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads LLVM's coverage mapping from an executable, to find out which source code each counter stands for.

The mapping is in two ELF sections. ``__llvm_covmap`` has lists of source files. ``__llvm_covfun`` has one record per
function, which divides its code into *regions*. To save counters, not every region has its own: an ``else`` branch may
be counted as the function's counter minus that of the ``if`` branch. Such a formula is an *expression*.

A record is a series of LEB128 numbers. This one describes a function on lines 10 to 13, counted by its counter 0::

    1  0             one file: number 0 in the file list
    0                no expressions (each would be a pair of references)
    1                that file has one region:
    1  10  1  3  2   reference, lines since the previous region, column, additional lines, end column

See "LLVM Code Coverage Mapping Format" in LLVM's documentation for the details.
"""

from __future__ import annotations

import hashlib
import re
import struct
import zlib
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

OF_CHITCHAT = re.compile(r"(?:^|/)(chitchat(?:-\d[^/]*)?/src/.+)$")
"""Source files of the chitchat crate. The group is the part of the path that is the same on every machine."""

_SECTION = struct.Struct("<IIQQQQIIQQ")
_FILES = struct.Struct("<IIII")
_FUNCTION = struct.Struct("<QIQQ")

_COUNTED, _SUBTRACTED, _ADDED = 1, 2, 3
"""Meaning of the lowest two bits of a reference. 0 is a region without a counter."""

_CODE, _GAP = 0, 1 << 31
"""A region of code, and the bit in a region's last column that marks a gap between others."""


class Sum(NamedTuple):
    """How often a region ran: the total of the counters at the indexes ``plus``, less those at ``minus``."""

    plus: tuple[int, ...]
    minus: tuple[int, ...]

    def shifted(self, first: int) -> Sum:
        """Convert from a function's counter indexes to the program's. ``first``: the function's first counter."""
        return Sum(tuple(first + index for index in self.plus), tuple(first + index for index in self.minus))


class Place(NamedTuple):
    """A region of source code. ``start`` and ``end`` are (line, column), both counted from 1."""

    file: str
    start: tuple[int, int]
    end: tuple[int, int]
    is_gap: bool

    @property
    def package(self) -> str:
        """The crate that the file belongs to, as ``chitchat-0.13.0``."""
        return self.file.partition("/")[0]


class Function:
    """A function of an instrumented program. Its source code is divided into regions, whose runs are counted."""

    def __init__(self, name: int, record: bytes, files: tuple[str, ...]) -> None:
        """``name``: a checksum of the function's name. ``record``: the lines and counters of its regions, as LEB128.

        ``files``: the paths of source files. The record refers to them by index.
        """
        self.name = name
        self._numbers = _Numbers(record)
        self._files = [files[self._numbers.next()] for _ in range(self._numbers.next())]

    @property
    def package(self) -> str:
        """The version of chitchat that the function belongs to, as ``chitchat-0.13.0``; empty for other crates."""
        matches = filter(None, map(OF_CHITCHAT.search, self._files))
        return next((match[1].partition("/")[0] for match in matches), "")

    def regions(self) -> Iterator[tuple[Place, Sum]]:
        """Yield the function's regions in chitchat's source code. Call this only once: it uses up the record."""
        numbers = self._numbers
        expressions = [(numbers.next(), numbers.next()) for _ in range(numbers.next())]
        for file in self._files:
            line = 0
            match = OF_CHITCHAT.search(file)
            for _ in range(numbers.next()):
                reference = numbers.next()
                line += numbers.next()
                column, lines, last = numbers.next(), numbers.next(), numbers.next()
                is_code = bool(reference & 3) or reference >> 2 == _CODE
                if is_code and match:
                    place = Place(match[1], (line, column), (line + lines, last & ~_GAP), bool(last & _GAP))
                    yield place, _sum(reference, expressions)


def functions(program: bytes) -> Iterator[Function]:
    """Yield the functions of an instrumented program, and none for others. ``program``: the content of the file."""
    sections = dict(_sections(program))
    files = dict(_file_lists(sections.get("__llvm_covmap", b"")))
    records, place = sections.get("__llvm_covfun", b""), 0
    while place + _FUNCTION.size <= len(records):
        name, size, _, file_list = _FUNCTION.unpack_from(records, place)
        start = place + _FUNCTION.size
        yield Function(name, records[start : start + size], files[file_list])
        place = (start + size + 7) // 8 * 8


def _sections(program: bytes) -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each section of a 64-bit ELF file, and nothing for other files."""
    if program[:6] != b"\x7fELF\x02\x01":
        return
    (headers,) = struct.unpack_from("<Q", program, 0x28)
    size, count, names = struct.unpack_from("<HHH", program, 0x3A)
    sections = [_SECTION.unpack_from(program, headers + index * size) for index in range(count)]
    _, _, _, _, names_offset, *_ = sections[names]
    for name, _, _, _, offset, length, *_ in sections:
        start = names_offset + name
        yield program[start : program.index(b"\0", start)].decode(), program[offset : offset + length]


class _Numbers:
    """A reader for bytes that contain LEB128 numbers one after the other."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.place = 0

    def next(self) -> int:
        value = shift = 0
        while True:
            byte = self.data[self.place]
            self.place += 1
            value |= (byte & 127) << shift
            if byte < 128:
                return value
            shift += 7

    def text(self) -> str:
        size = self.next()
        self.place += size
        return self.data[self.place - size : self.place].decode(errors="replace")


def _file_lists(data: bytes) -> Iterator[tuple[int, tuple[str, ...]]]:
    """Yield the checksum and the paths of each list of source files. Functions refer to their list by the checksum.

    ``data``: the section ``__llvm_covmap`` of a program.
    """
    place = 0
    while place + _FILES.size <= len(data):
        _, size, _, _ = _FILES.unpack_from(data, place)
        start = place + _FILES.size
        packed = data[start : start + size]
        yield int.from_bytes(hashlib.md5(packed, usedforsecurity=False).digest()[:8], "little"), _files(packed)
        place = (start + size + 7) // 8 * 8


def _files(packed: bytes) -> tuple[str, ...]:
    numbers = _Numbers(packed)
    count, _, compressed = numbers.next(), numbers.next(), numbers.next()
    names = _Numbers(zlib.decompress(packed[numbers.place :]) if compressed else packed[numbers.place :])
    return tuple(names.text() for _ in range(count))


def _sum(reference: int, expressions: list[tuple[int, int]]) -> Sum:
    """Return which counters to add and subtract for a region. ``reference``: a number from the function's record.

    It stands for no counter, for one, or for the sum or the difference of two references, a pair in ``expressions``.
    """
    kind, index = reference & 3, reference >> 2
    if kind == 0:
        return Sum((), ())
    if kind == _COUNTED:
        return Sum((index,), ())
    left, right = (_sum(operand, expressions) for operand in expressions[index])
    if kind == _SUBTRACTED:
        right = Sum(right.minus, right.plus)
    plus, minus = Counter(left.plus + right.plus), Counter(left.minus + right.minus)
    return Sum(tuple((plus - minus).elements()), tuple((minus - plus).elements()))
