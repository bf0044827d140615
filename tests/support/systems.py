# SPDX-License-Identifier: GPL-2.0-or-later
"""What only some systems have. A test that needs it is skipped elsewhere, and says why."""

from __future__ import annotations

import os
import sys
from types import ModuleType

import pytest

IS_WINDOWS = sys.platform == "win32"
IS_ROOT = not IS_WINDOWS and os.geteuid() == 0

ON_THIS_SYSTEM = "this system has no"
"""How the reason of a skip names the operating system as what is missing."""


def needs_unix(what: str) -> pytest.MarkDecorator:
    """Return a mark for a test that needs something which Windows lacks, such as "FIFOs"."""
    return pytest.mark.skipif(IS_WINDOWS, reason=f"{ON_THIS_SYSTEM} {what}")


def needs_linux(what: str) -> pytest.MarkDecorator:
    """Return a mark for a test that needs something which only Linux has, such as "/proc"."""
    return pytest.mark.skipif(sys.platform != "linux", reason=f"{ON_THIS_SYSTEM} {what}")


def unix_module(name: str) -> ModuleType:
    """Return a module such as pty, or skip the test that runs."""
    return pytest.importorskip(name, reason=f"{ON_THIS_SYSTEM} module {name}")
