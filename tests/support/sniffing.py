# SPDX-License-Identifier: GPL-2.0-or-later
"""What tests of ``sniff`` send, and how they read what is shown."""

from __future__ import annotations

import re
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    KeyValueOp,
    NodeOp,
)
from tests.support.commands import COMMAND, PROGRAM
from tests.support.waiting import TIMEOUT, poll, wait_until

LARGE_ACK = bytes(
    Chitchat(version=1) / ChitchatAck(delta=[NodeOp(node_id="b"), KeyValueOp(key="k", value="v" * 50_000)])
)
LISTENING_LINE = re.compile(
    "scapy-chitchat: listening on .*, (?:all UDP ports|UDP ports? [0-9, ]+)(?:, metrics at .*)?\n"
)
"""What ``sniff`` says on standard error when it begins."""


def send_udp(port: int, *messages: bytes, host: str = "127.0.0.1") -> None:
    """Send datagrams to a port of this machine."""
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM) as sender:
        for message in messages:
            sender.sendto(message, (host, port))


def read_lines(process: subprocess.Popen[str], count: int) -> list[str]:
    """The next lines of output; waits for them."""
    assert process.stdout
    lines = [process.stdout.readline() for _ in range(count)]
    assert all(lines), "the command has ended"
    return [line.rstrip("\n") for line in lines]


SNIFF_COMMAND = [*COMMAND, "sniff"]


def has_packet_socket(process: subprocess.Popen[Any]) -> bool:
    """Whether a process listens on an interface, itself or through a program that it has started."""
    try:
        family = [str(process.pid)]
        for pid in family:
            family += Path(f"/proc/{pid}/task/{pid}/children").read_text("utf-8").split()
        sockets = {link.readlink().name for pid in family for link in Path(f"/proc/{pid}/fd").iterdir()}
        rows = Path(f"/proc/{process.pid}/net/packet").read_text("utf-8").splitlines()[1:]
    except OSError:
        return False
    return any(f"socket:[{row.split()[8]}]" in sockets and row.split()[3] != "0000" for row in rows)


def handles_signals(process: subprocess.Popen[Any]) -> bool:
    """Whether ``sniff`` has set its signal handlers, which it does a moment after it has opened its socket."""
    lines = Path(f"/proc/{process.pid}/status").read_text().splitlines()
    caught = next(int(line.split()[1], 16) for line in lines if line.startswith("SigCgt:"))
    return bool(caught & 1 << (signal.SIGUSR2 - 1))


@contextmanager
def running_sniff(
    *arguments: str,
    command_prefix: Sequence[str] = (),
    output: Any = subprocess.PIPE,
    program: str = PROGRAM,
    text: bool = True,
) -> Iterator[subprocess.Popen[Any]]:
    """``scapy-chitchat sniff`` at work; it ends by itself where a test waits for it in vain."""
    command = [*command_prefix, sys.executable, "-c", program, "sniff", "--seconds", str(4 * TIMEOUT), *arguments]
    process = subprocess.Popen(command, stdout=output, stderr=subprocess.PIPE, text=text)
    try:
        wait_until(lambda: has_packet_socket(process) or process.poll() is not None)
        poll(lambda: process.poll() is not None or handles_signals(process), timeout=5)  # its output may be blocked
        yield process
    finally:
        if process.poll() is None:
            process.kill()
        process.communicate()


@contextmanager
def running_tcpdump(
    interface: str, path: Path, command_prefix: Sequence[str] = (), *, mebibytes: int = 64
) -> Iterator[subprocess.Popen[str]]:
    """tcpdump at work, writing to ``path``; the kernel buffers so much for it."""
    command = ["tcpdump", "-i", interface, "-n", "-U", "-B", str(mebibytes << 10), "-s", "0", "-w", str(path), "udp"]
    process = subprocess.Popen([*command_prefix, *command], stderr=subprocess.PIPE, text=True)
    try:
        wait_until(lambda: has_packet_socket(process) or process.poll() is not None)
        yield process
    finally:
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=TIMEOUT)
