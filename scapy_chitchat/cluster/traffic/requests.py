# SPDX-License-Identifier: GPL-2.0-or-later
"""Match requests and answers between two addresses, and measure how long answers take.

A *request* is a message that wants an answer: a Syn or a SynAck. An answer names its request: a SynAck repeats the
heartbeat of the Syn's sender, and the sections of an Ack start at the max_versions in the digest of the SynAck.

A large cluster has tens of thousands of pairs with few messages. So pairs keep lists: an empty list is ten times
smaller than an empty deque.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from math import inf
from statistics import median_low
from typing import TYPE_CHECKING

import msgspec

from scapy_chitchat.cluster.base.units import MILLISECOND, SECOND
from scapy_chitchat.cluster.traffic.digests import EMPTY_DIGEST
from scapy_chitchat.cluster.traffic.inbox import Delivered

if TYPE_CHECKING:
    from scapy_chitchat.cluster.traffic.decoding import ReadSection
    from scapy_chitchat.cluster.traffic.peers import Peer

LATEST = 10 * SECOND
"""The longest that we assume a datagram can be delayed."""
_MAX_UNMATCHED = 64
"""The number of answers without a known request that are remembered."""
_MIN_DELAY = 5 * MILLISECOND
"""The response time above which a node is far."""
_MAX_DELAY = SECOND
"""The response time above which a node is not far, but catches up after a pause."""
_MOMENT = 50 * MILLISECOND
"""The time after a measured answer in which no other is measured: a node that stalled answers many at once."""
_MAX_RESPONSE_TIMES = 15
"""The number of response times that are kept."""
_DELAY_SAMPLES = 5
"""The number of last answers that show how far a node is. A link may become slow."""
_MAX_OUTCOMES = 128
"""The number of requests of a pair whose outcomes are remembered."""
MAX_SAFE_SIZE = 1200
"""The bytes up to which no network drops a message for its size. IPv6 demands 1,280 with the headers."""
RECENT = 120 * SECOND
"""Losses and late answers older than this belong to an earlier incident."""
SLOW = 50 * MILLISECOND
"""A link with at least this response time is slow. For comparison, a gossip round usually takes a second."""
LATE_AFTER = 100 * MILLISECOND
"""A single answer is late if it takes this much longer than four times the usual response time."""


class Outcome(msgspec.Struct, gc=False):
    """What became of a request."""

    time: int
    response_time: int | None
    """None if the capture has no answer."""
    is_timed: bool
    """Whether the answer certainly belongs to this request."""
    is_large: bool
    """Whether some networks would split or drop the request for its size."""
    is_v1_syn: bool
    returned: int
    """How many messages had been captured in the opposite direction when the request was settled."""
    is_lost: bool = False
    """Whether we can prove that a live node didn't read the request, or that its answer was lost."""
    is_unread: bool = False
    """Whether the heartbeat of the receiver proves that it has not read the request."""

    def took(self, nanoseconds: int) -> bool:
        """Return whether the answer certainly took at least this long."""
        return self.is_timed and (self.response_time or 0) >= nanoseconds


