# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the test's own cases that a shared node ignores, because an earlier case has used the same version.

A node keeps the first change that it gets for each version of a member. So in a list with one case for each value of a
key, it only reads the first, unless the others get a fresh node.
"""

from collections import defaultdict
from collections.abc import Iterator

from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.node.requests import empty_syn_ack, try_decode
from scapy_chitchat.records.classes import KeyValueOp, Message, NodeDigest
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import delta_of, digest_of, keys_of, sections
from scapy_chitchat.replay.remote_addresses import LARGEST_DECODED


class VersionHistory:
    """The changes that a test's cases have made under each version of each member."""

    def __init__(self) -> None:
        self._changes: defaultdict[tuple[ChitchatId, int], set[KeyValueOp]] = defaultdict(set)
        self._first_messages: defaultdict[ChitchatId, dict[int, bytes]] = defaultdict(dict)
        """For each member, the first message that has brought it to each version."""

    def add(self, case: CaseMessages) -> CaseMessages | None:
        """Record a case. If it gives a used version another change, return what to send to a fresh node."""
        sent = [data for data in case if not isinstance(data, Pause)]
        messages = [try_decode(data, limit=LARGEST_DECODED) for data in sent]
        changes = [*_changes_in(message) for message in messages]
        lowest_reused: dict[ChitchatId, int] = {}
        for member, change in changes:
            earlier = self._changes[member, change.version]
            if earlier and change not in earlier:
                lowest_reused[member] = min(change.version, lowest_reused.get(member, change.version))
        preparation = tuple(self._preparation(lowest_reused, messages))

        for member, change in changes:
            self._changes[member, change.version].add(change)
        for data, message in zip(sent, messages, strict=True):
            for section in sections(delta_of(message)):
                self._first_messages[id_of(section.node)].setdefault(section.reached, data)
        return (*preparation, *case) if lowest_reused else None

    def _preparation(self, lowest_reused: dict[ChitchatId, int], messages: list[Message | None]) -> Iterator[bytes]:
        """Yield what a fresh node needs before it reads a case: its members, and their earlier versions."""
        listed = {*map(id_of, digest_of(message)) for message in messages}
        for member, reused_version in lowest_reused.items():
            earlier = [data for version, data in self._first_messages[member].items() if version < reused_version]
            if earlier or member not in listed:  # a node ignores the keys of a member that it hasn't seen in a digest
                yield empty_syn_ack(0, [NodeDigest(*member, 0, 0, 0)])
            yield from earlier


def _changes_in(message: Message | None) -> Iterator[tuple[ChitchatId, KeyValueOp]]:
    for section in sections(delta_of(message)):
        for change in keys_of(section.changes):
            yield id_of(section.node), change
