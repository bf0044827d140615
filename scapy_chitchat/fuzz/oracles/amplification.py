# SPDX-License-Identifier: GPL-2.0-or-later
"""Looks for answers that are far larger than the request. An attacker can aim those at a victim by forging a sender."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from scapy_chitchat.fuzz.failures.catalogue import ANSWERS_SYN, ANSWERS_SYN_ACK
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.targets.target import Target, Wanted
from scapy_chitchat.net.udp import Line
from scapy_chitchat.node import requests
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.codec import least_size
from scapy_chitchat.wire.protocol import ProtocolVersion

LARGEST_FACTOR = 500
"""The maximum ratio of answer size to request size. The failures' groups quote this number, so it can't change."""

OPERATION_SIZE = max(least_size(KeyValueOp, version) for version in ProtocolVersion)
"""The maximum size of an operation in bytes, not counting its key and value."""

PATIENCE = 0.3
"""Seconds to wait for the answer to a SynAck."""

TRIES = 3
"""How many times to send that SynAck, in case a datagram is lost."""


class Amplification:
    """Finds oversized answers. Keys that the real nodes have written since the baseline don't count."""

    def __init__(self) -> None:
        self._written_before = 0

    def begin(self, target: Target) -> None:
        """Remember how many bytes of key-values the nodes have written until now."""
        self._written_before = _written(target)

    def check(self, target: Target, wanted: Wanted) -> Iterator[Failure]:
        """Yield a failure if the target's answer to an empty Syn or SynAck is too large."""
        syn = target.prober.question()
        if target.prober.view.size <= LARGEST_FACTOR:  # saves decoding the answer
            return
        size = target.prober.view.size - max(_written(target) - self._written_before, 0)
        if size > LARGEST_FACTOR * len(syn):
            yield replace(ANSWERS_SYN, shown_by=(syn,))
        syn_ack = requests.empty_syn_ack(0)
        limit = LARGEST_FACTOR * len(syn_ack)
        if size > limit and wanted(ANSWERS_SYN_ACK.group) and _answer_size(target, syn_ack) > limit:
            yield replace(ANSWERS_SYN_ACK, shown_by=(syn_ack,))


def _written(target: Target) -> int:
    """Return the size of all operations that the target and the other real members have written, in bytes."""
    generations = (target.prober.context.receiver, *target.prober.context.members)
    ops = (*target.prober.view.keys(generation).values() for generation in generations)
    return sum(len(op.key) + len(op.value) + OPERATION_SIZE for op in ops)


def _answer_size(target: Target, question: bytes) -> int:
    """Return the size of the target's answer to a question in bytes, or 0 if there is no answer."""
    with suppress(OSError), Line(target.launcher.address) as line:
        for _ in range(TRIES):
            size = requests.ask(line, question, PATIENCE, lambda data, _: len(data))
            if size:
                return size
    return 0
