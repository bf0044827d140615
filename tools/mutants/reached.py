# SPDX-License-Identifier: GPL-2.0-or-later
"""Which tests call which functions of the package, so that a fault is tried on the tests that can notice it."""

from __future__ import annotations

import json
import os
import sys
import threading
from collections.abc import Generator
from pathlib import Path
from types import FrameType
from typing import Any, NamedTuple

import pytest


class Test(NamedTuple):
    """A test as it went without a fault."""

    __test__ = False

    name: str
    seconds: float
    reached: frozenset[str]
    """The functions of the package that it calls in this process, as ``module:line`` of their first line."""


def read_tests(file: Path) -> list[Test]:
    """Return what a `Recorder` has written, the quickest test first."""
    tests = [Test(name, seconds, frozenset(reached)) for name, seconds, reached in json.loads(file.read_text())]
    return sorted(tests, key=lambda test: test.seconds)


class Recorder:
    """A plugin for pytest that writes all tests of a run to a file."""

    def __init__(self, package: Path, file: Path) -> None:
        self._package = f"{package}/"
        self._file = file
        self._called: set[tuple[str, int]] = set()
        self._by_fixtures: dict[str, set[tuple[str, int]]] = {}
        self._tests: list[tuple[str, float, list[str]]] = []

    def pytest_sessionstart(self) -> None:
        """Have each call of a function reported from here on."""
        threading.settrace(self._trace)
        sys.settrace(self._trace)

    def _trace(self, frame: FrameType, _event: str, _value: object) -> None:
        code = frame.f_code
        self._called.add((code.co_filename, code.co_firstlineno))

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef[Any]) -> Generator[None, object, object]:
        """Count what a fixture calls for each test that uses it, not only for the first."""
        before, self._called = self._called, set()
        try:
            return (yield)
        finally:
            self._by_fixtures.setdefault(fixturedef.argname, set()).update(self._called)
            self._called = before

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Function) -> Generator[None, object, object]:
        """Note what a test has called, and how long it took."""
        self._called = set()
        started = _seconds_of_work()
        result = yield
        seconds = _seconds_of_work() - started
        called = self._called.union(*(self._by_fixtures.get(name, ()) for name in item.fixturenames))
        places = (
            f"{file.removeprefix(self._package)}:{line}" for file, line in called if file.startswith(self._package)
        )
        self._tests.append((item.nodeid, seconds, sorted(places)))
        return result

    def pytest_sessionfinish(self) -> None:
        """Write the file."""
        sys.settrace(None)
        threading.settrace(None)  # type: ignore[arg-type]
        self._file.write_text(json.dumps(self._tests))


class Chosen:
    """A plugin for pytest that runs only the tests with these names, in their order."""

    def __init__(self, names: list[str]) -> None:
        self._places = {name: place for place, name in enumerate(names)}

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Leave out the others."""
        items[:] = sorted(
            (item for item in items if item.nodeid in self._places), key=lambda item: self._places[item.nodeid]
        )


def _seconds_of_work() -> float:
    """What this process and those that it has waited for took of a processor, whatever else the machine does."""
    return sum(os.times()[:4])
