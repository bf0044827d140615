# SPDX-License-Identifier: GPL-2.0-or-later
"""Probes a node: asks it for everything that it knows.

A node answers a Syn that has an empty digest with its own digest, and as many key-values as fit in a datagram. We then
send a digest that lists what we have received, get the next batch, and repeat until nothing is missing. The probe never
lists itself, so it doesn't become a member. answers.py explains why nothing else changes on the node.

There are two ways to ask. A Syn is answered with a SynAck, which is the only way to get the node's digest. A SynAck is
answered with an Ack, which has no digest and so has more room for key-values. We need both, and both protocol versions,
because a node with a lot of state can build an answer that is too large to send:

- A 0.13 node that is set to V1 budgets for a V1 message. It may not answer a V0 Syn, but does answer a V1 Syn.
- A 0.9 node budgets for our digest instead of its own. It may not answer an empty Syn, but does answer a SynAck.
"""

import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from itertools import cycle, islice
from typing import NamedTuple, cast

from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.net.targets import NoSuchHostError, addresses_of
from scapy_chitchat.net.udp import MACOS_DATAGRAM_LIMIT, Address, Line
from scapy_chitchat.node.cluster_guard import TIMEOUT, TRIES
from scapy_chitchat.node.members import Member, Membership
from scapy_chitchat.node.probing.answers import CollectedAnswers, ToldMember
from scapy_chitchat.node.probing.heartbeat_wait import HeartbeatWait
from scapy_chitchat.node.requests import NEWER_VERSIONS, USUAL_VERSIONS, ask, empty_syn_ack, syn
from scapy_chitchat.records.classes import Ack, BadCluster, SynAck
from scapy_chitchat.records.codec import DecodeError, decode
from scapy_chitchat.records.growth import delta_size
from scapy_chitchat.util.arguments import check_type
from scapy_chitchat.util.text import counted
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, UDP_PORTS, ProtocolVersion

MAX_ANSWERS = 4096
"""We give up if the node is still sending new members and keys after this many answers, since it may never stop."""

_MAX_DELTA_BYTES = 128 << 20
"""We also give up after this much data, because a small answer can decompress to many megabytes."""

MAX_FRUITLESS = 3
"""How many answers in a row may contain nothing new before we give up."""

MACOS_HINT = (
    "if the node runs on macOS, its answer may be larger than the sysctl net.inet.udp.maxdgram allows "
    f"({MACOS_DATAGRAM_LIMIT:,} bytes by default)"
)
"""A possible reason for a missing answer. The probe can't tell which system a node runs on."""


class ProbeError(Exception):
    """Raised when the node doesn't answer, or answers incorrectly. The error message says what to check."""


class NoAnswerError(ProbeError):
    """The probed node did not answer in time."""


class BadClusterError(ProbeError):
    """The node answered that it belongs to another cluster."""


class NotChitchatError(ProbeError):
    """The answer was not sent by a chitchat node."""


