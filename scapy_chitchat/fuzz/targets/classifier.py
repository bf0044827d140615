# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides whether a node has stopped working, and how: a panic, an exit, a hang, or a failing health check.

Faults in a node that still works are left to the oracles. failures/catalogue.py lists both kinds.
"""

import time
from dataclasses import replace

from scapy_chitchat.fuzz.failures.catalogue import CHECK_FAILS, PANICKED, PANICKED_BUT_ANSWERS, SILENCE
from scapy_chitchat.fuzz.failures.crate_bugs import TOO_LARGE, vendored_release
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.failures.titles import with_reason
from scapy_chitchat.fuzz.log import Panic, crash_reason, find_panic
from scapy_chitchat.fuzz.process import Process, describe_exit
from scapy_chitchat.fuzz.targets.launcher import CHECK_AGAIN, Launcher
from scapy_chitchat.fuzz.targets.prober import Prober

PANIC_SECONDS = 0.02
"""Seconds to wait for the rest of a panic message, which is logged in several writes."""

BACKTRACE_SECONDS = 2.0
"""The maximum number of seconds to wait for a backtrace."""


class Classifier:
    """Turns what the process and the probes show into a Failure."""

    def __init__(self, launcher: Launcher, prober: Prober) -> None:
        self._launcher = launcher
        self._prober = prober
        self.slowest = 0.0
        """Seconds that the slowest answer to a probe took."""
        self.begin_test()

    def begin_test(self, age: float = 0.0) -> None:
        """Start keeping track of a fresh node. It first answered ``age`` seconds ago, and may have hung since."""
        self.last_healthy = time.monotonic() - age
        """When a probe last found the node healthy, as a ``time.monotonic`` value."""
        self.longest_gap = 0.0
        """The most seconds between two such probes. A hang that was shorter than this may have gone unnoticed."""

    def failure(self, patience: float | None = None) -> Failure | None:
        """Probe the node. Return how it has failed, or None. By default, use the prober's patience."""
        started = time.monotonic()
        answer = self._prober.ask(self._prober.patience if patience is None else patience)
        self._launcher.require_no_stray_listener()
        if answer is None or self._launcher.has_panicked():
            return self._classify(answered=answer is not None)
        now = time.monotonic()
        self.slowest = max(self.slowest, now - started)
        self.longest_gap = max(self.longest_gap, now - self.last_healthy)
        self.last_healthy = now
        return None

    def seen_panic(self) -> Failure | None:
        """Return the panic that the node has logged since the test began, or None. No probe is needed for this."""
        return self._classify(answered=True) if self._launcher.has_panicked() else None

    def check_failure(self, patience: float | None = None) -> Failure | None:
        """Run the user's check until it passes. Return a failure if it keeps failing for ``patience`` seconds."""
        launcher = self._launcher
        patience = patience or self._prober.patience
        if not launcher.check:
            return None
        deadline = time.monotonic() + patience
        attempts = 0
        while error := launcher.run_check(max(patience, launcher.start_timeout)):
            attempts += 1
            if failure := self.failure():  # a crash is the better explanation
                return failure
            # A check that hangs once uses up all the time, so it always gets a second attempt.
            if attempts > 1 and time.monotonic() >= deadline:
                log = f"{launcher.log_text()}\nthe check failed: {error}\n"
                return replace(CHECK_FAILS, stderr=log.lstrip())
            time.sleep(CHECK_AGAIN)
        return self.failure()  # the node may have crashed since the check looked at it

    def request_failure(self) -> Failure | None:
        """Run the user's check just to send the application a request. Ignore its result, and probe the node."""
        if self._launcher.check:
            self._launcher.run_check(self._prober.patience)
        return self.failure()

    def _classify(self, *, answered: bool) -> Failure:
        """Return the first failure that fits: a panic explains an exit, and both explain a silence."""
        process = self._launcher.process
        if process is None:
            return self._silence("")
        has_panicked = self._launcher.has_panicked()
        if has_panicked:
            self._await_panic_text(process)
        log = process.log.text()
        panic = find_panic(log) if has_panicked else None
        exit_code = process.exit_code
        process.is_crash_reported = panic is not None or exit_code is not None
        if panic:
            return panic_failure(panic, log, answered=answered)
        if exit_code is not None:
            return _exit(exit_code, log)
        return self._silence(log)

    def _await_panic_text(self, process: Process) -> None:
        """Wait until the whole panic is in the log. Rust pauses between a backtrace's heading and its frames."""
        process.wait(PANIC_SECONDS)
        if self._launcher.backtraces and process.exit_code is None:
            deadline = time.monotonic() + BACKTRACE_SECONDS
            while process.log.text().rstrip().endswith("stack backtrace:") and time.monotonic() < deadline:
                time.sleep(PANIC_SECONDS)
            process.log.await_quiet(BACKTRACE_SECONDS)

    def _silence(self, log: str) -> Failure:
        reason = TOO_LARGE if self._prober.is_answer_too_large() else crash_reason(log)
        return replace(SILENCE, symptom=with_reason(SILENCE.symptom, reason), stderr=log)


def panic_failure(panic: Panic, log: str, *, answered: bool = True) -> Failure:
    """Return the failure for a panic in ``log``. ``answered``: whether the node has answered a probe since."""
    if not panic.place:
        return replace(PANICKED_BUT_ANSWERS if answered else PANICKED, stderr=log)
    release = vendored_release(panic.path)
    return Failure(f"panicked: {panic.text}", panic.place, stderr=log, kind="panic", path=panic.path, release=release)


def _exit(code: int, log: str) -> Failure:
    symptom = with_reason(f"ended with {describe_exit(code)}", crash_reason(log))
    return Failure(symptom, stderr=log, kind="exit")
