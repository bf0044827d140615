# SPDX-License-Identifier: GPL-2.0-or-later
"""Lends a target to ``replay --spawn``, which restarts it, asks why it has stopped, and tests live members on it."""

import time
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager

from scapy_chitchat.capture.mutation_labels import key_in
from scapy_chitchat.fuzz.failures.crate_bugs import is_of_crate
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.known import Known, accepts_failure
from scapy_chitchat.fuzz.process import TargetDownError, Watchdog
from scapy_chitchat.fuzz.search.live_test_runner import LiveTestRunner
from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.targets.port import free_loopback_address
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.net.udp import Address
from scapy_chitchat.replay.errors import ReplayStoppedError
from scapy_chitchat.replay.results.live_test import LiveTest
from scapy_chitchat.replay.results.spawned_node import SpawnedNode, Supervision
from scapy_chitchat.replay.results.stops import Cause
from scapy_chitchat.util.text import without_middle

_EXIT_SECONDS = 0.5
"""How long to wait for a panic or an exit code. A process can close its socket a moment before it has either."""

_LONGEST_BUSY = 1.0
"""How many seconds we wait for a node to become idle after a message."""

_SHORTEST_BUSY = 0.02
"""That time is halved whenever it runs out, down to this, because some applications are never idle."""

_IDLE_POLL = 0.0005

_MAX_SYMPTOM = 200
"""A panic may quote a whole key or value."""


class SpawnedTarget(SpawnedNode):
    """A running target that has a command."""

    def __init__(self, target: Target, known: Known, *, is_fresh: bool) -> None:
        prober = target.prober
        super().__init__(target.launcher.address, prober.context.cluster_id if prober.knows_cluster else None, is_fresh)
        self._target = target
        self._known = known
        self._busy_seconds = _LONGEST_BUSY

    def restart(self) -> None:
        """Replace the process, and wait until the new one answers. Raises ReplayStoppedError."""
        launcher = self._target.launcher
        launcher.watchdog = launcher.watchdog or Watchdog()
        with _stopping_the_replay():
            self._target.start(with_oracles=False)

    def send(self, messages: Iterable[bytes]) -> None:
        """Send messages that have already been checked, and wait until the node has read them."""
        self._target.send(messages)
        self._target.prober.ask_all()

    def await_idle(self) -> None:
        """Wait until the node has finished reacting to a message, or has crashed."""
        deadline = time.monotonic() + self._busy_seconds
        while not self._is_idle() and not self.has_crashed():
            if time.monotonic() > deadline:
                self._busy_seconds = max(self._busy_seconds / 2, _SHORTEST_BUSY)
                return
            time.sleep(_IDLE_POLL)
        self._busy_seconds = _LONGEST_BUSY

    def _is_idle(self) -> bool:
        process = self._target.launcher.process
        # The second scan catches a thread that another one woke up after the first scan had looked at it.
        return process is None or (process.is_idle() and process.is_idle())

    def has_crashed(self) -> bool:
        """Return True if the process has exited or logged a panic."""
        return self._target.launcher.has_crashed()

    def cause(self, comment: str = "") -> Cause | None:
        """Return why the process has stopped, or None if it still works. ``comment``: that of its last message."""
        with _stopping_the_replay():
            failure = self._target.failure(_EXIT_SECONDS)
        return self._cause_of(failure, comment) if failure else None

    def _cause_of(self, failure: Failure, comment: str) -> Cause:
        key = key_in(comment)
        subject = Deviation(key).subject if key else None  # a --known file may only accept a failure for one key
        return Cause(
            _describe(failure.symptom, failure.place),
            failure.place if failure.has_own_place else "",
            is_of_crate=is_of_crate(failure.group, failure.release),
            is_known=accepts_failure(self._known, failure, subject),
        )

    def early_panic(self) -> str:
        """Return a panic that a process has logged while it was starting, or an empty string."""
        panic = self._target.launcher.early_panic
        return _describe(panic.text, panic.place) if panic else ""

    def run_live_test(self, test: LiveTest, supervision: Supervision) -> None:
        """Let the stored members become live and leave, and record the result in ``test``."""
        with _stopping_the_replay():
            LiveTestRunner(self._target, test, supervision, self._cause_of).run()


def _describe(symptom: str, place: str) -> str:
    symptom = without_middle(symptom, _MAX_SYMPTOM)
    return f"{symptom} ({place})" if place else symptom


@contextmanager
def _stopping_the_replay() -> Iterator[None]:
    try:
        yield
    except TargetDownError as error:
        raise ReplayStoppedError(str(error)) from None


def free_address() -> Address:
    """Return a loopback address for a node. Raises ReplayStoppedError."""
    with _stopping_the_replay():
        return free_loopback_address()


@contextmanager
def spawning(address: Address, command: str, cluster_id: str | None, known: Known) -> Iterator[SpawnedNode]:
    """Start a node, and stop it at the end. Raises ReplayStoppedError if it doesn't start."""
    # This target only sends probes. The replay itself checks the node's cluster and peers before it sends anything.
    with closing(Target(address, command, cluster_id or "", allow_remote=True)) as target:
        target.launcher.backtraces = False
        target.launcher.timeout_advice = ""  # replay has no such option
        node = SpawnedTarget(target, known, is_fresh=True)
        node.restart()
        yield node
