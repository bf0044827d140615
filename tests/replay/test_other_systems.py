# SPDX-License-Identifier: GPL-2.0-or-later
"""What works where Python lacks the calls of Unix, as on Windows. Here they are taken away."""

from __future__ import annotations

import json
import socket
import subprocess
import sys
from pathlib import Path

from scapy_chitchat.net.addresses import join_address
from tests.replay.targets import THREE
from tests.surface.commands import answering

TAKEN_AWAY = """
import json, os, select, signal, socket, sys
import unittest.mock  # this and Scapy have code for each system, and take that of this one
import scapy.layers.inet

for name in ("fcntl", "termios", "resource", "pwd", "grp", "tty", "pty"):
    sys.modules[name] = None
for place, names in {
    os: "fork geteuid getuid setuid killpg getpgid pread sysconf setsid register_at_fork",
    socket: "AF_PACKET AF_UNIX SO_BINDTODEVICE MSG_DONTWAIT",
    select: "poll epoll",
    signal: "SIGHUP SIGKILL SIGUSR1 SIGSTOP SIGCONT SIGPIPE",
}.items():
    for name in names.split():
        if hasattr(place, name):
            delattr(place, name)
"""

CALLS = """
from tests.cli.test_choosing import run

print(json.dumps([run(*words) for words in json.loads(sys.argv[1])]))
"""


def test_replay_fuzz_and_probe_say_what_is_for_linux_alone(tmp_path: Path) -> None:
    with answering() as node, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        nowhere = ("fuzz", "run", "--to", join_address(*silent.getsockname()), "-o", str(tmp_path))
        calls = {
            ("replay", "-h"): (0, ""),
            ("fuzz", "run", "-h"): (0, ""),
            ("probe", "-h"): (0, ""),
            ("fuzz", "generate", "-n", "20", "--json"): (0, ""),
            ("replay", "--to", node, "--type", "Syn", "--asap", "--cluster-id", "prod", str(THREE)): (0, ""),
            ("replay", "--as-captured", "-i", "lo", str(THREE)): (1, "--as-captured is for Linux only"),
            (*nowhere, "--spawn", "node"): (3, "nodes can be started on Linux and macOS only"),
            (*nowhere, "--patience", "0.1"): (3, "nothing answers at 127.0.0.1:"),
        }
        program = [sys.executable, "-c", TAKEN_AWAY + CALLS, json.dumps(list(calls))]
        done = subprocess.run(program, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    for (code, _, errors), (words, (wanted, text)) in zip(json.loads(done.stdout), calls.items(), strict=True):
        assert (code, text in errors) == (wanted, True), (words, errors)
        assert errors.count("\n") == bool(text), errors
