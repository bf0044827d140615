# SPDX-License-Identifier: GPL-2.0-or-later
"""Accounts for missing messages: did the network lose them, did a node not read them, or did the capture miss them?

A node's heartbeat counts its rounds and the messages that it reads. If it goes from 100 to 104 over one round, the node
has read three messages. If we captured five on their way to it, it has *skipped* two. If we captured only two, one step
of the increase is *unexplained*. The inbox (traffic/inbox.py) does that arithmetic for each digest, and the rules below
draw the conclusions. Each rule is cited by the method that implements it, and has a test in test_loss_accounting.py.

How complete is the capture?

1. It *has the traffic* of a node if it contains at least ``TRAFFIC_SHARE`` of the messages that the node has read.
2. It is *whole* for a node if it contains all of them. The last ``WHOLE_AFTER`` are enough, as long as less than
   ``MISSING_SHARE`` of its own or the cluster's messages are missing. The events in rules 4, 5 and 7 depend on this.

When a node sends a digest:

3. If the node gossips with itself, out of sight of the capture, we deduct those handshakes from the unexplained steps.
4. A skipped message is ``not-read`` if the capture is whole, and no unexplained step could have been that message.
5. A Syn that was read but not answered is an ``oversized-answer`` if the capture is whole, and the answer wouldn't have
   fit in a datagram.
6. The unexplained steps are ``not-captured`` messages, except for those that may have been rounds without a Syn.

So each inbox counts the unexplained steps twice. ``possibly_missed`` has all that remain after rule 3, and is used
where any doubt matters (rule 7). ``certainly_missed`` has those left after rule 6.

When a request still has no answer after a few rounds (see traffic/timeouts.py):

7. It has *failed* if we captured everything that its sender or its receiver has read since, and no truncated or
   unmatched message could be the answer. It is reported as ``unanswered`` if the proof comes from the sender, and the
   capture is whole.
8. A failed request is *lost* if its receiver was running both before and after it. Only these count against a link.
"""

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec import UNSET

from scapy_chitchat.cluster.base.clock import ClusterClock
from scapy_chitchat.cluster.base.emitter import Emit
from scapy_chitchat.cluster.nodes.life import Life
from scapy_chitchat.cluster.nodes.liveness_rules import ROUNDS_UNTIL_SILENT
from scapy_chitchat.cluster.nodes.observer import Observer
from scapy_chitchat.cluster.traffic.digests import Digest
from scapy_chitchat.cluster.traffic.inbox import Delivered, Inbox, InboxResult
from scapy_chitchat.cluster.traffic.peers import Peers
from scapy_chitchat.cluster.traffic.requests import Pair
from scapy_chitchat.wire.protocol import MAX_DATAGRAM

TRAFFIC_SHARE = 0.8
"""The threshold for rule 1. If it is too low, a node that the capture barely sees can be reported as dead. If it is too
high, a few dropped packets keep us from reporting a real crash."""
ROUNDS_PER_STRAY_READ = 5
"""A node that reads at most one message in this many rounds isn't gossiping. Normally, it reads several per round."""
WHOLE_AFTER = 100
"""How many captured messages in a row a node must read before the capture is whole again. If this is too low, a lossy
capture is mistaken for a lossy network. If it is too high, one missed packet hides real losses for a long time."""
MISSING_SHARE = 0.01
"""The fraction of missing messages below which a capture counts as complete. The trade-off is that of
``WHOLE_AFTER``."""
HANDSHAKE_MESSAGES = 3
"""The number of messages that a node reads when it gossips with itself."""
ROUND_JITTER_DIVISOR = 8
"""Timers aren't exact, so we let a round begin early by the gossip interval divided by this."""
MAX_COUNTED = 10_000
"""How many lost requests to keep. This limits memory use, at the cost of undercounting in a long, lossy capture."""


class LostRequest(NamedTuple):
    """A request to a live generation that was provably not answered."""

    time: int
    sender: int | None
    receiver: int


