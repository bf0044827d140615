# SPDX-License-Identifier: GPL-2.0-or-later
"""Find out which of the messages to a node the node has read.

A node reads its socket in order. Its own heartbeat rises by one for each message that it reads and for each round. So
the difference between two of its statements, without the rounds, is the number of messages that it has read in between.
An answer proves that the answered message was read (requests.py). A message that later ones have overtaken may still
be on its way. If it is not read within a second, it is lost.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

import msgspec

from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.cluster.traffic.digests import Digest

MAX_MESSAGES = 1024
"""The number of messages that can wait at one node. The buffer of a socket holds fewer."""
MAX_BYTES = 1 << 20
"""The bytes of messages from which on a node's socket drops new ones."""
_SEVERAL = 4
"""How many times the least delay a message from far may take."""
_OVERTAKEN = 1_000_000_000
"""The nanoseconds after which a message that others have overtaken is lost."""


class Delivered(msgspec.Struct, gc=False, eq=False):
    """A captured message that waits until its receiver reads it."""

    time: int
    frame: int
    kind: str
    source: str
    to: str
    """The address of the receiver."""
    sender: int | None
    """The generation that has sent the message, if it is known."""
    length: int
    cluster_id: str | None = None
    digest: Digest | None = None
    heartbeat: int = 0
    """The sender's own heartbeat in the digest."""
    sections: tuple[tuple[int, ReadSection], ...] = ()
    """The sections of the delta, each after the number of its subject."""
    sender_versions: tuple[int, ...] = ()
    """For each section, the max_version of the subject that the sender had."""
    read_at: int = 0
    """The time at which the message was read, as an answer proves; 0 if nothing proves it."""
    arrives: int = 0
    """The earliest time at which a digest of the receiver can know the message."""
    settled: bool = False
    """Whether it is decided if the message was read."""
    overtaken: bool = False
    """Whether later messages were read first, and also a message from far would have arrived: it is probably lost."""
    uncaptured_at_sender: int = 0
    """``Inbox.read_uncaptured_or_rounds`` of the sender when the message was sent."""
    uncaptured_at_receiver: int = 0
    """The same of the receiver."""
    version: int = 0
    """The version of the protocol."""
    is_timed: bool = False
    """Whether ``read_at`` is certainly the time of the answer to this very message."""
    may_be_ignored: bool = False
    """Whether the message has a type that not every node knows. Then nothing is wrong if it was not read."""

    @property
    def wants_answer(self) -> bool:
        """Whether the message is a Syn or SynAck, which a node answers."""
        return self.kind in ("Syn", "SynAck")

    def sender_identified(self, generation: int | None) -> None:
        """Record which generation in the message's digest has sent it; None if the digest does not show that."""
        self.sender = generation
        if generation is not None and self.digest is not None:
            self.heartbeat = self.digest.heartbeat_of(generation)

    def departed(self, sender: Inbox, receiver: Inbox, delay: int) -> None:
        """Record that the message is on its way between the nodes with these inboxes, and takes ``delay`` or longer."""
        self.arrives = self.time + delay
        self.uncaptured_at_sender = sender.read_uncaptured_or_rounds
        self.uncaptured_at_receiver = receiver.read_uncaptured_or_rounds

    def answered(self, now: int, *, is_certain: bool) -> None:
        """Record that an answer was captured. ``is_certain``: it cannot belong to another request."""
        self.read_at = now or 1  # in a capture without time stamps, all times are 0
        self.is_timed = is_certain

    def settle_as_read(self) -> None:
        """Record that the receiver has read the message. Free its contents, unless an answer must still be matched."""
        self.settled = True
        if self.read_at or not self.wants_answer:
            self.digest, self.sections = None, ()

    def settle_as_skipped(self) -> None:
        """Record that the receiver will never read the message, and free its contents."""
        self.settled = True
        self.digest, self.sections = None, ()

    def forget_generations(self, generations: set[int]) -> None:
        """Remove these generations from the sections and from the digest, which is shared and therefore copied."""
        if self.digest is not None and not generations.isdisjoint(self.digest):
            self.digest = self.digest.without(generations)
        kept = [place for place, (subject, _) in enumerate(self.sections) if subject not in generations]
        if len(kept) < len(self.sections):
            self.sections = tuple(self.sections[place] for place in kept)
            self.sender_versions = tuple(self.sender_versions[place] for place in kept)


class InboxResult(NamedTuple):
    """The fate of the messages to a node between two of its digests: read, skipped, or read but not captured."""

    read: list[Delivered]
    """The messages that it has read, in this order."""
    skipped: list[Delivered]
    """The messages that it will never read."""
    read_uncaptured: int
    """The number of other messages that it has read, which the capture lacks."""


