# SPDX-License-Identifier: GPL-2.0-or-later
"""What only some systems have. A test that needs it is skipped elsewhere, and says why."""

from __future__ import annotations

import ctypes
import os
import sys
from contextlib import suppress
from pathlib import Path
from types import ModuleType

import pytest

IS_WINDOWS = sys.platform == "win32"
IS_WINE = IS_WINDOWS and hasattr(ctypes.CDLL("ntdll"), "wine_get_version")
IS_ROOT = not IS_WINDOWS and os.geteuid() == 0

NOT_ON_THIS_SYSTEM = "this system has no"
"""How the reason of a skip names the operating system as what is missing."""


def needs_unix(what: str) -> pytest.MarkDecorator:
    """Return a mark for a test that needs something which Windows lacks, such as "FIFOs"."""
    return pytest.mark.skipif(IS_WINDOWS, reason=f"{NOT_ON_THIS_SYSTEM} {what}")


def needs_linux(what: str) -> pytest.MarkDecorator:
    """Return a mark for a test that needs something which only Linux has, such as "/proc"."""
    return pytest.mark.skipif(sys.platform != "linux", reason=f"{NOT_ON_THIS_SYSTEM} {what}")


def unix_module(name: str) -> ModuleType:
    """Return a module such as pty, or skip the test that runs."""
    return pytest.importorskip(name, reason=f"{NOT_ON_THIS_SYSTEM} module {name}")


needs_spawn = needs_unix("--spawn, which needs process groups")


def make_link(link: Path, target: Path | str) -> bool:
    """Make a symbolic link, and return whether that worked. Windows wants a privilege for it, and Wine has none."""
    with suppress(OSError if IS_WINDOWS else ()):
        link.symlink_to(target)
    return link.is_symlink()


needs_root = pytest.mark.skipif(not IS_ROOT, reason="capturing packets or sending raw ones needs root")
