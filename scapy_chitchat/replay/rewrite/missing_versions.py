# SPDX-License-Identifier: GPL-2.0-or-later
"""Counts the versions that a capture doesn't have. Filling a gap lets a node skip them, but can't supply their keys."""

from collections import defaultdict
from collections.abc import Hashable

from scapy_chitchat.capture import Datagram
from scapy_chitchat.records.classes import Message
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import delta_of, digest_of, sections
from scapy_chitchat.records.version_ranges import MAX_RANGES, Ranges, add_range


class MissingVersions:
    """Compares the versions that the members are known to have with those that sections have covered."""

    def __init__(self) -> None:
        self._highest: defaultdict[ChitchatId, int] = defaultdict(int)
        self._newest: dict[ChitchatId, tuple[int, Hashable]] = {}
        """The highest version that any digest has listed for each member, and who listed it first."""
        self._covered: defaultdict[ChitchatId, Ranges] = defaultdict(tuple)
        self.is_exact = True
        """False if a member has had so many gaps that some were forgotten. The counts are then too low."""

    def see(self, message: Message | None, datagram: Datagram) -> None:
        """Take the next message into account, along with the datagram that it came in."""
        sender = datagram.source, datagram.source_port
        for entry in digest_of(message):
            self._see_listed(id_of(entry), entry.max_version, sender)
        for section in sections(delta_of(message)):
            member, start = id_of(section.node), section.node.from_version_excluded
            self._highest[member] = max(self._highest[member], start, section.reached)
            self._covered[member] = add_range(self._covered[member], start, section.reached)
            if len(self._covered[member]) == MAX_RANGES:
                self.is_exact = False

    def _see_listed(self, member: ChitchatId, version: int, sender: Hashable) -> None:
        """Count a version from a digest if it's the member's first, or if two senders have it.

        Until a second node has a new version, it hasn't been sent, so no capture could have it.
        """
        self._highest.setdefault(member, version)
        newest_version, newest_sender = self._newest.setdefault(member, (version, sender))
        if sender != newest_sender:
            self._highest[member] = max(self._highest[member], min(version, newest_version))
        if version > newest_version:
            self._newest[member] = version, sender

    def counts(self) -> list[int]:
        """Return the number of missing versions for each member that has any."""
        counts = (
            highest - sum(high - low for low, high in self._covered[member])
            for member, highest in self._highest.items()
        )
        return list(filter(None, counts))
