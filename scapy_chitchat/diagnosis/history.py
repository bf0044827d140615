# SPDX-License-Identifier: GPL-2.0-or-later
"""List the outages of a cluster's nodes, without judging them. The rules are in outages.py."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from operator import attrgetter
from typing import Literal, NamedTuple

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.liveness_rules import longest_pause
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis.roles import Roles
from scapy_chitchat.diagnosis.turnover import Turnover

_STARTUP = 30 * SECOND
"""The time after a start in which an announced shutdown means that the start has failed."""

OutageEnd = Literal["gone", "heard-again", "stalled", "restarted", "replaced", "shut-down"]
"""``gone``: the outage lasts. ``replaced``: the node's role has got its number of nodes back."""


class Outage(NamedTuple):
    """A time in which the heartbeat of a node rose in no digest."""

    member: Lifetime
    outcome: OutageEnd
    since: int
    end: int
    """The present time if it lasts."""
    length: int
    """The nanoseconds of it in which the capture could have shown the node."""
    from_start: bool = False
    start: Lifetime | None = None
    """The next generation of the name, or else the new node that turnover.py has set off against this one."""

    @property
    def span(self) -> tuple[Lifetime, int, int]:
        """The generation, the start and the end."""
        return self.member, self.since, self.end

    @property
    def has_bad_id(self) -> bool:
        """Whether the node restarted without a higher generation_id."""
        new = self.start
        return self.outcome == "restarted" and new is not None and new.generation_id <= self.member.generation_id


def shut_down_cleanly(member: Lifetime) -> bool:
    """Return whether a generation announced its shutdown, and not just after its start, as a failed probe makes it."""
    return member.announced > 0 and (member.announced - member.started >= _STARTUP or member.started < member.first)


def possibly_cut_off(reach: Reach, unheard: Sequence[Lifetime], since: int, until: int) -> list[str]:
    """Return the capturing nodes if they miss half of the cluster or more: they may be cut off themselves."""
    if all(each.is_captured for each in unheard):
        return []
    pause = longest_pause(reach.interval)
    present = [each for each in reach.past.members if each.lived and each.last >= since]
    briefly_unheard = (each for each in present if any(abs(start - since) <= pause for start, _ in each.silences))
    missed = {each.node_id for each in (*unheard, *briefly_unheard) if not each.is_captured}
    cluster = missed | {each.node_id for each in present if each.first <= since + pause}
    if 2 * len(missed) < len(cluster):
        return []
    return sorted({each.node_id for each in present if each.is_captured and each.first <= until and each.last > since})


class OutageHistory:
    """The outages of one cluster up to the time ``now``, and its roles."""

    def __init__(self, reach: Reach, now: int) -> None:
        self._reach = reach
        self._now = now
        self._pause = longest_pause(reach.interval)
        by_name: defaultdict[str, list[Lifetime]] = defaultdict(list)
        for member in sorted(reach.past.members, key=self._order_of_ending):
            by_name[member.node_id].append(member)
        self.roles = Roles(reach.past.members)
        self.turnover = Turnover(by_name.values(), self.roles)

        outages = [outage for member in reach.past.members for outage in self._absences(member)]
        cuts = sorted((each for each in outages if each.outcome == "heard-again"), key=attrgetter("end"))
        for generations in by_name.values():
            for member, following in zip_longest(generations, generations[1:]):
                if member.is_gone and (end := self._restart(member, following) if following else self._end(member)):
                    outages += self._behind_cuts(end, cuts)
        self.outages = sorted(outages, key=attrgetter("since"))

    def _order_of_ending(self, member: Lifetime) -> tuple[int, int]:
        return max(member.last, self._reach.began + SECOND), member.generation_id

    def _outage(self, member: Lifetime, outcome: OutageEnd, since: int, end: int, start: Lifetime | None) -> Outage:
        length = end - since
        if outcome != "stalled":
            length = self._reach.past.watched(since, end, of_restart=outcome in ("restarted", "replaced"))
        from_start = since <= min(member.first, self._reach.began + self._pause)
        return Outage(member, outcome, since, end, length, from_start, start)

    def _absences(self, member: Lifetime) -> Iterator[Outage]:
        """Yield the outages after which the same generation_id went on."""
        for since, until, has_stalled, has_restarted in member.absences:
            if has_restarted:
                yield self._outage(member, "restarted", since, until, member)
            else:
                yield self._outage(member, "stalled" if has_stalled else "heard-again", since, until, None)

    def _restart(self, old: Lifetime, new: Lifetime) -> Outage | None:
        """Return the outage between two generations of a name; None if both lived at the same time."""
        if new.first < old.last - self._reach.silence:
            return None
        if not old.lived and new.started <= self._reach.began:
            time = new.started or self._reach.began
            return self._outage(old, "restarted", time, time, new)
        return self._outage(old, "restarted", old.last, max(old.last, new.first), new)

    def _end(self, member: Lifetime) -> Outage:
        """Return the outage after the last generation of a name."""
        start = self.turnover.matched_start.get(member)
        if start is None or member in self.turnover.missing:
            return self._outage(member, "gone", member.last, self._now, start)
        return self._outage(member, "replaced", member.last, max(member.last, start.first), start)

    def _behind_cuts(self, outage: Outage, cuts: Sequence[Outage]) -> list[Outage]:
        """Return an outage. If the node ended while it was cut off with others, return the cut and an untimed end."""
        first = bisect_left(cuts, outage.end - self._pause, key=attrgetter("end"))
        last = bisect_left(cuts, outage.end + self._pause, key=attrgetter("end"))
        for cut in cuts[first:last] if outage.outcome != "gone" else ():
            if cut.member is outage.member:  # its last heartbeat arrived only after the cut
                return [outage._replace(since=cut.since, length=0)]
            if outage.outcome == "restarted" and abs(cut.since - outage.since) <= self._pause:
                return [outage._replace(outcome="heard-again", start=None), outage._replace(length=0)]
        return [outage]
