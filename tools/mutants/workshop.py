# SPDX-License-Identifier: GPL-2.0-or-later
"""Where mutants are tried: a copy of the repository in which one module at a time has a fault.

The tests are those of the module's own package that call the function with the fault, the quickest first. Each run of
them is a fork of this process, which has imported Scapy and pytest but nothing of scapy-chitchat: most mutants are
noticed in less time than these imports take.
"""

from __future__ import annotations

import importlib
import os
import resource
import shutil
import signal
import sys
import time
from contextlib import suppress
from itertools import accumulate
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support import ROOT
from tests.support.peers import NoPeer, peer_program
from tools.mutants.operators import Mutant
from tools.mutants.reached import Chosen, Recorder, Test

PACKAGE = "scapy_chitchat"

JUDGES = {
    "wire": ("tests/wire",),
    "records": ("tests/records",),
    "capture": ("tests/capture",),
    "replay": ("tests/replay",),
    "sightings": ("tests/sightings",),
    "cluster": ("tests/cluster", "tests/diagnosis"),
    "diagnosis": ("tests/diagnosis",),
    "metrics": ("tests/metrics",),
    "report": ("tests/report",),
    "export": ("tests/export",),
    "cli": ("tests/cli", "tests/diagnosis", "tests/replay/test_command.py"),
}
"""The packages whose modules are mutated, and the tests that have to notice."""

COPIED = (
    PACKAGE,
    "tests",
    "tools",
    "pcaps",
    "lua",
    "docs",
    "dashboards",
    "benchmarks",
    "examples",
    "README.md",
    "pyproject.toml",
)
GENERATED = "Generated"
"""What the docstring of a module that a program writes starts with: its own test compares the text."""

IMPORTED = ("hypothesis", "msgspec", "scapy.layers.inet", "scapy.layers.inet6", "scapy.utils", "zstandard.backend_cffi")
"""What nearly all tests import, and takes long."""

SECONDS = 5.0
"""A mutant is tried on tests that take no more of a processor than this together, the quickest first."""
WORK_TIMES, WORK_SECONDS = 1.0, 8.0
"""A mutant may take as much of a processor as its tests take without it, times this, and this much more."""
IDLE_TIMES = 20.0
"""A mutant may take this many times as long by the clock: the machine may be busy, or the tests wait."""
MOST_MEMORY = 4 << 30
"""What a mutant may take of memory, in bytes."""


def judges_of(module: str) -> tuple[str, ...]:
    """The files and folders of tests that have to notice a fault in a module."""
    return JUDGES[module.partition("/")[0]]


def choose(mutant: Mutant, tests: list[Test]) -> list[Test]:
    """Return the tests that can notice a mutant: those that call its function.

    What is outside of functions, or in one that tests only reach in another process, is tried on tests of the package.
    """
    mine = [test for test in tests if test.name.startswith(judges_of(mutant.module))]
    place = f"{mutant.module}:{mutant.function}"
    found = [test for test in mine if place in test.reached] or mine
    until = accumulate(test.seconds for test in found)
    return [test for test, seconds in zip(found, until, strict=True) if seconds <= SECONDS] or found[:1]


def modules_of(prefixes: tuple[str, ...]) -> list[str]:
    """The modules to mutate, as paths below the package; with ``prefixes`` those that start with one."""
    found = []
    for package in JUDGES:
        for path in sorted((ROOT / PACKAGE / package).glob("*.py")):
            module = f"{package}/{path.name}"
            generated = f'"""{GENERATED}' in path.read_text()
            if not generated and (not prefixes or module.startswith(prefixes)):
                found.append(module)
    return found


class Verdict(NamedTuple):
    """What became of a mutant."""

    survived: bool
    by: str
    """The test that failed, or what else happened."""


