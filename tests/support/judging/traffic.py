# SPDX-License-Identifier: GPL-2.0-or-later
"""Summarizes what was sent in a capture, and makes variants of it in which messages are missing.

The judge uses the summary to tell whether an engine could have known something. It only relies on the contents of the
messages, and on the truth about which node had each address.
"""

import bisect
import random
from collections import defaultdict
from collections.abc import Callable, Sequence

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.records.classes import KeyValueOp, Message
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.sections import delta_of, digest_of, sections
from tests.support.truth import NodeRun, Truth

Messages = Sequence[CapturedMessage]


def time_of(message: CapturedMessage) -> float:
    """Return when a message was captured, in seconds since 1970."""
    return float(message.datagram.time / 10**message.datagram.decimals)


class Traffic:
    """Who sent which digests and sections, and when. The methods that return a time give 0 if there is none."""

    def __init__(self, messages: Messages, truth: Truth) -> None:
        self._digests_sent: dict[NodeRun, list[float]] = defaultdict(list)
        self._deliveries: dict[tuple[NodeRun, NodeRun], list[float]] = defaultdict(list)
        self._resets: dict[tuple[NodeRun, NodeRun], list[float]] = defaultdict(list)
        self._digests: dict[NodeRun, list[float]] = defaultdict(list)
        self.contents: dict[NodeRun, set[int]] = defaultdict(set)
        """For each subject, the versions whose key-values were sent."""
        self.named: set[tuple[NodeRun, NodeRun]] = set()
        """Each (sender, subject) for which the sender listed the subject in a digest."""
        self._address_owners = _address_owners(truth)
        for message in messages:
            if message.message is not None:
                self._read(message, message.message)

    def _read(self, captured: CapturedMessage, message: Message) -> None:
        time = time_of(captured)
        receiver = self._owner_of(captured.destination, time)
        digest = digest_of(message)
        if digest:
            sender = self._owner_of(captured.source, time)
            if sender:
                self._digests_sent[sender].append(time)
                self.named.update((sender, id_of(entry)) for entry in digest)
            if receiver:
                self._digests[receiver].append(time)
        for section in sections(delta_of(message)):
            subject = id_of(section.node)
            self.contents[subject].update(op.version for op in section.changes if isinstance(op, KeyValueOp))
            if receiver:
                self._deliveries[receiver, subject].append(time)
                if section.node.from_version_excluded == 0:
                    self._resets[receiver, subject].append(time)

    def last_digest_time(self, run: NodeRun, before: float) -> float:
        """Return when a node last sent a digest."""
        return _last(self._digests_sent.get(run, []), before)

    def digests(self, run: NodeRun, before: float) -> int:
        """Return how many digests had been sent to a node."""
        return bisect.bisect_right(self._digests.get(run, []), before)

    def delivered(self, observer: NodeRun, subject: NodeRun, before: float) -> float:
        """Return when a section about a subject was last sent to an observer."""
        return _last(self._deliveries.get((observer, subject), []), before)

    def reset(self, observer: NodeRun, subject: NodeRun, before: float) -> float:
        """Like ``delivered``, but for sections that start at version 0, since only those can reset a replica."""
        return _last(self._resets.get((observer, subject), []), before)

    def _owner_of(self, address: str, time: float) -> NodeRun | None:
        """Return the node that had an address at this time."""
        starts, runs = self._address_owners.get(address, ([], []))
        index = bisect.bisect_right(starts, time)
        return runs[max(index - 1, 0)] if runs else None


def _last(times: list[float], before: float) -> float:
    index = bisect.bisect_right(times, before)
    return times[index - 1] if index else 0.0


def _address_owners(truth: Truth) -> dict[str, tuple[list[float], list[NodeRun]]]:
    owners: dict[str, tuple[list[float], list[NodeRun]]] = {}
    for run, details in sorted(truth.runs.items(), key=lambda entry: entry[1]["started"]):
        starts, runs = owners.setdefault(run.gossip_advertise_addr, ([], []))
        # The recorder logs a start once the node is ready, which is after its first message.
        starts.append(details["started"] - 0.5 if starts else 0.0)
        runs.append(run)
    return owners


def without(share: float) -> Callable[[Messages], Messages]:
    """Return a function that drops this fraction of the messages. It always drops the same ones."""

    def leave_out(messages: Messages) -> Messages:
        rng = random.Random(20)
        return [message for message in messages if rng.random() >= share]

    return leave_out


def begun_at(share: float) -> Callable[[Messages], Messages]:
    """Return a function that drops this fraction of the messages from the start."""
    return lambda messages: messages[int(len(messages) * share) :]


def of_one_node(messages: Messages) -> Messages:
    """Return one node's traffic. We take the first node to send a SynAck, because it knows the others from the
    start."""
    first = next((message for message in messages if message.message and message.message.type == "SynAck"), None)
    address = first.source if first else ""
    return [message for message in messages if address in (message.source, message.destination)]


CAPTURE_VARIANTS: dict[str, Callable[[Messages], Messages]] = {
    "whole": lambda messages: messages,
    "5 % missing": without(0.05),
    "30 % missing": without(0.3),
    "from the middle": begun_at(0.5),
    "from 90 %": begun_at(0.9),
    "one node's": of_one_node,
}
