# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds out what a node does with each message of a replay. The first outcome that applies is the message's:

- ``stopped``: the node no longer answers, has restarted, or can't be probed. A panic counts too, if we can see its log.
- ``stored``: the node holds something new that the message carries. changes.py says what counts.
- ``answered``: the node has sent an answer to it. markers.py says how we tell it from other answers.
- ``ignored``: none of these has happened.

A message is never sent twice, because that would change what is being tested. So if the path to the node can lose
datagrams, an outcome that depends on the node not answering is marked as ``incomplete``. We take a path to be lossy if
the node is on another machine, or has ever left a marker unanswered although the answer would have fit in a datagram.
The same goes for a path that has repeated or reordered an answer, since a message may then arrive after we have looked.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.capture.origins.frame_names import FrameNames, file_of
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.net.targets import is_here
from scapy_chitchat.node.cluster_guard import TIMEOUT, ClusterGuard
from scapy_chitchat.node.probing.probe import ProbeError
from scapy_chitchat.node.probing.view import Marker, NodeGoneError, NodeSilentError, NodeView
from scapy_chitchat.records.checks import Finding
from scapy_chitchat.records.classes import KeyValueOp, Message, NodeDigest
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.channels.markers import MarkedChannel
from scapy_chitchat.replay.errors import ReplayStoppedError
from scapy_chitchat.replay.messages import Outgoing, ReplayPlan, comment_for
from scapy_chitchat.replay.results.changes import Changes, Comparison
from scapy_chitchat.wire.encoding.headers import ANSWERED_BY, type_of, version_of

_NOT_PROBED = "the node can no longer be probed"
_UNANSWERED = "the node hasn't answered a valid request"
_MAY_BE_LOST = "the network may have lost the message or its answer"


@dataclass(frozen=True, kw_only=True)
class MessageOutcome:
    """What a node did with one message of a replay."""

    frame: int
    """The number of the message's frame in its capture, or its position among the packets, starting from 1."""
    file: str | None
    """The message's capture, or None if there is only one."""
    comment: str
    """The frame's comments, one per line, such as the label of a mutation. If the replay has changed the message,
    this ends in " (rewritten)"."""
    type: str | None
    """The message's type, or None if its header is invalid."""
    outcome: Literal["stored", "answered", "ignored", "stopped"]
    """It is "stored" if the message has changed the node's members, keys or versions, "answered" if the node only
    answered it, and "ignored" if it did neither. It is "stopped" if the node no longer answers, which ends the
    replay unless it can restart the node. If the node has already received other cases, one may be to blame."""
    cause: str
    """Why a node that the replay can restart has stopped, such as its panic. Otherwise it is empty."""
    findings: list[Finding]
    """The errors and warnings about the message as it was sent. They give the likely reason if it was ignored."""
    members: list[ChitchatId]
    """The members that the node has added."""
    keys: list[KeyValueOp]
    """The changes to keys that the node has stored, including deletions."""
    removed: list[KeyValueOp]
    """The keys that the node has lost because the message reset their member, as it last held them."""
    versions: list[NodeDigest]
    """The node's digest entries for the members that the message has reset, or whose ``max_version`` it has set to a
    version that none of the ``keys`` has. The node refuses such a member's changes up to that version."""
    incomplete: str
    """If the outcome or the lists may be wrong or incomplete, this says why. Otherwise it is empty."""
    captured_answer: CapturedMessage | None = field(repr=False, compare=False)

    def __setstate__(self, state: dict[str, object]) -> None:
        """Load a pickle. This is a migration of stored data: those from 4.0.0 don't have these three fields."""
        vars(self).update({"comment": "", "cause": "", "versions": []} | state)

    @property
    def answer(self) -> Message | None:
        """The node's answer to the message as a record, or None."""
        # An answer may have thousands of keys, so it's only decoded on demand.
        return self.captured_answer.message if self.captured_answer else None


class Cause(NamedTuple):
    """Why a node has stopped."""

    text: str
    """Its panic, its exit status, or what it no longer does."""
    place: str = ""
    """The line of source code at which it panicked. Panics with the same place are one bug, whatever they quote."""
    is_of_crate: bool = False
    """Whether this is a known bug in chitchat itself."""
    is_known: bool = False
    """Whether the user has accepted it with ``--known``."""

    @property
    def bug(self) -> str:
        """A value that is equal for stops in which the node has failed in the same way."""
        return self.place or self.text


