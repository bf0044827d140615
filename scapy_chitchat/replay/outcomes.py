# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds out what a node does with each message of a replay, by comparing its state before and after.

The node and its peers change their own keys meanwhile. So a message only gets the credit for the members that it names,
and for the changes that it carries.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.capture.decode_cache import RECENT
from scapy_chitchat.capture.frame_names import FrameNames, file_of
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.node.cluster_guard import ClusterGuard
from scapy_chitchat.node.probe import ProbeError
from scapy_chitchat.node.view import NodeGoneError, NodeView
from scapy_chitchat.records.checks import Finding
from scapy_chitchat.records.classes import KeyValueOp, Message, NodeDigest
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import Section, delta_of, digest_of, keys_of, sections
from scapy_chitchat.records.skimming import SkimOutcome, skim_streams
from scapy_chitchat.replay.messages import Outgoing, ReplayPlan
from scapy_chitchat.replay.player import ReplayStoppedError
from scapy_chitchat.replay.to_node import ToNode
from scapy_chitchat.wire.encoding.headers import type_of
from scapy_chitchat.wire.protocol import DeletionStatus

_TOO_LARGE = "the node has stored a value that is too large for it to send"
_UNREADABLE = "we can't decode one of the message's blocks, but the node might"
_UNLISTED = "the node no longer lists one of the message's members"
_NOT_PROBED = "the node can no longer be probed"


@dataclass(frozen=True, kw_only=True)
class MessageOutcome:
    """What a node did with one message of a replay."""

    frame: int
    """The number of the message's frame in its capture, or its position among the packets, starting from 1."""
    file: str | None
    """The message's capture, or None if there is only one."""
    type: str | None
    """The message's type, or None if its header is invalid."""
    outcome: Literal["stored", "answered", "ignored", "stopped"]
    """It is "stored" if the message has changed the node's members or keys, "answered" if the node only answered it,
    and "ignored" if it did neither. It is "stopped" if the node no longer answers, which ends the replay."""
    findings: list[Finding]
    """The errors and warnings about the message as it was sent. They give the likely reason if it was ignored."""
    members: list[ChitchatId]
    """The members that the node has added."""
    keys: list[KeyValueOp]
    """The changes to keys that the node has stored, including deletions."""
    removed: list[KeyValueOp]
    """The keys that the node has lost because the message reset their member, as it last held them."""
    incomplete: str
    """If the node may have stored more than these lists show, this says why. Otherwise it is empty."""
    captured_answer: CapturedMessage | None = field(repr=False, compare=False)

    @property
    def answer(self) -> Message | None:
        """The node's answer to the message as a record, or None."""
        # An answer may have thousands of keys, so it's only decoded on demand.
        return self.captured_answer.message if self.captured_answer else None


class _Contents(NamedTuple):
    """What a node could find in a message."""

    members: list[ChitchatId]
    sections: list[Section]
    is_complete: bool = True


@dataclass
class _Changes:
    """What we have seen a message do to the node."""

    members: list[ChitchatId] = field(default_factory=list)
    keys: list[KeyValueOp] = field(default_factory=list)
    removed: list[KeyValueOp] = field(default_factory=list)
    has_oversized_value: bool = False
    incomplete: str = ""

    def __bool__(self) -> bool:
        return bool(self.members or self.keys or self.removed or self.has_oversized_value)


