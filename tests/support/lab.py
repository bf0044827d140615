# SPDX-License-Identifier: GPL-2.0-or-later
"""A host with two links in network namespaces, and commands that capture on it. All traffic goes to our sockets."""

from __future__ import annotations

import ctypes
import os
import signal
import socket
import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile

from scapy_chitchat import read_messages
from tests.support.commands import COMMAND
from tests.support.namespaces import namespace
from tests.support.systems import unix_module
from tests.support.waiting import TIMEOUT, poll


def socket_in_namespace(command_prefix: Sequence[str], *arguments: int) -> socket.socket:
    """A socket that belongs to a namespace."""

    def make() -> socket.socket:
        with open(f"/run/netns/{command_prefix[-1]}") as place:
            assert ctypes.CDLL(None).setns(place.fileno(), 0) == 0
        return socket.socket(*arguments)

    with ThreadPoolExecutor(1) as thread:  # only that thread changes its namespace
        return thread.submit(make).result()


class RunningCommand:
    """A command that runs in the lab."""

    def __init__(self, process: subprocess.Popen[bytes], output) -> None:
        self.process, self._output = process, output

    @property
    def output(self) -> str:
        """Standard output and standard error so far. For ``watch``, all that it has drawn."""
        return os.pread(self._output.fileno(), 1 << 26, 0).decode(errors="replace")

    def wait_for_output(self, text: str) -> None:
        """Wait until the command has printed this. If it exits or times out first, fail with its output."""
        poll(lambda: text in self.output or self.process.poll() is not None)
        assert text in self.output, f"{text!r} is missing (exit code {self.process.poll()}):\n{self.output[-3000:]}"

    def stop(self, signal_number: signal.Signals = signal.SIGTERM) -> int:
        self.process.send_signal(signal_number)
        code = self.process.wait(TIMEOUT)
        assert "Traceback" not in self.output, self.output[-3000:]
        return code

    @contextmanager
    def suspended(self) -> Iterator[None]:
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WNOWAIT)
        yield
        self.process.send_signal(signal.SIGCONT)


class Lab:
    """The host has 10.9.1.1 on e1 and 10.9.2.1 on e2. Another namespace has the other ends, with .2."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack
        self.host, self.far = (stack.enter_context(namespace(label)) for label in ("host", "far"))
        self.folder = Path(stack.enter_context(TemporaryDirectory()))  # those of pytest are root's alone
        self.folder.chmod(0o777)
        self.file = self.folder / "saved.pcapng"
        self._pairs: dict[tuple[int, int, int], tuple[socket.socket, socket.socket]] = {}
        for link in (1, 2):
            self.ip(f"link add e{link} type veth peer name e{link} netns {self.far[-1]}")
            for command_prefix, end in ((self.host, 1), (self.far, 2)):
                self.ip(f"addr add 10.9.{link}.{end}/24 dev e{link}", command_prefix)
                self.ip(f"addr add fd09:{link}::{end}/64 dev e{link} nodad", command_prefix)
                self.ip(f"link set e{link} up", command_prefix)

    def ip(self, line: str, command_prefix: Sequence[str] = ()) -> None:
        subprocess.run(["ip", "-n", (command_prefix or self.host)[-1], *line.split()], check=True)

    def send(self, *messages: bytes, link: int = 1, port: int = 7280, version: int = 4, outgoing: bool = False) -> None:
        """Send datagrams over a link to the host, or ``out`` from it, and wait for each to arrive."""
        if (link, port, version) not in self._pairs:
            family = socket.AF_INET if version == 4 else socket.AF_INET6
            pair = [
                socket_in_namespace(command_prefix, family, socket.SOCK_DGRAM)
                for command_prefix in (self.host, self.far)
            ]
            for end, made in enumerate(pair, 1):
                self._stack.enter_context(made).settimeout(TIMEOUT)
                made.bind((f"10.9.{link}.{end}" if version == 4 else f"fd09:{link}::{end}", port))
            self._pairs[link, port, version] = pair[0], pair[1]
        sender, receiver = self._pairs[link, port, version][:: 1 if outgoing else -1]
        for message in messages:
            sender.sendto(message, receiver.getsockname())
            assert receiver.recv(65535) == message

    def send_frames(self, *frames: object) -> None:
        """Send whole frames to the host's e1."""
        with socket_in_namespace(self.far, socket.AF_PACKET, socket.SOCK_RAW) as raw:
            for frame in frames:
                raw.sendto(bytes(frame), ("e1", 0))

    def start(
        self, command: str, options: str, *, wrapper: Sequence[object] = (), wait: bool = True, **how
    ) -> RunningCommand:
        """Start a command that saves to ``file``, and wait until it captures."""
        output = self._stack.enter_context(TemporaryFile("a+b"))  # noqa: SIM115
        streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
        if command == "watch":  # it wants a terminal, and draws on standard error
            terminal = unix_module("pty").openpty()
            self._stack.callback(lambda: [*map(os.close, terminal)])
            streams["stdin"] = streams["stdout"] = terminal[1]
        words = [*command.split(), "-w", self.file, *options.split()]
        env = {**os.environ, "COLUMNS": "300", "LINES": "30", "SUDO_UID": "", **how.pop("env", {})}
        process = subprocess.Popen(
            [*self.host, *wrapper, *COMMAND, *words],
            env=env,
            **{**streams, **how},
        )
        self._stack.callback(lambda: (process.kill(), process.wait()))
        started = RunningCommand(process, output)
        if wait:
            started.wait_for_output("? for help" if command == "watch" else "listening on")
        return started

    def processes(self) -> list[int]:
        """The processes that run on the host."""
        return [*map(int, subprocess.check_output(["ip", "netns", "pids", self.host[-1]]).split())]

    def saved_cluster_ids(self, *files: object) -> list[str]:
        """The cluster_ids of the messages in the saved files."""
        return [each.message.cluster_id for each in read_messages([*files] or [self.file])]

    def saved_fields(self, *names: str) -> list[list[str]]:
        """Fields of the saved frames, as tshark reads them."""
        command = ["tshark", "-r", self.file, "-T", "fields", *(word for name in names for word in ("-e", name))]
        lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
        return [line.split("\t") for line in lines]