class Inbox:
    """The messages that wait at one address until its node reads them, and how many were read there.

    The counts describe how well the address is captured, so they go on when a node restarts there. What belongs to one
    generation is in its ``Observer``.
    """

    def __init__(self) -> None:
        self.waiting: deque[Delivered] = deque()
        self._bytes = 0
        self.read_captured = 0
        """The number of captured messages that were read."""
        self.read_uncaptured = 0
        """The number of messages that were read, but not captured."""
        self.read_uncaptured_or_rounds = 0
        """The same, including what may have been rounds without a Syn."""
        self._read_before_captured = 0
        """How many of these may still turn out to be captured messages, for example if frames are out of order."""
        self.captured_in_a_row = 0
        """The number of captured messages that were read since the last one that the capture lacks."""

    @property
    def share(self) -> float:
        """The captured share of the messages that the node has read, from 0 to 1."""
        read = self.read_captured + self.read_uncaptured
        return self.read_captured / read if self.read_captured else 0.0

    def add_captured(self, count: int) -> None:
        """Count captured messages that the node has read."""
        self.read_captured += count
        self.captured_in_a_row += count

    def add_uncaptured(self, count: int) -> None:
        """Count messages that the node has read, but that were not captured."""
        self.read_uncaptured += count
        self.captured_in_a_row = 0

    def heartbeat_rose_unexplained(self, rise: int) -> None:
        """Record that the node's heartbeat rose by so much more than captured messages and rounds explain."""
        self.read_uncaptured_or_rounds += rise
        self._read_before_captured += rise

    def take_unexplained_read(self) -> bool:
        """Attribute one step of the unexplained rise to a message that seems unread. Return False if none is left."""
        if not self._read_before_captured:
            return False
        self._read_before_captured -= 1
        return True

    def put(self, message: Delivered) -> bool:
        """Add a message. Return False if the inbox is full: the socket of a paused node drops messages then, too."""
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
        """Decide which messages the node has read since its last digest. Their number is ``reads``.

        ``now`` is the time of the node's new digest. ``is_answer``: a SynAck has this digest. Then the node has just
        read the Syn ``answered``, which is None if it was not captured.
        """
        # the node has read all messages that an answer proves, and of the others the likeliest, ``reads`` in total
        read_uncaptured = 0
        if is_answer and (answered is None or answered.settled):
            # the answered Syn is not in the inbox: count it as not captured, and choose the others without it
            reads, read_uncaptured, is_answer = reads - 1, 1, False
        if not self.waiting:
            return InboxResult([], [], read_uncaptured + max(0, reads))
        messages = list(self.waiting)
        end = _end_of_proven(messages)
        unproven = [message for message in messages[:end] if not message.read_at]
        others_read = reads - (end - len(unproven))
        if not is_answer:  # otherwise the answered Syn was the last message read, and none after it
            unproven += [message for message in messages[end:] if message.arrives <= now]
        chosen = set(map(id, _likeliest(unproven, others_read)))
        read: list[Delivered] = []
        waiting: list[Delivered] = []
        skipped: list[Delivered] = []
        longest_delay = _SEVERAL * max(message.arrives - message.time for message in messages)
        for place, message in enumerate(messages):
            if message.read_at or id(message) in chosen:
                read.append(message)
            elif place >= end:
                waiting.append(message)
            else:
                message.overtaken = message.time + longest_delay <= now
                if message.time + _OVERTAKEN >= now:
                    waiting.append(message)
                elif not message.may_be_ignored:
                    skipped.append(message)
        self.waiting = deque(waiting)
        self._bytes = sum(message.length for message in waiting)
        return InboxResult(read, skipped, read_uncaptured + max(0, others_read - len(chosen)))

    def flush(self, everything: bool) -> list[Delivered]:
        """Remove and return the messages up to the last that was certainly read, or all if ``everything`` is true."""
        messages = list(self.waiting)
        if not everything:
            messages = messages[: _end_of_proven(messages)]
        for message in messages:
            self.waiting.popleft()
            self._bytes -= message.length
        return messages


def _end_of_proven(messages: list[Delivered]) -> int:
    """Return the index after the last message that was read, as an answer proves; 0 if there is none."""
    end = len(messages)
    while end and not messages[end - 1].read_at:
        end -= 1
    return end


def _likeliest(messages: list[Delivered], count: int) -> list[Delivered]:
    """Return up to ``count`` messages that were most probably read, although no answer proves it.

    Requests come after other messages, because a request that was read would probably have an answer. Messages that
    later ones have overtaken come last: they are probably lost. Requests among these are left out.
    """
    possible = [message for message in messages if not (message.overtaken and message.wants_answer)]
    if count < len(possible):
        possible.sort(key=lambda message: (message.overtaken, message.wants_answer, message.may_be_ignored))
    return possible[: max(0, count)]
