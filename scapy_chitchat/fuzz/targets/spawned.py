# SPDX-License-Identifier: GPL-2.0-or-later
"""Lends a target to ``replay --each``, which only needs to restart it and to know why it has stopped."""

from collections.abc import Iterator
from contextlib import closing, contextmanager

from scapy_chitchat.fuzz.process import TargetDownError, Watchdog
from scapy_chitchat.fuzz.targets.port import free_addresses
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.net.udp import Address
from scapy_chitchat.replay.errors import ReplayStoppedError
from scapy_chitchat.replay.results.restarts import SpawnedNode
from scapy_chitchat.util.text import without_middle

_EXIT_SECONDS = 0.5
"""How long to wait for a panic or an exit code. A process can close its socket a moment before it has either."""

_MAX_SYMPTOM = 200
"""A panic may quote a whole key or value."""


class SpawnedTarget(SpawnedNode):
    """A running target that has a command."""

    def __init__(self, target: Target, *, is_fresh: bool) -> None:
        prober = target.prober
        super().__init__(target.launcher.address, prober.context.cluster_id if prober.knows_cluster else None, is_fresh)
        self._target = target

    def restart(self) -> None:
        """Replace the process, and wait until the new one answers. Raises ReplayStoppedError."""
        launcher = self._target.launcher
        launcher.watchdog = launcher.watchdog or Watchdog()
        with _stopping_the_replay():
            self._target.start(with_oracles=False)

    def has_crashed(self) -> bool:
        """Return True if the process has exited or logged a panic."""
        return self._target.launcher.has_crashed()

    def cause(self) -> str:
        """Return the panic or the exit status, or an empty string if the process still works."""
        with _stopping_the_replay():
            failure = self._target.failure(_EXIT_SECONDS)
        return _describe(failure.symptom, failure.place) if failure else ""

    def early_panic(self) -> str:
        """Return a panic that a process has logged while it was starting, or an empty string."""
        panic = self._target.launcher.early_panic
        return _describe(panic.text, panic.place) if panic else ""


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
        return next(free_addresses(("127.0.0.1", 0)))


@contextmanager
def spawning(address: Address, command: str, cluster_id: str | None) -> Iterator[SpawnedNode]:
    """Start a node, and stop it at the end. Raises ReplayStoppedError if it doesn't start."""
    # This target only sends probes. The replay itself checks the node's cluster and peers before it sends anything.
    with closing(Target(address, command, cluster_id or "", allow_remote=True)) as target:
        target.launcher.backtraces = False
        target.launcher.timeout_advice = ""  # replay has no such option
        node = SpawnedTarget(target, is_fresh=True)
        node.restart()
        yield node
