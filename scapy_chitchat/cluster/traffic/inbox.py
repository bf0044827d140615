# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out which of the messages sent to a node it has read.

Each captured message waits in its receiver's inbox. When the receiver next sends a digest, we *settle* the inbox, which
means deciding what became of the waiting messages. There are two kinds of evidence:

- An answer proves that its request was read (requests.py).
- The increase in the node's heartbeat, minus its rounds, is the number of messages that it has read in total.

For example, suppose that a node's inbox has these messages when it answers the second Syn::

    Syn from C    Ack from A    Syn from A (answered)

If its heartbeat has increased by 2, it has read A's Syn and one other message. We choose the Ack, because C's Syn would
have been answered. A node reads its socket in order, so C's Syn has been *overtaken*. It may only be delayed, so it
stays in the inbox for a second before we count it as lost. If the heartbeat has increased by 5, the node has read all
three messages, and two more that the capture is missing.
"""

from collections import deque
from typing import NamedTuple

import msgspec

from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.cluster.traffic.digests import Digest
from scapy_chitchat.util.units import SECOND

MAX_MESSAGES = 1024
"""The most messages that can wait at one node. This is more than a real socket buffer holds."""
MAX_BYTES = 1 << 20
"""The same limit for the total size of the waiting messages."""
_DELAY_FACTOR = 4
"""A message from a distant node may take this many times the link's shortest delay before it counts as overtaken."""
_LOST_AFTER = SECOND
"""An overtaken message is lost once it is this old. A shorter time would report delayed datagrams as lost."""


class Delivered(msgspec.Struct, gc=False, eq=False):
    """A captured message on its way to its receiver. Despite the name, it may turn out never to have arrived."""

    time: int
    frame: int
    kind: str
    source: str
    to: str
    """The address of the receiver."""
    sender: int | None
    """The generation that sent the message, if we know it."""
    length: int
    cluster_id: str | None = None
    digest: Digest | None = None
    heartbeat: int = 0
    """The sender's own heartbeat in the digest."""
    sections: tuple[tuple[int, ReadSection], ...] = ()
    """The sections of the delta, as (subject, section) pairs."""
    sender_versions: tuple[int, ...] = ()
    """For each section, the sender's own max_version for that subject. The section may stop short of it."""
    answered_at: int = 0
    """The time of the answer, which proves that the message was read. It is 0 if we haven't seen one."""
    arrives: int = 0
    """The earliest time at which we could capture a digest that the receiver sent after reading the message."""
    settled: bool = False
    """Whether we have decided if the message was read."""
    overtaken: bool = False
    """Whether the message is probably lost: a later one was read, and this one has had time to arrive."""
    uncaptured_at_sender: int = 0
    """The sender's ``Inbox.possibly_missed`` when the message was sent. If that has increased since, the
    capture may have missed the answer."""
    uncaptured_at_receiver: int = 0
    """The same count for the receiver."""
    version: int = 0
    """The protocol version."""
    is_timed: bool = False
    """Whether the answer certainly belongs to this message, so that ``answered_at`` gives a reliable response time."""
    may_be_ignored: bool = False
    """Whether its type is one that not every node knows, so that it isn't an error if it was never read."""

    @property
    def wants_answer(self) -> bool:
        """Whether the message is a Syn or SynAck, which a node answers."""
        return self.kind in ("Syn", "SynAck")

    def sender_identified(self, generation: int | None) -> None:
        """Record which generation sent the message, or None if its digest doesn't show that."""
        self.sender = generation
        if generation is not None and self.digest is not None:
            self.heartbeat = self.digest.heartbeat_of(generation)

    def departed(self, sender: Inbox, receiver: Inbox, delay: int) -> None:
        """Record that the message is on its way between these two inboxes, and will take at least ``delay``."""
        self.arrives = self.time + delay
        self.uncaptured_at_sender = sender.possibly_missed
        self.uncaptured_at_receiver = receiver.possibly_missed

    def answered(self, now: int, *, is_certain: bool) -> None:
        """Record that an answer was captured. ``is_certain``: it cannot belong to another request."""
        self.answered_at = now or 1  # 0 means unanswered, but is also the time in a capture without timestamps
        self.is_timed = is_certain

    def settle_as_read(self) -> None:
        """Record that the receiver has read the message. Free its contents, unless an answer must still be matched."""
        self.settled = True
        if self.answered_at or not self.wants_answer:
            self.digest, self.sections = None, ()

    def settle_as_skipped(self) -> None:
        """Record that the receiver will never read the message, and free its contents."""
        self.settled = True
        self.digest, self.sections = None, ()

    def forget_generations(self, generations: set[int]) -> None:
        """Remove these generations from the message's digest and sections."""
        if self.digest is not None and not generations.isdisjoint(self.digest):
            self.digest = self.digest.without(generations)
        kept = [place for place, (subject, _) in enumerate(self.sections) if subject not in generations]
        if len(kept) < len(self.sections):
            self.sections = tuple(self.sections[place] for place in kept)
            self.sender_versions = tuple(self.sender_versions[place] for place in kept)


class InboxResult(NamedTuple):
    """What became of the messages to a node between two of its digests."""

    read: list[Delivered]
    """The messages that it has read, in this order."""
    skipped: list[Delivered]
    """The messages that it will never read."""
    unexplained: int
    """The steps of its heartbeat that no captured message or round explains. Most are uncaptured messages."""


