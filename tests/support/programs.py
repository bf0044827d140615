# SPDX-License-Identifier: GPL-2.0-or-later
"""Programs that tests run. Where one is missing or does not work, tests that need it are skipped, and say why."""

from __future__ import annotations

import shutil
import subprocess
from functools import cache

import pytest

ASKED = {"ip": "-V", "setcap": "-h", "lua5.1": "-v", "lua5.2": "-v", "lua5.3": "-v", "lua5.4": "-v", "luajit": "-v"}
"""What makes a program print its version, unless it is --version."""


@cache
def program_skip_reason(program: str) -> str:
    """Return why a program cannot be used here, or nothing if it works.

    It is run once: ``rustc`` without a toolchain, for example, is installed and cannot do anything.
    """
    if not shutil.which(program):
        return f"{program} is not installed"
    asked = ASKED.get(program, "-v" if program.startswith("luac") else "--version")
    try:
        done = subprocess.run([program, asked], capture_output=True, text=True, timeout=60, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        return f"{program} does not work: {error}"
    return f"{program} does not work: {_first_line(done)}" if done.returncode else ""


def _first_line(done: subprocess.CompletedProcess[str]) -> str:
    said = (done.stderr.strip() or done.stdout.strip()).splitlines()
    return said[0] if said else f"exit code {done.returncode}"


def skip_unless_installed(*programs: str) -> None:
    """Skip the test that runs unless all these programs work."""
    for each in programs:
        if why := program_skip_reason(each):
            pytest.skip(why)


def needs_programs(*programs: str) -> pytest.MarkDecorator:
    """Return a mark that skips a test unless the programs work."""
    why = next(filter(None, map(program_skip_reason, programs)), "")
    return pytest.mark.skipif(bool(why), reason=why)


needs_peer = pytest.mark.usefixtures("peer")
"""Skips a test unless the real node in tests/peer has been built."""
