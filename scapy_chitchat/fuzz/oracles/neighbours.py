# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds damage that spreads from the target to nodes that were never sent a case.

Instead of waiting for the next gossip round, this oracle relays the gossip itself: it sends the target a neighbour's
digest, and passes the answer on to that neighbour. So the neighbour only receives what the target really would send.
"""

import time
from collections.abc import Iterator
from dataclasses import replace

import scapy_chitchat.fuzz.failures.catalogue as catalogue
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.failures.titles import with_reason
from scapy_chitchat.fuzz.oracles.generations import FAR, Planted, changed_from_outside, named_in
from scapy_chitchat.fuzz.targets.target import Target, Wanted
from scapy_chitchat.fuzz.targets.view import View

CHECK_SECONDS = 0.25
"""Seconds between two checks of the neighbours. After a start, the first check comes at once."""

SPREADS = {
    catalogue.OWN_WRITTEN.group: catalogue.SPREADS_WRITTEN,
    catalogue.OWN_VERSION.group: catalogue.SPREADS_VERSION,
    catalogue.OWN_COLLECTED.group: catalogue.SPREADS_COLLECTED,
    catalogue.OWN_DROPPED.group: catalogue.SPREADS_DROPPED,
}
"""Maps the group of a failure in a node's own state to the failure that we report when it happens to a neighbour."""


class Neighbours:
    """Finds damage that spreads from the target to its neighbours, which get no cases themselves."""

    def __init__(self) -> None:
        self._messages: list[bytes] = []
        self._planted: Planted = set()
        self._next_check = 0.0
        self._before: dict[str, View] = {}

    def begin(self, target: Target) -> None:
        """Remember what the neighbours hold now."""
        self._messages.clear()
        self._planted.clear()
        self._next_check = 0.0
        self._before = {neighbour.launcher.name: neighbour.prober.ask_all() for neighbour in target.neighbours}

    def check(self, target: Target, wanted: Wanted) -> Iterator[Failure]:
        """Yield a failure for each fault that has spread to the neighbours since the last check."""
        if not target.neighbours:
            return
        self._messages += target.recent
        if time.monotonic() < self._next_check:
            return
        messages, self._messages = self._messages, []
        for neighbour in target.neighbours:
            before = self._before[neighbour.launcher.name]
            gossip = target.prober.answer_to(neighbour.prober.ask_all().generations.values())
            if gossip:
                neighbour.tell(gossip)
            self._before[neighbour.launcher.name] = neighbour.prober.ask_all()
            yield from _check_neighbour(target, neighbour, before, messages, wanted, self._planted)
        self._next_check = time.monotonic() + CHECK_SECONDS


def _check_neighbour(
    target: Target, neighbour: Target, before: View, messages: list[bytes], wanted: Wanted, planted: Planted
) -> Iterator[Failure]:
    """Yield the failures that ``messages`` to the target have caused at a neighbour.

    ``before``: the neighbour's state before the messages. ``planted``: updated with any newly planted key-values.
    """
    if panic := neighbour.classifier.seen_panic():
        group = with_reason(catalogue.SPREADS_PANIC.group, panic.place)
        yield replace(
            catalogue.SPREADS_PANIC, symptom=group, stderr=panic.stderr, path=panic.path, release=panic.release
        )
        return
    for failure in changed_from_outside(neighbour, before, messages, lambda own: wanted(SPREADS[own].group), planted):
        yield SPREADS[failure.group]
    generations = neighbour.prober.view.generations
    if any(generations[member].heartbeat > FAR for member in target.prober.context.members if member in generations):
        yield catalogue.SPREADS_HEARTBEAT
    if wanted(catalogue.SPREADS_MADE_UP.group):
        known = {*before.generations, *target.prober.context.members, target.prober.context.receiver}
        if (generations.keys() - known) & named_in(messages):
            yield catalogue.SPREADS_MADE_UP
