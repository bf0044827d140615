# SPDX-License-Identifier: GPL-2.0-or-later
"""Starts the process of a target, reads its panics and costs, and ends it with all processes that it started."""

from __future__ import annotations

import os
import re
import shlex
import signal
import subprocess
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import IO, NamedTuple

from scapy_chitchat.net.text import printable


class TargetDownError(Exception):
    """The target cannot be tested. The message is one line and says what to do."""


_PANIC = re.compile(r"panicked at (?:'(?P<old>.*?)', )?(?P<file>[^\s:]+):(?P<line>\d+)(?::\d+)?:?(?:\n(?P<text>.*))?")


class Panic(NamedTuple):
    """A panic of a Rust program: its place in the source code, and its text."""

    place: str
    """File and line, as ``chitchat-0.13.0/src/delta.rs:398``."""
    text: str


def find_panic(stderr: str) -> Panic | None:
    """Return the first panic that a Rust program wrote to standard error, or None if there is none."""
    match = _PANIC.search(stderr)
    if not match:
        return None
    # the folders above the package differ between machines
    package, source, path = match["file"].rpartition("/src/")
    file = f"{package.rpartition('/')[2]}{source}{path}"
    return Panic(f"{file}:{match['line']}", (match["old"] or match["text"] or "").strip())


def describe_exit(code: int) -> str:
    """Return an exit code in words. A negative code stands for the signal that ended the process."""
    if code >= 0:
        return f"exit code {code}"
    try:
        return f"signal {signal.Signals(-code).name}"
    except ValueError:  # one of the real-time signals, which have no names
        return f"signal {-code}"


# --- a process ---


def fill_placeholders(command: str, listen: str, node_id: str, seed: str) -> str:
    """Return the command with values for ``{listen}``, ``{node_id}`` and ``{seed}``, the address of a node to join."""
    for name, value in (("{listen}", listen), ("{node_id}", node_id), ("{seed}", seed)):
        command = command.replace(name, value)
    return command


