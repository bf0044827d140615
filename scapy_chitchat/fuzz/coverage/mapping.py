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

import hashlib
import re
import struct
import zlib
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

OF_CHITCHAT = re.compile(r"(?:^|/)(chitchat(?:-\d[^/]*)?/src/.+)$")
"""Source files of the chitchat crate. The group is the part of the path that is the same on every machine."""

_ELF_MAGIC = b"\x7fELF\x02\x01"
"""The start of a 64-bit, little-endian ELF file."""

_SECTION_HEADER = struct.Struct("<I20xQQ24x")
"""From an ELF section header: the offset of its name, and the offset and size of its contents."""

_FILE_LIST_HEADER = struct.Struct("<4xI8x")
"""The size of the file list that follows."""

_FUNCTION_HEADER = struct.Struct("<QI8xQ")
"""A hash of the function's name, the size of the record that follows, and a hash of its file list."""

# A reference says how a region is counted. Its lowest two bits are one of these tags, and the rest is an index.
_NO_COUNTER, _COUNTER, _SUBTRACT, _ADD = range(4)

_CODE_REGION = 0
"""With _NO_COUNTER, the index is the kind of region instead. The other kinds, such as skipped lines, aren't code."""

_GAP_BIT = 1 << 31
"""Set in the end column of a region that only covers the whitespace between two others."""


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
    """One function's record in the coverage mapping."""

    def __init__(self, name: int, record: bytes, files: tuple[str, ...]) -> None:
        """``name``: a hash of the function's name. ``files``: the file list that the record refers to."""
        self.name = name
        self._reader = _Leb128Reader(record)
        file_count = self._reader.number()
        self._files = [files[self._reader.number()] for _ in range(file_count)]

    @property
    def package(self) -> str:
        """The chitchat crate that the function belongs to, such as ``chitchat-0.13.0``. Empty for other crates."""
        for file in self._files:
            if match := OF_CHITCHAT.search(file):
                return match[1].partition("/")[0]
        return ""

    def regions(self) -> Iterator[tuple[Place, Sum]]:
        """Yield the function's regions in chitchat's source code. This consumes the record, so only call it once."""
        read = self._reader.number
        expression_count = read()
        expressions = [(read(), read()) for _ in range(expression_count)]
        for file in self._files:
            in_chitchat = OF_CHITCHAT.search(file)
            line = 0
            region_count = read()
            for _ in range(region_count):
                reference = read()
                line += read()
                column = read()
                end_line = line + read()
                end_column = read()
                if in_chitchat and _is_code(reference):
                    is_gap = bool(end_column & _GAP_BIT)
                    place = Place(in_chitchat[1], (line, column), (end_line, end_column & ~_GAP_BIT), is_gap)
                    yield place, _resolve(reference, expressions)


def functions(program: bytes) -> Iterator[Function]:
    """Yield the functions in the contents of an executable. There are none if it isn't instrumented."""
    sections = dict(_elf_sections(program))
    file_lists = dict(_file_lists(sections.get("__llvm_covmap", b"")))
    records = sections.get("__llvm_covfun", b"")
    offset = 0
    while offset + _FUNCTION_HEADER.size <= len(records):
        name, size, file_list_hash = _FUNCTION_HEADER.unpack_from(records, offset)
        start = offset + _FUNCTION_HEADER.size
        yield Function(name, records[start : start + size], file_lists[file_list_hash])
        offset = _aligned(start + size)


def _aligned(offset: int) -> int:
    """Round up to a multiple of 8 bytes, where the next header starts."""
    return (offset + 7) // 8 * 8


def _elf_sections(program: bytes) -> Iterator[tuple[str, bytes]]:
    """Yield the name and contents of each section of a 64-bit ELF file. Other files have none."""
    if not program.startswith(_ELF_MAGIC):
        return
    (table_offset,) = struct.unpack_from("<Q", program, 0x28)  # e_shoff
    header_size, count, names_index = struct.unpack_from("<HHH", program, 0x3A)  # e_shentsize, e_shnum, e_shstrndx
    headers = [_SECTION_HEADER.unpack_from(program, table_offset + index * header_size) for index in range(count)]
    _, names_offset, _ = headers[names_index]
    for name_offset, offset, size in headers:
        name_start = names_offset + name_offset
        name_end = program.index(b"\0", name_start)
        yield program[name_start:name_end].decode(), program[offset : offset + size]


class _Leb128Reader:
    """Reads LEB128 numbers: seven bits per byte, lowest first, with the top bit set in all but the last byte."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.offset = 0

    def number(self) -> int:
        value = shift = 0
        while True:
            byte = self._data[self.offset]
            self.offset += 1
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                return value
            shift += 7

    def string(self) -> str:
        size = self.number()
        start = self.offset
        self.offset += size
        return self._data[start : self.offset].decode(errors="replace")


def _file_lists(covmap: bytes) -> Iterator[tuple[int, tuple[str, ...]]]:
    """Yield each list of source files, along with the hash by which functions refer to it."""
    offset = 0
    while offset + _FILE_LIST_HEADER.size <= len(covmap):
        (size,) = _FILE_LIST_HEADER.unpack_from(covmap, offset)
        start = offset + _FILE_LIST_HEADER.size
        encoded = covmap[start : start + size]
        md5 = hashlib.md5(encoded, usedforsecurity=False).digest()
        yield int.from_bytes(md5[:8], "little"), _decode_file_list(encoded)
        offset = _aligned(start + size)


def _decode_file_list(encoded: bytes) -> tuple[str, ...]:
    header = _Leb128Reader(encoded)
    count = header.number()
    header.number()  # the uncompressed size
    compressed_size = header.number()
    data = encoded[header.offset :]
    if compressed_size:
        data = zlib.decompress(data)
    paths = _Leb128Reader(data)
    return tuple(paths.string() for _ in range(count))


def _is_code(reference: int) -> bool:
    index, tag = divmod(reference, 4)
    return tag != _NO_COUNTER or index == _CODE_REGION


def _resolve(reference: int, expressions: list[tuple[int, int]]) -> Sum:
    """Flatten a reference, and any expressions that it refers to, into the counters to add and subtract."""
    index, tag = divmod(reference, 4)
    if tag == _NO_COUNTER:
        return Sum((), ())
    if tag == _COUNTER:
        return Sum((index,), ())
    left, right = (_resolve(operand, expressions) for operand in expressions[index])
    if tag == _SUBTRACT:
        right = Sum(plus=right.minus, minus=right.plus)
    plus = Counter(left.plus + right.plus)
    minus = Counter(left.minus + right.minus)
    # A counter that is both added and subtracted cancels out.
    return Sum(tuple((plus - minus).elements()), tuple((minus - plus).elements()))