class OutcomeChannel:
    """Passes one message at a time to a node's channel, and reports what the node did with it."""

    def __init__(
        self,
        channel: ToNode,
        answers: list[CapturedMessage],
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
        self._answers = answers  # the channel appends to this list
        files = plan.captures.files
        self._frame_names = FrameNames(files) if len(files) > 1 else None

    def is_echo(self, datagram: Datagram) -> bool:
        """Return True if a captured datagram is from or to one of our sockets."""
        ends = {(datagram.source, datagram.source_port), (datagram.destination, datagram.destination_port)}
        return self._channel.is_echo(datagram) or not ends.isdisjoint(self._view.own_addresses)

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
        stated = self._plan.rewriting.cluster_id
        if stated is not None and not self._guard.allows(stated):
            raise ReplayStoppedError(f"{self._node} is in another cluster: pass its cluster ID with --cluster-id")

    def send(self, message: Outgoing) -> None:
        """Send a message, and report its outcome. Raises ReplayStoppedError if we can't continue."""
        sent = self._as_sent(message)
        self._prepare_view(sent)
        contents = _contents_of(sent)
        members_before = self._view.members
        keys_before = {member: dict(self._view.keys_of(member)) for member in _owners(contents)}
        self._channel.send(message)
        try:
            self._observe(sent, contents, members_before, keys_before)
        except BaseException:
            self._channel.tally.count_sent(message.kind, message.data)  # ``play`` only does that if we return
            raise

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
            if self._view.is_following:
                if self._has_waited:  # meanwhile, a peer may have delivered the same changes as the message
                    self._view.update()
            elif self._guard.cluster_id is not None:
                self._view.follow(self._guard.cluster_id)
        except NodeGoneError as error:
            raise ReplayStoppedError(f"{self._node} {error} before frame {sent.frame}: check its log") from None
        except ProbeError as error:
            raise ReplayStoppedError(f"can't probe {self._node} before frame {sent.frame}: {error}") from None
        self._has_waited = False
        self._answers.clear()

    def _observe(
        self,
        sent: CapturedMessage,
        contents: _Contents,
        members_before: Mapping[ChitchatId, NodeDigest],
        keys_before: Mapping[ChitchatId, Mapping[str, KeyValueOp]],
    ) -> None:
        """Report the outcome of the message that has just been sent."""
        try:
            stuck = self._view.update(may_be_reset=keys_before)
        except NodeGoneError as error:
            self._conclude(sent, _Changes(), has_stopped=True)
            raise ReplayStoppedError(f"{self._node} {error} after frame {sent.frame}: check its log") from None
        except ProbeError as error:
            self._conclude(sent, _Changes(incomplete=_NOT_PROBED), has_stopped=True)
            raise ReplayStoppedError(f"can't probe {self._node} after frame {sent.frame}: {error}") from None

        new_members = self._view.members.keys() - members_before.keys()
        changes = _Changes(members=[member for member in contents.members if member in new_members])
        for section in contents.sections:
            member = id_of(section.node)
            changes.keys += _stored_keys(section, keys_before[member], self._view.keys_of(member))
            if self._has_reset(section, members_before, keys_before[member]):
                changes.removed += _removed_keys(keys_before[member], self._view.keys_of(member))
                if member in self._view.partly_known:
                    changes.incomplete = _TOO_LARGE
            if member in stuck and keys_of(section.changes):
                changes.has_oversized_value = True
                changes.incomplete = _TOO_LARGE
            if member in self._view.ever_listed and member not in self._view.members:
                changes.incomplete = _UNLISTED
        if not contents.is_complete:
            changes.incomplete = _UNREADABLE
        self._conclude(sent, changes)

    def _has_reset(
        self, section: Section, members_before: Mapping[ChitchatId, NodeDigest], keys_before: Mapping[str, KeyValueOp]
    ) -> bool:
        """Return True if a section has reset its member."""
        member = id_of(section.node)
        if not self._view.has_collected_garbage(member, members_before):
            return False
        entry = self._view.members[member]
        if entry.last_gc_version != section.node.last_gc_version:
            return False
        # The node's own garbage collection can reach the same version. But only a reset sets the heartbeat back to 0,
        # and removes keys that weren't deleted.
        if entry.heartbeat == 0 or entry.heartbeat < members_before[member].heartbeat:
            return True
        removed = _removed_keys(keys_before, self._view.keys_of(member))
        return not all(DeletionStatus[key.status].is_collectable for key in removed)

    def _conclude(self, sent: CapturedMessage, changes: _Changes, *, has_stopped: bool = False) -> None:
        """Read the node's answer to a message, and report the outcome."""
        self._channel.wait(0)
        answer = self._answers[0] if self._answers else None
        outcome: Literal["stored", "answered", "ignored", "stopped"]
        if has_stopped:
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
                findings=sent.findings,
                members=changes.members,
                keys=changes.keys,
                removed=changes.removed,
                incomplete=changes.incomplete,
                captured_answer=answer,
            )
        )


def _contents_of(sent: CapturedMessage) -> _Contents:
    """Return the members and sections of a message, even if only some releases accept it."""
    decoded = RECENT[sent.data, sent.limit]
    if decoded.refusal is None:
        return _contents(digest_of(decoded.message), delta_of(decoded.message))
    streams = skim_streams(sent.data)
    if streams is None:  # every node drops it
        return _Contents([], [])
    lists: dict[str, Any] = {"digest": (), "delta": ()}
    lists |= decoded.refusal.read_values  # this has a digest that isn't compressed
    lists |= {name: stream.items for name, stream in streams.items()}
    is_complete = all(stream.outcome is not SkimOutcome.UNKNOWN for stream in streams.values())
    return _contents(lists["digest"], lists["delta"])._replace(is_complete=is_complete)


def _contents(digest: Sequence[NodeDigest], delta: Sequence[Any]) -> _Contents:
    all_sections = sections(delta)
    named = [*map(id_of, digest), *(id_of(section.node) for section in all_sections)]
    return _Contents(list(dict.fromkeys(named)), all_sections)


def _owners(contents: _Contents) -> Iterator[ChitchatId]:
    return (id_of(section.node) for section in contents.sections)


def _stored_keys(
    section: Section, before: Mapping[str, KeyValueOp], after: Mapping[str, KeyValueOp]
) -> list[KeyValueOp]:
    """Return the changes in a section that the node holds now, and didn't before."""
    stored = {}
    for carried in keys_of(section.changes):
        held = after.get(carried.key)
        if held is None or held == before.get(carried.key):
            continue
        if (held.value, held.version, held.status) == (carried.value, carried.version, carried.status):
            stored[held.key] = held
    return list(stored.values())


def _removed_keys(before: Mapping[str, KeyValueOp], after: Mapping[str, KeyValueOp]) -> list[KeyValueOp]:
    return [before[key] for key in sorted(before.keys() - after.keys())]
