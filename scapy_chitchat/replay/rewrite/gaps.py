# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds and fills the gaps in replayed deltas.

A capture that starts late, or only has one host's traffic, is missing some versions of a member: it has a *gap*. A node
ignores every section that starts after a gap (docs/protocol.md, "Applying changes"). ``GapFiller`` bridges the gap by
making the section start at the version that the node has. Until a member has a gap, its sections are left alone.

A node only accepts versions in increasing order. So once a gap is bridged, it ignores any *late keys*: keys from inside
the gap that turn up later in the capture, for example because another node joins and is sent everything.
``find_late_keys`` therefore reads the capture in advance, and the filler moves them into the bridging section::

    captured                         sent
    since 3:  c@4 d@5                since 0:  a@1 b@2 c@4 d@5
    since 0:  a@1 b@2 c@4 d@5        since 0:  a@1 b@2 c@4 d@5    (nothing new to the node)

A pipe can't be read in advance, so the only way to deliver a late key is to *renumber* it with a higher version. That
would block a real member's own updates, so we only do it for members that the replay renames. Other late keys are lost.

The other complication is a *reset*: a section that starts from version 0, with a last_gc_version beyond anything that
the node has, makes the node discard its copy of the member. That closes a gap, but bridging must never cause one.

``GapFiller`` has one ``_MemberFiller`` per member, which does the real work. ``GapFinder`` only reports gaps, without
changing anything. Memory grows with the number of members and keys, and not with the number of messages.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from operator import attrgetter
from typing import NamedTuple

from msgspec import structs

from scapy_chitchat.records.addresses import sort_key
from scapy_chitchat.records.classes import Ack, DeltaItem, KeyValueOp, Message, NodeDigest, SetMaxVersionOp, SynAck
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import Change, Section, delta_of, digest_of, joined, keys_of, reached, sections

type LateKeys = Mapping[ChitchatId, Sequence[KeyValueOp]]
"""The late keys of each member, in the order of their versions."""

_VERSION = attrgetter("version")


class _UnseenKeys(NamedTuple):
    """The key-values of a section that no earlier section had or superseded."""

    on_time: Sequence[KeyValueOp]
    """Those with a higher version than any earlier section reached."""
    late: Sequence[KeyValueOp]
    """The others, which come from inside a gap."""


_NO_KEYS = _UnseenKeys(on_time=(), late=())


class _CapturedVersions:
    """Tracks which versions of one member the captured sections have covered so far."""

    def __init__(self) -> None:
        self.last_gc_version = 0
        """The last_gc_version of the latest reset."""
        self.max_version = 0
        """The highest version that any section has reached since that reset."""
        self.gap_after: int | None = None
        """The version after which the first gap begins; None if there has been no gap since the last reset."""
        self._key_versions: dict[str, int] = {}
        """The highest version of each key that came after the first gap."""

    def track(self, section: Section) -> _UnseenKeys:
        """Record the next section, and return its unseen keys. Without a gap, nobody needs them, so we don't look."""
        previous_max = self.max_version
        self._advance(section)
        if self.gap_after is None:
            return _NO_KEYS
        unseen = []
        for op in keys_of(section.changes):
            # Everything up to the gap was captured, so a key that we haven't seen since is known up to there.
            known_version = self._key_versions.get(op.key, self.gap_after)
            if op.version > known_version:
                unseen.append(op)
        self._key_versions.update((op.key, op.version) for op in unseen)
        on_time = [op for op in unseen if op.version > previous_max]
        late = [op for op in unseen if op.version <= previous_max]
        return _UnseenKeys(on_time, late)

    def _advance(self, section: Section) -> None:
        """Update the versions, and note whether the section is a reset or opens the first gap."""
        start = section.node.from_version_excluded
        gc_version = section.node.last_gc_version
        has_missed_deletions = gc_version > max(self.last_gc_version, self.max_version)
        is_reset = has_missed_deletions and start == 0
        follows_gap = has_missed_deletions or start > self.max_version
        if is_reset:
            self.last_gc_version = gc_version
            self.max_version = 0
            self.gap_after = None
            self._key_versions.clear()
        elif follows_gap and self.gap_after is None:
            self.gap_after = self.max_version
        self.max_version = max(self.max_version, section.reached)


