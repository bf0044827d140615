# SPDX-License-Identifier: GPL-2.0-or-later
"""Describes each member's life as if nothing were wrong: when it started, ran, restarted, went unheard and left.

None of these spans counts as trouble. faults.py adds the ones that do, and those take precedence.
"""

from collections.abc import Iterator, Sequence

from scapy_chitchat.analysis.conditions.status import Condition, Span, Status
from scapy_chitchat.cluster.nodes.liveness_rules import pause_threshold
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.finders.readiness import SLOW_START
from scapy_chitchat.diagnosis.outage.history import Outage

_HEALTHY = Status(Condition.HEALTHY, "healthy")
_LIVE = Status(Condition.HEALTHY, "live", "its readiness isn't in the capture")
_RESTARTING = Status(Condition.RESTARTING, "restarting")
_REPLACED = Status(Condition.RETIRED, "replaced", "a new node took over its role")
_SHUT_DOWN = Status(Condition.RETIRED, "shut down", "it left after announcing its shutdown")
_LEFT = Status(Condition.RETIRED, "left", "it may have been replaced")
_NOT_JUDGED = Status(Condition.UNKNOWN, "unknown", "there isn't enough usable traffic to tell")
_NO_MESSAGES = Status(Condition.UNKNOWN, "unknown", "no messages were captured")
_TRUNCATED = Status(Condition.UNKNOWN, "unknown", "the capture's messages are truncated")
_NOT_HEARD = Status(Condition.UNKNOWN, "unknown", "no new heartbeat was seen")
STARTING = Status(Condition.STARTING, "starting", "it isn't READY yet")
"""A start of normal length. faults.py also uses it, for a start that the diagnosis only mentions in a note."""
STOPPING = Status(Condition.STOPPING, "shutting down")
"""An announced shutdown. faults.py relabels one that takes too long."""


class Routine:
    """The harmless spans of one cluster's members. ``is_judged``: whether the capture can show who is alive."""

    def __init__(self, facts: ClusterFacts, *, is_judged: bool) -> None:
        self._facts = facts
        self._reach = facts.reach
        self._is_judged = is_judged
        self._pause = pause_threshold(facts.reach.interval)
        self._unknown_readiness = frozenset(facts.reach.unknown_readiness)
        self._blind_spots = [Span(since, until, _NO_MESSAGES) for since, until in facts.reach.gaps]
        for since, until in facts.reach.past.unread:
            is_over = facts.now - until > self._pause
            self._blind_spots.append(Span(since, until if is_over else None, _TRUNCATED))
        if facts.now - facts.reach.ended > self._pause:
            self._blind_spots.append(Span(facts.reach.ended, None, _NO_MESSAGES))

    def spans(self, generations: Sequence[Lifetime], outages: Sequence[Outage]) -> Iterator[Span]:
        """Yield the spans of the member that has these generations and outages."""
        for generation in generations:
            yield from self._run(generation)
        for outage in outages:
            if outage.outcome == "restarted":
                yield Span(outage.since, outage.end, _RESTARTING)
            elif outage.outcome in ("heard-again", "stalled"):
                yield Span(outage.since, outage.end, _NOT_HEARD)

        first = min(generation.first for generation in generations)
        for blind_spot in self._blind_spots:
            yield blind_spot._replace(since=max(blind_spot.since, first))

    def _run(self, generation: Lifetime) -> Iterator[Span]:
        """Yield the spans from a generation's first appearance to its exit."""
        end = generation.last if generation.is_gone else None
        if not self._is_judged:
            yield Span(generation.first, end, _NOT_JUDGED)
            return
        if not generation.lived:
            yield Span(generation.first, end, _NOT_HEARD)
            return

        yield Span(generation.first, end, _HEALTHY if self._is_readiness_known(generation) else _LIVE)
        yield from self._startup(generation)
        if generation.announced:
            yield Span(generation.announced, end, STOPPING)
        for since, until in generation.silences:
            yield Span(since, until, _NOT_HEARD)
        is_falling_silent = not generation.is_gone and self._reach.ended - generation.last >= self._pause
        if is_falling_silent:
            yield Span(generation.last, None, _NOT_HEARD)

    def _is_readiness_known(self, generation: Lifetime) -> bool:
        if self._reach.is_quickwit is False:
            return True  # Other applications have no such thing.
        if generation.is_gone:
            return (generation.node_id, generation.generation_id) in self._facts.events.startups
        return generation.node_id not in self._unknown_readiness

    def _startup(self, generation: Lifetime) -> Iterator[Span]:
        """Yield the time that a new Quickwit node took to become READY. If that was long, faults.py has the rest."""
        if not generation.is_gone and generation.node_id in self._reach.starting:
            yield Span(generation.first, None, STARTING)
            return
        startup = self._facts.events.startups.get((generation.node_id, generation.generation_id))
        is_new = generation.first - generation.started <= self._reach.silence
        if startup is None or not startup.was_not_ready or not is_new:
            return
        until = min(startup.ready_at or generation.last, generation.first + SLOW_START)
        yield Span(generation.first, until, STARTING)


def retirement(last_generation: Lifetime, *, is_replaced: bool, is_truncated: bool) -> Span:
    """Return the span after a member's final exit. If the exit wasn't routine, faults.py overrides it with GONE.

    ``is_replaced``: whether the diagnosis found a successor, and has no doubts about it. ``is_truncated``: it may have
    withheld a fault.
    """
    if is_replaced:
        status = _REPLACED
    elif last_generation.announced:
        status = _SHUT_DOWN
    elif is_truncated:
        status = _TRUNCATED
    else:
        status = _LEFT
    return Span(last_generation.last, None, status)
