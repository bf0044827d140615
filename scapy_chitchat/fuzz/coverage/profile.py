# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the counters of an instrumented program while the program runs.

A program built with ``-C instrument-coverage`` counts how often each region of its code ran. With ``%c`` in
LLVM_PROFILE_FILE, the counters are in a file that the program maps into its memory. This process maps the same file, so
nothing is lost if the program is killed. The file begins with 64-bit numbers that say where the counters are.
"""

from __future__ import annotations

import mmap
import struct
from pathlib import Path
from typing import NamedTuple

MAGIC = 0xFF6C70726F667281
"""The first number of a raw profile, for a 64-bit program on a little-endian machine."""


class _ProfileLayout(NamedTuple):
    """The parts of a raw profile that are read here, as LLVM's InstrProfData.inc declares them."""

    header: struct.Struct
    """BinaryIdsSize, NumData, PaddingBytesBeforeCounters, NumCounters and CountersDelta."""
    record: struct.Struct
    """One per function: NameRef (a hash of its name), CounterPtr and NumCounters."""


_LAYOUTS = {
    10: _ProfileLayout(struct.Struct("<16x4Q32xQ40x"), struct.Struct("<Q8xQ24xI12x")),  # LLVM 19 to 22
    11: _ProfileLayout(struct.Struct("<16x4Q56xQ40x"), struct.Struct("<Q8xQ32xI12x")),  # LLVM 23
}

RUST_RELEASES = "1.82 to 1.100"
"""The releases of Rust that are known to write one of these versions."""

_START = struct.Struct("<QI")
"""The magic number and the version. The version has 64 bits, but the upper half holds flags."""


class ProfileError(Exception):
    """The coverage of the target cannot be read. The message is one line and says what to do."""


class Profile:
    """The counters of an instrumented program, which can be read while the program runs."""

    def __init__(self, path: Path) -> None:
        """Map the profile into memory. Raises OSError, or ProfileError if it isn't a profile of a known version."""
        with path.open("rb") as file:
            self._data = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
        if len(self._data) < _START.size:
            raise ProfileError(f"{path} is not a coverage profile")
        magic, version = _START.unpack_from(self._data)
        if magic != MAGIC:
            raise ProfileError(f"{path} is not a coverage profile from a 64-bit program")
        if version not in _LAYOUTS:
            raise ProfileError(
                f"the node writes version {version} coverage profiles, which are not supported: "
                f"build it with Rust {RUST_RELEASES}"
            )
        header, self._record = _LAYOUTS[version]
        if len(self._data) < header.size:
            raise ProfileError(f"{path} is not a coverage profile")
        id_bytes, self._functions, padding, counters, self._delta = header.unpack_from(self._data)
        self._records = header.size + id_bytes
        start = self._records + self._functions * self._record.size + padding
        self._counters = slice(start, start + counters * 8)

    def counters(self) -> memoryview:
        """Return a snapshot of all the program's counters."""
        return memoryview(self._data[self._counters]).cast("Q")

    def first_counters(self) -> dict[int, list[int]]:
        """Return the index of each function's first counter. The keys are checksums of the functions' names.

        The compiler may put several copies of a function into the program. The list has an index for each copy.
        """
        indexes: dict[int, list[int]] = {}
        for index in range(self._functions):
            offset = index * self._record.size
            name, relative, count = self._record.unpack_from(self._data, self._records + offset)
            if count:
                # the number is relative to the place of the record
                indexes.setdefault(name, []).append((relative + offset - self._delta) % 2**64 // 8)
        return indexes

    def close(self) -> None:
        """Close the file of the profile."""
        self._data.close()