class GapFinder:
    """Tracks the deltas that are sent to a node, so that we can tell afterwards which ones it ignored."""

    def __init__(self) -> None:
        self._members: defaultdict[ChitchatId, _CapturedVersions] = defaultdict(_CapturedVersions)

    def see(self, delta: Sequence[DeltaItem], new_id: Callable[[ChitchatId], ChitchatId] | None = None) -> None:
        """Track the next delta that is sent. ``new_id``: returns the ID that a captured member is sent with."""
        for section in sections(delta):
            member = id_of(section.node)
            self._members[new_id(member) if new_id else member].track(section)

    def ignored(self, digest: Iterable[NodeDigest]) -> list[str]:
        """Return the node IDs of the members that had a gap, and that are still behind in the node's ``digest``."""
        held = {id_of(entry): entry.max_version for entry in digest}
        with_gap = {member: sent for member, sent in self._members.items() if sent.gap_after is not None}
        return sorted({member.node_id for member, sent in with_gap.items() if held.get(member, 0) < sent.max_version})


def find_late_keys(messages: Iterable[Message | None]) -> LateKeys:
    """Return the key-values that turn up after a higher version of their member.

    To bound the memory needed, only two late versions of each key are kept: the first, so that the node gets the key as
    early as possible, and the last, so that it ends up with the newest value.
    """
    members: defaultdict[ChitchatId, _CapturedVersions] = defaultdict(_CapturedVersions)
    first: dict[tuple[ChitchatId, str], KeyValueOp] = {}
    last: dict[tuple[ChitchatId, str], KeyValueOp] = {}
    for message in messages:
        for section in sections(delta_of(message)):
            member = id_of(section.node)
            for op in members[member].track(section).late:
                first.setdefault((member, op.key), op)
                last[member, op.key] = op
    late = defaultdict(list)
    distinct = dict.fromkeys([*first.items(), *last.items()])  # a key's first version is often also its last
    for (member, _), op in distinct:
        late[member].append(op)
    return {member: sorted(ops, key=_VERSION) for member, ops in late.items()}


class _NodeVersions:
    """How far the receiving node has got with one member, given what we have sent it."""

    def __init__(self) -> None:
        self.max_version = 0
        """The same as the captured max_version, unless renumbering has pushed the node ahead."""
        self.last_key_version = 0
        """The version of the last key that the node accepted. It is below ``max_version`` after a SetMaxVersion.
        0.9 nodes ignore that operation, so this is the only version that every node is sure to have."""

    def accept(self, section: Section, new_max_version: int) -> None:
        """Record a section that we send. ``new_max_version`` is only lower than the old one after a reset."""
        newest_key_version = max(map(_VERSION, keys_of(section.changes)), default=0)
        highest_key_version = max(self.last_key_version, newest_key_version)
        self.last_key_version = min(highest_key_version, new_max_version)
        self.max_version = new_max_version


