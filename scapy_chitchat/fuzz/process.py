# SPDX-License-Identifier: GPL-2.0-or-later
"""Starts a node's process, measures its resource usage, and stops it along with all its descendants.

The user's command is often not the node itself, but a *wrapper* such as a shell script or ``cargo run``. A node that is
left behind would keep the port, so there are three ways to catch every process:

- The command gets its own process group, which we signal as a whole.
- A descendant that leaves the group still has MARK in its environment, so we can find it.
- If the fuzzer itself is killed, a watchdog process cleans up.
"""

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

import scapy_chitchat.fuzz.procfs as procfs
from scapy_chitchat.fuzz.log import NodeLog, last_words
from scapy_chitchat.fuzz.watchdog import END, SCRIPT, Family
from scapy_chitchat.util.text import printable


class TargetDownError(Exception):
    """Raised when the node can't be tested, for example because it doesn't start."""


def describe_exit(code: int) -> str:
    """Describe an exit code in words. A negative code is the signal that killed the process."""
    if code >= 0:
        return f"exit code {code}"
    try:
        return f"signal {signal.Signals(-code).name}"
    except ValueError:  # one of the real-time signals, which have no names
        return f"signal {-code}"


# --- commands ---


def fill_placeholders(command: str, listen: str, node_id: str, seed: str) -> str:
    """Return the command with values for ``{listen}``, ``{node_id}`` and ``{seed}``, the address of a node to join."""
    for name, value in (("{listen}", listen), ("{node_id}", node_id), ("{seed}", seed)):
        command = command.replace(name, value)
    return command


