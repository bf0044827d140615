# SPDX-License-Identifier: GPL-2.0-or-later
"""Probes a node: asks it for everything that it knows.

A node answers a Syn that has an empty digest with its own digest, and as many key-values as fit in a datagram. We then
send a digest that lists what we have received, get the next batch, and repeat until nothing is missing. The probe never
lists itself, so it doesn't become a member. probe_answers.py explains why nothing else changes on the node.

There are two ways to ask. A Syn is answered with a SynAck, which is the only way to get the node's digest. A SynAck is
answered with an Ack, which has no digest and so has more room for key-values. We need both, and both protocol versions,
because a node with a lot of state can build an answer that is too large to send:

- A 0.13 node that is set to V1 budgets for a V1 message. It may not answer a V0 Syn, but does answer a V1 Syn.
- A 0.9 node budgets for our digest instead of its own. It may not answer an empty Syn, but does answer a SynAck.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import cycle, islice
from typing import TypeAlias, cast

from scapy_chitchat.deprecated import AnswerUntold
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.net.targets import NoSuchHostError, addresses_of
from scapy_chitchat.net.udp import MACOS_DATAGRAM_LIMIT, Address, Line
from scapy_chitchat.node.members import Member, Membership
from scapy_chitchat.node.probe_answers import CollectedAnswers, ToldMember
from scapy_chitchat.node.requests import VERSIONS, ask, syn, telling_nothing
from scapy_chitchat.records.classes import Ack, BadCluster, SynAck
from scapy_chitchat.records.codec import DecodeError, decode
from scapy_chitchat.util.arguments import check_type
from scapy_chitchat.util.text import counted
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, UDP_PORTS, ProtocolVersion

MAX_ANSWERS = 4096
"""We give up after this many answers, in case the node keeps sending new members and keys forever."""

MAX_FRUITLESS = 3
"""How many answers in a row may contain nothing new before we give up."""

MACOS_HINT = (
    "if the node runs on macOS, its answer may be larger than the sysctl net.inet.udp.maxdgram allows "
    f"({MACOS_DATAGRAM_LIMIT:,} bytes by default)"
)
"""A possible reason for a missing answer. The probe can't tell which system a node runs on."""


class ProbeError(Exception):
    """Raised when the node doesn't answer, or answers incorrectly. The one-line error message says what to check."""


class NoAnswerError(ProbeError):
    """The probed node did not answer in time."""


class BadClusterError(ProbeError):
    """The node answered that it belongs to another cluster."""


class NotChitchatError(ProbeError):
    """The answer was not sent by a chitchat node."""


@dataclass(frozen=True)
class Answer(AnswerUntold):
    """What a probed node knows about its cluster, along with statistics about the probe."""

    address: str
    version: int
    """The protocol version of the first request that was answered."""
    seconds: float
    """The round-trip time of the first request that was answered."""
    answers: int
    """The number of answers."""
    size: int
    """The total size of the answers, in bytes."""
    watched: float
    """The seconds between the first and last digests. Members whose heartbeats increased in that time are alive."""
    cluster: Membership
    """The cluster as the node knows it. Each member is a ToldMember."""
    trouble: str
    """A one-line reason why the result is incomplete. Empty if it is complete, or if members are ``stuck``."""

    @property
    def members(self) -> list[ToldMember]:
        """The members of the cluster. Each one records how much of its state the probe retrieved."""
        return cast("list[ToldMember]", self.cluster.members)

    @property
    def is_complete(self) -> bool:
        """True if the probe retrieved everything that the node knows."""
        return not self.trouble and all(member.complete for member in self.members)


