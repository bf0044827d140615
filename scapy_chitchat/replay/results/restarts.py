# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs ``replay --each`` against a node whose process we own, so that a crash doesn't end the replay.

The node is restarted after it has stopped, and before each mutation. Mutations share their members and versions, so on
a shared node, the first one would make the node ignore the others. With ``fresh``, it is restarted before every case.
"""

import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.capture.files.pcapng_options import comment_of
from scapy_chitchat.capture.generated_cases import continues_case, is_mutation
from scapy_chitchat.net.udp import Address
from scapy_chitchat.node.cluster_guard import ClusterGuard
from scapy_chitchat.node.probing.probe import ProbeError
from scapy_chitchat.node.probing.view import NodeGoneError
from scapy_chitchat.records.classes import Message
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import delta_of, digest_of, keys_of, sections
from scapy_chitchat.replay.channels.markers import MarkedChannel
from scapy_chitchat.replay.errors import ReplayStoppedError
from scapy_chitchat.replay.messages import Outgoing, ReplayPlan
from scapy_chitchat.replay.pace import BitRate
from scapy_chitchat.replay.results.changes import Changes
from scapy_chitchat.replay.results.outcomes import MessageOutcome, OutcomeChannel, StoppedEarlierError
from scapy_chitchat.replay.safety.gate import addresses_elsewhere
from scapy_chitchat.util.text import counted, one_line


class SpawnedNode(ABC):
    """A running node whose process we own. The fuzzer's runner implements this, because the core can't import that."""

    def __init__(self, address: Address, cluster_id: str | None, is_fresh: bool) -> None:
        """``cluster_id``: None if it's unknown. ``is_fresh``: whether the node has yet to get its first message."""
        self.address = address
        self.cluster_id = cluster_id
        self.is_fresh = is_fresh

    @abstractmethod
    def restart(self) -> None:
        """Replace the process, and wait until the new one answers. Raises ReplayStoppedError."""

    @abstractmethod
    def has_crashed(self) -> bool:
        """Return True if the process has exited or logged a panic."""

    @abstractmethod
    def cause(self) -> str:
        """Return the panic or the exit status, or an empty string if the process still works."""

    @abstractmethod
    def early_panic(self) -> str:
        """Return a panic that a process has logged while it was starting, or an empty string."""


