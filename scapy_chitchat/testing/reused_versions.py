# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the test's own cases that a shared node ignores, because earlier cases have already used their versions.

A node only accepts a change that has a higher version than all those it has for the member. So in a list with one case
for each value of a key, it only reads the first, unless the others get a fresh node.
"""

from collections import defaultdict
from collections.abc import Iterator

from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.node.requests import empty_syn_ack, try_decode
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import Section, delta_of, digest_of, keys_of, sections
from scapy_chitchat.replay.safety.remote_addresses import LARGEST_DECODED


class VersionHistory:
    """The changes that a node has accepted from a test's cases."""

    def __init__(self) -> None:
        self._accepted: defaultdict[ChitchatId, dict[int, KeyValueOp]] = defaultdict(dict)
        """Each member's changes, by version. They are in ascending order."""
        self._sent_alone: set[CaseMessages] = set()

    def add(self, case: CaseMessages) -> CaseMessages | None:
        """Record a case. If the node ignores one of its changes for its version, return what to send to a fresh one."""
        messages = [try_decode(data, limit=LARGEST_DECODED) for data in case if not isinstance(data, Pause)]
        all_sections = [*sections(delta_of(message)) for message in messages]
        for_fresh_node = None
        if any(map(self._reuses_a_version, all_sections)) and case not in self._sent_alone:
            self._sent_alone.add(case)
            listed = {*map(id_of, digest_of(message)) for message in messages}
            first_sections = {id_of(section.node): section for section in reversed(all_sections)}
            preparation = [*self._preparation(section, listed) for section in first_sections.values()]
            for_fresh_node = (*preparation, *case)
        for section in all_sections:
            self._accept(section)
        return for_fresh_node

    def _highest_version(self, member: ChitchatId) -> int:
        return next(reversed(self._accepted[member]), 0)

    def _reuses_a_version(self, section: Section) -> bool:
        member = id_of(section.node)
        too_old = [change for change in keys_of(section.changes) if change.version <= self._highest_version(member)]
        return any(self._accepted[member].get(change.version) != change for change in too_old)

    def _accept(self, section: Section) -> None:
        member = id_of(section.node)
        for change in keys_of(section.changes):
            if change.version > self._highest_version(member):
                self._accepted[member][change.version] = change

    def _preparation(self, section: Section, listed: set[ChitchatId]) -> Iterator[bytes]:
        """Yield what a fresh node needs before it reads a section. ``listed``: the members in the case's digests."""
        member, since = id_of(section.node), section.node.from_version_excluded
        first_version = min((change.version for change in keys_of(section.changes)), default=since + 1)
        earlier: list[KeyValueOp | SetMaxVersionOp] = []
        earlier += [change for version, change in self._accepted[member].items() if version < first_version]
        if 0 < since < first_version and since not in self._accepted[member]:
            earlier.append(SetMaxVersionOp(since))  # otherwise the section would leave a gap
        if earlier or member not in listed:  # a node ignores the keys of a member that it hasn't seen in a digest
            yield empty_syn_ack(0, [NodeDigest(*member, 0, 0, 0)])
        for change in earlier:
            yield encode(Ack(delta=(NodeOp(*member, 0, 0), change)))