class Inbox:
    """The unread messages at one address, and counts of the messages that have been read there.

    The counts describe how well the address is captured, so they carry on when a node restarts. Anything that belongs
    to a single generation is in its ``Observer``.
    """

    def __init__(self) -> None:
        self.waiting: deque[Delivered] = deque()
        self._bytes = 0
        self.read_captured = 0
        """The number of captured messages that were read."""
        self.certainly_missed = 0
        """The number of messages that were read, but not captured."""
        self.possibly_missed = 0
        """The same, but including heartbeat increases that could also be rounds in which the node sent no Syn."""
        self._unexplained_reads = 0
        """How many of those could still turn out to be captured messages, for example if frames are out of order."""
        self.captured_in_a_row = 0
        """The number of captured messages that were read since the last uncaptured one."""
        self.has_truncated_deltas = False
        """Whether a SynAck or Ack to this address was truncated, so that we don't know all that was sent here."""

    @property
    def share(self) -> float:
        """The fraction of the messages read by the node that were captured."""
        read = self.read_captured + self.certainly_missed
        return self.read_captured / read if self.read_captured else 0.0

    def add_captured(self, count: int) -> None:
        """Count captured messages that the node has read."""
        self.read_captured += count
        self.captured_in_a_row += count

    def add_uncaptured(self, count: int) -> None:
        """Count messages that the node has read, but that were not captured."""
        self.certainly_missed += count
        self.captured_in_a_row = 0

    def heartbeat_rose_unexplained(self, rise: int) -> None:
        """Record that the node's heartbeat increased by ``rise`` more than captured messages and rounds explain."""
        self.possibly_missed += rise
        self._unexplained_reads += rise

    def take_unexplained_read(self) -> bool:
        """Use one step of that increase to explain a message that seems unread. Return False if none is left."""
        if not self._unexplained_reads:
            return False
        self._unexplained_reads -= 1
        return True

    def put(self, message: Delivered) -> bool:
        """Add a message. Return False if the inbox is full, as the socket buffer of a paused node would be."""
        if len(self.waiting) >= MAX_MESSAGES or self._bytes >= MAX_BYTES:
            return False
        self.waiting.append(message)
        self._bytes += message.length
        return True

    def drop(self, before: int) -> None:
        """Remove the messages that were sent before this time from the inbox."""
        while self.waiting and self.waiting[0].time < before:
            self._bytes -= self.waiting.popleft().length

    def settle(self, reads: int, now: int, is_answer: bool, answered: Delivered | None) -> InboxResult:
        """Decide which messages the node has read, given that it has read ``reads`` in all since its last digest.

        ``now`` is the time of its new digest. ``is_answer`` says whether that digest is in a SynAck, and if so,
        ``answered`` is the Syn that it answers, or None if that wasn't captured.
        """
        uncaptured = 0
        has_answered_syn = answered is not None and not answered.settled
        if is_answer and not has_answered_syn:
            # The node has just read a Syn that isn't in the inbox.
            uncaptured = 1
            reads -= 1
        if not self.waiting:
            return InboxResult([], [], uncaptured + max(0, reads))

        messages = list(self.waiting)
        end = _end_of_proven(messages)
        candidates = [message for message in messages[:end] if not message.answered_at]
        proven_reads = end - len(candidates)
        # A node answers at once, so it can't have read anything that came after the Syn that it is answering.
        stopped_at_syn = is_answer and has_answered_syn
        if not stopped_at_syn:
            candidates += [message for message in messages[end:] if message.arrives <= now]

        guessed = _likeliest(candidates, reads - proven_reads)
        uncaptured += max(0, reads - proven_reads - len(guessed))
        if proven_reads + len(guessed) == len(messages):  # a shortcut for the usual case, in which all were read
            self.waiting.clear()
            self._bytes = 0
            return InboxResult(messages, [], uncaptured)
        read, skipped = self._remove_settled(guessed, end, now)
        return InboxResult(read, skipped, uncaptured)

    def _remove_settled(self, guessed: list[Delivered], end: int, now: int) -> tuple[list[Delivered], list[Delivered]]:
        """Remove and return the messages that were read (answered or ``guessed``), and those that were lost.

        Any other message before the index ``end`` has been overtaken by an answered one.
        """
        guessed_ids = set(map(id, guessed))
        longest_delay = _DELAY_FACTOR * max(message.arrives - message.time for message in self.waiting)
        read = []
        lost = []
        still_waiting = []
        for index, message in enumerate(self.waiting):
            if message.answered_at or id(message) in guessed_ids:
                read.append(message)
            elif index >= end:
                still_waiting.append(message)
            else:
                age = now - message.time
                message.overtaken = age >= longest_delay
                if age <= _LOST_AFTER:
                    still_waiting.append(message)
                elif not message.may_be_ignored:
                    lost.append(message)
        self.waiting = deque(still_waiting)
        self._bytes = sum(message.length for message in still_waiting)
        return read, lost

    def flush(self, everything: bool) -> list[Delivered]:
        """Remove and return the messages up to the last answered one, or all of them if ``everything`` is true."""
        messages = list(self.waiting)
        if not everything:
            messages = messages[: _end_of_proven(messages)]
        for message in messages:
            self.waiting.popleft()
            self._bytes -= message.length
        return messages


def _end_of_proven(messages: list[Delivered]) -> int:
    """Return the index just past the last answered message, or 0 if there is none."""
    end = len(messages)
    while end and not messages[end - 1].answered_at:
        end -= 1
    return end


def _likeliest(messages: list[Delivered], count: int) -> list[Delivered]:
    """Return up to ``count`` of these unanswered messages, choosing those most likely to have been read.

    Two things count against a message: having been overtaken, and being a request, since a request that was read would
    probably have an answer. We never choose a message to which both apply.
    """
    possible = [message for message in messages if not (message.overtaken and message.wants_answer)]
    if count < len(possible):
        possible.sort(key=lambda message: (message.overtaken, message.wants_answer, message.may_be_ignored))
    return possible[: max(0, count)]