@dataclass(frozen=True)
class Answer:
    """What a probed node knows about its cluster."""

    address: str
    """The IP address and port of the probed node."""
    version: int
    """The protocol version of the first answer."""
    seconds: float
    """The round-trip time of the first request that was answered."""
    answers: int
    """The number of datagrams that the node sent back."""
    size: int
    """The total size of the answers, in bytes."""
    watched: float
    """How many seconds passed between the node's first and last digests (see the ``watch`` argument)."""
    cluster: Membership
    """The same members, in the form that ``ChitchatNode_am`` accepts."""
    trouble: str
    """What went wrong during the probe, such as "it stopped answering". A member can be ``stuck`` even if this is
    empty, so use ``is_complete`` to check that you have all the keys."""

    @property
    def members(self) -> list[ToldMember]:
        """The members that the node knows about, including itself."""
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
    again after this many seconds, to see which members are alive. With 0, the probe skips this step.
    ``allow_remote``: allow a node on another machine.

    Raises ProbeError if the node doesn't answer as expected, and ValueError if the address is invalid or not allowed.
    """
    check_type("target", target, str, 'a string such as "127.0.0.1:7280"')
    return probe_target(
        target, cluster_id, version=version, timeout=timeout, tries=tries, watch=watch, allow_remote=allow_remote
    )


def probe_target(
    target: str,
    cluster_id: str,
    *,
    version: int | None,
    timeout: float,
    tries: int,
    watch: float | HeartbeatWait,
    allow_remote: bool,
) -> Answer:
    """Do the work of ``probe``. The command calls this directly, so that it can wait for as long as it has to."""
    versions = USUAL_VERSIONS if version is None else (ProtocolVersion(version),)
    try:
        addresses = addresses_of(target, UDP_PORTS[0], allow_remote=allow_remote)
    except NoSuchHostError as error:
        raise ProbeError(str(error)) from None
    first_error: ProbeError | None = None
    for address in addresses:
        try:
            return Probe(address, cluster_id, versions, timeout, tries).run(watch)
        except NoAnswerError as error:  # the node may be listening on another of the host's addresses
            first_error = first_error or error
    raise first_error or NoAnswerError(f"{target}: no address found")


def probe_known_node(address: Address, answers_from: Address, cluster_id: str) -> Answer:
    """Probe the node at ``address``, which is known to answer from ``answers_from``. Raises ProbeError."""
    return Probe(address, cluster_id, USUAL_VERSIONS, TIMEOUT, TRIES, answers_from).run(watch=0)


class _TooMuchDataError(Exception):
    """Ends a probe whose answers exceed _MAX_DELTA_BYTES."""


class _Reply(NamedTuple):
    """A single answer from the node. The public ``Answer`` is the result of the whole probe."""

    message: SynAck | Ack
    size: int
    has_new_data: bool
    is_late: bool
    """True if it answers an earlier request, so that its digest is out of date."""


class _RequestType(Enum):
    """The two ways to ask a node for more."""

    SYN = auto()  # the answer is a SynAck, which has the node's digest
    SYN_ACK = auto()  # the answer is an Ack, which has more room for key-values


# Three of the values of Answer.trouble
_NO_TROUBLE = ""
_STOPPED = "it stopped answering"
_TOO_MUCH_DATA = f"its keys and values exceed the probe's limit of {_MAX_DELTA_BYTES >> 20} MiB"


@dataclass
class Probe:
    """A probe of the node at one address, and what it has answered so far."""

    address: Address
    cluster_id: str
    versions: Sequence[int]
    timeout: float
    tries: int
    answers_from: Address | None = None
    line: Line = field(init=False, repr=False)
    """The socket, which is only set during ``run`` and ``refresh``."""

    def __post_init__(self) -> None:
        self.name = join_address(self.address[0], self.address[1])
        has_zone = any(self.address[3:])  # only link-local IPv6 addresses have one
        self.collected = CollectedAnswers(self.name if has_zone else "")
        self.delta_bytes = 0
        self.timeouts = 0
        self.fallbacks = 0  # how often we have had to ask with a SynAck, because no Syn was answered

        # Statistics for the Answer
        self.answer_sizes: list[int] = []
        self.first_version = self.versions[0]
        self.first_round_trip = 0.0
        self.digest_times: list[float] = []

        # How to ask
        self.version = self.versions[0]  # the last one that worked
        self.ignores_syns = False  # set when a Syn goes unanswered, and cleared when one is answered
        self.expects_acks = False  # an Ack is only a valid answer once we have sent a SynAck

        # Clues for explaining a failure
        self.is_request_too_large = False
        self.invalid_answer = ""  # what was wrong with it
        self.other_sender = ""  # the address that answered instead of the one we asked

    def run(self, watch: float | HeartbeatWait) -> Answer:
        """Fetch everything. Unless ``watch`` is 0, wait and ask again to see who is alive."""
        try:
            with Line(self.address) as self.line:
                trouble = self._fetch_and_watch(watch)
        except ConnectionRefusedError:
            if not self.answer_sizes:
                raise NoAnswerError(
                    f"nothing is listening at {self.name} (UDP): is the node up, and is this its gossip port?"
                ) from None
            trouble = _STOPPED
        except _TooMuchDataError:
            trouble = _TOO_MUCH_DATA
            watch = 0  # we haven't waited long enough to call any member silent
        except OSError as error:
            raise NoAnswerError(f"{self.name}: {error.strerror}") from None
        watched = 0.0
        if watch and self.digest_times:
            watched = self.digest_times[-1] - self.digest_times[0]
        try:
            members = self.collected.members(watched=watched > 0)
        except ValueError as error:
            raise NotChitchatError(f"{self.name} does not answer like a chitchat node: {error}") from None
        if isinstance(watch, HeartbeatWait):
            watch.withdraw_early_verdicts(members)
        cluster = Membership(self.cluster_id, cast("list[Member]", members))
        return Answer(
            address=self.name,
            version=self.first_version,
            seconds=self.first_round_trip,
            answers=len(self.answer_sizes),
            size=sum(self.answer_sizes),
            watched=watched,
            cluster=cluster,
            trouble=trouble,
        )

    def refresh(self, line: Line) -> str:
        """Fetch what has changed since the last call. Return why that is incomplete, or "". Raises ProbeError."""
        self.line = line
        is_first = not self.answer_sizes
        self.collected.has_digest = False
        # The limits on the answers apply to each call.
        self.delta_bytes = 0
        del self.answer_sizes[1:], self.digest_times[:]
        try:
            if is_first:
                self._ask_first()
            return self._fetch_rest()
        except ConnectionRefusedError:
            return _STOPPED
        except _TooMuchDataError:
            return _TOO_MUCH_DATA

    def _fetch_and_watch(self, watch: float | HeartbeatWait) -> str:
        """Send all the requests of the probe. Return why the result is incomplete, or _NO_TROUBLE."""
        self._ask_first()
        trouble = self._fetch_rest()
        if not watch or not self.digest_times:  # without a digest, there are no heartbeats to compare
            return trouble
        if isinstance(watch, HeartbeatWait):
            is_answering = watch.run(self.collected, self._refresh_digest)
        else:
            time.sleep(watch)
            is_answering = self._refresh_digest()
        if is_answering:
            return self._fetch_rest()
        return _STOPPED if trouble == _NO_TROUBLE else trouble

    def _refresh_digest(self) -> bool:
        """Ask for the node's digest again. Return False if it doesn't answer."""
        return self._request_with_retries(_RequestType.SYN) is not None

    def _ask_first(self) -> None:
        """Get a first answer, falling back to a SynAck if the node ignores Syns. Raises ProbeError."""
        if self._request_with_retries(_RequestType.SYN) is not None:
            return
        if self.invalid_answer or self.other_sender:
            raise self._explain_silence()
        self._check_other_versions()
        self.ignores_syns = True
        if self._request_with_retries(_RequestType.SYN_ACK, tries=min(self.tries, 2)) is not None:
            return
        may_try_others = self.versions == USUAL_VERSIONS  # otherwise, the caller has chosen a version
        if may_try_others and self._ask_in_newer_versions():
            return
        raise self._explain_silence()

    def _ask_in_newer_versions(self) -> bool:
        """Send as many Syns in each newer protocol version as in V1. Return False if none of them is answered."""
        for version in NEWER_VERSIONS * ((self.tries + 1) // 2):
            if self._request_once(version, _RequestType.SYN) is not None:
                if self.version in NEWER_VERSIONS:  # otherwise, it was a late answer from an older node
                    self.versions = (self.version,)
                return True
        return False

    def _check_other_versions(self) -> None:
        """Raise NoAnswerError with a hint if the node answers a protocol version that the caller has ruled out."""
        for version in set(USUAL_VERSIONS) - set(self.versions):
            if any(self._request_once(version, _RequestType.SYN) for _ in range(2)):
                raise NoAnswerError(
                    f"no answer from {self.name} to {counted(self.tries, 'Syn')} in V{self.versions[0]}, but it "
                    f"does answer V{version}: nodes older than 0.12 only support V0, and a node that is set to V1 "
                    "doesn't answer V0 if its digest is large"
                )

    def _fetch_rest(self) -> str:
        """Keep asking until nothing is missing. Return why we had to stop early, or _NO_TROUBLE.

        What we send next depends on what came back::

            no answer to a Syn           a SynAck, because the node's answer may have been too large to send
            no answer to another Syn     give up, unless a Syn has been answered in between
            no answer to a SynAck        give up
            an answer with new data      the type of request that it answers: a Syn for a SynAck, a SynAck for an Ack
            an Ack with a stuck member   the usual type, because the node will now move on to the other members
            another fruitless answer     the other type: a key-value may only fit in an Ack, or our digest may be old
        """
        request_type = _RequestType.SYN_ACK if self.ignores_syns else _RequestType.SYN
        # This starts out True even if the node ignored our very first Syns, which gives it one more chance.
        may_fall_back = True
        fruitless_answers = 0
        while not self.collected.has_digest or self.collected.has_more_to_fetch:
            reply = self._request_with_retries(request_type)
            if reply is None:
                if request_type is _RequestType.SYN_ACK or not may_fall_back:
                    return self._why_incomplete()
                request_type = _RequestType.SYN_ACK
                may_fall_back = False
                self.fallbacks += 1
                self.ignores_syns = True
                continue

            answered_a_syn = isinstance(reply.message, SynAck)
            if answered_a_syn:
                may_fall_back = True
            if reply.has_new_data:
                request_type = _RequestType.SYN if answered_a_syn else _RequestType.SYN_ACK
            elif not answered_a_syn and self.collected.mark_stuck_member(reply.message):
                request_type = _RequestType.SYN_ACK if self.ignores_syns else _RequestType.SYN
            else:
                fruitless_answers += 1
                if fruitless_answers > MAX_FRUITLESS:
                    return "its answers stopped containing anything new"
                request_type = _RequestType.SYN_ACK if answered_a_syn else _RequestType.SYN
                continue
            fruitless_answers = 0
            if len(self.answer_sizes) > MAX_ANSWERS:
                return "it never stopped sending new members and keys"
        return _NO_TROUBLE

    def _why_incomplete(self) -> str:
        if self.is_request_too_large:
            return "it has so many members that a request for their keys is too large"
        if self.ignores_syns and not self.collected.has_digest:
            reason = "it does not answer Syns, so heartbeats and members without keys are unknown"
            may_be_limited = max(self.answer_sizes, default=0) <= MACOS_DATAGRAM_LIMIT
            return f"{reason}; {MACOS_HINT}" if may_be_limited else reason
        return _STOPPED

    def _explain_silence(self) -> ProbeError:
        """Return the error that explains why there is no answer."""
        if self.other_sender:
            return NoAnswerError(
                f"no answer from {self.name}, but {self.other_sender} answered instead: a node that listens on all "
                "addresses may answer from a different one, so probe that address"
            )
        if self.invalid_answer:
            return NotChitchatError(f"{self.name} answers, but not like a chitchat node: {self.invalid_answer}")
        tried = set(islice(cycle(self.versions), self.tries))
        kind = " or ".join(f"V{version}" for version in sorted(tried))
        return NoAnswerError(
            f"no answer from {self.name} to {counted(self.tries, 'Syn')} in {kind}: the node may be stopped or hung, "
            "or it may have panicked; if not, check the address, the port and any firewalls; nodes older than 0.8 use "
            f"a different protocol, and those older than 0.12 only support V0; {MACOS_HINT}"
        )

    # --- a single request ---

    def _request_with_retries(self, request_type: _RequestType, *, tries: int = 0) -> _Reply | None:
        """Send a request until it is answered, at most ``tries`` times (0: ``self.tries``), alternating versions."""
        ordered = sorted(self.versions, key=lambda version: version != self.version)  # the last one that worked first
        for version in islice(cycle(ordered), tries or self.tries):
            reply = self._request_once(version, request_type)
            if reply is not None:
                return reply
        return None

    def _request_once(self, version: int, request_type: _RequestType) -> _Reply | None:
        """Send one request, and merge what arrives until we have its answer. Return None if there is none."""
        digest = self.collected.digest()
        is_syn = request_type is _RequestType.SYN
        request = syn(version, self.cluster_id, digest) if is_syn else empty_syn_ack(version, digest)
        self.is_request_too_large = len(request) > MAX_DATAGRAM
        if self.is_request_too_large:
            return None
        if not is_syn:
            self.expects_acks = True
        sent_at = time.monotonic()
        reply = ask(self.line, request, self.timeout, self._merge_datagram)
        if reply is None:
            self.timeouts += 1
        else:
            self._update_after_reply(reply, sent_at)
        return reply

    def _update_after_reply(self, reply: _Reply, sent_at: float) -> None:
        """Update the statistics, and remember which way of asking has worked."""
        now = time.monotonic()
        self.version = reply.message.version
        if not self.answer_sizes:
            self.first_version = self.version
            self.first_round_trip = now - sent_at
        self.answer_sizes.append(reply.size)
        if isinstance(reply.message, SynAck):
            self.ignores_syns = False
            if not reply.is_late:
                self.digest_times.append(now)

    def _merge_datagram(self, data: bytes, sender: Address) -> _Reply | None:
        """Add a datagram to what we have collected. Return None if we should keep waiting for the answer."""
        message = self._decode_answer(data, sender)
        if message is None:
            return None
        self.delta_bytes += delta_size(message.delta)
        if self.delta_bytes > _MAX_DELTA_BYTES:
            raise _TooMuchDataError
        is_late = self.collected.is_late(message)
        has_new_data = self.collected.take_answer(message)
        if is_late and not has_new_data:
            return None
        return _Reply(message, len(data), has_new_data, is_late)

    def _decode_answer(self, data: bytes, sender: Address) -> SynAck | Ack | None:
        """Return the message if it is a valid answer from the node. Otherwise, keep a clue for ``_explain_silence``."""
        is_from_node = sender[:2] == self.line.address[:2] or sender == self.answers_from
        try:
            message = decode(data)
        except DecodeError as error:
            if is_from_node:
                self.invalid_answer = str(error)
            return None
        if not is_from_node:
            self.other_sender = join_address(sender[0], sender[1])
            return None
        if isinstance(message, BadCluster):
            raise BadClusterError(
                f"{self.name} is not in cluster {self.cluster_id!r}, and its answer doesn't say which one it is in: "
                "use the cluster_id from its configuration"
            )
        if not isinstance(message, (SynAck, Ack) if self.expects_acks else SynAck):
            self.invalid_answer = f"it sent {message.type}"
            return None
        return message
