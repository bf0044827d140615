# SPDX-License-Identifier: GPL-2.0-or-later
"""Turn sightings into messages. The docstring of the package says why and how."""

from __future__ import annotations

from bisect import insort
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from operator import attrgetter
from typing import TYPE_CHECKING

from scapy_chitchat.capture import CapturedMessage, CaptureError
from scapy_chitchat.records.outlines import heartbeat_of, outline
from scapy_chitchat.sightings.clocks import MILLISECOND, SECOND, ClockChange, Clocks, Statement
from scapy_chitchat.sightings.copies import Copies
from scapy_chitchat.sightings.endpoints import Direction, Endpoint, NodeEndpoints, Sighting, direction_key
from scapy_chitchat.util.text import counted
from scapy_chitchat.wire.headers import stated_type
from scapy_chitchat.wire.protocol import MessageType

if TYPE_CHECKING:
    from scapy_chitchat.records.outlines import Digest

HOLD_TIME = 20 * MILLISECOND
"""How long a message is held."""
TRAVEL_TIME = 150 * MILLISECOND
"""How much longer it is held if there are several captures: a datagram reaches the second one later."""
WARM_UP = 3 * SECOND
"""How long the first message of a capture is held, so that what the next seconds show is known for it, too."""
WAIT_FOR_CAPTURES = 10 * SECOND
"""How long messages are held until the last of several captures has begun, and its clock is known."""
REVIEW_INTERVAL = SECOND
"""The time between two comparisons of clocks."""
MAX_HELD, MAX_BYTES = 20_000, 32 << 20
"""The largest number of messages that are held, whatever their times are, and of their bytes."""
MAX_CACHED_VALUES = 500_000
"""The largest number of values from digests that are kept, so that the engine need not read them again."""
DISORDER = 100 * MILLISECOND
"""How much older than the frame before a frame may be. If it is older, the clock may have been set back."""
MAX_FORWARD_STEP = 3 * SECOND
"""The longest time without a message after which the clock cannot have been set ahead."""
MAX_UNDECIDED = 20
"""How many messages may pass until one shows whether the clock was set."""
MAX_NESTED = 100
"""The longest chain of sightings that each wait for the next one to go first."""
MAX_INDEXES = 200
"""The largest number of layouts of digests for which the entries of each address are remembered."""
NEVER = 1 << 64
"""A time later than all others."""

SYN, SYN_ACK, ACK = int(MessageType.Syn), int(MessageType.SynAck), int(MessageType.Ack)
_BAD_CLUSTER = int(MessageType.BadCluster)
_WITH_DIGEST = (SYN, SYN_ACK)
_BY_TIME = attrgetter("time", "number")
_BY_HEARTBEAT = attrgetter("heartbeat", "number")


