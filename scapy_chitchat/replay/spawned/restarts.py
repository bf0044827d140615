# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs ``replay --each`` against a node whose process we own, so that a crash doesn't end the replay.

The node is restarted after it has stopped, and before each mutation. Mutations share their members and versions, so on
a shared node, the first one would make the node ignore the others. With ``fresh``, it is restarted before every case.
This module decides when to restart it, and hands what each node did to stops.py, mutated_keys.py and live_test.py.
"""

import time
from collections.abc import Callable, Iterable

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.capture.generated_cases import is_mutation
from scapy_chitchat.capture.mutation_labels import UNSTORED_CHANGE, is_label
from scapy_chitchat.node.cluster_guard import ClusterGuard
from scapy_chitchat.node.probing.probe import ProbeError
from scapy_chitchat.node.probing.view import NodeGoneError
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.channels.markers import MarkedChannel
from scapy_chitchat.replay.errors import ReplayStoppedError
from scapy_chitchat.replay.messages import Outgoing, ReplayPlan
from scapy_chitchat.replay.pace import BitRate
from scapy_chitchat.replay.results.changes import Changes, version_conflicts
from scapy_chitchat.replay.results.outcomes import Cause, MessageOutcome, OutcomeChannel, StoppedEarlierError
from scapy_chitchat.replay.safety.gate import addresses_elsewhere
from scapy_chitchat.replay.spawned.case_tracker import CaseTracker
from scapy_chitchat.replay.spawned.live_test import LiveTest, StoredCase
from scapy_chitchat.replay.spawned.mutated_keys import MutatedKeys
from scapy_chitchat.replay.spawned.node import SpawnedNode
from scapy_chitchat.replay.spawned.stops import Stop
from scapy_chitchat.util.text import one_line

_MAY_BE_EARLIER = "an earlier message may have caused it; add --fresh to give each case its own node"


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
        self.spawned = spawned
        self.keys = MutatedKeys()
        self.live_test = LiveTest(spawned.stops)
        self.has_lost_messages = False
        """True once a node that had received some of the messages has been replaced."""
        self.has_stopped = False
        self.last_mutation: Datagram | None = None
        self.first_reused_version: int | None = None
        """The first frame that has given a version other contents than an earlier case on the same node did."""
        self._is_sending_mutation = False
        self._fresh = fresh
        self._cases = CaseTracker()
        self._has_other_cases = False
        """True if the running node has had a message from outside the current case."""
        self._previous: Datagram | None = None
        self._previous_at = 0.0
        """When that message was sent, by the monotonic clock."""
        self.case: StoredCase | None = None
        """The case that the running node has been started for, if any."""

    def _require_node(self) -> None:
        if self._has_crashed():
            self._recover()
        try:
            super()._require_node()
        except ReplayStoppedError:
            if self.spawned.is_fresh and self.spawned.cause():
                raise self._failed_start() from None
            raise

    def send(self, message: Outgoing) -> None:
        """Send a message, and report its outcome. Raises ReplayStoppedError if the node can't be restarted."""
        self._is_sending_mutation = self._is_mutation(message)
        if self._is_sending_mutation:
            if self._plan.rewriting.fill_gaps:
                raise ReplayStoppedError(
                    "--fill-gaps relies on the earlier messages, so it cannot be used with mutations"
                )
            self.last_mutation = message.datagram
            self._cases.end_case()
        begins_case = self._is_sending_mutation or not self._cases.continues_case(message.datagram)
        needs_fresh_node = self._is_sending_mutation or (begins_case and self._fresh)
        if needs_fresh_node and not self.spawned.is_fresh:
            self._check_after_case()
        elif self._has_crashed():
            self._recover()
        if needs_fresh_node and not self.spawned.is_fresh:
            self._restart()
        self._has_other_cases |= begins_case and not self.spawned.is_fresh
        if needs_fresh_node:
            self.case = StoredCase()
        while True:
            try:
                return super().send(message)
            except StoppedEarlierError:
                self._recover()  # this raises if it happens again

    def _is_mutation(self, message: Outgoing) -> bool:
        last = self.last_mutation
        # Without labels, a frame with the last mutation's time either follows it up, or comes from another sweep.
        is_ambiguous = last and last.nanoseconds == message.datagram.nanoseconds and not is_label(last.comment)
        is_from_other_sweep = is_ambiguous and version_conflicts(self._view, self._as_sent(message))
        return is_mutation(message.datagram, None if is_from_other_sweep else last)

    def _prepare_view(self, sent: CapturedMessage) -> None:
        super()._prepare_view(sent)
        self.spawned.is_fresh = False
        self._previous, self._previous_at = sent.datagram, time.monotonic()

    def _await_reaction(self) -> None:
        self.spawned.await_idle()

    def _conclude(self, sent: CapturedMessage, changes: Changes, cause: Cause | None = None) -> None:
        if cause:
            self.spawned.stops.add_for_message(sent.frame, cause, may_be_earlier=self._has_other_cases)
        elif self._has_other_cases and self.first_reused_version is None and any(version_conflicts(self._view, sent)):
            self.first_reused_version = sent.frame
        if self._is_sending_mutation:
            self.keys.add(sent.message, self._comment, changes, cause)
        if self.case:
            self.case.add(sent, self._comment, changes)
        super()._conclude(sent, changes, cause)

    def finish(self, patience: float) -> None:
        """Check for a crash since the last message, unless ``patience`` is 0 after an error, and close the sockets."""
        try:
            if patience and not self.spawned.is_fresh:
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
        self.check_peers(self._view.members)
        if self.case:
            self.live_test.add(self.case, self._view)

    def check_peers(self, members: Iterable[ChitchatId]) -> None:
        """Raise ReplayStoppedError if one of the members that the node lists is a peer on another machine."""
        # We check a node's peers as soon as it answers, which can be before its seeds have answered it.
        if not self._plan.allow_remote and addresses_elsewhere(members):
            self._guard.is_still_confirmed()

    def split_cases(self) -> list[str]:
        """Return the warnings about cases that ``fresh`` may have torn apart."""
        return self._cases.warnings() if self._fresh else []

    def _has_crashed(self) -> bool:
        return self.spawned.has_crashed()

    def _report_stop(self, sent: CapturedMessage, error: NodeGoneError | ProbeError, *, incomplete: str) -> None:
        has_crashed = self._has_crashed()  # that is proof enough, whatever the network may have lost
        cause = self.spawned.cause(self._comment) or Cause(str(error))
        if has_crashed:
            incomplete = ""
        if self._has_other_cases:  # a task can panic long after the message that woke it up
            incomplete = incomplete or _MAY_BE_EARLIER
        self._conclude(sent, Changes(incomplete=incomplete), cause)
        self.has_stopped = True
        self._restart()
        control = self.keys.fatal_control
        if control and control.bug == cause.bug and not cause.is_known and UNSTORED_CHANGE.match(self._comment):
            raise ReplayStoppedError("skipped the rest of the sweep, because even a change that isn't stored is fatal")

    def _recover(self) -> None:
        """Restart a node that has stopped between two messages. Raises ReplayStoppedError if it had just started."""
        if self.spawned.is_fresh:
            raise self._failed_start()
        when = f"some time after frame {self._previous.frame}" if self._previous else "before the replay"
        self.spawned.stops.add(Stop(f"the node stopped {when}", self._cause()))
        self.has_stopped = True
        self._restart()

    def _restart(self) -> None:
        self.has_lost_messages = self._previous is not None
        self.case = None
        self._has_other_cases = False
        self.restart_process()
        self._channel.change_port()
        self._view.start_over()

    def restart_process(self) -> None:
        """Start a fresh node, and check its cluster and its peers. Raises ReplayStoppedError."""
        self.spawned.is_fresh = True
        self.spawned.restart()
        is_confirmed = self._guard.is_still_confirmed()  # this also checks the new process's peers
        if self._guard.is_silent:
            raise self._failed_start()
        if not is_confirmed:
            raise ReplayStoppedError(f"{self._node} was restarted, and is no longer in the same cluster")

    def _failed_start(self) -> ReplayStoppedError:
        cause = one_line(self._cause().text)
        return ReplayStoppedError(f"the node stopped right after its start, before it got any message: {cause}")

    def _cause(self) -> Cause:
        return self.spawned.cause() or Cause("it can no longer be probed")
