# SPDX-License-Identifier: GPL-2.0-or-later
"""Counts the versions that a capture doesn't have. Filling a gap lets a node skip them, but can't supply their keys."""

from collections import defaultdict

from scapy_chitchat.records.classes import Message
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import delta_of, digest_of, sections
from scapy_chitchat.records.version_ranges import MAX_RANGES, Ranges, add_range


class MissingVersions:
    """Compares the versions that the members are known to have with those that sections have covered."""

    def __init__(self) -> None:
        self._highest: defaultdict[ChitchatId, int] = defaultdict(int)
        self._covered: defaultdict[ChitchatId, Ranges] = defaultdict(tuple)
        self.is_exact = True
        """False if a member has had so many gaps that some were forgotten. The counts are then too low."""

    def see(self, message: Message | None) -> None:
        """Take the next message into account."""
        # Only a member's first digest entry counts. Its later versions may still be on their way when a capture ends.
        for entry in digest_of(message):
            self._highest.setdefault(id_of(entry), entry.max_version)
        for section in sections(delta_of(message)):
            member, start = id_of(section.node), section.node.from_version_excluded
            self._highest[member] = max(self._highest[member], start, section.reached)
            self._covered[member] = add_range(self._covered[member], start, section.reached)
            if len(self._covered[member]) == MAX_RANGES:
                self.is_exact = False

    def counts(self) -> list[int]:
        """Return the number of missing versions for each member that has any."""
        counts = (
            highest - sum(high - low for low, high in self._covered[member])
            for member, highest in self._highest.items()
        )
        return list(filter(None, counts))
