# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks whether a node has what it was sent, by comparing a record of the messages with the node's answers.

A member or key that is missing or outdated is a *difference*, and makes the replay fail. Anything else that didn't
reach the node is a *shortfall*: it only causes a warning, because people replay invalid and contradictory messages on
purpose. A replay is verified if there is neither.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping

from scapy_chitchat.node.members import KeyValue
from scapy_chitchat.node.probing.answers import ToldMember
from scapy_chitchat.records.classes import KeyValueOp, Message, Syn
from scapy_chitchat.records.codec import DecodeError, decode_whole
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import delta_of, digest_of, sections
from scapy_chitchat.replay.messages import Outgoing
from scapy_chitchat.replay.player import Channel
from scapy_chitchat.replay.results.expectations import Content, NewestVersion, SelectedValues, SentMember
from scapy_chitchat.replay.tally import REFUSED
from scapy_chitchat.util.text import counted, printable, without_middle
from scapy_chitchat.wire.protocol import NEWEST_RELEASE, DeletionStatus

_MAX_SHOWN = 100
"""The number of characters of a key and its value that a warning shows."""

_INVALID = (
    "sent {messages} that nodes up to {release} drop as invalid (first in frame {frame}): `read --findings` shows why"
)
_TOO_LARGE = "sent {messages} too large to decompress here (first in frame {frame}), so the result can't be checked"
_TRAILING = "sent {messages} with extra bytes at the end (first in frame {frame}), which nodes ignore"


class RecordingChannel:
    """Passes messages on to another channel, and remembers which members and key-values they contain."""

    def __init__(self, channel: Channel) -> None:
        self.cluster_id: str | None = None
        """The cluster_id of the last Syn."""
        self.selected = SelectedValues()
        """Pass this to the ``MessageStream``, which fills it before it rewrites each message."""
        self._channel = channel
        self.wait, self.finish = channel.wait, channel.finish
        self._members: defaultdict[ChitchatId, SentMember] = defaultdict(SentMember)
        self._flaws: Counter[str] = Counter()
        self._first_frames: dict[str, int] = {}

    def send(self, message: Outgoing) -> None:
        """Record the members and key-values of a message, and pass it on to the other channel."""
        try:
            decoded = decode_whole(message.data)
        except DecodeError:
            self._count_flaw(_INVALID if message.kind == REFUSED else _TOO_LARGE, message)
        else:
            self._record(decoded.message)
            if decoded.end < len(message.data):
                self._count_flaw(_TRAILING, message)
        self._channel.send(message)
        self.selected.note_sent()

    def _record(self, message: Message) -> None:
        if isinstance(message, Syn):
            self.cluster_id = message.cluster_id
        for entry in digest_of(message):
            member = self._members[id_of(entry)]
            member.heartbeat = max(member.heartbeat, entry.heartbeat)
        for section in sections(delta_of(message)):
            self._members[id_of(section.node)].take(section)

    def _count_flaw(self, flaw: str, message: Outgoing) -> None:
        self._flaws[flaw] += 1
        self._first_frames.setdefault(flaw, message.datagram.frame)

    @property
    def members(self) -> int:
        """The number of members that were sent."""
        return len(self._members)

    @property
    def keys(self) -> int:
        """The number of keys that were sent."""
        return sum(len(member.keys) for member in self._members.values())

    def count_deleted_keys(self, members: Iterable[ToldMember]) -> int:
        """Return how many of the keys that were sent are tombstones in ``members``, or have been garbage-collected."""
        count = 0
        for member in members:
            sent = self._members.get(id_of(member))
            if sent is None:
                continue
            held_keys = {key_value.key: key_value for key_value in member.keys}
            count += sum(_is_deleted(op, held_keys.get(op.key), member.last_gc_version) for op in sent.keys.values())
        return count

    def flawed_messages(self) -> Iterator[str]:
        """Yield a sentence for each kind of sent message that a node doesn't read in full, or that we can't check."""
        for flaw, count in self._flaws.items():
            yield flaw.format(
                messages=counted(count, "message"), frame=self._first_frames[flaw], release=NEWEST_RELEASE
            )

    def differences(self, members: Iterable[ToldMember]) -> Iterator[str]:
        """Yield a sentence for each member or key that was sent, but is missing or older in ``members``."""
        held = {id_of(member): member for member in members}
        for identity, sent in self._members.items():
            member = held.get(identity)
            if member is None:
                yield f"{_name(identity)} is missing"
                continue
            held_keys = {key_value.key: key_value for key_value in member.keys}
            for op in sent.keys.values():
                if difference := _difference(op, held_keys.get(op.key), member.last_gc_version):
                    yield f"{_name(identity)}: {printable(op.key)} {difference}"

    def ignored_values(self, members: Iterable[ToldMember]) -> Iterator[str]:
        """Yield a sentence for each selected value that isn't in ``members``, unless ``differences`` reports it."""
        for member in members:
            identity = id_of(member)
            if identity in self._members:
                selected = self.selected.members.get(identity, {})
                for sentence in _ignored_values(selected, self._members[identity], member):
                    yield f"{_name(identity)}: {sentence}"

    def ignored_heartbeats(self, members: Iterable[ToldMember]) -> Iterator[str]:
        """Yield a sentence for each of the ``members`` whose heartbeat is lower than one that was sent."""
        for member in members:
            sent = self._members.get(id_of(member))
            if sent and member.heartbeat < sent.heartbeat:
                yield f"{_name(id_of(member))} has heartbeat {member.heartbeat}, but {sent.heartbeat} was sent"