_QUOTED = re.compile(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*\"""")
"""An escaped character, or a string in single or double quotes. Shell syntax has no effect inside these."""

_SHELL_SYNTAX = re.compile(r"^\s*(?:[A-Za-z_]\w*=|~|cd\s|exec\s)|&&|\|\||[;&|](?:\s|$)|\s[\d&]?[<>]")
"""Variable assignments, builtins, operators and redirections, none of which work without a shell."""


def require_startable(command: str, whose: str = "the node's command") -> None:
    """Raise TargetDownError if this system can't start nodes, or if the command would only work in a shell."""
    if not hasattr(os, "killpg"):
        raise TargetDownError(
            "--spawn can only start nodes on Linux and macOS: start the node yourself, and pass its address instead"
        )
    # Passing shell syntax on as arguments can do damage: "rm a && ./node" would delete the node.
    if found := _SHELL_SYNTAX.search(_QUOTED.sub("''", command)):
        raise TargetDownError(
            f"{whose} is not run by a shell, so {found[0].strip()!r} does not work in it; use this instead: "
            f"sh -c {printable(shlex.quote(command))}"
        )


# --- processes ---

MARK = "SCAPY_CHITCHAT_NODE"
"""An environment variable that lets us find a command's descendants, even if they have left its process group."""


class Watchdog:
    """A separate process that stops a command's processes if this program dies. It runs watchdog.py.

    A signal handler would miss SIGKILL. Linux's PR_SET_PDEATHSIG misses grandchildren, and fires when a thread ends.
    One watchdog can guard one command after another.
    """

    def __init__(self) -> None:
        self.token = uuid.uuid4().hex
        """The value of MARK in the environment of the processes that it guards."""
        self._process: subprocess.Popen[bytes] | None = None
        if not sys.executable:  # Python is embedded in another program
            return
        # Keep the paths of the package and its virtual environment out of the command line.
        # Otherwise "pkill -9 -f scapy-chitchat" would kill the watchdog along with the fuzzer.
        python, script = Path(sys.executable).resolve(), Path(SCRIPT)
        with suppress(OSError):  # the node can still be tested without a watchdog
            self._process = subprocess.Popen(
                [python, "-I", "-S", script.name, f"{MARK}={self.token}"],
                cwd=script.parent,
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
            )

    def watch(self, group: int) -> None:
        """Tell the watchdog which process group to stop, or 0 for none."""
        self._tell(b"%d\n" % group)

    def _tell(self, line: bytes) -> None:
        if self._process and self._process.stdin:
            with suppress(BrokenPipeError):
                self._process.stdin.write(line)

    def dismiss(self) -> None:
        """Stop the watchdog without letting it stop anything."""
        if self._process:
            with self._process:
                self._process.kill()

    def finish(self) -> None:
        """Let the watchdog stop whatever is left, as if this program had died, and wait for it to exit."""
        if self._process:
            with self._process:
                self._tell(END)


class Process:
    """A running command. Stopping it also stops every process that it has started."""

    def __init__(
        self, command: str, environment: Mapping[str, str] = frozendict(), watchdog: Watchdog | None = None
    ) -> None:
        """Start the process, with additional environment variables. Raises TargetDownError if this is impossible.

        ``watchdog``: one that outlives the process. By default, the process gets its own.
        """
        try:
            words = shlex.split(command)
        except ValueError as error:
            raise TargetDownError(f"cannot start {command!r}: {error}") from None
        if not words:
            raise TargetDownError(f"cannot start {command!r}: the command is empty")
        self.log = NodeLog()
        self._watchdog = watchdog or Watchdog()
        self._output = self.log.open_pipe()
        self._owns_watchdog = watchdog is None
        try:
            # Don't add preexec_fn. It needs a full fork, which is slow in a large program, and can swallow Ctrl-C.
            self._process = subprocess.Popen(
                words,
                stdin=subprocess.PIPE,
                stdout=self._output.writer,
                stderr=self._output.writer,
                pass_fds=[self._output.reader],  # or a wrapper that cleans up after we are killed would get SIGPIPE
                start_new_session=True,
                env={**os.environ, **environment, MARK: self._watchdog.token},
            )
        except OSError as error:
            self._release_watchdog()
            self._output.close_file()
            raise TargetDownError(f"cannot start {command!r}: {error.strerror}") from None
        finally:
            os.close(self._output.writer)
        self._watchdog.watch(self.pid)
        self.is_crash_reported = False
        """True once its panic or its exit has been turned into a Failure."""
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

    def wait(self, seconds: float) -> None:
        """Wait until the process has ended, but for no more than ``seconds``."""
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(seconds)

    def has_children(self) -> bool:
        """Return True if the process has started others that still run, as far as /proc shows them."""
        return bool(procfs.descendants(self.pid))

    def usage(self) -> procfs.Usage | None:
        """Return the memory and CPU time that the node has used, or None if the system does not report them."""
        return procfs.usage(self._node_pid)

    def wants_cpu(self) -> bool:
        """Return True if a thread of the node is running or waiting for a CPU, as far as /proc shows it."""
        return procfs.wants_cpu(self._node_pid)

    def is_idle(self) -> bool:
        """Return True unless /proc shows that a thread of the process, or of one of its descendants, wants a CPU."""
        return not any(map(procfs.wants_cpu, (self.pid, *procfs.descendants(self.pid))))

    def forget_peak(self) -> None:
        """Reset the node's peak memory to its current usage."""
        procfs.forget_peak(self._node_pid)

    @cached_property
    def _node_pid(self) -> int:
        """The node's process ID. Among the command's processes, we assume it is the one that uses the most memory."""
        pids = [self._process.pid, *procfs.descendants(self._process.pid)]
        return max(pids, key=procfs.memory)

    def sockets(self) -> set[int]:
        """Return the inodes of the sockets of the process and its descendants, as far as /proc shows them."""
        pids = (self.pid, *procfs.descendants(self.pid))
        return {*procfs.socket_inodes(pid) for pid in pids}

    def terminate(self, seconds: float) -> None:
        """Send SIGTERM, which a wrapper can pass on to its node, and wait up to ``seconds`` for the process to exit."""
        self._signal_group(signal.SIGTERM)
        self.wait(seconds)

    def end(self, seconds: float = 0.0) -> None:
        """Kill the process and its descendants, and wait until they have exited.

        A wrapper first gets SIGTERM, and ``seconds`` to clean up. The node itself gets no SIGTERM, because an
        orderly shutdown would slow every restart.
        """
        descendants = procfs.descendants(self.pid)
        family = Family(self.pid, f"{MARK}={self._watchdog.token}")
        try:
            if self.is_wrapper or descendants:
                family.scan()
                self.terminate(seconds)
        finally:  # even after Ctrl-C
            self._signal_group(signal.SIGKILL)
            with suppress(ChildProcessError):  # it has already been reaped
                os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOWAIT)  # saves scanning all processes while it dies
            family.kill()
            self._release_watchdog()
            self._process.wait()
            self._reap(descendants, family.seen)
            if self._process.stdin:
                self._process.stdin.close()
            self._output.close_file()

    def _release_watchdog(self) -> None:
        """Keep the watchdog away from the group's ID, before another process can reuse it."""
        if self._owns_watchdog:
            self._watchdog.dismiss()
        else:
            self._watchdog.watch(0)

    def _reap(self, descendants: list[int], killed: set[int]) -> None:
        """Wait for the killed descendants. If we are PID 1 in a container, they would otherwise stay zombies."""
        with suppress(ChildProcessError):
            while True:  # raises ChildProcessError once the group is empty
                os.waitpid(-self.pid, 0)
        for pid in {*descendants, *killed}:  # some have left the process group
            with suppress(ChildProcessError):
                os.waitpid(pid, 0 if pid in killed else os.WNOHANG)  # don't block on one that may still be running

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
        return f"it failed with {describe_exit(process.exit_code)}: {last_words(process.log.text())}"
    finally:
        process.end()
