# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs a capture program until our standard input is closed: ``python supervisor.py PROGRAM ARGUMENT...``.

scapy-chitchat can't stop the program itself once it has dropped privileges, or if it is killed. Each line of input
asks tcpdump for its counts. This script runs without the package on its path, so it has its own signal handler.
"""

import os
import signal
import subprocess
import sys
import threading
import time

EXIT_TIMEOUT = 2.0
"""How many seconds the program gets to exit before it is killed."""


def _follow_input(program: subprocess.Popen[bytes]) -> None:
    while os.read(0, 1024):
        program.send_signal(getattr(signal, "SIGINFO", None) or signal.SIGUSR1)
    _stop(program)
    time.sleep(EXIT_TIMEOUT)
    program.kill()


def _stop(program: subprocess.Popen[bytes]) -> None:
    program.send_signal(getattr(signal, "CTRL_BREAK_EVENT", signal.SIGTERM))


def main() -> int:
    """Run the program, and return its exit code."""
    try:
        own_group = getattr(subprocess, "CREATE_NEW_PROCESS_GROUP", 0)  # Windows sends Ctrl-Break to groups
        program = subprocess.Popen(sys.argv[1:], stdin=subprocess.DEVNULL, creationflags=own_group)
    except OSError as error:
        print(error.strerror, file=sys.stderr)
        return 1
    signal.signal(signal.SIGTERM, lambda *_: _stop(program))
    threading.Thread(target=_follow_input, args=[program], daemon=True).start()
    return program.wait()


if __name__ == "__main__":
    sys.exit(main())