@dataclass(eq=False)
class LossAccounting:
    """Counts one cluster's messages that were read, not read, not captured or lost.

    It doesn't modify the collections ``observers``, ``lives`` and ``peers``. ``answer_size`` estimates how large an
    observer's answer to a Syn with a given digest would be.
    """

    observers: Mapping[int, Observer]
    lives: Mapping[int, Life]
    peers: Peers
    answer_size: Callable[[Observer, Digest | None], int]
    clock: ClusterClock
    emit: Emit

    read: int = 0
    """The number of captured messages that nodes have read."""
    not_read: int = 0
    not_captured: int = 0
    """The cluster's total of ``Inbox.certainly_missed``."""
    lost_requests: deque[LostRequest] = field(default_factory=lambda: deque(maxlen=MAX_COUNTED))
    _had_traffic: dict[int, bool] = field(default_factory=dict)
    """The last result of ``has_traffic_of`` for the generations whose ``Observer`` was forgotten."""
    _answered_v1: set[int] = field(default_factory=set)
    _last_v1_probe: dict[int, str] = field(default_factory=dict)
    """The probe's address, by receiver. Its Syns have no heartbeat, so we can't tell which one wasn't read."""

    # --- how complete the capture is ---

    def has_traffic_of(self, generation: int) -> bool:
        """Return whether the capture has most messages that were read at a generation's address (rule 1).

        This is also true of a generation that has read almost nothing in several rounds, since there was nothing to
        capture. A node that is cut off may still read a few local messages, such as a probe's Syn.
        """
        observer = self.observers.get(generation)
        if observer is None:
            return self._had_traffic.get(generation, False)
        inbox = observer.inbox
        if inbox.share >= TRAFFIC_SHARE:
            return True
        rounds = observer.rounds.count
        return rounds > ROUNDS_UNTIL_SILENT and inbox.certainly_missed * ROUNDS_PER_STRAY_READ <= rounds

    def is_whole(self, inbox: Inbox) -> bool:
        """Return whether the capture has every message that a node reads (rule 2)."""
        if not inbox.certainly_missed:
            return True
        return inbox.captured_in_a_row >= WHOLE_AFTER and self.has_few_gaps(inbox)

    def has_few_gaps(self, inbox: Inbox) -> bool:
        """Return whether the capture misses less than ``MISSING_SHARE`` of a node's messages, or of the cluster's."""
        # A capture on one host misses most of the cluster's messages, but can still have all of the local node's.
        of_node = inbox.certainly_missed < MISSING_SHARE * inbox.read_captured
        return of_node or self.not_captured < MISSING_SHARE * self.read

    def share(self, generations: Iterable[int]) -> float | None:
        """Return the captured fraction of the messages that these generations have read, or None if they read none.

        Generations whose traffic is mostly outside the capture are left out.
        """
        captured = uncaptured = 0
        for generation in generations:
            observer = self.observers.get(generation)
            if observer is not None and observer.inbox.share >= TRAFFIC_SHARE:
                captured += observer.inbox.read_captured
                uncaptured += observer.inbox.certainly_missed
        read = captured + uncaptured
        return captured / read if read else None

    # --- when a node sends a digest ---

    def inbox_settled(
        self, observer: Observer, result: InboxResult, begins_round: bool, interval: int, loopback: Iterable[int] = ()
    ) -> None:
        """Count and report what happened to the messages sent to an observer since its previous digest.

        ``begins_round`` says whether its new digest begins a round. ``loopback`` has the generations that advertise a
        loopback address.
        """
        inbox = observer.inbox
        unexplained = result.unexplained
        if unexplained >= HANDSHAKE_MESSAGES and self._has_hidden_self_traffic(observer, loopback):  # rule 3
            unexplained %= HANDSHAKE_MESSAGES
        if unexplained:
            inbox.heartbeat_rose_unexplained(unexplained)  # before rule 4, which can use up these steps

        for message in result.read:
            if message.version and message.answered_at:
                if message.heartbeat:
                    self._answered_v1.add(observer.generation)
                else:
                    self._last_v1_probe[observer.generation] = message.source

        # Rules 4 and 5 ask whether the capture was whole before this digest, so the counts are updated after them.
        for message in result.skipped:
            self._count_not_read(observer, message)
        for message in result.read:
            if message.kind == "Syn" and not message.answered_at:
                self._check_answer_size(observer, message)

        read_count = len(result.read)
        inbox.add_captured(read_count)
        self.read += read_count
        if unexplained:  # rule 6 comes last, so that a gap leaves ``captured_in_a_row`` at 0
            self._count_not_captured(observer, unexplained, begins_round, interval)

    def _has_hidden_self_traffic(self, observer: Observer, loopback: Iterable[int]) -> bool:
        """Return whether a node is probably sending messages to itself, which never leave its host (rule 3).

        A restarted node does this when it gossips with its earlier generation, which had the same address. So does any
        node with a peer that advertises a loopback address.
        """
        if _knows_another(observer, loopback):
            return True
        sharing = self.peers.sharing_address(observer.generation)
        # An address can have many generations, and the latest are the likeliest to be in the digest.
        knows_earlier = len(sharing) > 1 and _knows_another(observer, reversed(sharing))
        return knows_earlier and not self.peers.is_self_traffic_captured(observer.generation)

    def _count_not_read(self, observer: Observer, message: Delivered) -> None:
        """Count and report a message that an observer has skipped, if that is proven (rule 4)."""
        if observer.inbox.take_unexplained_read():
            return  # the frames are out of order, and the node had read the message before we saw it
        first_digest = self.lives[observer.generation].restarts.first_digest
        started_at = first_digest.time if first_digest else 0
        if message.time < started_at:
            return  # it went to an earlier generation
        if self.is_whole(observer.inbox):
            self.not_read += 1
            may_be_v1 = message.version > 0 or message.source == self._last_v1_probe.get(observer.generation)
            may_be_too_new = may_be_v1 and observer.generation not in self._answered_v1
            why = "either it doesn't support protocol V1, or packets were lost" if may_be_too_new else UNSET
            what = f"frame {message.frame}"
            self.emit("not-read", observer.generation, source=message.source, type=message.kind, why=why, what=what)

    def _check_answer_size(self, observer: Observer, syn: Delivered) -> None:
        """Report a Syn that an observer read but didn't answer, if the answer was too large to send (rule 5)."""
        if self.is_whole(observer.inbox) and self.answer_size(observer, syn.digest) > MAX_DATAGRAM:
            self.emit("oversized-answer", observer.generation, to=syn.source, what=f"frame {syn.frame}")

    def _count_not_captured(self, observer: Observer, unexplained: int, begins_round: bool, interval: int) -> None:
        """Count the messages that an observer read but the capture missed (rule 6). Report only a new gap."""
        count = unexplained
        if interval and observer.rounds.start:
            # A node without peers sends no Syns, so some of the steps may be rounds that we couldn't see.
            elapsed = self.clock.time - observer.rounds.start
            unseen_rounds = (elapsed + interval // ROUND_JITTER_DIVISOR) // interval
            if begins_round:
                unseen_rounds -= 1
            count -= max(0, unseen_rounds)
        if count <= 0:
            return
        inbox = observer.inbox
        is_new_gap = not inbox.certainly_missed or inbox.captured_in_a_row >= WHOLE_AFTER
        if is_new_gap:
            self.emit("not-captured", observer.generation, count=count)
        self.not_captured += count
        inbox.add_uncaptured(count)

    # --- when a request has no answer ---

    def request_timed_out(self, request: Delivered, pair: Pair, now: int, frame: int, interval: int) -> None:
        """Decide whether a request without a captured answer has failed (rule 7), and record the outcome in its pair.

        ``now`` and ``frame`` are those of the current message, which may belong to another cluster.
        """
        if pair.destination.last_truncated_at >= request.time:
            return  # the answer may be one of the messages that the capture truncated, so there is no outcome
        receiver = self.peers.generation_at(pair.destination)
        has_gap_at_sender = pair.source.inbox.possibly_missed > request.uncaptured_at_sender
        has_gap_at_receiver = pair.destination.inbox.possibly_missed > request.uncaptured_at_receiver
        if has_gap_at_sender:
            pair.back.message_missed()  # assume that what we missed was the answer

        # Either end can prove the failure, once it has had a round to read the message and has sent another digest.
        deadline = request.time + interval
        proven_by_sender = not has_gap_at_sender and self._has_spoken_after(request.sender, deadline)
        proven_by_receiver = not has_gap_at_receiver and self._has_spoken_after(receiver, deadline)
        if not (proven_by_sender or proven_by_receiver):
            pair.record_outcome(request)
            return

        # We may have captured the answer without recognizing it, such as a BadCluster from another address.
        had_unmatched_answer = pair.take_unmatched_answer(request)
        if had_unmatched_answer or pair.may_be_refused(request):
            pair.record_outcome(request)
            return

        if proven_by_sender and self.is_whole(pair.source.inbox):
            self.clock.move_to(now, frame, self.clock.decimals)  # the event takes its time from the clock
            self.emit("unanswered", request.sender, to=request.to, type=request.kind, what=f"frame {request.frame}")
        if receiver is not None and self._was_alive(receiver, request.time, interval):
            pair.record_outcome(request, is_lost=True, is_unread=proven_by_receiver)
            self.lost_requests.append(LostRequest(request.time, request.sender, receiver))
        else:
            pair.record_outcome(request)

    def _has_spoken_after(self, generation: int | None, time: int) -> bool:
        """Return whether a generation has sent a digest after this time, which shows what it had read by then."""
        observer = self.observers.get(generation) if generation is not None else None
        return observer is not None and observer.last_digest_at > time

    def _was_alive(self, generation: int, time: int, interval: int) -> bool:
        """Return whether a generation was running by this time, and still was over a round later (rule 8)."""
        life = self.lives.get(generation)
        if life is None or life.lives_since <= 0:  # it has never shown a sign of life
            return False
        return life.lives_since <= time and life.last_rise > time + interval

    # --- memory ---

    def observer_retired(self, generation: int) -> None:
        """Remember whether the capture had the traffic of a generation. Call it before its ``Observer`` is removed."""
        self._had_traffic[generation] = self.has_traffic_of(generation)

    def forget(self, generations: set[int]) -> None:
        """Forget generations that are gone from the cluster. The counts stay."""
        self._answered_v1 -= generations
        for generation in generations:
            self._had_traffic.pop(generation, None)
            self._last_v1_probe.pop(generation, None)


def _knows_another(observer: Observer, generations: Iterable[int]) -> bool:
    """Return whether an observer's last digest lists any of these generations, other than itself."""
    return any(generation != observer.generation and generation in observer.last_digest for generation in generations)
