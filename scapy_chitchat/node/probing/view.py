# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps a copy of a node's members and keys up to date, by probing it again and again for what's new.

The view has its own socket, and datagrams only stay in order within one pair of sockets. So an update may overtake a
message that was sent from another socket. To know that the node has dealt with it, follow it with a ``marker``.
"""

import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import NamedTuple

from msgspec import structs

from scapy_chitchat.net.udp import Address, Line
from scapy_chitchat.node.cluster_guard import TIMEOUT, TRIES, other_than
from scapy_chitchat.node.probing.answers import CollectedAnswers
from scapy_chitchat.node.probing.probe import Probe, ProbeError
from scapy_chitchat.node.requests import USUAL_VERSIONS, VERSIONS, ask, empty_syn_ack, syn
from scapy_chitchat.records.classes import KeyValueOp, NodeDigest
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.wire.encoding.headers import type_of, version_of
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MessageType

_CURRENT_SECONDS = 0.005
"""A view that is older than this may be missing something that a peer has delivered."""

_LISTING_SECONDS = 2.0
"""A view that is older than this may have members that the node has forgotten, which a 0.9 node would add again."""


class Marker(NamedTuple):
    """A request that changes nothing on the node."""

    data: bytes
    answer_type: MessageType


class NodeGoneError(Exception):
    """The process that we were watching no longer answers. The text says what it did, such as "restarted"."""


class NodeSilentError(NodeGoneError):
    """The node doesn't answer, but its machine hasn't reported that its port is closed."""


class NodeView:
    """What a node holds, as of the last ``update``. It's empty until you call ``follow`` with the node's cluster ID."""

    def __init__(self, address: Address) -> None:
        self.is_following = False
        self.own_addresses: set[Address] = set()
        """The addresses from which we have asked."""
        self.partly_known: set[ChitchatId] = set()
        """The members that have had a value which the node can't send, so that ``keys_of`` may be missing some."""
        self.ever_known: set[ChitchatId] = set()
        """The members that the node has had. It stops listing a dead member long before it forgets it."""
        self.answers_from: Address | None = None
        """Where the node's answers come from. That needn't be ``address`` if it listens on all addresses."""
        self.is_path_disordered = False
        """True once an answer has come twice, or late. From then on, each update has a port of its own."""
        self._address = address
        self._version: int = VERSIONS[0]
        """The protocol version that the node last answered."""
        self._first_probe_version: int = USUAL_VERSIONS[0]
        self._updated_at = 0.0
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
        self._probe = Probe(self._address, cluster_id, USUAL_VERSIONS, TIMEOUT, TRIES, self.answers_from)
        self._probe.version = self._first_probe_version
        self._collected = self._probe.collected
        self.is_following = True
        self._fetch()
        self._possible_identities = set(self.members)
        self.partly_known = self._collected.skip_stuck_members()

    def start_over(self) -> None:
        """Forget what the node held, because another process has taken its place. Call ``follow`` again."""
        if self._probe:  # an old node would ignore our usual first try, which would slow down every restart
            self._first_probe_version = self._probe.version
        self.is_following, self._probe, self._collected = False, None, CollectedAnswers()
        self.ever_known.clear()
        self._replace_line()

    @property
    def oversized_answers(self) -> int:
        """How often the node has ignored every repeat of a Syn, as it does if its answer is too large to send."""
        return self._probe.fallbacks if self._probe else 0

    @property
    def is_current(self) -> bool:
        """True if the last update has only just ended."""
        return time.monotonic() - self._updated_at < _CURRENT_SECONDS

    def marker(self, message: bytes, carried: Mapping[ChitchatId, int] = frozendict()) -> Marker:
        """Return a request to send after ``message``. The answers to the two always have different types.

        ``carried``: the version to which the message takes each member. The marker doesn't ask for those keys, since
        the node would have to search for them again for the update that follows.
        """
        digest = []
        for entry in self._digest():
            version = carried.get(id_of(entry), 0) if carried else 0
            digest.append(structs.replace(entry, max_version=version) if version > entry.max_version else entry)
        marker = self._marker(message, digest)
        return marker if len(marker.data) <= MAX_DATAGRAM else self._marker(message, ())

    def _digest(self) -> tuple[NodeDigest, ...]:
        """Return the digest that makes the node only send what's new."""
        self._forget_members_if_old()
        return self._collected.digest()

    def _forget_members_if_old(self) -> None:
        if time.monotonic() - self._updated_at > _LISTING_SECONDS:
            self._collected.forget_members()

    def _marker(self, message: bytes, digest: Iterable[NodeDigest]) -> Marker:
        if self._probe and type_of(message) is MessageType.SynAck:
            return Marker(syn(self._version, self._probe.cluster_id, digest), MessageType.SynAck)
        return Marker(empty_syn_ack(self._version, digest), MessageType.Ack)

    def update(self, may_be_reset: Iterable[ChitchatId] = (), *, has_just_answered: bool = False) -> set[ChitchatId]:
        """Fetch what's new, and return the members with new keys that the node can't send because they're too large.

        Raises NodeGoneError, or ProbeError if the node still answers but we can't find out what it holds.
        """
        if not self.is_following:
            if not has_just_answered:
                self.require_answer()
            return set()
        before = self.members
        self.ever_known.update(before)
        self._fetch()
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
        """Wait for the node to answer anything. Raises NodeGoneError if it doesn't."""
        versions = [self._version] * 2 + [version for version in VERSIONS if version != self._version]
        # An Ack can be too large to send, and a BadCluster can't. But a node logs each Syn from another cluster, and
        # a capture would show that cluster, so those come last.
        other_cluster = other_than(self._probe.cluster_id if self._probe else "")
        questions = [empty_syn_ack(version, self._digest()) for version in versions]
        questions = [question for question in questions if len(question) <= MAX_DATAGRAM]
        questions += [syn(version, other_cluster) for version in versions]
        for tries, question in enumerate(questions):
            try:
                answer = ask(self._line, question, TIMEOUT, _if_message)
            except ConnectionRefusedError:
                raise NodeGoneError("stopped answering") from None
            if answer is not None:
                data, self.answers_from = answer
                self._version = version_of(data)
                if tries:
                    self._replace_line()
                return
        raise NodeSilentError("stopped answering")

    def close(self) -> None:
        """Close the socket."""
        self._line.close()

    def _fetch(self) -> None:
        if self._probe and self._refresh(self._probe):
            self.require_answer()
            if trouble := self._refresh(self._probe):  # so it wasn't just busy
                raise ProbeError(trouble)

    def _refresh(self, probe: Probe) -> str:
        """Return why the result is incomplete, or an empty string."""
        self._forget_members_if_old()
        self.is_path_disordered |= self._has_stray_answer()
        if self.is_path_disordered:
            self._replace_line()
        timeouts = probe.timeouts
        trouble = probe.refresh(self._line)
        if not trouble:
            self._version, self._updated_at = probe.version, time.monotonic()
        if probe.timeouts > timeouts:
            self._replace_line()
        return trouble

    def _has_stray_answer(self) -> bool:
        """Return True if an answer has arrived although every request has had its own."""
        with suppress(OSError):  # the next request will find out that the port is closed
            while received := self._line.receive():
                if is_answer(received[0]):
                    return True
        return False

    def _require_same_process(self, before: Mapping[ChitchatId, NodeDigest]) -> None:
        """Raise NodeGoneError if the node has restarted since it sent the digest ``before``."""
        if not self._identities_since(before):
            # A repeat of an earlier answer looks just like a restart, but can't arrive at a new port.
            self._replace_line()
            self._fetch()
            self.is_path_disordered |= bool(self._identities_since(before))
        self._possible_identities = self._identities_since(before)
        if not self._possible_identities:
            raise NodeGoneError("restarted")

    def _identities_since(self, before: Mapping[ChitchatId, NodeDigest]) -> set[ChitchatId]:
        """Return the members that can still be the node itself, given an earlier digest.

        Each Syn increments the node's own heartbeat, unless a reset has set it back. So if no member's heartbeat has
        increased in every one of our updates, the answers didn't all come from the same process.
        """

        def has_advanced(member: ChitchatId) -> bool:
            if member not in self.members:
                return False
            has_higher_heartbeat = self.members[member].heartbeat > before[member].heartbeat
            return has_higher_heartbeat or self.has_collected_garbage(member, before)

        return set(filter(has_advanced, self._possible_identities))

    def _open_line(self) -> Line:
        line = Line(self._address)
        self.own_addresses.add(line.own_address[:2])
        return line

    def _replace_line(self) -> None:
        """Move to another port, so that a late answer can't pass for that of a later request."""
        old_line, self._line = self._line, self._open_line()
        old_line.close()


def is_answer(data: bytes) -> bool:
    """Return True for a message that a node only sends in response to another. A Syn may just be its own gossip."""
    return type_of(data) not in (None, MessageType.Syn)


def _if_message(data: bytes, sender: Address) -> tuple[bytes, Address] | None:
    return None if type_of(data) is None else (data, sender)
