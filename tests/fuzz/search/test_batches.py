# SPDX-License-Identifier: GPL-2.0-or-later
"""Batches that are made ahead of the one that runs."""

from __future__ import annotations

from collections import Counter
from contextlib import closing
from itertools import cycle

from scapy_chitchat.fuzz import Context, case
from scapy_chitchat.fuzz.search.batches import BATCHES_AHEAD, BatchQueue
from scapy_chitchat.fuzz.strategies.draw import DEFAULT_RECEIVER

CHOSEN = ("order", "liar", "strings", "numbers")


def test_batch_queue_returns_batches_in_the_order_chosen() -> None:
    """And who wants to know what the target holds is told when the batch before runs, not earlier."""
    now = 0
    names = cycle(CHOSEN)

    def known(strategy: str) -> Context:
        return Context(receiver=DEFAULT_RECEIVER._replace(generation_id=now))

    ahead = dict.fromkeys(CHOSEN, 0)
    firsts = dict.fromkeys(CHOSEN, 0)
    with closing(BatchQueue((3, (), True), lambda _: (next(names), 2), known, dict.fromkeys(CHOSEN, 1000))) as supply:
        for now in range(1, 4 * BATCHES_AHEAD):
            batch = supply.take()
            assert (batch.strategy, batch.first) == (CHOSEN[(now - 1) % 4], firsts[batch.strategy])
            assert batch.cases[0] == case(batch.strategy, 3, batch.first, batch.context).messages
            firsts[batch.strategy] += 2
            ahead[batch.strategy] = max(ahead[batch.strategy], now - batch.context.receiver.generation_id)
    assert ahead == {name: 1 if name == "liar" else BATCHES_AHEAD for name in CHOSEN}


def test_batch_queue_makes_exactly_the_requested_number_of_cases() -> None:
    wanted = {"truncation": 90, "room": 4}  # of the second, a socket has room for one at a time
    counts = Counter()
    with closing(BatchQueue((3, (), False), lambda names: (names[-1], 30), lambda _: Context(), wanted)) as supply:
        while counts.total() < 94:
            batch = supply.take()
            counts[batch.strategy] += len(batch.cases)
    assert counts == wanted
