# SPDX-License-Identifier: GPL-2.0-or-later
"""Lends a target to ``replay --spawn``, which restarts it, asks why it has stopped, and tests live members on it."""

import time
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.capture.mutation_labels import key_in
from scapy_chitchat.fuzz.failures.crate_bugs import TOO_LARGE, is_of_crate
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.known import Known, accepts_failure
from scapy_chitchat.fuzz.log import MAX_LINE, find_panic, panics_by_place
from scapy_chitchat.fuzz.process import TargetDownError, Watchdog
from scapy_chitchat.fuzz.search.live_test_runner import LiveTestRunner
from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.targets.classifier import panic_failure
from scapy_chitchat.fuzz.targets.port import free_loopback_address
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.net.udp import Address
from scapy_chitchat.node.requests import risen
from scapy_chitchat.replay.errors import ReplayStoppedError
from scapy_chitchat.replay.results.outcomes import Cause
from scapy_chitchat.replay.spawned.live_test import LiveTest
from scapy_chitchat.replay.spawned.node import ReplayControls, SpawnedNode
from scapy_chitchat.replay.spawned.stops import Stop, Stops
from scapy_chitchat.util.text import one_line, without_middle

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
        self.address = target.launcher.address
        self.cluster_id = prober.context.cluster_id if prober.knows_cluster else None
        self.is_fresh = is_fresh
        self.has_missed_round = False
        self.stops = Stops()
        self._target = target
        self._known = known
        self._busy_seconds = _LONGEST_BUSY
        self._record_startup_panic()

    def restart(self) -> None:
        """Replace the process, and wait until the new one answers. Raises ReplayStoppedError."""
        launcher = self._target.launcher
        launcher.watchdog = launcher.watchdog or Watchdog()
        with _stopping_the_replay():
            self._target.start(with_oracles=False)
        self._record_startup_panic()

    def _record_startup_panic(self) -> None:
        log = self._target.launcher.startup_log
        if panic := find_panic(log):
            self.stops.add(Stop("while the node was starting", self._cause_of(panic_failure(panic, log), "")))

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

    def await_round(self, cluster_id: str) -> Cause | None:
        """Wait until the node has had a gossip round, and has reacted to it. If it stops, return why."""
        self._target.prober.know_cluster(cluster_id)
        with _stopping_the_replay():
            # The first probe is needed because our messages have increased the node's heartbeat too.
            failure = self._target.failure() or self._failure_in_round()
        if failure and TOO_LARGE in failure.symptom:  # the node still works, but we can't see its heartbeat
            self.has_missed_round, failure = True, None
        return self._cause_of(failure, "") if failure else None

    def _failure_in_round(self) -> Failure | None:
        target, prober = self._target, self._target.prober
        if prober.context.receiver not in prober.view.generations:  # we didn't know its cluster when it started
            prober.learn_receiver(is_spawned=True)
        before = prober.view.generations.values()
        gossip_round = waiting.await_round(target)
        if gossip_round.failure:
            return gossip_round.failure
        self.has_missed_round = not gossip_round.has_happened
        if len(risen(before, prober.view.generations.values())) > 1:  # a peer's message can pass for a round
            target.waiter.sleep(waiting.LONGEST_ROUND)
        self.await_idle()
        return target.failure()

    def has_crashed(self) -> bool:
        """Return True if the process has exited or logged a panic."""
        return self._target.launcher.has_crashed()

    def cause(self, comment: str = "") -> Cause | None:
        """Return why the process has stopped, or None if it still works. ``comment``: that of its last message."""
        with _stopping_the_replay():
            failure = self._target.failure(_EXIT_SECONDS)
        return self._cause_of(failure, comment) if failure else None

    def _cause_of(self, failure: Failure, comment: str) -> Cause:
        """Return the cause of a failure. If the user has accepted that, a later panic in its log takes its place."""
        cause = self._own_cause_of(failure, comment)
        # A bug in chitchat ends the node's gossip, and many applications respond to that with a panic of their own.
        if not cause.is_known or cause.is_of_crate:
            return cause
        others = (panic for place, panic in panics_by_place(failure.stderr).items() if place not in ("", failure.place))
        later_causes = (self._own_cause_of(panic_failure(panic, ""), comment) for panic in others)
        return next((later for later in later_causes if not later.is_known), cause)

    def _own_cause_of(self, failure: Failure, comment: str) -> Cause:
        key = key_in(comment)
        subject = Deviation(key).subject if key else None  # a --known file may only accept a failure for one key
        symptom = without_middle(failure.symptom, _MAX_SYMPTOM)
        return Cause(
            f"{symptom} ({failure.place})" if failure.place else symptom,
            failure.place if failure.has_own_place else "",
            is_of_crate=is_of_crate(failure.group, failure.release),
            is_known=accepts_failure(self._known, failure, subject),
        )

    def quote_log(self) -> str:
        """Return a clause with the last lines of the log, which the user has no other way to see."""
        launcher = self._target.launcher
        lines = (launcher.startup_log + launcher.log_text()).strip().splitlines()
        end = " | ".join(line[:MAX_LINE] for line in lines[-3:])
        return f'its log ends with "{one_line(end)}"' if end else "its log is empty"

    def run_live_test(self, test: LiveTest, controls: ReplayControls) -> None:
        """Let the stored members become live and go silent, and record the result in ``test``."""
        with _stopping_the_replay():
            LiveTestRunner(self._target, test, controls, self._cause_of).run()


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