class _MemberFiller:
    """Fills the gaps in the sections about one member, by comparing what was captured with what the node has.

    For example, here is a renamed member read from a pipe, with the versions after each section::

        captured                    sent                        _captured     _node         _node
                                                                .max_version  .max_version  .last_key_version
        since 3:  c@4 d@5           since 0:  c@4 d@5           5             5             5      bridged
        since 0:  a@1 c@4 d@5       since 0:  a@6               5             6             6      a is late
        since 5:  e@6               since 5:  e@7               6             7             7      6 is taken
        since 6:  SetMaxVersion 9   since 6:  SetMaxVersion 9   9             9             7
        since 9, gc 8:  f@10        since 7, gc 0:  f@10        10            10            10     gc 8 is hidden
        since 0, gc 12:  g@13       since 0, gc 12:  g@13       13            13            13     a real reset

    "gc" is the section's last_gc_version. The rule is that the node must be reset when ``_captured`` is, and at no
    other time, or we would no longer know what it has. The two methods named ``_hide_...`` each protect one half of it.
    """

    def __init__(self, read_ahead_keys: Sequence[KeyValueOp], *, may_renumber: bool) -> None:
        self._captured = _CapturedVersions()
        self._node = _NodeVersions()
        self._read_ahead_keys = read_ahead_keys
        """The late keys that ``find_late_keys`` has found, sorted by version."""
        self._read_ahead_versions = {op.key: op.version for op in read_ahead_keys}
        """The highest version of each of those keys."""
        self._may_renumber = may_renumber
        self.is_renumbered = False
        self.lost: set[str] = set()
        """The keys whose newest version came too late to be sent."""

    def fill(self, section: Section) -> Section:
        """Return the section to send in place of a captured one."""
        section = self._hide_ineffective_reset(section)
        previous_max = self._captured.max_version
        unseen = self._captured.track(section)
        if self._captured.gap_after is None:
            # There has never been a gap, or a reset has closed it. Either way, the node isn't missing anything.
            self.lost.clear()
            self._node.accept(section, new_max_version=self._captured.max_version)
            return section

        section = self._with_late_keys(section, unseen, previous_max)
        section = self._bridge(section)
        section = self._hide_missed_deletions(section)
        self._node.accept(section, new_max_version=max(self._node.max_version, section.reached))
        return section

    def _bridge(self, section: Section) -> Section:
        """Return the section with a start that is early enough for any node to accept it."""
        start = min(section.node.from_version_excluded, self._node.last_key_version)
        return structs.replace(section, node=structs.replace(section.node, from_version_excluded=start))

    def _hide_ineffective_reset(self, section: Section) -> Section:
        """Keep ``_captured`` from being reset when the node wouldn't be.

        Say the capture is at version 5, and renumbering has taken the node to 7. A reset with a last_gc_version of 6
        would have no effect on the node.
        """
        if self.is_renumbered and section.node.last_gc_version <= self._node.max_version:
            return self._with_old_gc_version(section)
        return section

    def _hide_missed_deletions(self, section: Section) -> Section:
        """Keep the node from being reset when ``_captured`` wasn't.

        A node at version 5 that sees a last_gc_version of 7 concludes that it has missed deletions, and ignores the
        section or discards its copy. 0.9 and 0.10.0 nodes do so even if the two versions are equal.
        """
        if section.node.last_gc_version >= self._node.last_key_version:
            return self._with_old_gc_version(section)
        return section

    def _with_old_gc_version(self, section: Section) -> Section:
        """Lower the section's last_gc_version to that of the last real reset, so that it can't cause another one."""
        gc_version = min(section.node.last_gc_version, self._captured.last_gc_version)
        return structs.replace(section, node=structs.replace(section.node, last_gc_version=gc_version))

    def _with_late_keys(self, section: Section, unseen: _UnseenKeys, previous_max: int) -> Section:
        """Return the section with the late keys that belong in it, and update ``lost``.

        ``previous_max`` is the version that earlier sections reached. If that is 5, and this section has b@2 and f@8:

        - f@8 is on time.
        - e@6 is *due* if reading ahead has found it further on in the capture. After f@8, it would be too late.
        - b@2 is late. If reading ahead found it, it was sent when it was due. Otherwise it is *overdue*.
        """
        due = self._read_ahead_keys_between(previous_max, section.reached)
        overdue = [op for op in unseen.late if op.version > self._read_ahead_versions.get(op.key, 0)]
        self.lost.difference_update(op.key for op in unseen.on_time)  # a newer version makes up for a lost one

        is_node_ahead = self._node.max_version > previous_max  # if so, even keys that are on time may need renumbering
        if not (due or overdue or is_node_ahead):
            return section
        distinct = dict.fromkeys([*overdue, *due, *unseen.on_time])
        changes = self._with_increasing_versions(sorted(distinct, key=_VERSION), section.reached)
        return structs.replace(section, changes=changes)

    def _read_ahead_keys_between(self, after_version: int, up_to_version: int) -> Sequence[KeyValueOp]:
        first_index = bisect_right(self._read_ahead_keys, after_version, key=_VERSION)
        end_index = bisect_right(self._read_ahead_keys, up_to_version, key=_VERSION)
        return self._read_ahead_keys[first_index:end_index]

    def _with_increasing_versions(self, key_values: list[KeyValueOp], max_version: int) -> list[Change]:
        """Renumber or drop the key-values that are too old for the node, and take it to at least ``max_version``."""
        changes: list[Change] = []
        version = self._node.max_version
        for op in key_values:
            if op.version > version:
                version = op.version
            elif self._may_renumber:
                version += 1
                self.is_renumbered = True
            else:
                self.lost.add(op.key)
                continue
            changes.append(structs.replace(op, version=version))
        if max_version > version:
            changes.append(SetMaxVersionOp(max_version))
        return changes