def probe(
    target: str,
    cluster_id: str,
    *,
    version: int | None = None,
    timeout: float = 0.5,
    tries: int = 4,
    watch: float = 0,
    allow_remote: bool = False,
) -> Answer:
    """Ask the node at ``target`` (``HOST:PORT``) for all the members and keys that it knows about.

    Probing doesn't change anything on the node except its own heartbeat.

    ``cluster_id``: must match the node's configuration, or the node rejects the probe. ``version``: the protocol
    version. By default, the probe tries 1 and then falls back to 0, which nodes older than 0.12 need. ``timeout``: how
    many seconds to wait for each answer. ``tries``: the maximum number of times to send each request. ``watch``: ask
    again after this many seconds, to see which members are alive. With 0, the node is only asked once.
    ``allow_remote``: allow a node on another machine.

    Raises ProbeError if the node doesn't answer as expected, and TargetError if the address is invalid or not allowed.
    """
    check_type("target", target, str, 'a string such as "127.0.0.1:7280"')
    versions = VERSIONS[::-1] if version is None else (ProtocolVersion(version),)
    try:
        addresses = addresses_of(target, UDP_PORTS[0], allow_remote=allow_remote)
    except NoSuchHostError as error:
        raise ProbeError(str(error)) from None
    trouble: ProbeError | None = None
    for address in addresses:
        try:
            return _Probe(address, cluster_id, versions, timeout, tries).tell(watch)
        except NoAnswerError as error:  # of the addresses of a name, perhaps another is listened at
            trouble = trouble or error
    raise trouble or NoAnswerError(f"{target}: no address found")


_Reply: TypeAlias = SynAck | Ack

_STOPPED = "it stopped answering"


