# SPDX-License-Identifier: GPL-2.0-or-later
"""``watch`` in a terminal, and how it leaves it."""

from __future__ import annotations

import os
import signal
import sys

import pytest

from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND
from tests.support.systems import unix_module
from tests.support.waiting import wait_until

SETS = (b"\x1b[?1049", b"\x1b[?1000", b"\x1b[?1003")
"""The alternate screen, and the modes of the mouse: on with h behind it, off with l."""


@pytest.mark.parametrize("way", ["SIGTERM", "SIGHUP", "closed"])
def test_watch_restores_the_terminal_when_it_exits(way: str) -> None:
    process, terminal = unix_module("pty").fork()
    if process == 0:
        os.environ["TERM"] = "xterm"
        os.execv(sys.executable, [*COMMAND, "watch", str(THREE_NODES_PCAP)])
    shown = bytearray()

    def ended() -> bool:
        return os.waitpid(process, os.WNOHANG)[0] == process

    try:
        while b"for help" not in shown:
            shown += os.read(terminal, 1 << 16)
        if way == "closed":
            os.close(terminal)
            wait_until(ended)
            return
        os.kill(process, signal.Signals[way])
        while chunk := _read(terminal):
            shown += chunk
        wait_until(ended)
    except BaseException:
        os.kill(process, signal.SIGKILL)
        raise
    for mode in SETS:
        assert shown.rfind(mode + b"l") > shown.rfind(mode + b"h") >= 0


def _read(terminal: int) -> bytes:
    """Read what is shown; nothing when the other end is closed."""
    try:
        return os.read(terminal, 1 << 16)
    except OSError:
        return b""