@dataclass(slots=True, eq=False)
class Pair:
    """The messages from one address to another, and how they were answered.

    A large cluster has tens of thousands of pairs with few messages each. That is why the queues here are lists: an
    empty deque is ten times larger.
    """

    source: Peer
    destination: Peer
    """The address that the receiver sends from. Behind NAT, the messages were addressed to a different one."""
    back: Pair = field(init=False)
    """The messages in the other direction."""
    cluster_id: str | None = None
    """The cluster of the last Syn."""
    messages: int = 0
    """The number of captured messages."""
    missing: int = 0
    """The number of messages that answers and heartbeats show were sent, but that the capture is missing."""
    single_syn_acks: int = 0
    """The number of SynAcks that were captured once. duplicates.py compares this with the next count."""
    repeated_syn_acks: int = 0
    """The number of SynAcks that were captured more than once."""
    unmatched_answers: list[int] = field(default_factory=list)
    """The times of the answers that we couldn't match with a request."""
    outcomes: list[Outcome] = field(default_factory=list)
    """What became of the latest requests, oldest first."""
    troubled_at: int = 0
    """The time of the last request that was answered slowly or not at all."""
    answered_at: int = 0
    """The time of the last request that was answered."""
    answered_syns: int = 0
    lost_syns: int = 0
    open_requests: list[Delivered] = field(default_factory=list)
    """The requests that wait for an answer, oldest first."""
    response_times: list[int] = field(default_factory=list)
    """The last response times in nanoseconds, as captured."""
    next_sample: int = 0
    """The earliest time at which we will measure another response time."""
    delay: int = 0
    """For a distant receiver, the shortest time from a message to a captured reaction. For a nearby one, 0."""

    @classmethod
    def between(cls, source: Peer, destination: Peer) -> Pair:
        """Return a new pair that is linked with a new pair for the other direction."""
        pair = cls(source, destination)
        # a restarted node gossips with its earlier generation, which had its address
        back = pair if source is destination else cls(destination, source)
        pair.back, back.back = back, pair
        return pair

    @property
    def response_time(self) -> int | None:
        """The median response time, or None if none has been measured."""
        # of two medians, the longer one may belong to a request that the capture lacks
        return median_low(self.response_times) if self.response_times else None

    def message_captured(self) -> None:
        """Count a captured message. Copies must not be counted."""
        self.messages += 1

    def message_missed(self) -> None:
        """Count a message that was sent but not captured."""
        self.missing += 1

    def syn_ack_captured(self, *, is_repeated: bool) -> None:
        """Count a SynAck, once it is known whether the capture has it more than once."""
        if is_repeated:
            self.repeated_syn_acks += 1
        else:
            self.single_syn_acks += 1

    def deliver(self, message: Delivered) -> None:
        """Put a message into its receiver's inbox. If it is a request and there was room, wait for its answer."""
        inbox = self.destination.inbox
        message.departed(self.source.inbox, inbox, self.delay)
        if inbox.put(message) and message.wants_answer:
            self.open_requests.append(message)

    # --- the cluster of a message ---

    def syn_named(self, cluster_id: str) -> None:
        """Record a Syn's cluster_id, which also applies to its sender and to the rest of the handshake."""
        self.cluster_id = cluster_id
        self.source.spoke_in(cluster_id)

    def cluster_of(self, kind: str | None) -> str | None:
        """Return the cluster_id for a message of this type in this pair, or None if it is unknown.

        A message belongs to the cluster of the Syn that began its handshake. ``kind`` is None for an invalid header.
        """
        if kind == "BadCluster" and self.destination.cluster_id:
            return self.destination.cluster_id  # the sender refuses a Syn, because it is in another cluster itself
        asked = self.back if kind in ("SynAck", "BadCluster") else self
        if asked.cluster_id is not None:
            return asked.cluster_id
        known = asked.destination.cluster_id
        return asked.source.cluster_id if known is None else known

    # --- the request of an answer ---

    def match_syn(self, heartbeat: int | None, now: int) -> Delivered | None:
        """Mark the Syn that a SynAck answers as answered, and return it. Return None if it wasn't captured.

        ``heartbeat`` is what the SynAck lists for the Syn's sender, or None if we don't know that. The answering node
        may have heard a newer heartbeat from someone else, so we fall back on the latest Syn with a lower one.
        """
        latest = None
        for request in self.open_requests:
            if request.kind == "Syn":
                if heartbeat is None or request.heartbeat == heartbeat:
                    return self._take_answer(request, now)
                if request.heartbeat < heartbeat and not request.settled:
                    latest = request
        return self._take_answer(latest, now, is_certain=False)

    def match_syn_ack(self, sections: Iterable[tuple[int, ReadSection]], now: int) -> Delivered | None:
        """Mark the SynAck that an Ack with these sections answers, and return it. Return None if it wasn't captured."""
        starts = [(subject, start) for subject, section in sections if (start := section.from_version_excluded)]
        best = overdue = None
        for request in self.open_requests:
            if request.kind == "SynAck":
                digest = request.digest or EMPTY_DIGEST
                if all(digest.max_version_of(subject) == start for subject, start in starts):
                    if self.delay or not (request.settled or request.overtaken):
                        if now - request.time <= 4 * self.delay + _MOMENT:
                            return self._take_answer(request, now, is_certain=self._captured_all_since(request))
                        overdue = overdue or request
                    elif best is None or (best.settled and not request.settled):
                        best = request
        best = overdue or best
        return self._take_answer(best, now, is_certain=best is not None and self._captured_all_since(best))

    def match_refused_syn(self, cluster_id: str | None, now: int) -> Delivered | None:
        """Mark the Syn that a BadCluster from ``cluster_id`` rejects, and return it, or None if it wasn't captured."""
        for request in self.open_requests:
            if request.kind == "Syn" and request.cluster_id != cluster_id:
                return self._take_answer(request, now)
        return self._take_answer(None, now)

    def _captured_all_since(self, request: Delivered) -> bool:
        """Return whether the capture has all messages that a request's sender has read since, and so all answers."""
        return not self.missing and self.source.inbox.read_uncaptured_or_rounds == request.uncaptured_at_sender

    def _take_answer(self, request: Delivered | None, now: int, *, is_certain: bool = True) -> Delivered | None:
        """Record an answer to ``request``, which is None if nothing matched, and return the request.

        ``is_certain``: the answer can't belong to any other request, so its response time is worth measuring.
        """
        if request is None:
            self.message_missed()
            self.unmatched_answers.append(now)
            del self.unmatched_answers[:-_MAX_UNMATCHED]
            return None
        waiting = self.open_requests
        while waiting[0].time < request.time - LATEST:  # much older requests will not be answered any more
            del waiting[0]
        waiting.remove(request)
        request.answered(now, is_certain=is_certain)
        if now >= self.next_sample and is_certain:
            self.next_sample = now + _MOMENT
            times, response_time = self.response_times, now - request.time
            times.append(response_time)
            del times[:-_MAX_RESPONSE_TIMES]
            if response_time > _MIN_DELAY or self.delay:
                fastest = min(times[-_DELAY_SAMPLES:])
                self.delay = fastest if _MIN_DELAY < fastest < _MAX_DELAY and len(times) >= _DELAY_SAMPLES else 0
        return request

    def settle(self, request: Delivered, *, is_lost: bool = False, is_unread: bool = False) -> None:
        """Record the ``Outcome`` of a request that was answered, or that has waited too long for an answer."""
        time, is_syn = request.time, request.kind == "Syn"
        response_time = request.read_at - time if request.read_at else None
        is_timed = request.is_timed and response_time != SECOND  # time stamps in whole seconds round a short time up
        outcome = Outcome(
            time,
            response_time,
            is_timed,
            request.length > MAX_SAFE_SIZE,
            is_syn and request.version > 0,
            self.back.messages,
            is_lost,
            is_unread,
        )
        self.outcomes.append(outcome)
        if len(self.outcomes) > _MAX_OUTCOMES or self.outcomes[0].time < time - RECENT:
            del self.outcomes[0]
        if response_time is None or response_time >= SLOW:
            self.troubled_at = time
        if response_time is not None:
            self.answered_at = time
            self.answered_syns += is_syn
        if is_lost:
            self.lost_syns += is_syn

    # --- requests without an answer ---

    def request_timed_out(self, request: Delivered) -> None:
        """Stop waiting for the answer to a request, unless its receiver may still read it."""
        if request.settled and request in self.open_requests:
            self.open_requests.remove(request)

    def drop_requests(self, before: int) -> None:
        """Stop waiting for answers to the requests from before this time."""
        while self.open_requests and self.open_requests[0].time < before:
            del self.open_requests[0]

    def take_unmatched_answer(self, request: Delivered) -> bool:
        """Use up an unmatched answer for this request. Return False if none came after the request.

        When answers overtake each other, we can match them with the wrong requests, and one is left over.
        """
        if not self.unmatched_answers or self.unmatched_answers[-1] < request.time:
            return False
        self.unmatched_answers.pop()
        self.missing -= 1
        return True

    def may_be_refused(self, request: Delivered) -> bool:
        """Return whether a BadCluster from another address may have answered this request.

        Behind NAT, such as a Kubernetes Service, the answer can come from a different address than the Syn went to. A
        BadCluster has no digest that would identify its sender.
        """
        return request.kind == "Syn" and not self.back.messages and self.source.refused_at >= request.time


