# SPDX-License-Identifier: GPL-2.0-or-later
"""A system without the modules and calls that only Linux or Unix has, for scapy-chitchat's own code.

    python -m tools.platforms

Imports every module and runs commands there. Prints one JSON object: the modules that cannot be imported, and the exit
code and the output of each command. Libraries have code of their own for each system and see this one.
"""

from __future__ import annotations

import asyncio
import builtins
import io
import json
import os
import pkgutil
import select
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import redirect_stderr, redirect_stdout
from importlib import import_module
from multiprocessing import connection
from typing import Any

import distributed
import textual.app
from scapy.layers import all as layers

from tests.support import PCAPS

LOOKED_AT = (asyncio, subprocess, connection, layers, distributed, textual.app)
"""Libraries that look at the system once, when they are imported."""

MODULES = {"fcntl", "grp", "pty", "pwd", "resource", "termios", "tty"}
NAMES: dict[Any, tuple[str, ...]] = {
    os: ("fork", "geteuid", "getuid", "initgroups", "killpg", "sched_getaffinity", "setresgid", "setresuid"),
    signal: ("SIGHUP", "SIGKILL", "SIGUSR1", "SIGWINCH"),
    socket: ("AF_PACKET", "AF_UNIX", "CMSG_LEN"),
    select: ("epoll", "poll"),
}

CAPTURE = str(PCAPS / "v0-three-nodes.pcap")
COMMANDS = [
    ["read", CAPTURE],
    ["state", CAPTURE],
    ["diagnose", CAPTURE],
    ["timeline", CAPTURE],
    ["follow", "key*", CAPTURE],
    ["report", CAPTURE, "-o", "{folder}/report.html"],
    ["export", CAPTURE, "-o", "{folder}/tables"],
    ["wireshark", "generate", "-o", "{folder}/chitchat.lua"],
    ["wireshark", "install", "--folder", "{folder}"],
]


def hide() -> None:
    """Take the modules and calls away."""
    found = builtins.__import__

    def only_others(name: str, globals: Any = None, *more: Any, **named: Any) -> Any:
        if name.partition(".")[0] in MODULES and str((globals or {}).get("__name__")).startswith("scapy_chitchat"):
            raise ImportError(f"no module {name}")
        return found(name, globals, *more, **named)

    builtins.__import__ = only_others
    for module, names in NAMES.items():
        for name in names:
            delattr(module, name)


def outcome(run: Callable[[list[str]], int], words: list[str]) -> tuple[object, str]:
    """The exit code of a command, or the error that it ended with, and what it said."""
    said = io.TextIOWrapper(io.BytesIO(), encoding="utf-8", write_through=True)
    with redirect_stdout(said), redirect_stderr(said):
        try:
            code: object = run(words)
        except BaseException as error:
            code = repr(error)
    said.seek(0)
    return code, said.read()


def main() -> None:
    """Look at all modules and commands, and print what came of it."""
    import scapy_chitchat

    hide()
    missing = {}
    for each in pkgutil.walk_packages(scapy_chitchat.__path__, "scapy_chitchat."):
        try:
            if not each.name.endswith("__main__"):
                import_module(each.name)
        except Exception as error:
            missing[each.name] = repr(error)
    from scapy_chitchat.cli.application import run

    with tempfile.TemporaryDirectory() as folder:
        commands = [[word.replace("{folder}", folder) for word in words] for words in COMMANDS]
        outcomes = [outcome(run, words) for words in commands]
    json.dump({"missing": missing, "outcomes": outcomes}, sys.stdout)


if __name__ == "__main__":
    main()
