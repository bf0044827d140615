# SPDX-License-Identifier: GPL-2.0-or-later
"""Starts a node's process, measures its resource usage, and stops it along with all its descendants."""

from __future__ import annotations

import os
import re
import shlex
import signal
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from scapy_chitchat.fuzz.log import NodeLog, last_words
from scapy_chitchat.fuzz.watchdog import SCRIPT, marked_pids
from scapy_chitchat.util.text import printable


class TargetDownError(Exception):
    """Raised when the node can't be tested. The one-line error message says what to do."""


def describe_exit(code: int) -> str:
    """Describe an exit code in words. A negative code is the signal that killed the process."""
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
"""Variable assignments, builtins, operators and redirections, none of which work without a shell."""


def require_startable(command: str, whose: str = "the node's command") -> None:
    """Raise TargetDownError if this system can't start nodes, or if the command would only work in a shell."""
    if not hasattr(os, "killpg"):
        raise TargetDownError(
            "the fuzzer can only start nodes on Linux and macOS: start the node yourself, and omit --spawn and --check"
        )
    # Passing shell syntax on as arguments can do damage: "rm a && ./node" would delete the node.
    if found := _SHELL_SYNTAX.search(_QUOTED.sub("''", command)):
        raise TargetDownError(
            f"{whose} is not run by a shell, so {found[0].strip()!r} does not work in it; use this instead: "
            f"sh -c {printable(shlex.quote(command))}"
        )


class Usage(NamedTuple):
    """The memory and CPU time that a process has used."""

    memory: int
    """The current resident size, in bytes."""
    peak: int
    """The highest resident size since ``forget_peak``."""
    seconds: float
    """CPU time, user and system combined."""


def _descendants(pid: int) -> list[int]:
    """Return the process ids of all descendants of a process."""
    children: list[int] = []
    with suppress(OSError):
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with suppress(OSError):
                children += map(int, (thread / "children").read_text().split())
    return children + [descendant for child in children for descendant in _descendants(child)]


def _stat_fields(stat: Path) -> list[str]:
    """Return the fields of a /proc stat file that follow the command name, which may itself contain spaces."""
    return stat.read_text().rpartition(")")[2].split()


def _usage(pid: int) -> Usage | None:
    """Return a process's memory and CPU time, or None if it has exited or the system has no /proc."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
        stat = _stat_fields(Path(f"/proc/{pid}/stat"))
    except OSError:
        return None
    sizes = {name: int(size) * 1024 for name, size in _SIZE.findall(status)}
    if len(sizes) < 2:  # a zombie has no memory left to report
        return None
    user_ticks, system_ticks = int(stat[11]), int(stat[12])
    return Usage(sizes["RSS"], sizes["HWM"], (user_ticks + system_ticks) / os.sysconf("SC_CLK_TCK"))


def _memory(pid: int) -> int:
    usage = _usage(pid)
    return usage.memory if usage else 0


_SIZE = re.compile(r"^Vm(RSS|HWM):\s+(\d+) kB$", re.MULTILINE)

MARK = "SCAPY_CHITCHAT_NODE"
"""An environment variable that lets us find a command's descendants, even if they have left its process group."""


class _Watchdog:
    """A separate process that stops a command's processes if this program dies. It runs watchdog.py.

    A signal handler would miss SIGKILL. Linux's PR_SET_PDEATHSIG misses grandchildren, and fires when a thread ends.
    """

    def __init__(self, mark: str) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        if not sys.executable:  # Python is embedded in another program
            return
        # Keep the paths of the package and its virtual environment out of the command line.
        # Otherwise "pkill -9 -f scapy-chitchat" would kill the watchdog along with the fuzzer.
        python, script = Path(sys.executable).resolve(), Path(SCRIPT)
        with suppress(OSError):  # the node can still be tested without a watchdog
            self._process = subprocess.Popen(
                [python, "-I", "-S", script.name, mark],
                cwd=script.parent,
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
            )

    def watch(self, group: int) -> None:
        """Tell the watchdog which process group to stop."""
        if self._process and self._process.stdin:
            with suppress(BrokenPipeError):
                self._process.stdin.write(b"%d\n" % group)

    def dismiss(self) -> None:
        """Stop the watchdog, before another process can reuse the group's ID."""
        if self._process:
            with self._process:
                self._process.kill()


