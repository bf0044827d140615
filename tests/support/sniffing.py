# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs ``sniff`` and tcpdump while a test sends traffic. Use ``run_sniff`` unless you need a separate process."""

import re
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

from scapy_chitchat import Chitchat, ChitchatAck, KeyValueOp, NodeOp
from scapy_chitchat.capture.sniffing import live
from tests.support.commands import COMMAND, PROGRAM, CommandResult, run
from tests.support.waiting import TIMEOUT, poll, wait_until

LARGE_ACK = bytes(
    Chitchat(version=1) / ChitchatAck(delta=[NodeOp(node_id="b"), KeyValueOp(key="k", value="v" * 50_000)])
)
LISTENING_LINE = re.compile(
    "scapy-chitchat: listening on .*, (?:all UDP ports|UDP ports? [0-9, ]+)(?:, metrics at .*)?\n"
)
"""Matches the line that ``sniff`` prints on standard error when it starts capturing."""


def run_sniff(*arguments: object, traffic: Callable[[], object] = lambda: None) -> CommandResult:
    """Run ``sniff`` in this process, as root. Once it is capturing, call ``traffic`` in another thread.

    The capture stops when ``traffic`` has returned and everything that it sent has been read.
    """
    real_frames = live.LiveSource.frames
    senders = []

    def frames(source, on_tick=None):
        sender = thread.submit(traffic)
        senders.append(sender)
        has_sent_everything = False
        for frame in real_frames(source, on_tick):
            if frame is None and has_sent_everything:
                source.stop()
            has_sent_everything = sender.done()
            yield frame

    with (
        ThreadPoolExecutor(1) as thread,
        patch.object(live.LiveSource, "frames", frames),
        patch.object(live, "SHOW_AFTER_END", TIMEOUT),  # a busy machine may need longer for the backlog
    ):
        stay_root = [] if "--user" in arguments else ["--user", "root"]
        result = run("sniff", *stay_root, *arguments)
    assert senders or result.returncode, "sniff reported success without capturing"
    for sender in senders:
        sender.result()  # raises if ``traffic`` did
    return result


def read_lines(process: subprocess.Popen[str], count: int) -> list[str]:
    """Wait for the next lines on a process's standard output, and return them."""
    assert process.stdout
    lines = [process.stdout.readline() for _ in range(count)]
    assert "" not in lines, f"the command exited early: {process.stderr.read()}"
    return [line.rstrip("\n") for line in lines]


SNIFF_COMMAND = [*COMMAND, "sniff"]


def has_packet_socket(process: subprocess.Popen[Any]) -> bool:
    """Return whether a process or one of its descendants has an active packet socket."""
    try:
        family = [str(process.pid)]
        for pid in family:
            family += Path(f"/proc/{pid}/task/{pid}/children").read_text("utf-8").split()
        sockets = {link.readlink().name for pid in family for link in Path(f"/proc/{pid}/fd").iterdir()}
        rows = Path(f"/proc/{process.pid}/net/packet").read_text("utf-8").splitlines()[1:]
    except OSError:
        return False
    for row in rows:
        _, _, _, protocol, *_, inode = row.split()
        if f"socket:[{inode}]" in sockets and protocol != "0000":  # the protocol is 0 until the socket is bound
            return True
    return False


def handles_signals(process: subprocess.Popen[Any]) -> bool:
    """Return whether ``sniff`` has installed its signal handlers, which it does just after opening its socket."""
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
    """Start ``sniff``, and yield once it is capturing. Its time limit keeps a failing test from hanging."""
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
    """Start tcpdump, and yield once it is saving UDP to ``path``. ``mebibytes``: the size of its kernel buffer."""
    command = ["tcpdump", "-i", interface, "-n", "-U", "-B", str(mebibytes << 10), "-s", "0", "-w", str(path), "udp"]
    process = subprocess.Popen([*command_prefix, *command], stderr=subprocess.PIPE, text=True)
    try:
        wait_until(lambda: has_packet_socket(process) or process.poll() is not None)
        yield process
    finally:
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=TIMEOUT)