class Sightings:
    """Cleans up a stream of captured messages: removes duplicates, restores the order and corrects the timestamps.

    ``captures``: the names of the captures, which ``corrections`` uses in its output. ``live``: only hold messages
    back for a few milliseconds. Otherwise the first messages are held for several seconds, to find out how many
    captures there are and how far apart their clocks are.

        sightings = Sightings(["eth0"], live=True)
        for captured in live:
            for message in sightings.take(captured):
                ...
    """

    def __init__(self, captures: Sequence[str] = (), *, live: bool = False) -> None:
        self._endpoints = NodeEndpoints()
        self._clocks = Clocks(captures)
        self._copies = Copies()
        self._held: deque[Sighting] = deque()
        """The sightings that wait, sorted by time."""
        self._bytes = 0
        """The bytes of the messages that wait."""
        self._released: set[int] = set()
        """The numbers of sightings that went first, and are still in ``_held``."""
        self._nested = 0
        """The number of sightings that wait for others to go first."""
        self._number = 0
        self._latest = 0
        """The latest time so far."""
        self._last: dict[int, int] = {}
        """The time of the last message of each capture."""
        self._released_until = 0
        self._uncertain_until = 0
        """The time up to which the clock of the newest capture may yet prove wrong, unless it was compared."""
        self._undecided = 0
        """The number of messages since the clock may have been set."""
        self._expected = len(captures)
        self._compares = not live and self._expected != 1
        """True if there are several captures, or may be."""
        self._hold = HOLD_TIME if live else NEVER
        self._next_review = NEVER if live else 0
        """When to compare the clocks again, and to decide how long messages are held."""
        self._corrects = False
        """True once a message may have another time or address than its sighting."""
        self._learnt = False
        """True if the endpoints of sightings that wait must be looked up again."""
        self._indexes: dict[object, dict[str, tuple[int, ...]]] = {}

    def __getstate__(self) -> dict[str, object]:
        """Return what is pickled: all attributes but the indexes, which are made again when they are needed."""
        return {**self.__dict__, "_indexes": {}}

    def __setstate__(self, state: dict[str, object]) -> None:
        self.__dict__.update(state)
        for sighting in self._held:
            if sighting.heartbeat and sighting.number not in self._released:
                insort(sighting.direction.sender.held, sighting, key=_BY_HEARTBEAT)

    def take(self, message: CapturedMessage) -> list[CapturedMessage]:
        """Add the next captured message, and return any messages that are now ready, in the order they were sent."""
        datagram = message.datagram
        data, capture = datagram.data, datagram.capture
        direction = self._endpoints.directions.get(direction_key(datagram)) or self._endpoints.direction(datagram)
        sender = direction.sender
        now = datagram.nanoseconds
        kind = stated_type(data)
        if kind == SYN and data == sender.syn:
            heartbeat, answered = sender.syn_heartbeat, 0
        elif kind in _WITH_DIGEST:
            heartbeat, answered = self._read_heartbeats(message, direction)
        else:
            heartbeat = answered = 0
        if self._compares and heartbeat:
            self._clocks.add(Statement(capture, now, direction, heartbeat, answered))
        last = self._last.get(capture)
        if last is None:
            self._clocks.begin(capture)
        if self._corrects:
            now -= self._clocks.ahead.get(capture, 0)
        if last is None:
            last = now
            self._begin_capture(now)
        if not -DISORDER < now - last < MAX_FORWARD_STEP:
            now = self._time_after_gap(sender, heartbeat, last, now, message)
        self._last[capture] = now
        if heartbeat:
            sender.heartbeat, sender.heartbeat_at = heartbeat, now
        self._number = number = self._number + 1
        self._bytes += len(data)
        self._insert(Sighting(now, number, message, direction, kind, heartbeat, answered))
        if now >= self._next_review:
            self._compare_clocks(now)
        elif self._learnt and self._hold != NEVER:
            self._rebuild({})
        due = self._latest - self._hold
        if self._held[0].time < due or self._bytes > MAX_BYTES or len(self._held) > MAX_HELD:
            return self._release(due)
        return []

    def _insert(self, sighting: Sighting) -> None:
        now, kind, heartbeat = sighting.time, sighting.kind, sighting.heartbeat
        sender = sighting.direction.sender
        if kind == SYN and (heartbeat > sender.syn_heartbeat or not heartbeat):
            sender.add_syn(sighting.message.datagram.data, heartbeat, now)
        if heartbeat:
            held = sender.held
            is_higher = not held or held[-1].heartbeat < heartbeat
            if kind == SYN_ACK and (not is_higher or self._copies.exist):
                self._copies.learn(sighting, held)
            if is_higher:
                held.append(sighting)
            else:
                insort(held, sighting, key=_BY_HEARTBEAT)
        if now >= self._latest:
            self._latest = now
            self._held.append(sighting)
        else:
            insort(self._held, sighting, key=_BY_TIME)

    # --- digests ---

    def _read_heartbeats(self, message: CapturedMessage, direction: Direction) -> tuple[int, int]:
        """Return two heartbeats from a Syn or SynAck: the sender's, and that of the answered Syn. 0 means unknown."""
        datagram = message.datagram
        data = datagram.data
        try:
            read = outline(data, message.limit)
        except ValueError:
            return 0, 0
        digest = read.digest
        if digest is None:
            return 0, 0
        layout, numbers = digest
        if len(numbers) * len(self._held) < MAX_CACHED_VALUES:
            message.outline = read
        index = self._indexes.get(layout) or self._index(digest)
        sender, receiver = direction.sender, direction.receiver
        own, others = index.get(sender.address, ()), index.get(receiver.address, ())
        entry = own[0] if len(own) == 1 else sender.entry_as_sender(own, digest)
        answered_entry = others[0] if len(others) == 1 else receiver.likeliest_entry(others, digest)
        heartbeat = answered = 0
        if entry is not None:
            heartbeat = heartbeat_of((layout, numbers), entry) + sender.activate(layout.heads[entry])
        if read.type == "SynAck" and answered_entry is not None:
            answered = heartbeat_of((layout, numbers), answered_entry) + receiver.generations.get(
                layout.heads[answered_entry], 0
            )
        endpoints = self._endpoints
        if len(endpoints.networks) > 1:
            entries = (entry, answered_entry) if answered else (entry,)
            generations = [layout.heads[known] for known in entries if known is not None]
            self._learnt |= endpoints.merge_networks(datagram.network, generations)
        if entry is None:
            asked = _digest(receiver.syn, message.limit) if answered else None
            self._learnt |= endpoints.learn_translation(direction, digest, asked, data)
        return heartbeat, answered

    def _index(self, digest: Digest) -> dict[str, tuple[int, ...]]:
        """Return the indexes of a digest's entries by the node's address. Keep them for digests with the same nodes."""
        layout, _ = digest
        index: dict[str, tuple[int, ...]] = {}
        for entry, generation in enumerate(layout.heads):
            address = generation.gossip_advertise_addr
            index[address] = (*index.get(address, ()), entry)
        if len(self._indexes) >= MAX_INDEXES:
            self._indexes.clear()
        self._indexes[layout] = index
        return index

    # --- clocks ---

    def _begin_capture(self, now: int) -> None:
        """Plan when to compare the clocks, because a capture begins at ``now``, in nanoseconds since 1970."""
        if self._next_review != NEVER or self._last:
            self._next_review = now + WARM_UP
        if self._last:
            self._hold, self._compares = NEVER, True
            self._uncertain_until = now + WAIT_FOR_CAPTURES + 2 * self._clocks.spread()

    def _compare_clocks(self, now: int) -> None:
        """Compare the clocks of the captures, and decide how long messages wait for earlier ones from then on."""
        moved = self._clocks.compare()
        # a datagram of this moment may be ``spread`` further on in the other capture
        spread = self._clocks.spread()
        self._next_review = now + REVIEW_INTERVAL
        self._hold = WAIT_FOR_CAPTURES + 2 * spread
        is_certain = now > self._uncertain_until or self._clocks.compared.issuperset(self._last)
        if len(self._last) >= self._expected and is_certain:
            self._compares = len(self._last) > 1
            self._hold = TRAVEL_TIME + 2 * (REVIEW_INTERVAL + spread) if self._compares else HOLD_TIME
            if not self._compares:
                self._next_review = NEVER
        if moved or self._learnt:
            self._rebuild(moved)

    def _time_after_gap(self, sender: Endpoint, heartbeat: int, last: int, now: int, message: CapturedMessage) -> int:
        """Return the corrected time of a message if its time ``now`` is far from ``last``, the time of the one before.

        If the sender's ``heartbeat`` rose too little for so much time, the clock was set, and the result is near
        ``last``. Otherwise it is ``now``. Up to MAX_UNDECIDED messages without heartbeats get the time ``last``.
        """
        capture = message.datagram.capture
        if heartbeat and not sender.heartbeat and self._compares and now > last:
            return now  # at ``last``, it would go before the new node's earlier messages in another capture
        if not heartbeat or not sender.heartbeat:
            self._undecided += 1
            return last if self._undecided <= MAX_UNDECIDED else now
        self._undecided = 0
        rise = heartbeat - sender.heartbeat
        interval = sender.interval()
        if rise < 0 and now < last - MAX_FORWARD_STEP:
            self._clocks.out_of_order(capture, last - now, message.datagram.frame)
        if rise < 0 or (now > last and (not interval or 2 * rise * interval > now - last)):
            return now
        if now > last and abs(now - sender.heartbeat_at) < MAX_FORWARD_STEP:  # another capture had no gap
            return now
        real = last
        if stated_type(message.datagram.data) == SYN:  # one interval after the round before
            real = max(last, round(sender.last_syn + interval))
        self._clocks.correct_jump(capture, now - real, message.datagram.frame)
        self._corrects = True
        return real

    def _rebuild(self, moved: Mapping[int, ClockChange]) -> None:
        """Sort the waiting messages again, because clocks were corrected, or other nodes proved to be their senders.

        ``moved``: the new corrections of the clocks, by the index of the capture.
        """
        held = [sighting for sighting in self._held if sighting.number not in self._released]
        self._bytes = sum(len(sighting.message.datagram.data) for sighting in held)
        self._learnt = False
        self._corrects = True
        self._held.clear()
        self._released.clear()
        self._latest = 0
        for capture, change in moved.items():
            if capture in self._last:
                self._last[capture] -= change.by
        for sighting in held:
            sighting.direction.sender.held.clear()
        for sighting in held:
            datagram = sighting.message.datagram
            if datagram.capture in moved and datagram.nanoseconds >= moved[datagram.capture].since:
                sighting.time -= moved[datagram.capture].by
            direction = self._endpoints.direction(datagram)
            if direction is not sighting.direction and sighting.kind in _WITH_DIGEST:
                sighting.heartbeat, sighting.answered = self._read_heartbeats(sighting.message, direction)
            sighting.direction = direction
            self._insert(sighting)

    def copies(self) -> int:
        """Return how many captured messages were skipped because they are copies."""
        return self._copies.count

    def corrections(self) -> list[str]:
        """Return one line for each capture error that has been corrected so far, such as a wrong clock."""
        lines = [*self._clocks.corrections(), *self._endpoints.corrections()]
        if self._copies.count:
            lines.append(f"skipped {counted(self._copies.count, 'duplicate message')}")
        return lines

    # --- release ---

    def release(self, now: int) -> list[CapturedMessage]:
        """Return the messages that were held long enough. ``now``: the present time in nanoseconds since 1970."""
        return self._release(now - self._hold)

    def finish(self) -> list[CapturedMessage]:
        """Return all the messages that are still being held back. Call this at the end of the captures."""
        moved = self._clocks.compare()
        if moved or self._learnt:
            self._rebuild(moved)
        return self._release(self._latest + 1)

    def _release(self, until: int) -> list[CapturedMessage]:
        held, released = self._held, self._released
        out: list[CapturedMessage] = []
        while held and (held[0].time < until or self._bytes > MAX_BYTES or len(held) > MAX_HELD):
            sighting = held.popleft()
            self._bytes -= len(sighting.message.datagram.data)
            if released and sighting.number in released:
                released.discard(sighting.number)
            else:
                self._add_to(out, sighting, sighting.time)
        return out

    def _is_too_late(self, time: int, capture: int) -> bool:
        """Return whether a corrected clock puts a message long before those that were released."""
        if time < self._released_until - SECOND and self._clocks.ahead.get(capture, 0) > SECOND:
            self._clocks.too_late[capture] += 1
            return True
        self._released_until = max(time, self._released_until)
        self._clocks.released.setdefault(capture, len(self._last))
        return False

    def _add_to(self, out: list[CapturedMessage], sighting: Sighting, sent_at: int) -> None:
        """Append a message with the time ``sent_at`` to ``out``, after those sent before it. Do not append copies."""
        time, message, direction = sighting.time, sighting.message, sighting.direction
        kind, heartbeat, answered = sighting.kind, sighting.heartbeat, sighting.answered
        sender = direction.sender
        if heartbeat:
            held = sender.held
            # remove it first: among damaged messages, one that goes before it could release it again
            held.remove(sighting)
            while held and held[0].heartbeat < heartbeat and self._append_earlier(held[0], sent_at, out):
                pass
        if self._compares and self._is_too_late(time, message.datagram.capture):
            return
        copies = self._copies
        if copies.exist and copies.detect(sighting):
            return
        if heartbeat:
            sender.stated, sender.stated_at, sender.read = heartbeat, time, 0
        if kind == SYN:
            if direction.asked == heartbeat:
                direction.open += 1
            else:
                direction.asked, direction.open = heartbeat, 1
        else:
            back = direction.back
            if kind == SYN_ACK:
                while (
                    answered
                    and not (answered == back.asked and back.open)
                    and self._append_earlier(_still_held(back, SYN, answered), sent_at, out)
                ):
                    pass  # it may have been a copy
                if answered == back.asked:
                    back.open = max(0, back.open - 1)
                direction.unanswered_syn_acks += 1
                direction.answered_at = time
            elif kind == ACK:
                if time >= sender.stated_at:  # otherwise the last statement went first
                    held = sender.held
                    # each message that a node reads raises its heartbeat: it cannot have read more than it states next
                    while (
                        held
                        and held[0].heartbeat - sender.stated <= sender.read + 1
                        and self._append_earlier(held[0], sent_at, out)
                    ):
                        pass
                    sender.read += 1
                if time > back.answered_at + DISORDER:
                    back.unanswered_syn_acks = 0  # the last SynAcks were lost, or their Acks
                while not back.unanswered_syn_acks and self._append_earlier(_still_held(back, SYN_ACK, 0), sent_at, out):
                    pass
                back.unanswered_syn_acks = max(0, back.unanswered_syn_acks - 1)
            elif kind == _BAD_CLUSTER:
                while not back.open and self._append_earlier(_still_held(back, SYN, 0), sent_at, out):
                    pass
                back.open = max(0, back.open - 1)
        out.append(self._corrected(message, direction, sent_at) if self._corrects else message)

    def _append_earlier(self, sighting: Sighting | None, next_sent_at: int, out: list[CapturedMessage]) -> bool:
        """Append a waiting message to ``out`` because it was sent before the next one. Return True if it was appended.

        Append nothing if ``sighting`` is None, if its time is more than DISORDER after ``next_sent_at``, or if too many
        messages wait for each other.
        """
        if sighting is None or sighting.time > next_sent_at + DISORDER or self._nested == MAX_NESTED:
            return False
        self._released.add(sighting.number)
        self._corrects = True
        self._nested += 1
        self._add_to(out, sighting, min(next_sent_at, sighting.time))
        self._nested -= 1
        return True

    def _corrected(self, message: CapturedMessage, direction: Direction, sent_at: int) -> CapturedMessage:
        """Return a message with the time ``sent_at`` and the nodes' own addresses, which ``direction`` has."""
        datagram = message.datagram
        sender, receiver = direction.sender.place, direction.receiver.place
        right = datagram._replace(
            time=sent_at * 10**datagram.decimals // 10**9,
            source=sender.ip,
            source_port=sender.port,
            destination=receiver.ip,
            destination_port=receiver.port,
            network=sender.network,
        )
        if right == datagram:
            return message
        corrected = CapturedMessage(right, message.limit)
        corrected.outline = message.outline
        return corrected


def _digest(data: bytes, limit: int) -> Digest | None:
    """Return the digest in the bytes of a message; None if there is none, or if no node can read the message.

    ``limit``: the most bytes of a decompressed digest or delta.
    """
    try:
        found: Digest | None = outline(data, limit).digest
        return found
    except ValueError:
        return None


def _still_held(direction: Direction, kind: int, heartbeat: int) -> Sighting | None:
    """Return the first waiting message with this direction, type and sender's heartbeat (0: any), or None."""
    for sighting in direction.sender.held:
        if sighting.direction is direction and sighting.kind == kind and heartbeat in (0, sighting.heartbeat):
            return sighting
    return None


def sent_messages(sightings: Iterable[CapturedMessage]) -> Iterator[CapturedMessage]:
    """Yield captured messages in the order they were sent, without duplicates and with corrected timestamps.

    for message in sent_messages(read_messages(["host-a.pcap", "host-b.pcap"])):
        ...

    If a capture is truncated, the CaptureError is raised after the last message has been yielded.
    """
    stage, broken = Sightings(), None
    try:
        for sighting in sightings:
            yield from stage.take(sighting)
    except CaptureError as error:
        broken = error
    yield from stage.finish()
    if broken is not None:
        raise broken