class RestartingChannel(OutcomeChannel):
    """Reports each message's outcome, and restarts the node whenever that is needed."""

    def __init__(
        self,
        channel: MarkedChannel,
        guard: ClusterGuard,
        plan: ReplayPlan,
        report: Callable[[MessageOutcome], None],
        spawned: SpawnedNode,
        *,
        fresh: bool,
    ) -> None:
        super().__init__(channel, guard, plan, report)
        self.has_lost_messages = False
        """True once a node that had received some of the messages has been replaced."""
        self._spawned = spawned
        self._fresh = fresh
        self._previous: Datagram | None = None
        self._previous_at = 0.0
        """When that message was sent, by the monotonic clock."""
        self._keys_sent: set[int] = set()
        """The hashes of the keys in the mutations, each with its value and version."""
        self._keys_within_reach: set[int] = set()
        """The hashes of the keys that at least one mutation had in a place where a fresh node would store them."""
        self._stops = 0
        self._late_stops: list[str] = []

    def failures(self) -> list[str]:
        """Return a sentence for each crash between two messages, and one that counts the other crashes."""
        stops = [f"{counted(self._stops, 'message')} stopped the node"] if self._stops else []
        return [*self._late_stops, *stops]

    def warnings(self) -> Iterator[str]:
        """Yield the reasons why the replay has tested less than it seems to have."""
        if panic := self._spawned.early_panic():
            yield f"a task of the node panicked before the first message, so it wasn't tested: {one_line(panic)}"
        if self._keys_sent - self._keys_within_reach:
            yield (
                "the sweep didn't test some of the keys, because a fresh node ignores those in an Ack or after a gap: "
                "sweep a SynAck that lists each member in its digest, and set from_version_excluded to 0"
            )

    def _require_node(self) -> None:
        if self._has_crashed():
            self._recover()
        try:
            super()._require_node()
        except ReplayStoppedError:
            if self._spawned.is_fresh and self._spawned.cause():
                raise self._failed_start() from None
            raise

    def send(self, message: Outgoing) -> None:
        """Send a message, and report its outcome. Raises ReplayStoppedError if the node can't be restarted."""
        if is_mutation(message.datagram) and self._plan.rewriting.fill_gaps:
            raise ReplayStoppedError("--fill-gaps relies on the earlier messages, so it cannot be used with mutations")
        needs_fresh_node = self._needs_fresh_node(message.datagram)
        if needs_fresh_node and not self._spawned.is_fresh:
            self._check_after_case()
        elif self._has_crashed():
            self._recover()
        if needs_fresh_node and not self._spawned.is_fresh:
            self._restart()
        try:
            super().send(message)
        except StoppedEarlierError:
            self._recover()
            super().send(message)

    def _prepare_view(self, sent: CapturedMessage) -> None:
        super()._prepare_view(sent)
        self._spawned.is_fresh = False
        self._previous, self._previous_at = sent.datagram, time.monotonic()
        if is_mutation(sent.datagram) and sent.message is not None:
            self._note_keys(sent.message)

    def _note_keys(self, mutation: Message) -> None:
        introduced = set(map(id_of, digest_of(mutation)))
        for section in sections(delta_of(mutation)):
            keys = {hash((op.key, op.value, op.version, op.status)) for op in keys_of(section.changes)}
            self._keys_sent |= keys
            if id_of(section.node) in introduced and section.node.from_version_excluded == 0:
                self._keys_within_reach |= keys

    def finish(self, patience: float) -> None:
        """Check for a crash since the last message, unless ``patience`` is 0 after an error, and close the sockets."""
        try:
            if patience and not self._spawned.is_fresh:
                self._check_after_case()
        finally:
            super().finish(patience)

    def _check_after_case(self) -> None:
        """Let a node have the time that the rate promises, and then check that it still works and is still isolated."""
        pace = self._plan.pace
        if self._previous and pace.rate and not isinstance(pace, BitRate):
            self.wait(max(0, self._previous_at + 1 / pace.rate - time.monotonic()))
        try:
            self._require_no_crash()
            if self._has_waited:
                self._view.update()
        except NodeGoneError, ProbeError:
            self._recover()
            return
        # We check a node's peers as soon as it answers, which can be before its seeds have answered it.
        if not self._plan.allow_remote and addresses_elsewhere(self._view.members):
            self._guard.is_still_confirmed()

    def _needs_fresh_node(self, datagram: Datagram) -> bool:
        if is_mutation(datagram):
            return True
        if not self._fresh:
            return False
        previous_comment = comment_of(self._previous.frames) if self._previous else ""
        return not continues_case(comment_of(datagram.frames), previous_comment)

    def _has_crashed(self) -> bool:
        return self._spawned.has_crashed()

    def _report_stop(self, sent: CapturedMessage, error: NodeGoneError | ProbeError, *, incomplete: str) -> None:
        has_crashed = self._has_crashed()  # that is proof enough, whatever the network may have lost
        cause = self._spawned.cause() or str(error)
        self._stops += 1
        self._conclude(sent, Changes(incomplete="" if has_crashed else incomplete), has_stopped=True, cause=cause)
        self._restart()

    def _recover(self) -> None:
        """Restart a node that has stopped between two messages. Raises ReplayStoppedError if it had just started."""
        if self._spawned.is_fresh:
            raise self._failed_start()
        when = f"some time after frame {self._previous.frame}" if self._previous else "before the replay"
        self._late_stops.append(f"the node stopped {when}: {self._cause()}")
        self._restart()

    def _restart(self) -> None:
        self.has_lost_messages = self._previous is not None
        self._spawned.restart()
        self._spawned.is_fresh = True
        self._channel.change_port()
        self._view.start_over()
        is_confirmed = self._guard.is_still_confirmed()  # this also checks the new process's peers
        if self._guard.is_silent:
            raise self._failed_start()
        if not is_confirmed:
            raise ReplayStoppedError(f"{self._node} was restarted, and is no longer in the same cluster")

    def _failed_start(self) -> ReplayStoppedError:
        return ReplayStoppedError(f"the node stopped right after its start, before it got any message: {self._cause()}")

    def _cause(self) -> str:
        return one_line(self._spawned.cause() or "it can no longer be probed")
