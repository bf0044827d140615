# SPDX-License-Identifier: GPL-2.0-or-later
"""Captures output as a terminal or a pipe would receive it, without the cost of starting a process."""

import io
import os
import sys
from unittest.mock import patch

from rich.console import detect_legacy_windows

from scapy_chitchat.cli.application import run
from tests.support import commands

NO_TERMINAL = 0
"""The value for ``columns`` that sends the output to a pipe."""


class _Terminal(io.TextIOWrapper):
    def isatty(self):
        return True


def printed_by(function, columns, *, encoding="utf-8", term="xterm", no_color="1"):
    """Return what ``function()`` prints to both streams. ``term`` and ``no_color`` set those environment variables."""
    buffer = io.BytesIO()
    stream_class = io.TextIOWrapper if columns == NO_TERMINAL else _Terminal
    stream = stream_class(buffer, encoding, newline="\n")
    width = (columns or 80) + detect_legacy_windows()  # On an old Windows console, Rich leaves one column free.
    environment = {"COLUMNS": str(width), "TERM": term, "NO_COLOR": no_color}
    with patch.dict(os.environ, environment), patch.multiple(sys, stdout=stream, stderr=stream):
        function()
    stream.flush()
    return buffer.getvalue().decode(encoding)


def printed_by_command(*arguments, columns, **terminal):
    """Return what a command prints, except for its notes on standard error."""
    with commands.restoring_process_state():
        output = printed_by(lambda: run([str(argument) for argument in arguments]), columns, **terminal)
    return "".join(line for line in output.splitlines(keepends=True) if not line.startswith("scapy-chitchat: "))
