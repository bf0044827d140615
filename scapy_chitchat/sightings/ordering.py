# SPDX-License-Identifier: GPL-2.0-or-later
"""Releases sightings in an order in which they could have been sent.

Sightings leave the buffer by timestamp. Before we release one, we check whether a message that is still held must have
been sent earlier. If so, that message is *released early*, and the same check applies to it. There are five rules:

1. A node's heartbeat only increases, so its messages with lower heartbeats come first.
2. A SynAck follows the Syn whose heartbeat it repeats.
3. An Ack follows a SynAck.
4. A BadCluster follows a Syn.
5. An Ack follows its sender's next Syn or SynAck, if the heartbeat in that message leaves no room for the Ack.

Rule 5 needs an example. A node sends an Ack after reading a SynAck, and reading adds one to its heartbeat. Suppose that
we have released B's Syn with heartbeat 101, an Ack from B is next, and B's SynAck with heartbeat 102 is still held. The
step to 102 is explained by the Syn that this SynAck answers. So B hadn't read anything else, and sent the Ack later.

Messages that no rule applies to stay in the order of their timestamps. One that is released early may be moved back in
time, so that it doesn't come after the message that was waiting for it. ``sent_at`` is that final time, and goes into
the output. The rules decide what to move by ``Sighting.time``, which isn't moved.
"""

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.sightings.clocks import Clocks
from scapy_chitchat.sightings.copies import Copies
from scapy_chitchat.sightings.endpoints import ACK, BAD_CLUSTER, SYN, SYN_ACK, Direction, Sighting
from scapy_chitchat.util.units import MILLISECOND, SECOND

MAX_REORDERING = 100 * MILLISECOND
"""The furthest that a message is moved. With a much higher limit, an answer whose request wasn't captured could pull
in the request from a later round."""
ACK_TIMEOUT = 100 * MILLISECOND
"""After this long, we assume that a SynAck or its Ack was lost. Otherwise the SynAck would satisfy rule 3 for the Ack
of a later handshake."""
MAX_NESTED = 100
"""Limits the recursion when each early release triggers another."""