class _Probe:
    """A probe of the node at one address, and what it has answered so far."""

    def __init__(self, address: Address, cluster_id: str, versions: Sequence[int], timeout: float, tries: int) -> None:
        self.address = address
        self.name = join_address(address[0], address[1])
        self.cluster_id = cluster_id
        self.versions = versions
        self.timeout = timeout
        self.tries = tries
        self.collected = CollectedAnswers(self.name if any(address[3:]) else "")
        self.answers = self.size = self.largest_answer = 0
        self.sent = self.arrived = 0.0  # the last question, the last answer
        self.digests: list[float] = []  # the times of answers with a digest
        self.version = versions[0]  # of the last answer
        self.ignores_syns = self.is_too_large = self.got_new_data = self.expects_acks = False
        self.garbage = self.stranger = ""

    def tell(self, watch: float) -> Answer:
        """Ask until the node has told everything. ``watch``: seconds until asking again who is alive; 0: never."""
        try:
            with Line(self.address) as self.line:
                self._ask_first()
                version, seconds = self.version, self.arrived - self.sent
                trouble = self._fetch_rest()
                if watch and self.digests:
                    time.sleep(watch)
                    answer = self._exchange(by_syn=True)
                    trouble = self._fetch_rest() if answer else trouble or _STOPPED
        except ConnectionRefusedError:
            if not self.answers:
                raise NoAnswerError(
                    f"nothing is listening at {self.name} (UDP): is the node up, and is this its gossip port?"
                ) from None
            trouble = _STOPPED
        except OSError as error:
            raise NoAnswerError(f"{self.name}: {error.strerror}") from None
        watched = self.digests[-1] - self.digests[0] if watch and self.digests else 0.0
        try:
            members = self.collected.members(watched=watched > 0)
        except ValueError as error:
            raise NotChitchatError(f"{self.name} does not answer like a chitchat node: {error}") from None
        cluster = Membership(self.cluster_id, cast("list[Member]", members))
        return Answer(self.name, version, seconds, self.answers, self.size, watched, cluster, trouble)

    def _ask_first(self) -> None:
        """Get a first answer. If the node ignores a Syn, try other kinds of questions. Raises ProbeError."""
        message = self._exchange(by_syn=True)
        if message is None and not (self.garbage or self.stranger):
            for version in set(VERSIONS) - set(self.versions):
                if any(self._ask(version, by_syn=True) for _ in range(2)):
                    raise NoAnswerError(
                        f"no answer from {self.name} to {counted(self.tries, 'Syn')} in V{self.versions[0]}, but it "
                        f"does answer V{version}: nodes older than 0.12 only support V0, and a node that is set to V1 "
                        "doesn't answer V0 if its digest is large"
                    )
            self.ignores_syns = True
            message = self._exchange(by_syn=False, tries=min(self.tries, 2))
        if message is None:
            raise self._explain_silence()

    def _fetch_rest(self) -> str:
        """Ask until the node has told everything. Return an empty text, or the reason if it did not tell everything."""
        by_syn, fruitless, silent = not self.ignores_syns, 0, False
        while not self.collected.has_digest or self.collected.has_more_to_fetch:
            message = self._exchange(by_syn=by_syn)
            if message is None:
                if not by_syn or silent:
                    return self._why_incomplete()
                by_syn, silent, self.ignores_syns = False, True, True
                continue
            by_syn = isinstance(message, SynAck)
            silent = silent and not by_syn
            if self.got_new_data:
                fruitless = 0
                if self.answers > MAX_ANSWERS:
                    return "it never stopped sending new members and keys"
                continue
            fruitless += 1
            if fruitless > MAX_FRUITLESS:
                return "its answers stopped containing anything new"
            # what a SynAck has no room for, an Ack may have; what not even an Ack has, nobody gets
            by_syn = not by_syn and (not self.collected.mark_stuck_member(message) or not self.ignores_syns)
        return ""

    def _why_incomplete(self) -> str:
        if self.is_too_large:
            return "it has so many members that a request for their keys is too large"
        if self.ignores_syns and not self.collected.has_digest:
            reason = "it does not answer Syns, so heartbeats and members without keys are unknown"
            may_be_limited = self.largest_answer <= MACOS_DATAGRAM_LIMIT
            return f"{reason}; {MACOS_HINT}" if may_be_limited else reason
        return _STOPPED

    def _explain_silence(self) -> ProbeError:
        """Return the error that explains why there is no answer."""
        if self.stranger:
            return NoAnswerError(
                f"no answer from {self.name}, but {self.stranger} answered instead: a node that listens on all "
                "addresses may answer from a different one, so probe that address"
            )
        if self.garbage:
            return NotChitchatError(f"{self.name} answers, but not like a chitchat node: {self.garbage}")
        kind = " or ".join(f"V{version}" for version in sorted(set(islice(cycle(self.versions), self.tries))))
        return NoAnswerError(
            f"no answer from {self.name} to {counted(self.tries, 'Syn')} in {kind}: check the address, the port and "
            "any firewalls; nodes older than 0.8 use a different protocol, those older than 0.12 only support V0, and "
            f"a node that has panicked doesn't answer at all; {MACOS_HINT}"
        )

    # --- a single request ---

    def _exchange(self, *, by_syn: bool, tries: int = 0) -> _Reply | None:
        """Send a Syn if ``by_syn``, or else a SynAck, up to ``tries`` times (0: ``self.tries``). Return the answer."""
        ordered = sorted(self.versions, key=lambda version: version != self.version)  # the last one that worked first
        for version in islice(cycle(ordered), tries or self.tries):
            message = self._ask(version, by_syn=by_syn)
            if message:
                return message
        return None

    def _ask(self, version: int, *, by_syn: bool) -> _Reply | None:
        digest = self.collected.digest()
        question = syn(version, self.cluster_id, digest) if by_syn else telling_nothing(version, digest)
        self.is_too_large = len(question) > MAX_DATAGRAM
        if self.is_too_large:
            return None
        self.expects_acks = self.expects_acks or not by_syn
        self.sent = time.monotonic()
        return ask(self.line, question, self.timeout, self._accept)

    def _accept(self, data: bytes, sender: Address) -> _Reply | None:
        """Return the message in ``data`` if it answers the last question or tells something new, otherwise None."""
        is_stranger = sender[:2] != self.line.address[:2]
        try:
            message = decode(data)
        except DecodeError as error:
            self.garbage = self.garbage if is_stranger else str(error)
            return None
        if is_stranger:
            self.stranger = join_address(sender[0], sender[1])
            return None
        if isinstance(message, BadCluster):
            raise BadClusterError(
                f"{self.name} is not in cluster {self.cluster_id!r}, and its answer doesn't say which one it is in: "
                "use the cluster_id from its configuration"
            )
        if not isinstance(message, (SynAck, Ack) if self.expects_acks else SynAck):
            self.garbage = f"it sent {message.type}"
            return None
        late = self.collected.is_late(message)
        self.got_new_data = self.collected.take_answer(message)
        if late and not self.got_new_data:
            return None
        self.arrived = time.monotonic()
        self.version = message.version
        self.answers += 1
        self.size += len(data)
        self.largest_answer = max(self.largest_answer, len(data))
        if isinstance(message, SynAck):
            self.ignores_syns = False
            if not late:
                self.digests.append(self.arrived)
        return message