class Workshop:
    """A copy of the repository, in which tests run one after the other."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._said = folder.with_name(f"{folder.name}.txt")
        self._process = 0
        self._deadline = 0.0
        self._restored: tuple[Path, str] | None = None

    def copy_repository(self) -> None:
        """Take over the repository as it is now."""
        for name in COPIED:
            source = ROOT / name
            if source.is_dir():
                shutil.copytree(source, self.folder / name, ignore=shutil.ignore_patterns("target"))
            else:
                shutil.copy2(source, self.folder / name)

    def record(self, judges: list[str], file: Path) -> None:
        """Run tests as they are, and write to a file what each calls. Raises RuntimeError where one fails."""
        self._start(judges, Recorder(self.folder / PACKAGE, file))
        while (verdict := self.verdict()) is None:
            time.sleep(0.05)
        if not verdict.survived:
            file.unlink(missing_ok=True)
            raise RuntimeError(f"{' '.join(judges)}: {verdict.by} fails without a fault\n{self._said.read_text()}")

    def start(self, mutant: Mutant, tests: list[Test]) -> None:
        """Begin to try a mutant on tests."""
        path = self.folder / PACKAGE / mutant.module
        self._restored = path, path.read_text()
        _write(path, mutant.source)
        seconds = WORK_SECONDS + WORK_TIMES * sum(test.seconds for test in tests)
        files = sorted({test.name.partition("::")[0] for test in tests})
        self._start(files, Chosen([test.name for test in tests]), seconds)

    def verdict(self) -> Verdict | None:
        """What became of the mutant; None while the tests run."""
        done, status = os.waitpid(self._process, os.WNOHANG)
        if not done and time.monotonic() < self._deadline:
            return None
        self.stop()
        code = os.waitstatus_to_exitcode(status) if done else None
        return Verdict(code == pytest.ExitCode.OK, _killer(code, self._said.read_text()))

    def stop(self) -> None:
        """End the tests with all that they have started, and take the fault out."""
        with suppress(ProcessLookupError):
            os.killpg(self._process, signal.SIGKILL)
        with suppress(ChildProcessError):
            os.waitpid(self._process, 0)
        if self._restored:
            _write(*self._restored)
            self._restored = None

    def _start(self, files: list[str], plugin: object, seconds: float = 0.0) -> None:
        """Run tests, for at most so many seconds of a processor; 0 means without limit."""
        sys.stdout.flush()
        self._deadline = time.monotonic() + seconds * IDLE_TIMES if seconds else float("inf")
        self._process = os.fork()
        if not self._process:
            try:
                os.setsid()
                if seconds:
                    resource.setrlimit(resource.RLIMIT_CPU, (int(seconds), int(seconds) + 1))
                    resource.setrlimit(resource.RLIMIT_DATA, (MOST_MEMORY, MOST_MEMORY))
                self._become_tests(files, plugin)
            finally:
                os._exit(pytest.ExitCode.INTERNAL_ERROR)

    def _become_tests(self, files: list[str], plugin: object) -> None:
        """In the fork: run the tests of the copy, and end."""
        written = os.open(self._said, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        os.dup2(written, 1)
        os.dup2(written, 2)
        os.chdir(self.folder)
        for name in [each for each in sys.modules if each.partition(".")[0] in (PACKAGE, "tests", "tools")]:
            del sys.modules[name]
        sys.path[:] = [str(self.folder), *(each for each in sys.path if each not in ("", str(ROOT)))]
        os.environ.pop("CI", None)  # where a skipped test is a failed one
        code = pytest.main(["-q", "-x", "--tb=no", "-p", "no:cacheprovider", *files], plugins=[plugin])
        sys.stdout.flush()
        os._exit(code)


def prepare() -> None:
    """Build the real node once, not in each copy, and have in memory what every fork needs."""
    with suppress(NoPeer):
        os.environ["CHITCHAT_PEER"] = str(peer_program())
    for name in IMPORTED:
        importlib.import_module(name)


def _write(module: Path, source: str) -> None:
    """Replace the source of a module. What was compiled from another one might count as compiled from this one."""
    module.write_text(source)
    for compiled in module.parent.glob(f"__pycache__/{module.stem}.*.pyc"):
        compiled.unlink()


def _killer(code: int | None, said: str) -> str:
    if code in (None, -signal.SIGXCPU, -signal.SIGKILL):
        return "time is up"
    for line in said.splitlines():
        if line.startswith(("FAILED ", "ERROR ")):
            words = line.split(" ", 2)[1]
            return words.rpartition("::")[2] or words
    return "no test fails" if code == pytest.ExitCode.OK else f"pytest ended with {code}"