class Releaser:
    """Turns sightings into the final messages: in order, without copies, and with corrected times and addresses."""

    def __init__(self, clocks: Clocks, copies: Copies) -> None:
        self._clocks = clocks
        self._copies = copies
        self._depth = 0
        """The number of early releases in progress."""
        self.released_early: set[int] = set()
        """The numbers of the sightings that the buffer must skip when their turn comes."""
        self._has_corrections = False
        """Whether any time or address has been corrected. Until then, we save the work of rewriting each message."""

    def start_rewriting(self) -> None:
        """Write the corrected time and addresses into each message from now on."""
        self._has_corrections = True

    def buffer_rebuilt(self) -> None:
        """Record that the buffer has corrected its sightings, and removed those that were released early."""
        self.released_early.clear()
        self.start_rewriting()

    def release(self, sighting: Sighting, sent_at: int, output: list[CapturedMessage]) -> None:
        """Append a sighting's message to ``output`` with the time ``sent_at``, after any that must precede it."""
        message = sighting.message
        sender = sighting.direction.sender

        # Even a sighting that we drop below has to leave ``held``, so this comes before the filters.
        if sighting.heartbeat:
            # Remove it first. With corrupt messages, the rules can go in a circle and would release it again.
            sender.held.remove(sighting)
            while sender.held and sender.held[0].heartbeat < sighting.heartbeat:  # rule 1
                if not self._release_early(sender.held[0], sent_at, output):
                    break

        # Drop it if it is too far in the past, or is a copy. Both filters also record what they let through.
        if self._clocks.is_comparing:
            is_admitted = self._clocks.admit(sighting.capture, sighting.time)
            if not is_admitted:
                return
        if self._copies.exist and self._copies.detect(sighting):
            return

        # Rules 2 to 5 count requests and answers, so they must only see the messages that we keep.
        if sighting.heartbeat:
            sender.released_heartbeat = sighting.heartbeat
            sender.released_heartbeat_at = sighting.time
            sender.acks_since_heartbeat = 0

        if sighting.kind == SYN:
            sighting.direction.syn_released(sighting.heartbeat)
        elif sighting.kind == SYN_ACK:
            self._order_syn_ack(sighting, sent_at, output)
        elif sighting.kind == ACK:
            self._order_ack(sighting, sent_at, output)
        elif sighting.kind == BAD_CLUSTER:
            self._order_bad_cluster(sighting, sent_at, output)

        if self._has_corrections:
            message = _rewrite(message, sighting.direction, sent_at)
        output.append(message)

    # Each rule below is a loop that releases held sightings until the rule is satisfied, or no more can be released.
    # ``_release_early`` calls ``release``, which updates the counters that the loop tests. One attempt isn't always
    # enough, because the sighting may be dropped as a copy.

    def _order_syn_ack(self, syn_ack: Sighting, sent_at: int, output: list[CapturedMessage]) -> None:
        """Apply rule 2, and count the Syn as answered."""
        back = syn_ack.direction.back
        heartbeat = syn_ack.answered_heartbeat
        if heartbeat:
            while back.syn_heartbeat != heartbeat or not back.unanswered_syns:
                if not self._release_early(back.find_held(SYN, heartbeat), sent_at, output):
                    break
        if back.syn_heartbeat == heartbeat and back.unanswered_syns:
            back.unanswered_syns -= 1
        syn_ack.direction.unanswered_syn_acks += 1
        syn_ack.direction.last_syn_ack_at = syn_ack.time

    def _order_ack(self, ack: Sighting, sent_at: int, output: list[CapturedMessage]) -> None:
        """Apply rules 5 and 3, and count the SynAck as answered."""
        sender = ack.direction.sender
        # Rule 5. A heartbeat that was released ahead of this Ack may already include it, so then we skip the rule.
        was_overtaken = ack.time < sender.released_heartbeat_at
        if not was_overtaken:
            while sender.held:
                next_message = sender.held[0]
                increase = next_message.heartbeat - sender.released_heartbeat
                steps_taken = 1 + sender.acks_since_heartbeat  # by that message itself, and by the earlier Acks
                has_room_for_ack = increase > steps_taken
                if has_room_for_ack:
                    break
                # Releasing it starts the count again from its heartbeat.
                if not self._release_early(next_message, sent_at, output):
                    break
            sender.acks_since_heartbeat += 1

        # Rule 3.
        back = ack.direction.back
        if ack.time > back.last_syn_ack_at + ACK_TIMEOUT:
            back.unanswered_syn_acks = 0
        while not back.unanswered_syn_acks:
            if not self._release_early(back.find_held(SYN_ACK), sent_at, output):
                break
        if back.unanswered_syn_acks:
            back.unanswered_syn_acks -= 1

    def _order_bad_cluster(self, bad_cluster: Sighting, sent_at: int, output: list[CapturedMessage]) -> None:
        """Apply rule 4, and count the Syn as answered."""
        back = bad_cluster.direction.back
        while not back.unanswered_syns:
            if not self._release_early(back.find_held(SYN), sent_at, output):
                break
        if back.unanswered_syns:
            back.unanswered_syns -= 1

    def _release_early(self, sighting: Sighting | None, not_after: int, output: list[CapturedMessage]) -> bool:
        """Release a held sighting with a time no later than ``not_after``. Return False if that isn't possible."""
        if sighting is None:
            return False
        if sighting.time > not_after + MAX_REORDERING or self._depth == MAX_NESTED:
            return False
        self.released_early.add(sighting.number)
        self._has_corrections = True
        self._depth += 1
        self.release(sighting, min(not_after, sighting.time), output)
        self._depth -= 1
        return True


def _rewrite(message: CapturedMessage, direction: Direction, sent_at: int) -> CapturedMessage:
    """Return the message with the time ``sent_at`` and the nodes' real addresses. It is only copied if they differ."""
    datagram = message.datagram
    sender = direction.sender.place
    receiver = direction.receiver.place
    corrected = datagram._replace(
        time=sent_at * 10**datagram.decimals // SECOND,
        source=sender.ip,
        source_port=sender.port,
        destination=receiver.ip,
        destination_port=receiver.port,
        network=sender.network,
    )
    if corrected == datagram:
        return message
    rewritten = CapturedMessage(corrected, message.limit)
    rewritten.outline = message.outline
    return rewritten
