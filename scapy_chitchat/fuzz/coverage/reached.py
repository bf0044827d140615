# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps track of which parts of chitchat's source code a node has reached, across restarts."""

import tempfile
from collections import defaultdict
from collections.abc import Collection
from pathlib import Path
from typing import NamedTuple

from scapy_chitchat.fuzz.coverage.mapping import Place, Sum, functions
from scapy_chitchat.fuzz.coverage.profile import Profile, ProfileError


class Lines(NamedTuple):
    """The numbers of a source file's lines that contain code, and of those that ran."""

    code: frozenset[int]
    reached: frozenset[int]


def _lines(places: list[Place], reached: Collection[Place]) -> Lines:
    """Return which lines of a file have code, and which of them ran, as llvm-cov counts them.

    ``places``: all regions of the file. ``reached``: the regions that ran. A line has run if a region that starts on it
    has run. If none starts there, the innermost region around it counts.
    """
    starting: dict[int, list[Place]] = defaultdict(list)
    around: dict[int, Place] = {}
    # inner places come later, so that they replace the outer ones
    for place in sorted(places, key=lambda place: (*place.start, -place.end[0], -place.end[1])):
        first, last = place.start[0], place.end[0]
        if not place.is_gap:
            starting[first].append(place)
        for line in range(first + 1, last + 1):
            around[line] = place
    code = starting.keys() | around.keys()
    ran = {line for line in code if around.get(line) in reached or any(place in reached for place in starting[line])}
    return Lines(frozenset(code), frozenset(ran))


HOW_TO_BUILD = "build it with -C instrument-coverage -C llvm-args=-runtime-counter-relocation"
"""How to build a node that reports its coverage."""


class CodeCoverage:
    """Reads a node's coverage while it runs. The node must be started with the variables in ``environment``.

    The counters are in a temporary folder, which ``close`` removes. If a program contains several versions of chitchat,
    only those that run are counted.
    """

    def __init__(self) -> None:
        self._folder = tempfile.TemporaryDirectory(prefix="chitchat-coverage-")
        self.environment = {"LLVM_PROFILE_FILE": f"{self._folder.name}/%p%c.profraw"}
        self.reached: set[Place] = set()
        self._counters_of: dict[Place, list[Sum]] = {}
        """How to count each place. There is one sum for each copy of its code in the program."""
        self._unreached: dict[Place, list[Sum]] = {}
        """The places that no generation of the target has reached yet."""
        self._profile: Profile | None = None

    def close(self) -> None:
        """Read the counters once more, and remove the folder with them. ``reached`` can still be used."""
        self._close_profile()
        self._folder.cleanup()

    def begin(self) -> None:
        """Open the profile of a target that was just started. Raises ProfileError if there is none that can be read."""
        self._close_profile()
        # A program that was built without counter relocation leaves an empty file.
        profiles = [path for path in Path(self._folder.name).iterdir() if path.stat().st_size]
        if not profiles:
            raise ProfileError(f"the node does not write coverage data: {HOW_TO_BUILD}")
        newest = max(profiles, key=lambda path: path.stat().st_mtime_ns)
        self._profile = Profile(newest)
        if not self._counters_of:
            # the file is named after the node's process ID
            self._read_regions(self._profile, Path(f"/proc/{newest.stem}/exe"))
        for path in profiles:  # both processes have the file mapped, so they no longer need its name
            path.unlink()

    def _read_regions(self, profile: Profile, program: Path) -> None:
        """Read the places in ``program`` and their counters, for the versions of chitchat that it actually runs."""
        first_counters = profile.first_counters()
        counters = profile.counters()
        chitchat_functions = [function for function in functions(program.read_bytes()) if function.package]

        running = set()
        for function in chitchat_functions:
            if any(counters[first] for first in first_counters.get(function.name, ())):
                running.add(function.package)

        found: dict[Place, list[Sum]] = {}
        for function in chitchat_functions:
            if function.package not in running:
                continue
            copies = first_counters.get(function.name, ())
            for place, formula in function.regions():
                sums = found.setdefault(place, [])
                if formula.plus:  # otherwise the place still counts as code, but can never be reached
                    sums += [formula.shifted(first) for first in copies]
        self._counters_of = {place: sums for place, sums in found.items() if place.package in running}
        if not self._counters_of:
            raise ProfileError(f"the node has no coverage data for chitchat: {HOW_TO_BUILD}")
        self._unreached = {place: sums for place, sums in self._counters_of.items() if sums}

    def _close_profile(self) -> None:
        if self._profile:
            self.take_new()
            self._profile.close()
            self._profile = None

    def new(self) -> set[Place]:
        """Return the places that the running node has reached, and that aren't in ``reached`` yet."""
        if not self._profile:
            return set()
        places = _ran(self._unreached, self._profile.counters())
        if not places:
            return places
        # While code is running, its sum can be wrong for a moment, so only trust what a second reading confirms.
        candidates = {place: self._unreached[place] for place in places}
        return places & _ran(candidates, self._profile.counters())

    def take_new(self) -> set[Place]:
        """Return the same places as ``new``, and add them to ``reached`` so that they aren't returned again."""
        places = self.new()
        self.reached |= places
        for place in places:
            del self._unreached[place]
        return places

    def reached_now(self) -> set[Place]:
        """Return all places in the code that the target has reached since it was started."""
        return _ran(self._counters_of, self._profile.counters()) if self._profile else set()

    def lines(self) -> dict[str, Lines]:
        """Return which lines of each source file of chitchat have code, and which of them ran."""
        places_of: dict[str, list[Place]] = defaultdict(list)
        for place in self._counters_of:
            places_of[place.file].append(place)
        return {file: _lines(places, self.reached) for file, places in sorted(places_of.items())}


def _ran(regions: dict[Place, list[Sum]], counters: memoryview) -> set[Place]:
    """Return the places for which any copy of the code has run, according to ``counters``."""
    value = counters.__getitem__
    places = set()
    for place, sums in regions.items():
        for plus, minus in sums:
            # This runs after every batch. Most counters are 0, and any() rules those out faster than the sums do.
            if any(map(value, plus)) and sum(map(value, plus)) > sum(map(value, minus)):
                places.add(place)
    return places
