# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads what Linux's /proc says about a process. See proc(5) for the formats.

A process can exit at any moment, and macOS has no /proc at all, so every function treats a missing file as "nothing".
The files are read as bytes, because Linux truncates the name of a process even in the middle of a character.
"""

import os
import re
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

_MEMORY_LINE = re.compile(rb"^Vm(RSS|HWM):\s+(\d+) kB$", re.MULTILINE)
"""The lines of a status file with the current resident size (RSS) and its peak (HWM, the high-water mark)."""

# Positions in the result of _stat_fields.
_STATE = 0
_USER_TICKS = 11
_SYSTEM_TICKS = 12

_RESET_PEAK = "5"
"""The clear_refs command that resets the high-water mark."""


class Usage(NamedTuple):
    """The memory and CPU time that a process has used."""

    memory: int
    """The current resident size, in bytes."""
    peak: int
    """The highest resident size since ``forget_peak``."""
    seconds: float
    """CPU time, user and system combined."""


def descendants(pid: int) -> list[int]:
    """Return the process IDs of all descendants of a process."""
    children: list[int] = []
    with suppress(OSError):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with suppress(OSError):
                children += map(int, (thread / "children").read_bytes().split())
    return children + [*descendants(child) for child in children]


def usage(pid: int) -> Usage | None:
    """Return a process's memory and CPU time, or None if it has exited."""
    try:
        status = Path(f"/proc/{pid}/status").read_bytes()
        stat = _stat_fields(Path(f"/proc/{pid}/stat"))
    except OSError:
        return None
    sizes = {name: int(size) * 1024 for name, size in _MEMORY_LINE.findall(status)}
    if b"RSS" not in sizes or b"HWM" not in sizes:  # a zombie has no memory left to report
        return None
    ticks = int(stat[_USER_TICKS]) + int(stat[_SYSTEM_TICKS])
    return Usage(sizes[b"RSS"], sizes[b"HWM"], ticks / os.sysconf("SC_CLK_TCK"))


def memory(pid: int) -> int:
    """Return a process's resident size in bytes, or 0 if it has exited."""
    used = usage(pid)
    return used.memory if used else 0


def forget_peak(pid: int) -> None:
    """Reset a process's peak memory to its current usage."""
    with suppress(OSError):
        Path(f"/proc/{pid}/clear_refs").write_text(_RESET_PEAK)


def wants_cpu(pid: int) -> bool:
    """Return True if one of a process's threads is running or waiting for a CPU."""
    for stat in Path(f"/proc/{pid}/task").glob("*/stat"):
        with suppress(OSError):
            fields = _stat_fields(stat)
            if fields and fields[_STATE] == b"R":
                return True
    return False


def socket_inodes(pid: int) -> set[int]:
    """Return the inodes of a process's open sockets."""
    links = []
    with suppress(OSError):
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with suppress(OSError):
                links.append(str(descriptor.readlink()))
    return {int(link.removeprefix("socket:[").removesuffix("]")) for link in links if link.startswith("socket:[")}


def _stat_fields(stat: Path) -> list[bytes]:
    """Return the fields of a stat file that follow the command name, which may itself contain spaces."""
    return stat.read_bytes().rpartition(b")")[2].split()
