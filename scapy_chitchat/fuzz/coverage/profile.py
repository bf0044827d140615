# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the counters of an instrumented program while the program runs.

A program built with ``-C instrument-coverage`` counts how often each region of its code ran. With ``%c`` in
LLVM_PROFILE_FILE, the counters are in a file that the program maps into its memory. This process maps the same file, so
nothing is lost if the program is killed. The file begins with 64-bit numbers that say where the counters are.
"""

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
        ids_size, self._function_count, padding, counter_count, self._counters_delta = header.unpack_from(self._data)
        # The file has the header, the binary IDs, one record per function, padding, and then the 64-bit counters.
        self._records_start = header.size + ids_size
        counters_start = self._records_start + self._function_count * self._record.size + padding
        self._counters = slice(counters_start, counters_start + counter_count * 8)

    def counters(self) -> memoryview:
        """Return a snapshot of all the program's counters."""
        return memoryview(self._data[self._counters]).cast("Q")

    def first_counters(self) -> dict[int, list[int]]:
        """Return the index of each function's first counter, by the hash of the function's name.

        The compiler may put several copies of a function into the program, so there is one index per copy.
        """
        indexes: dict[int, list[int]] = {}
        for number in range(self._function_count):
            record_offset = number * self._record.size
            name, pointer, counter_count = self._record.unpack_from(self._data, self._records_start + record_offset)
            if counter_count:
                # The pointer is relative to its own record, and the delta is the distance from the first record to the
                # first counter. Either may be negative, but is stored unsigned.
                counter_offset = (pointer + record_offset - self._counters_delta) % 2**64
                indexes.setdefault(name, []).append(counter_offset // 8)
        return indexes

    def close(self) -> None:
        """Close the file of the profile."""
        self._data.close()