class Process:
    """A running command. Stopping it also stops every process that it has started."""

    def __init__(self, command: str, environment: Mapping[str, str] | None = None) -> None:
        """Start the process, with additional environment variables. Raises TargetDownError if this is impossible."""
        try:
            words = shlex.split(command)
        except ValueError as error:
            raise TargetDownError(f"cannot start {command!r}: {error}") from None
        if not words:
            raise TargetDownError(f"cannot start {command!r}: the command is empty")
        self.log = NodeLog()
        mark = uuid.uuid4().hex
        self._mark = f"{MARK}={mark}"
        self._watchdog = _Watchdog(self._mark)
        try:
            self._process = subprocess.Popen(
                words,
                stdin=subprocess.PIPE,
                stdout=self.log.file,
                stderr=self.log.file,
                start_new_session=True,
                env={**os.environ, **(environment or {}), MARK: mark},
            )
        except OSError as error:
            self._watchdog.dismiss()
            self.log.file.close()
            raise TargetDownError(f"cannot start {command!r}: {error.strerror}") from None
        self._watchdog.watch(self.pid)
        self.is_wrapper = True
        """Whether this may be a wrapper, such as a shell. False once we know it is the node and has no children."""

    @property
    def pid(self) -> int:
        """The id of the process, which is also the id of its process group."""
        return self._process.pid

    @property
    def exit_code(self) -> int | None:
        """The exit code of the process, or None while it runs. A negative code stands for a signal."""
        return self._process.poll()

    def stderr(self) -> str:
        """Return the relevant part of the output, including stdout: the part around a panic, or else the end."""
        return self.log.text()

    def wait(self, seconds: float) -> None:
        """Wait until the process has ended, but for no more than ``seconds``."""
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(seconds)

    def has_children(self) -> bool:
        """Return True if the process has started others that still run, as far as /proc shows them."""
        return bool(_descendants(self.pid))

    def usage(self) -> Usage | None:
        """Return the memory and CPU time that the node has used, or None if the system does not report them."""
        return _usage(self._node_pid)

    def wants_cpu(self) -> bool:
        """Return True if a thread of the node is running or waiting for a CPU, as far as /proc shows it."""
        for stat in Path(f"/proc/{self._node_pid}/task").glob("*/stat"):
            with suppress(OSError):  # the thread has exited
                if _stat_fields(stat)[:1] == ["R"]:
                    return True
        return False

    def forget_peak(self) -> None:
        """Reset the node's peak memory to its current usage."""
        with suppress(OSError):
            Path(f"/proc/{self._node_pid}/clear_refs").write_text("5")  # see proc(5)

    @cached_property
    def _node_pid(self) -> int:
        """The node's process ID. Among the command's processes, we assume it is the one that uses the most memory."""
        pids = [self._process.pid, *_descendants(self._process.pid)]
        return max(pids, key=_memory)

    def sockets(self) -> set[int]:
        """Return the inodes of the sockets of the process and its descendants, as far as /proc shows them."""
        links = []
        for pid in (self.pid, *_descendants(self.pid)):
            with suppress(OSError):
                for descriptor in Path(f"/proc/{pid}/fd").iterdir():
                    with suppress(OSError):
                        links.append(str(descriptor.readlink()))
        return {int(link.removeprefix("socket:[").removesuffix("]")) for link in links if link.startswith("socket:[")}

    def terminate(self, seconds: float) -> None:
        """Send SIGTERM, which a wrapper can pass on to its node, and wait up to ``seconds`` for the process to exit."""
        self._signal_group(signal.SIGTERM)
        self.wait(seconds)

    def end(self, seconds: float = 0.0) -> None:
        """Kill the process and its descendants. A wrapper first gets SIGTERM, and ``seconds`` to clean up.

        The node itself gets no SIGTERM, because an orderly shutdown would slow every restart.
        """
        descendants = _descendants(self.pid)
        is_wrapper = self.is_wrapper or bool(descendants)
        try:
            if is_wrapper:
                self.terminate(seconds)
        finally:
            self._signal_group(signal.SIGKILL)
            marked = marked_pids(self._mark) if is_wrapper else []
            for pid in marked:
                with suppress(ProcessLookupError, PermissionError):
                    os.kill(pid, signal.SIGKILL)
            self._watchdog.dismiss()
            self._process.wait()
            self._reap(descendants, marked)
            if self._process.stdin:
                self._process.stdin.close()
            self.log.file.close()

    def _reap(self, descendants: list[int], killed: list[int]) -> None:
        """Wait for the killed descendants. If we are PID 1 in a container, they would otherwise stay zombies."""
        with suppress(ChildProcessError):
            while os.waitpid(-self.pid, 0):
                continue
        for pid in {*descendants, *killed}:  # some have left the process group
            with suppress(ChildProcessError):
                os.waitpid(pid, 0 if pid in killed else os.WNOHANG)

    def _signal_group(self, number: int) -> None:
        # macOS answers EPERM if only a zombie is left (xnu, killpg1 in bsd/kern/kern_sig.c)
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(self.pid, number)


def run_check(command: str, seconds: float, meanwhile: Callable[[], None]) -> str:
    """Run the user's check for at most ``seconds``. Return why it failed, or an empty string if it passed."""
    process = Process(command)
    process.is_wrapper = False
    try:
        until = time.monotonic() + seconds
        while process.exit_code is None and time.monotonic() < until:
            meanwhile()
            process.wait(0.02)
        if process.exit_code is None:
            return f"it did not finish within {seconds:g} s"
        if process.exit_code == 0:
            return ""
        return f"it failed with {describe_exit(process.exit_code)}: {last_words(process.stderr())}"
    finally:
        process.end()
