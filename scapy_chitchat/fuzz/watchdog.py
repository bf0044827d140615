# SPDX-License-Identifier: GPL-2.0-or-later
"""A script that stops a node if the fuzzer dies: ``python watchdog.py NAME=VALUE``.

It reads the ID of each node's process group from a pipe, and waits for the pipe to close, which happens however the
fuzzer dies. Then it does what ``Process.end`` would have done. ``NAME=VALUE`` is an environment variable that marks the
node's processes.

The script runs without this package on its path. It starts with every node, so it avoids slow imports such as pathlib.
"""

import os
import signal
import sys
import time

SCRIPT = __file__
"""The path of this script."""

END = b"end\n"
"""Has the same effect as closing the pipe, which isn't enough if a forked child of the fuzzer has inherited it."""

CLEANUP_SECONDS = 5.0
"""How long a wrapper such as ``docker run`` gets to stop its node after SIGTERM."""


def all_pids() -> set[int]:
    """Return the IDs of all processes, as far as /proc shows them."""
    try:
        return {int(name) for name in os.listdir("/proc") if name.isdigit()}
    except OSError:
        return set()


class Family:
    """The processes of one command: those in its process ``group``, or with the ``mark`` in their environment."""

    def __init__(self, group: int, mark: str) -> None:
        """``group``: 0 if it's unknown. ``mark``: NAME=VALUE."""
        self._group = group or -1  # in a container, processes from outside seem to be in group 0
        self._mark = f"{mark}\0".encode()
        self.seen: set[int] = set()
        """The members that any scan has found."""

    def scan(self) -> set[int]:
        """Return the members that haven't exited. Scan before any signal, since a dying process loses its mark."""
        found = {pid for pid in all_pids() if _group_of(pid) == self._group or self._mark in _read(pid, "environ")}
        self.seen |= found
        return found

    def kill(self) -> None:
        """Kill the members, and wait until they have all exited, but for at most CLEANUP_SECONDS."""
        deadline = time.monotonic() + CLEANUP_SECONDS
        while time.monotonic() < deadline:
            killed = [pid for pid in self.scan() if _send(pid, signal.SIGKILL)]  # one of them may just have forked
            dying = [pid for pid in self.seen if _group_of(pid) is not None and _send(pid, 0)]
            if not killed and not dying:
                return
            time.sleep(0.001)


def _group_of(pid: int) -> int | None:
    """Return a process's group, or None once all its threads have exited, and so have released its files and locks."""
    fields = _read(pid, "stat").rpartition(b")")[2].split()  # see proc_pid_stat(5)
    if not fields:
        return None
    state, group, threads = fields[0], int(fields[2]), int(fields[17])
    return None if state in (b"Z", b"X") and threads <= 1 else group


def _read(pid: int, name: str) -> bytes:
    try:
        with open(f"/proc/{pid}/{name}", "rb", buffering=0) as file:
            return file.read()
    except OSError:
        return b""


def _send(pid: int, number: int) -> bool:
    """Send a signal to a process, or to a group if ``pid`` is negative. Return False if it no longer exists."""
    try:
        os.kill(pid, number)
    except ProcessLookupError, PermissionError:  # macOS answers EPERM if only zombies are left
        return False
    return True


def _stop_group(group: int) -> None:
    _send(-group, signal.SIGTERM)
    deadline = time.monotonic() + CLEANUP_SECONDS
    while _send(-group, 0) and time.monotonic() < deadline:
        time.sleep(0.1)
    _send(-group, signal.SIGKILL)


def main() -> None:
    """Wait for the fuzzer to die, and then stop the node."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # "killall python" reaches both the fuzzer and this script
    group = 0
    for line in sys.stdin.buffer:
        if line == END:
            break
        group = int(line)
    else:  # the fuzzer may have died while it was starting a node, which only has the mark once it runs its command
        deadline = time.monotonic() + CLEANUP_SECONDS
        while not group and not Family(0, sys.argv[1]).scan() and time.monotonic() < deadline:
            time.sleep(0.05)
    family = Family(group, sys.argv[1])
    family.scan()
    if group:  # 0 between two nodes
        _stop_group(group)
    family.kill()


if __name__ == "__main__":
    main()