def _name(member: ChitchatId) -> str:
    return f"{printable(member.node_id)} ({member.gossip_advertise_addr}, {member.generation_id})"


def _is_deleted(sent: KeyValueOp, held: KeyValue | None, last_gc_version: int) -> bool:
    """Return True if the node's copy ``held`` of a key is a tombstone, or is gone because it was deleted."""
    if held is None:
        return DeletionStatus[sent.status].is_collectable and sent.version <= last_gc_version
    return held.status == DeletionStatus.Delete.name


def _difference(sent: KeyValueOp, held: KeyValue | None, last_gc_version: int) -> str:
    """Return how the node's copy ``held`` of a key differs from what was sent; empty if it is the same or newer.

    ``last_gc_version``: the node has removed the keys that were deleted up to this version, so they are not missing.
    """
    if held is None:
        return "" if _is_deleted(sent, held, last_gc_version) else f"is missing, but version {sent.version} was sent"
    if held.version < sent.version:
        return f"has version {held.version}, but version {sent.version} was sent"
    if held.version == sent.version and (held.value, held.status) != (sent.value, sent.status):
        return f"differs in version {sent.version}"
    return ""


def _ignored_values(selected: Mapping[str, NewestVersion], sent: SentMember, member: ToldMember) -> Iterator[str]:
    held_keys = {key_value.key: key_value for key_value in member.keys}
    for key, newest in selected.items():
        held = held_keys.get(key)
        if key in sent.keys and _difference(sent.keys[key], held, member.last_gc_version):
            continue
        for content in sorted(_missing_contents(newest, held, member.last_gc_version)):
            yield (
                f"the node ignored {_shown(key, content)} with version {newest.version}, because it already had "
                "that version of the member: edit every copy of a key, or give your change a higher version"
            )


def _missing_contents(newest: NewestVersion, held: KeyValue | None, last_gc_version: int) -> set[Content]:
    """Return the contents of a key that the node doesn't have, and that no later version or deletion has replaced."""
    if held is None:
        may_be_collected = newest.version <= last_gc_version
        return set() if may_be_collected else newest.contents
    content = Content(held.value, held.status)
    # Filling gaps can raise a key's version, so a higher version alone doesn't mean that the key was replaced.
    is_replaced = held.version > newest.version and content not in newest.contents
    return set() if is_replaced else newest.contents - {content}


def _shown(key: str, content: Content) -> str:
    text = without_middle(printable(f"{key}={content.value}"), _MAX_SHOWN)
    return text if content.status == DeletionStatus.Set.name else f"{text} ({content.status})"
