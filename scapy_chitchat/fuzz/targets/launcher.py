# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the user's commands for a target: one process of the node after the other, and the check. Nothing is sent."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping

from scapy_chitchat.fuzz.log import Panic, find_panic, last_words
from scapy_chitchat.fuzz.process import (
    Process,
    TargetDownError,
    describe_exit,
    fill_placeholders,
    require_startable,
    run_check,
)
from scapy_chitchat.fuzz.targets.port import RELEASE_SECONDS, NodePort
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.net.udp import Address

START_SECONDS = 20.0
"""The longest time that a started node may take to answer, by default."""

CHECK_AGAIN = 0.1
"""Seconds between two runs of a check that fails."""


class Launcher:
    """Owns the process of the node at ``address``. Without a ``command``, the node runs already, and there is none."""

    def __init__(self, address: Address, command: str, name: str, meanwhile: Callable[[], None] = lambda: None) -> None:
        """``meanwhile``: is called again and again while the check runs."""
        self._meanwhile = meanwhile
        self.address = address
        self.command = command
        self.name = name
        """The value of ``{node_id}`` in the command."""
        self.environment: Mapping[str, str] = {}
        """Additional environment variables for the process."""
        self.start_timeout = START_SECONDS
        """The longest time that a started node may take to answer."""
        self.check = ""
        """A command that exits with 0 if the application is ready and works; ``{listen}`` stands for its address."""
        self.backtraces = True
        """False to suppress the backtraces of panics: each takes a tenth of a second."""
        self.process: Process | None = None
        """The process, if the fuzzer started the target."""
        self.early_panic: Panic | None = None
        """A panic that a node logged before it got any case."""
        self._port = NodePort(address)

    @property
    def address_text(self) -> str:
        """The address as HOST:PORT."""
        return join_address(*self.address[:2])

    # --- the life of a process, in its order ---

    def launch(self, seed: str) -> None:
        """Run the command, if there is one. ``seed``: the address of a node to join. Raises TargetDownError."""
        if self.command:
            require_startable(self.command)
            self._port.require_free()
            command = fill_placeholders(self.command, self.address_text, self.name, seed)
            self.process = Process(command, {**self._backtrace_settings(), **self.environment})

    def _backtrace_settings(self) -> dict[str, str]:
        """Return the node's variables for backtraces. RUST_BACKTRACE is always set: human-panic hides panics if not."""
        if not self.backtraces:
            return {"RUST_BACKTRACE": "0"}
        if os.environ.get("RUST_BACKTRACE"):
            return {}
        return {"RUST_BACKTRACE": "1", "RUST_LIB_BACKTRACE": "0"}  # errors with backtraces would slow the node down

    def require_running(self, before: str = "it answered") -> None:
        """Raise TargetDownError if the process that was just started has ended."""
        if self.process and (code := self.process.exit_code) is not None:
            why = last_words(self.process.stderr())
            raise TargetDownError(f"the node exited before {before}, with {describe_exit(code)}: {why}")

    def require_listening(self) -> None:
        """Raise TargetDownError unless the first answer came from the process, and this still runs."""
        if self.process:
            self._port.require_owner(self.process)
            self.require_running()

    def begin_test(self) -> None:
        """Count panics as failures from now on. One that is in the log already becomes the ``early_panic``."""
        if self.process:
            self.early_panic = self.early_panic or find_panic(self.process.log.text())
            self.process.log.begin_test()

    def has_crashed(self) -> bool:
        """Return True if the process has ended or panicked, so that waiting for an answer is useless."""
        return self.process is not None and (self.process.exit_code is not None or self.process.log.has_panic())

    def has_panicked(self) -> bool:
        """Return True if the process has logged a panic since ``begin_test``. It may still run."""
        return self.process is not None and self.process.log.has_panic()

    def require_no_stray_listener(self) -> None:
        """Raise TargetDownError if a wrapper has ended and the listener stays: it never was this command's node."""
        if self._port.is_indirect and self.process and self.process.exit_code is not None:
            self._port.require_free()

    def end(self) -> None:
        """End the process, if there is one."""
        if self.process:
            process, self.process = self.process, None
            process.end(RELEASE_SECONDS)

    # --- its log, its costs and its check ---

    def log_text(self) -> str:
        """Return the part of the log that a finding keeps; empty without a process."""
        return self.process.stderr() if self.process else ""

    @property
    def shows_costs(self) -> bool:
        """True if the memory and the CPU time of the node itself can be measured."""
        return self.process is not None and not self._port.is_indirect and self.process.usage() is not None

    def cpu_seconds(self) -> float:
        """Return the CPU time that the node has used, or 0 if the system does not report it."""
        usage = self.process.usage() if self.process else None
        return usage.seconds if usage else 0.0

    def run_check(self, seconds: float) -> str:
        """Run the check once, for at most ``seconds``. Return why it has failed, or an empty text if it has passed."""
        command = fill_placeholders(self.check, self.address_text, self.name, self.address_text)
        return run_check(command, seconds, self._meanwhile)
