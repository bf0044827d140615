# SPDX-License-Identifier: GPL-2.0-or-later
"""Reports problems that only show over several messages: stuck key-values, large digests and unreachable addresses.

Each one is reported once, and again if it clears up and then comes back.
"""

from typing import NamedTuple

from scapy_chitchat.cluster.base.emitter import Emit
from scapy_chitchat.cluster.traffic.addresses import is_loopback
from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.cluster.traffic.digests import Digest
from scapy_chitchat.cluster.traffic.inbox import Delivered
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import DIGEST_NEAR_LIMIT

_STUCK_AFTER = 3
"""How many empty sections in a row make a subject stuck. Fewer could be a coincidence, and more delay the report."""
_LOOPBACK_AFTER = 5
"""How many digests in a row a node must send from another address before we report its advertised loopback address."""


class _EmptySections(NamedTuple):
    repeats: int
    highest_start: int
    """The highest from_version_excluded among them. A section that gets beyond it shows progress."""


class Anomalies:
    """Reports one cluster's oversized key-values, digests near the size limit, and wrong addresses."""

    def __init__(self, ids: list[ChitchatId], emit: Emit) -> None:
        self._ids = ids
        self._emit = emit
        self._empty_sections: dict[int, _EmptySections] = {}
        """By subject, the empty sections that have been sent about it since it last made progress."""
        self.near_limit: set[int] = set()
        """The generations whose last digest nearly fills a datagram."""
        self.fatal: dict[str, tuple[int, str]] = {}
        """By address: when it was last sent a section that makes nodes panic, and that section's finding code and
        frame."""
        self.loopback: set[int] = set()
        """The generations on other hosts that advertise a loopback address."""
        self._from_elsewhere: dict[int, int] = {}
        """How many digests in a row each generation has sent from an address other than its advertised one."""

    def check_section(self, subject: int, section: ReadSection, sender_version: int, *, is_first: bool) -> None:
        """Report a subject whose next key-value is too large to fit in a datagram.

        The symptom is a section that is empty although its sender has newer versions. This only counts in the first
        section of a delta, since a later one may simply have run out of room.
        """
        if section.max_version:
            if subject in self._empty_sections and section.max_version > self._empty_sections[subject].highest_start:
                del self._empty_sections[subject]
            return
        start = section.from_version_excluded
        if not is_first or sender_version <= start:
            return
        earlier = self._empty_sections.get(subject, _EmptySections(0, start))
        repeats = earlier.repeats + 1
        self._empty_sections[subject] = _EmptySections(repeats, max(start, earlier.highest_start))
        if repeats == _STUCK_AFTER:
            self._emit("stuck", subject, from_version_excluded=start, behind=sender_version - start)

    def fatal_section_sent(self, message: Delivered, finding: str) -> None:
        """Remember that a message has a section that makes its receiver panic, for the reason ``finding``."""
        self.fatal[message.to] = message.time, f"{finding}, frame {message.frame}"

    def is_stuck(self, subject: int) -> bool:
        """Return whether gossip about a subject is stuck: its next key-value is too large for a datagram."""
        return subject in self._empty_sections and self._empty_sections[subject].repeats >= _STUCK_AFTER

    def stuck(self) -> list[int]:
        """Return the subjects about which gossip is stuck: their next key-value is too large for a datagram."""
        return [generation for generation in self._empty_sections if self.is_stuck(generation)]

    def forget(self, generations: set[int]) -> None:
        """Forget the anomalies of generations that are gone from the cluster."""
        for generation in generations:
            self._empty_sections.pop(generation, None)
            self._from_elsewhere.pop(generation, None)
            self.fatal.pop(self._ids[generation].gossip_advertise_addr, None)
        self.near_limit -= generations
        self.loopback -= generations

    def check_digest(self, generation: int, digest: Digest, size: int) -> None:
        """Report a generation whose digest of ``size`` bytes nearly fills a datagram."""
        if size < DIGEST_NEAR_LIMIT or not digest:
            self.near_limit.discard(generation)
        elif generation not in self.near_limit:
            self.near_limit.add(generation)
            self._emit("digest-near-limit", generation, bytes=size, entries=len(digest))

    def check_address(self, generation: int, source: str, to: str) -> None:
        """Report a generation that advertises a loopback address, but keeps sending to other hosts from a real one."""
        advertised = self._ids[generation].gossip_advertise_addr
        if source == advertised:
            if self._from_elsewhere:
                self._from_elsewhere.pop(generation, None)
            return
        count = self._from_elsewhere.get(generation, 0) + 1
        self._from_elsewhere[generation] = count
        if count > _LOOPBACK_AFTER or not is_loopback(advertised):
            return
        if is_loopback(source) or is_loopback(to):
            return  # within one host, a loopback address works
        self.loopback.add(generation)
        if count == _LOOPBACK_AFTER:
            why = f"a loopback address; it sends from {source}"
            self._emit("odd-address", generation, addresses=[advertised], why=why)
