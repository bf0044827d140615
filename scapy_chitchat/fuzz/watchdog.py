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


def marked_pids(variable: str) -> list[int]:
    """Return the processes that have ``variable`` (NAME=VALUE) in their environment, as far as /proc shows them."""
    try:
        pids = [int(name) for name in os.listdir("/proc") if name.isdigit()]
    except OSError:
        return []
    return [pid for pid in pids if f"{variable}\0".encode() in _environment(pid)]


def _environment(pid: int) -> bytes:
    try:
        with open(f"/proc/{pid}/environ", "rb") as file:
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
    if group:  # 0 if the fuzzer died while it was starting a node
        _stop_group(group)
    for pid in marked_pids(sys.argv[1]):
        _send(pid, signal.SIGKILL)


if __name__ == "__main__":
    main()
