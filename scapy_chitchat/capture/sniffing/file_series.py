# SPDX-License-Identifier: GPL-2.0-or-later
"""The files of a live capture: what they are called, which are in use, and which may be replaced."""

import os
from collections.abc import Iterable
from functools import cache
from glob import escape, glob

from scapy_chitchat.capture.files.protected_outputs import check_replaceable
from scapy_chitchat.capture.sniffing.live_file import is_foreign
from scapy_chitchat.capture.sniffing.periods import Periods


class FileSeries:
    """One file, or the numbered files of tcpdump's ``-C`` and ``-W``. With ``periods``, each period has a series.

    The names are the same as tcpdump's, except that it adds no digit with ``-W 1``.

    ``size``: the bytes per file, or 0 for a single file. ``count``: how many files to keep, or 0 for no limit.
    ``force``: replace files that aren't part of a rotation.
    """

    def __init__(self, path: str, size: int, count: int, periods: Periods | None, *, force: bool) -> None:
        self._path = path
        self.size = size
        self.count = count
        self.periods = periods
        self.force = force
        self.is_ring = bool(size and count)
        self.is_rotation = bool(size or (periods and periods.has_time_in_name))

    @property
    def path(self) -> str:
        """The name of the current series, without a number."""
        return self.periods.path if self.periods else self._path

    def name(self, number: int, path: str = "") -> str:
        """Return the name of a file. ``path``: that of another period than the current one."""
        if self.is_ring:
            width = len(str(self.count - 1))
            return f"{path or self.path}{number % self.count:0{width}}"
        return f"{path or self.path}{number or ''}"

    def first_names(self, paths: Iterable[str]) -> list[str]:
        """Return the name of the first file in each of these periods."""
        return [self.name(0, path) for path in paths]

    def existing_numbers(self, path: str = "") -> list[int]:
        """Return the numbers of the files that exist, in order. ``path``: as in ``name``."""
        path = path or self.path
        numbers = set(range(self.count)) if self.is_ring else {0}
        if self.size and not self.is_ring:
            suffixes = (name.removeprefix(path) for name in glob(f"{escape(path)}*"))
            numbers.update(int(suffix) for suffix in suffixes if suffix.isdecimal())
        return [number for number in sorted(numbers) if os.path.isfile(self.name(number, path))]

    def next_number(self, number: int) -> int:
        """Return the number of the file that follows this one. Without a ring, we skip any that are in use."""
        number += 1
        while not self.is_ring and self.is_in_use(self.name(number)):
            number += 1
        return number

    def is_in_use(self, name: str) -> bool:
        """Return True if a file exists, unless it's from the last time that its period came up or may be replaced."""
        if not os.path.isfile(name) or (self.force and is_foreign(name)):
            return False
        return self.periods is None or self.periods.was_begun_by_earlier_run(name)

    def check_replaceable(self, name: str) -> None:
        """Raise OutputRefused if another run is writing to a file, or if it isn't ours to replace."""
        check_replaceable(name, force=self.force or (self.is_rotation and not is_foreign(name)))


def possibly_existing(paths: list[str]) -> list[str]:
    """Return the paths that may exist. On a network share, listing a folder is much faster than trying each name."""

    @cache
    def names_in(folder: str) -> set[str] | None:
        try:
            return set(os.listdir(folder or os.curdir))
        except OSError:  # we may still be allowed to use its files
            return None

    def may_exist(folder: str, name: str) -> bool:
        names = names_in(folder)
        return names is None or name in names

    return [path for path in paths if may_exist(*os.path.split(path))]
