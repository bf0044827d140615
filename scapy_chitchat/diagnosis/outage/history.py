# SPDX-License-Identifier: GPL-2.0-or-later
"""List the outages of a cluster's nodes. Deciding which of them matter is left to rules.py.

The ``Cluster`` gives us one ``Lifetime`` per *generation*, that is, per run of a node. Outages come from three places:

- Within a generation: the node fell silent, and was later heard again.
- Between two generations with the same node_id: the node restarted.
- After the last generation with a node_id: either a new node took over its role (see turnover.py), or it is gone.

Digests go on listing a generation long after it has exited, so some of them ended before the capture began. For those,
``Lifetime.lived`` is false.
"""

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from operator import attrgetter
from typing import Literal, NamedTuple

from msgspec.structs import replace

from scapy_chitchat.cluster.base.grouping import grouped
from scapy_chitchat.cluster.nodes.liveness_rules import pause_threshold
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis.episode import DETECTION_LAG, Episode
from scapy_chitchat.diagnosis.outage.roles import Roles
from scapy_chitchat.diagnosis.outage.turnover import Turnover
from scapy_chitchat.util.units import SECOND

_STARTUP = 30 * SECOND
"""A node that announces its shutdown this soon after starting has failed to start. If this is too short, a crash loop
passes for a series of clean shutdowns. If it is too long, quick rollouts pass for a crash loop."""

OutageEnd = Literal["gone", "heard-again", "stalled", "restarted", "replaced", "shut-down"]
"""How an outage turned out.

- gone: it is still going on.
- heard-again: the same generation came back. It may have been cut off.
- stalled: the same generation came back, and its heartbeat proves that it did nothing in the meantime.
- restarted: the node started again under the same node_id.
- replaced: a node with another node_id started, and brought the role back to its former size.
- shut-down: the node left after announcing it. Only rules.py assigns this one.
"""


class Outage(NamedTuple):
    """A stretch of time in which no digest showed a new heartbeat for a node."""

    member: Lifetime
    outcome: OutageEnd
    since: int
    end: int
    """The current time, if the outage is still going on."""
    length: int
    """How long it lasted, not counting gaps in the capture. It is 0 if we can't tell."""
    from_start: bool = False
    """Whether it began before the capture."""
    successor: Lifetime | None = None
    """The node's next generation, or else the new node that turnover.py has matched with this one."""
    is_drain: bool = False
    """Whether the node was in fact still gossiping, but out of service because it had announced its shutdown."""

    @property
    def has_bad_id(self) -> bool:
        """Whether the node restarted without a higher generation_id."""
        if self.outcome != "restarted" or self.successor is None:
            return False
        return self.successor.generation_id <= self.member.generation_id


def shut_down_cleanly(member: Lifetime) -> bool:
    """Return whether a generation announced its shutdown after running normally.

    A node that fails its Kubernetes probe gets SIGTERM too, and announces that, but does so soon after starting.
    """
    if member.announced <= 0:
        return False
    started_before_capture = member.started < member.first
    return started_before_capture or member.announced - member.started >= _STARTUP


def possibly_cut_off(reach: Reach, unheard: Sequence[Lifetime], since: int, until: int) -> list[str]:
    """Return the capturing nodes if they lost touch with at least half of the cluster at once, and otherwise nothing.

    The *capturing* nodes are those whose traffic is in the capture. We only know the others through them, so when that
    many fall silent together, the fault could just as well be on the capturing side.
    """
    if all(member.is_captured for member in unheard):
        return []
    pause = pause_threshold(reach.interval)
    present = [member for member in reach.past.members if member.lived and member.last >= since]

    def fell_silent_too(member: Lifetime) -> bool:
        return any(abs(start - since) <= pause for start, _ in member.silences)

    silent = [*unheard, *filter(fell_silent_too, present)]
    missed = {member.node_id for member in silent if not member.is_captured}
    cluster = missed | {member.node_id for member in present if member.first <= since + pause}
    if 2 * len(missed) < len(cluster):
        return []
    running = [member for member in present if member.first <= until and member.last > since]
    return sorted({member.node_id for member in running if member.is_captured})