class GapFiller:
    """Adjusts a sequence of messages so that a fresh node accepts all of their keys."""

    def __init__(self, late_keys: LateKeys, is_renamed: Callable[[ChitchatId], bool]) -> None:
        """``is_renamed``: returns whether a captured member is sent under another ChitchatId."""
        self._late_keys = late_keys
        self._is_renamed = is_renamed
        self._members: dict[ChitchatId, _MemberFiller] = {}

    @property
    def renumbered(self) -> list[str]:
        """The node_ids of the members with keys that were sent with a higher version than captured."""
        return sorted({member.node_id for member, filler in self._members.items() if filler.is_renumbered})

    @property
    def lost_keys(self) -> list[tuple[ChitchatId, str]]:
        """The keys whose newest version came too late to be sent, each with its member. A renamed member has none."""
        return [(member, key) for member, filler in self._members.items() for key in filler.lost]

    def fill(self, message: Message) -> list[Message]:
        """Return the messages to send instead of this one. If it needs no changes, that is the same object."""
        self._add_members(map(id_of, digest_of(message)))
        captured = sections(delta_of(message))
        if not captured:
            return [message]
        unannounced = self._add_members(id_of(section.node) for section in captured)
        delta = joined(self._members[id_of(section.node)].fill(section) for section in captured)
        filled = message if delta == delta_of(message) else structs.replace(message, delta=delta)
        if not unannounced:
            return [filled]
        # A node ignores sections about a member that it hasn't seen in a digest, so introduce those members first.
        digest = sorted((NodeDigest(*member, 0, 0, 0) for member in unannounced), key=sort_key)
        return [SynAck(message.version, digest=tuple(digest)), filled]

    def _add_members(self, members: Iterable[ChitchatId]) -> list[ChitchatId]:
        """Start tracking any of these members that are new, and return those."""
        new = [member for member in members if member not in self._members]
        for member in new:
            self._members[member] = _MemberFiller(
                self._late_keys.get(member, ()), may_renumber=self._is_renamed(member)
            )
        return new


def halves(message: Message) -> list[Message]:
    """Split a message into two that have the same effect on a node. Return an empty list if it can't be split."""
    parts = sections(delta_of(message))
    if len(parts) > 1:
        middle = len(parts) // 2
        first, second = parts[:middle], parts[middle:]
    elif parts and len(parts[0].changes) > 1:
        (section,) = parts
        middle = len(section.changes) // 2
        continuation = structs.replace(section.node, from_version_excluded=reached(section.changes[middle - 1]))
        first = [structs.replace(section, changes=section.changes[:middle])]
        second = [structs.replace(section, node=continuation, changes=section.changes[middle:])]
    elif parts and digest_of(message):
        first, second = [], parts  # all that is left to separate is the digest from the delta
    else:
        return []
    return [structs.replace(message, delta=joined(first)), Ack(message.version, delta=joined(second))]