_MIN_TIMEOUT = SECOND
"""The shortest time after which a request counts as unanswered."""
_TIMEOUT_ROUNDS = 3
"""The number of rounds after which a request counts as unanswered."""
_MAX_REQUESTS = 100_000
"""The number of requests that can wait."""


class RequestTimeouts:
    """The requests of the whole capture that wait for an answer, oldest first."""

    def __init__(self) -> None:
        self._due: deque[tuple[int, Delivered, Pair]] = deque()
        """The time at which a request has waited too long, the request, and its pair."""
        self.next_due: float = inf
        """The time at which the oldest request has waited too long."""

    def add(self, request: Delivered, pair: Pair, interval: int) -> None:
        """Add a Syn or SynAck to the open requests. It may wait for its answer for some gossip rounds."""
        patience = _TIMEOUT_ROUNDS * interval
        due = request.time + (patience if patience > _MIN_TIMEOUT else _MIN_TIMEOUT)
        self._due.append((due, request, pair))
        if len(self._due) > _MAX_REQUESTS:
            self._due.popleft()
        self.next_due = self._due[0][0]

    def overdue(self, now: int) -> Iterator[tuple[Delivered, Pair]]:
        """Remove and yield the requests that have waited long enough, answered or not, each with its ``Pair``."""
        while self._due and self.next_due < now:
            _, request, pair = self._due.popleft()
            self.next_due = self._due[0][0] if self._due else inf
            if not request.read_at:
                pair.request_timed_out(request)
            yield request, pair