class OutageHistory:
    """The outages in one cluster up to the time ``now``, in the order in which they began."""

    def __init__(self, reach: Reach, now: int) -> None:
        self._reach = reach
        self._now = now
        self._pause = pause_threshold(reach.interval)
        members = reach.past.members

        generations_by_name = grouped(sorted(members, key=self._order_of_ending), attrgetter("node_id"))
        self.roles = Roles(members)
        self.turnover = Turnover(generations_by_name.values(), self.roles)

        outages = [*self._absences(member) for member in members]
        cuts = [outage for outage in outages if outage.outcome == "heard-again"]
        cuts.sort(key=attrgetter("end"))
        for generations in generations_by_name.values():
            for outage in self._exits(generations):
                outages += self._allow_for_cuts(outage, cuts)
        self.outages = sorted(outages, key=attrgetter("since"))
        self._outages_by_name = grouped(self.outages, attrgetter("member.node_id"))

    def with_true_ending(self, episode: Episode) -> Episode:
        """Correct the end of a finder's episode, if it only stopped being found because one of its nodes exited."""
        if episode.until is None:
            return episode
        if episode.ending != "recovered" and not episode.links:
            return episode
        # The finder keeps reporting a node until it counts as gone, which is well after it exits.
        earliest = max(episode.since, episode.until - self._reach.silence - DETECTION_LAG)
        for node_id in episode.nodes:
            for outage in self._outages_by_name[node_id]:
                if not earliest < outage.since <= episode.until:
                    continue
                if outage.outcome == "restarted":
                    return replace(episode, until=outage.since, ending="restarted")
                if outage.outcome in ("gone", "replaced"):
                    return replace(episode, until=outage.since, ending="gone")
        return episode

    def _order_of_ending(self, member: Lifetime) -> tuple[int, int]:
        # We can't tell when the generations from before the capture ended, so those tie, and their IDs decide.
        return max(member.last, self._reach.began + SECOND), member.generation_id

    def _absences(self, member: Lifetime) -> Iterator[Outage]:
        """Yield the outages after which a node came back with the same generation_id."""
        for since, until, has_stalled, has_restarted in member.absences:
            if has_restarted:
                yield self._outage(member, "restarted", since, until, successor=member)
            elif has_stalled:
                yield self._outage(member, "stalled", since, until)
            else:
                yield self._outage(member, "heard-again", since, until)

    def _exits(self, generations: Sequence[Lifetime]) -> Iterator[Outage]:
        """Yield the outage that followed each of one node's generations."""
        for member, following in zip_longest(generations, generations[1:]):
            if not member.is_gone:
                continue
            if following is None:
                yield self._final_exit(member)
                continue
            ran_side_by_side = following.first < member.last - self._reach.silence
            if not ran_side_by_side:
                yield self._restart(member, following)

    def _restart(self, old: Lifetime, new: Lifetime) -> Outage:
        """Return the outage between two generations of a node."""
        was_before_capture = not old.lived and new.started <= self._reach.began
        if was_before_capture:
            time = new.started or self._reach.began
            return self._outage(old, "restarted", time, time, new)
        return self._outage(old, "restarted", old.last, max(old.last, new.first), new)

    def _final_exit(self, member: Lifetime) -> Outage:
        """Return the outage after a node's last generation."""
        successor = self.turnover.successor_of.get(member)
        if successor is None or member in self.turnover.missing:
            return self._outage(member, "gone", member.last, self._now, successor)
        return self._outage(member, "replaced", member.last, max(member.last, successor.first), successor)

    def _allow_for_cuts(self, outage: Outage, cuts: Sequence[Outage]) -> list[Outage]:
        """Return the outages to list for an exit, which may have happened while the node was cut off from the capture.

        In that case we can't tell how long the node was really down, so the exit gets a length of 0. ``cuts`` are the
        "heard-again" outages of all nodes, sorted by their ends.
        """
        if outage.outcome == "gone":
            return [outage]
        first = bisect_left(cuts, outage.end - self._pause, key=attrgetter("end"))
        last = bisect_left(cuts, outage.end + self._pause, key=attrgetter("end"))
        for cut in cuts[first:last]:
            if cut.member is outage.member:
                # The node's last heartbeat only reached us after the cut.
                return [outage._replace(since=cut.since, length=0)]
            if outage.outcome == "restarted" and abs(cut.since - outage.since) <= self._pause:
                # It vanished and came back together with another node, so it was behind the same cut.
                own_cut = outage._replace(outcome="heard-again", successor=None)
                return [own_cut, outage._replace(length=0)]
        return [outage]

    def _outage(
        self, member: Lifetime, outcome: OutageEnd, since: int, end: int, successor: Lifetime | None = None
    ) -> Outage:
        if outcome == "stalled":
            length = end - since  # The heartbeat proves the stall, even across a gap in the capture.
        else:
            length = self._reach.past.watched(since, end, of_restart=outcome in ("restarted", "replaced"))
        from_start = since <= min(member.first, self._reach.began + self._pause)
        return Outage(member, outcome, since, end, length, from_start, successor)