class StoppedEarlierError(ReplayStoppedError):
    """The node had already stopped when we were about to send a message."""


class OutcomeChannel:
    """Passes one message at a time to a node's channel, and reports what the node did with it."""

    def __init__(
        self,
        channel: MarkedChannel,
        guard: ClusterGuard,
        plan: ReplayPlan,
        report: Callable[[MessageOutcome], None],
    ) -> None:
        self._channel = channel
        self._guard = guard
        self._plan = plan
        self._report = report
        self._node = f"the node at {join_address(*guard.address[:2])}"
        self._view = NodeView(guard.address)
        self._has_waited = False
        self._comment = ""
        self._is_lossy = not is_here(guard.address)
        files = plan.captures.files
        self._frame_names = FrameNames(files) if len(files) > 1 else None

    def is_echo(self, datagram: Datagram) -> bool:
        """Return True if a captured datagram is from or to one of our sockets."""
        ends = {(datagram.source, datagram.source_port), (datagram.destination, datagram.destination_port)}
        return self._channel.is_echo(datagram) or not ends.isdisjoint(self._view.own_addresses)

    def warnings(self) -> list[str]:
        """Return the reasons not to trust outcomes that have already been reported."""
        if not self._view.is_path_disordered:
            return []
        return ["the network has repeated or reordered datagrams, so lines from before we noticed that may be wrong"]

    def begin(self) -> None:
        """Check that the node can be probed. If not, close the sockets and raise ReplayStoppedError."""
        try:
            self._require_node()
        except BaseException:
            self.finish(0)
            raise

    def _require_node(self) -> None:
        try:
            self._view.require_answer()
        except NodeGoneError:
            raise ReplayStoppedError(
                f"{self._node} doesn't answer, so nothing was sent: check that it's running at that address"
            ) from None
        self._channel.expect_answers_from(self._view.answers_from)
        stated = self._plan.rewriting.cluster_id
        if stated is not None and not self._guard.allows(stated):
            raise ReplayStoppedError(f"{self._node} is in another cluster: pass its cluster ID with --cluster-id")

    def send(self, message: Outgoing) -> None:
        """Send a message, and report its outcome. Raises ReplayStoppedError if we can't continue."""
        sent = self._as_sent(message)
        self._prepare_view(sent)
        self._comment = comment_for(message)
        comparison = Comparison(self._view, sent)
        marker = self._view.marker(message.data, comparison.carried_versions)
        self._channel.send_marked(message, marker)
        oversized_answers = self._view.oversized_answers
        try:
            is_marker_answered = self._await_marker()
            changes = comparison.changes(self._channel.answer, is_marker_answered=is_marker_answered)
            self._await_reaction()
            self._require_no_crash()  # one of its tasks may have panicked, while another still answers
        except NodeGoneError as error:
            may_be_outage = self._is_lossy and isinstance(error, NodeSilentError)
            self._report_stop(sent, error, incomplete=_MAY_BE_LOST if may_be_outage else "")
            return
        except ProbeError as error:
            self._report_stop(sent, error, incomplete=_NOT_PROBED)
            return
        is_answer_too_large = changes and self._view.oversized_answers > oversized_answers
        if not is_marker_answered and not is_answer_too_large:
            self._is_lossy = True
        if self._channel.is_path_disordered or self._view.is_path_disordered:
            self._channel.is_path_disordered = self._view.is_path_disordered = self._is_lossy = True
        if self._is_answer_missing(sent, marker):  # the marker may have overtaken the message
            changes.incomplete = changes.incomplete or _UNANSWERED
            self._channel.change_port()
        if self._is_lossy and self._may_hide_loss(sent, changes):
            changes.incomplete = _MAY_BE_LOST
        self._conclude(sent, changes)

    def wait(self, seconds: float) -> None:
        """Wait for ``seconds``."""
        self._has_waited = True
        self._channel.wait(seconds)

    def finish(self, patience: float) -> None:
        """Close the sockets. ``patience`` has no effect, because every answer has already arrived."""
        self._view.close()
        self._channel.finish(0)

    def _as_sent(self, message: Outgoing) -> CapturedMessage:
        sent = CapturedMessage(message.datagram._replace(data=message.data), self._plan.reading.limit)
        return next(self._frame_names.add_to([sent])) if self._frame_names else sent

    def _prepare_view(self, sent: CapturedMessage) -> None:
        """Make sure that the view shows the node as it is just before a message."""
        # Until the guard has confirmed a cluster, it only lets through messages that can't change the node. The one
        # exception is a Syn from the node's own cluster, so we ask about each Syn's cluster first.
        if not self._view.is_following:
            self._guard.allows(sent.values().get("cluster_id"))
        try:
            if self._guard.is_silent:  # without the node's cluster, we couldn't see what a message changes
                raise NodeGoneError("stopped answering")
            if self._view.is_following:
                # Since the last update, a peer may have delivered the same changes as the message.
                if self._has_waited or not self._view.is_current:
                    self._view.update()
            elif self._guard.cluster_id is not None:
                self._view.follow(self._guard.cluster_id)
        except (NodeGoneError, ProbeError) as error:
            raise StoppedEarlierError(self._explain(error, f"before frame {sent.frame}")) from None
        self._has_waited = False

    def _await_marker(self) -> bool:
        """Wait until the node has dealt with the message. Return False if we can't tell. Raises NodeGoneError."""
        if self._channel.await_marker(TIMEOUT, self._has_crashed):
            return True
        self._require_no_crash()
        self._view.require_answer()
        if self._channel.await_marker(TIMEOUT, self._has_crashed):  # the node was only busy
            return True
        self._channel.change_port()
        return False

    def _has_crashed(self) -> bool:
        """Return True if the node's process has exited or panicked. We can only tell that if we have started it."""
        return False

    def _await_reaction(self) -> None:
        """Let the node's other threads deal with the message. We can only see those if we have started it."""

    def _require_no_crash(self) -> None:
        if self._has_crashed():
            raise NodeGoneError("crashed")

    def _report_stop(self, sent: CapturedMessage, error: NodeGoneError | ProbeError, *, incomplete: str) -> None:
        """Report that a message has stopped the node, and raise ReplayStoppedError."""
        self._conclude(sent, Changes(incomplete=incomplete), Cause(""))
        raise ReplayStoppedError(self._explain(error, f"after frame {sent.frame}")) from None

    def _explain(self, error: NodeGoneError | ProbeError, when: str) -> str:
        if isinstance(error, ProbeError):
            return f"can't probe {self._node} {when}: {error}"
        return f"{self._node} {error} {when}: check its log"

    def _is_answer_missing(self, sent: CapturedMessage, marker: Marker) -> bool:
        """Return True if a valid request has no answer, although the node has answered its protocol version."""
        if self._channel.answer or type_of(sent.data) not in ANSWERED_BY:
            return False
        return version_of(sent.data) <= version_of(marker.data) and not sent.findings

    def _may_hide_loss(self, sent: CapturedMessage, changes: Changes) -> bool:
        """Return True if the outcome would be the same had the message, or the answer to it, been lost."""
        if self._channel.answer:
            return False
        return not changes or type_of(sent.data) in ANSWERED_BY

    def _conclude(self, sent: CapturedMessage, changes: Changes, cause: Cause | None = None) -> None:
        """Report the outcome of a message. ``cause``: why the node has stopped, if it has."""
        answer = self._channel.answer
        outcome: Literal["stored", "answered", "ignored", "stopped"]
        if cause is not None:
            outcome = "stopped"
        elif changes:
            outcome = "stored"
        elif answer:
            outcome = "answered"
        else:
            outcome = "ignored"
        kind = type_of(sent.data)
        self._report(
            MessageOutcome(
                frame=sent.frame,
                file=file_of(sent.frame),
                type=None if kind is None else kind.name,
                outcome=outcome,
                cause=cause.text if cause else "",
                comment=self._comment,
                findings=sent.findings,
                members=changes.members,
                keys=changes.keys,
                removed=changes.removed,
                versions=changes.versions,
                incomplete=changes.incomplete,
                captured_answer=answer,
            )
        )