_QUOTED = re.compile(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*\"""")
_SHELL_SYNTAX = re.compile(r"^\s*(?:[A-Za-z_]\w*=|~|cd\s|exec\s)|&&|\|\||[;&|](?:\s|$)|\s[\d&]?[<>]")


def require_startable(command: str) -> None:
    """Raise TargetDownError if the system cannot start nodes, or if only a shell understands the command."""
    if not hasattr(os, "killpg"):
        raise TargetDownError("nodes can be started on Linux and macOS only: start it yourself, without --spawn")
    if found := _SHELL_SYNTAX.search(_QUOTED.sub("''", command)):  # "rm a && ./node" would remove the node
        raise TargetDownError(
            f"the node's command is not run by a shell, so {found[0].strip()!r} does not work in it; use this command: "
            f"sh -c {printable(shlex.quote(command))}"
        )


class Usage(NamedTuple):
    """The memory and the processor time that a process has used."""

    memory: int
    """Bytes that the process uses now."""
    peak: int
    """The most bytes that the process used since ``forget_peak``."""
    seconds: float
    """Time of the processor."""


def _children(pid: int) -> list[int]:
    """Return the process ids of all descendants of a process."""
    children: list[int] = []
    with suppress(OSError):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with suppress(OSError):
                children += map(int, (thread / "children").read_text().split())
    return children + [descendant for child in children for descendant in _children(child)]


def _usage(pid: int) -> Usage | None:
    """Return the memory and processor time of a process, or None if it has ended or the system has no /proc."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
        times = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return None
    sizes = {name: int(size) * 1024 for name, size in _SIZE.findall(status)}
    if len(sizes) < 2:  # it has ended, and nobody has asked for its exit code yet
        return None
    return Usage(sizes["RSS"], sizes["HWM"], (int(times[11]) + int(times[12])) / os.sysconf("SC_CLK_TCK"))


_SIZE = re.compile(r"^Vm(RSS|HWM):\s+(\d+) kB$", re.MULTILINE)

MOST_STDERR = 64 * 1024
"""Bytes of the end of standard error that are read."""


PANIC_SECONDS = 0.02
"""Seconds to wait for the rest of a panic's text, which comes in several writes."""


class Process:
    """A process that runs the command of a target. It ends together with all processes that it started."""

    def __init__(self, command: str, environment: Mapping[str, str] | None = None) -> None:
        """Start the process, with additional environment variables. Raises TargetDownError if this is impossible."""
        try:
            words = shlex.split(command)
        except ValueError as error:
            raise TargetDownError(f"cannot start {command!r}: {error}") from None
        if not words:
            raise TargetDownError(f"cannot start {command!r}: no command")
        self._stderr: IO[bytes] = tempfile.TemporaryFile()  # noqa: SIM115
        try:
            self._process = subprocess.Popen(
                words,
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=self._stderr,
                start_new_session=True,
                env={**os.environ, **(environment or {})},
            )
        except OSError as error:
            raise TargetDownError(f"cannot start {command!r}: {error.strerror}") from None
        self._test_start: int | None = None
        self._read_up_to = 0
        self._panicked = False

    @property
    def pid(self) -> int:
        """The id of the process, which is also the id of its process group."""
        return self._process.pid

    @property
    def exit_code(self) -> int | None:
        """The exit code of the process, or None while it runs. A negative code stands for a signal."""
        return self._process.poll()

    def stderr(self, start: int = 0) -> str:
        """Return what the process wrote to standard error after ``start`` bytes: no more than the last MOST_STDERR."""
        size = os.fstat(self._stderr.fileno()).st_size
        start = max(size - MOST_STDERR, start)
        return os.pread(self._stderr.fileno(), size - start, start).decode(errors="replace")

    def begin_test(self) -> None:
        """Count panics from now on, and ignore what the process wrote before."""
        self._test_start = self._read_up_to = os.fstat(self._stderr.fileno()).st_size

    def has_panicked(self) -> bool:
        """Return True if the process reported a panic since ``begin_test``. Only new output is read."""
        size = os.fstat(self._stderr.fileno()).st_size
        if self._test_start is not None and size > self._read_up_to and not self._panicked:
            start = max(self._read_up_to - 200, self._test_start)
            self._panicked = b"panicked at" in os.pread(self._stderr.fileno(), size - start, start)
            self._read_up_to = size
        return self._panicked

    def panic(self) -> Panic | None:
        """Return the first panic since ``begin_test``; None if it is not in the last MOST_STDERR bytes of output."""
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(PANIC_SECONDS)
        return find_panic(self.stderr(self._test_start or 0))

    def usage(self) -> Usage | None:
        """Return the memory and processor time that the node has used, or None if the system does not report them."""
        return _usage(self._node_pid)

    def forget_peak(self) -> None:
        """Measure the peak of the node's memory from now on, and forget higher values from before."""
        with suppress(OSError):
            Path(f"/proc/{self._node_pid}/clear_refs").write_text("5")

    @cached_property
    def _node_pid(self) -> int:
        """The process id of the node: of all processes of the command, such as shells, the one with the most memory."""
        pids = [self._process.pid, *_children(self._process.pid)]
        return max(pids, key=lambda pid: (_usage(pid) or Usage(0, 0, 0.0)).memory)

    def sockets(self) -> set[int]:
        """Return the inodes of the sockets of the process and its descendants, as far as /proc shows them."""
        links = []
        for pid in (self.pid, *_children(self.pid)):
            with suppress(OSError):
                for descriptor in Path(f"/proc/{pid}/fd").iterdir():
                    with suppress(OSError):
                        links.append(str(descriptor.readlink()))
        return {int(link[8:-1]) for link in links if link.startswith("socket:[")}

    def terminate(self, seconds: float) -> None:
        """Send SIGTERM, which a wrapper can pass on to its node, and wait for the end for at most ``seconds``."""
        with suppress(ProcessLookupError, PermissionError, subprocess.TimeoutExpired):
            os.killpg(self.pid, signal.SIGTERM)
            self._process.wait(seconds)

    def end(self) -> None:
        """Kill the process and all that it started."""
        with suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()
        if self._process.stdin:
            self._process.stdin.close()
        self._stderr.close()
