# SPDX-License-Identifier: GPL-2.0-or-later
"""Skips a test, with a reason, if a program or library that it needs is missing or doesn't work."""

import shutil
import subprocess
from functools import cache
from importlib.util import find_spec

import pytest

from tests.support.captures import THREE_NODES_PCAP

_HARMLESS_OPTIONS = {"ip": "-V", "setcap": "-h"}
"""How to try out programs that have no --version. Lua's programs, which also don't, all use -v."""


@cache
def program_skip_reason(program: str) -> str:
    """Return why a program cannot be used here, or an empty string if it works.

    Finding the program isn't enough, so we run it once. For example, rustup installs ``rustc`` without a toolchain.
    """
    if not shutil.which(program):
        return f"{program} is not installed"
    option = _HARMLESS_OPTIONS.get(program, "-v" if program.startswith("lua") else "--version")
    try:
        result = subprocess.run([program, option], capture_output=True, text=True, timeout=60, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        return f"{program} does not work: {error}"
    if result.returncode:
        return f"{program} does not work: {_first_line(result)}"
    return _confined_tshark_reason() if program == "tshark" else ""


def _confined_tshark_reason() -> str:
    """Return why tshark can't read our captures, or an empty string. AppArmor may limit it to temporary folders."""
    command = ["tshark", "-n", "-c", "1", "-r", str(THREE_NODES_PCAP)]
    result = subprocess.run(command, capture_output=True, text=True, errors="replace", timeout=60, check=False)
    if result.returncode == 0:
        return ""
    _warnings, _, error = result.stderr.strip().rpartition("tshark: ")
    return f"tshark can't read this checkout (see AppArmor in docs/install.md): {error}"


def _first_line(result: subprocess.CompletedProcess[str]) -> str:
    lines = (result.stderr.strip() or result.stdout.strip()).splitlines()
    return lines[0] if lines else f"exit code {result.returncode}"


def skip_unless_installed(*programs: str) -> None:
    """Skip the current test unless all these programs work."""
    for program in programs:
        if reason := program_skip_reason(program):
            pytest.skip(reason)


def needs_programs(*programs: str) -> pytest.MarkDecorator:
    """Return a mark that skips a test unless the programs work."""
    reason = next(filter(None, map(program_skip_reason, programs)), "")
    return pytest.mark.skipif(bool(reason), reason=reason)


def needs_library(module: str) -> pytest.MarkDecorator:
    """Return a mark that skips a test without this optional library, which the ``core`` extra leaves out."""
    return pytest.mark.skipif(find_spec(module) is None, reason=f"the {module} library is not installed")


needs_peer = pytest.mark.usefixtures("peer")
"""Skips a test unless the real node in tests/peer has been built."""
