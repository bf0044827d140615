# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps a copy of a node's members and keys up to date, by probing it again and again for what's new.

A node handles datagrams in order. So once it has answered an update, it has also dealt with everything that we sent it
before, and has sent its answers to that.
"""

from collections.abc import Iterable, Mapping
from itertools import cycle, islice

from scapy_chitchat.net.udp import Address, Line
from scapy_chitchat.node.cluster_guard import TIMEOUT, TRIES, answering_address, other_than
from scapy_chitchat.node.probe import Probe, ProbeError
from scapy_chitchat.node.probe_answers import CollectedAnswers
from scapy_chitchat.node.requests import USUAL_VERSIONS, VERSIONS, ask, syn
from scapy_chitchat.records.classes import KeyValueOp, NodeDigest
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.encoding.headers import type_of


class NodeGoneError(Exception):
    """The process that we were watching no longer answers. The text says what it did, such as "restarted"."""


class NodeView:
    """What a node holds, as of the last ``update``. It's empty until you call ``follow`` with the node's cluster ID."""

    def __init__(self, address: Address) -> None:
        self.is_following = False
        self.own_addresses: set[Address] = set()
        """The addresses from which we have asked."""
        self.partly_known: set[ChitchatId] = set()
        """The members that have had a value which the node can't send, so that ``keys_of`` may be missing some."""
        self.ever_listed: set[ChitchatId] = set()
        """The members of all digests so far. A node stops listing a dead member long before it forgets it."""
        self._address = address
        self._collected = CollectedAnswers()
        self._probe: Probe | None = None
        self._possible_identities: set[ChitchatId] = set()
        """The members that could be the node itself."""
        self._line = self._open_line()

    @property
    def members(self) -> Mapping[ChitchatId, NodeDigest]:
        """The node's digest, by member. An update replaces this mapping, and doesn't change it."""
        return self._collected.entries

    def keys_of(self, member: ChitchatId) -> Mapping[str, KeyValueOp]:
        """Return the node's copy of a member's keys, including tombstones. An update may change it."""
        return self._collected.keys_of(member)

    def follow(self, cluster_id: str) -> None:
        """Fetch everything from the node. Raises ProbeError or NodeGoneError."""
        answers_from = answering_address(self._address, cluster_id)
        self._probe = Probe(self._address, cluster_id, USUAL_VERSIONS, TIMEOUT, TRIES, answers_from)
        self._collected = self._probe.collected
        self.is_following = True
        self._fetch()
        self._possible_identities = set(self.members)
        self.partly_known = self._collected.skip_stuck_members()

    def update(self, may_be_reset: Iterable[ChitchatId] = ()) -> set[ChitchatId]:
        """Fetch what's new, and return the members with new keys that the node can't send because they're too large.

        Raises NodeGoneError, or ProbeError if the node still answers but we can't find out what it holds.
        """
        before = self.members
        self.ever_listed.update(before)
        self._fetch()
        if not self.is_following:
            return set()
        self._require_same_process(before)
        # After some resets, a node only sends the versions that are new to us, which hides the keys that it has lost.
        if reset := [member for member in may_be_reset if self.has_collected_garbage(member, before)]:
            self._collected.forget_keys(reset)
            self._fetch()
        stuck = self._collected.skip_stuck_members()
        self.partly_known |= stuck
        return stuck

    def has_collected_garbage(self, member: ChitchatId, before: Mapping[ChitchatId, NodeDigest]) -> bool:
        """Return True if a member's ``last_gc_version`` is higher than in an earlier digest, as it is after a reset."""
        if member not in before or member not in self.members:
            return False
        return self.members[member].last_gc_version > before[member].last_gc_version

    def require_answer(self) -> None:
        """Wait for the node to answer a Syn whose answer is always small. Raises NodeGoneError if it doesn't."""
        cluster_id = other_than(self._probe.cluster_id if self._probe else "")
        for tries, version in enumerate(islice(cycle(VERSIONS), TRIES + len(VERSIONS))):
            try:
                answer = ask(self._line, syn(version, cluster_id), TIMEOUT, lambda data, _sender: type_of(data))
            except ConnectionRefusedError:
                break
            if answer is not None:
                if tries:
                    self._replace_line()
                return
        raise NodeGoneError("stopped answering")

    def close(self) -> None:
        """Close the socket."""
        self._line.close()

    def _fetch(self) -> None:
        if self._probe is None:
            self.require_answer()
        elif self._refresh(self._probe):
            self.require_answer()
            if trouble := self._refresh(self._probe):  # so it wasn't just busy
                raise ProbeError(trouble)

    def _refresh(self, probe: Probe) -> str:
        """Return why the result is incomplete, or an empty string."""
        timeouts = probe.timeouts
        trouble = probe.refresh(self._line)
        if probe.timeouts > timeouts:
            self._replace_line()
        return trouble

    def _require_same_process(self, before: Mapping[ChitchatId, NodeDigest]) -> None:
        """Raise NodeGoneError if the node has restarted since it sent the digest ``before``.

        Each Syn increments the node's own heartbeat, unless a reset has set it back. So if no member's heartbeat has
        increased in every one of our updates, the answers didn't all come from the same process.
        """

        def has_advanced(member: ChitchatId) -> bool:
            if member not in self.members:
                return False
            has_higher_heartbeat = self.members[member].heartbeat > before[member].heartbeat
            return has_higher_heartbeat or self.has_collected_garbage(member, before)

        self._possible_identities = set(filter(has_advanced, self._possible_identities))
        if not self._possible_identities:
            raise NodeGoneError("restarted")

    def _open_line(self) -> Line:
        line = Line(self._address)
        self.own_addresses.add(line.own_address[:2])
        return line

    def _replace_line(self) -> None:
        """Move to another port after a timeout, so that a late answer can't pass for that of a later request."""
        old_line, self._line = self._line, self._open_line()
        old_line.close()
