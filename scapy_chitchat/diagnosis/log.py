# SPDX-License-Identifier: GPL-2.0-or-later
"""Remember the episodes of a cluster, so that none is lost when its rule stops finding it.

The rules judge the present. They are asked every few seconds, and an episode that they no longer find has ended. It
stays in the result, unless a later verdict explains it: a node that seemed dead turns out to have stalled.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from scapy_chitchat.cluster.liveness import SECOND
from scapy_chitchat.cluster.reachability import Reach
from scapy_chitchat.diagnosis.episode import LONG, Episode
from scapy_chitchat.diagnosis.facts import ClusterFacts

_MOST_ENDED = 1000
"""The number of ended episodes that are remembered. Notes are forgotten first, then the oldest."""
_LAG = 20 * SECOND
"""The longest time by which a rule notices a start or an end late, including the time until it is asked."""
_OUTAGES = frozenset(("split", "dead", "unreachable", "paused", "restarted", "removed", "alone", "other-cluster"))
"""The kinds of episodes that explain symptoms."""
_SYMPTOMS = frozenset(
    ("dead", "unreachable", "paused", "lossy", "slow", "behind", "alone", "apart", "ignored", "other-cluster")
)
"""The kinds of episodes that an outage may cause. They are also common for a moment, and then only a note."""


class EpisodeLog:
    """The episodes of one cluster that lasted at the last look, and those that have ended."""

    def __init__(self) -> None:
        self._lasting: list[Episode] = []
        self._ended: deque[Episode] = deque()
        self._looked_at = 0

    def look(self, found: Sequence[Episode], facts: ClusterFacts) -> None:
        """Remember the episodes that the rules have ``found`` in these facts."""
        self._lasting, ended = self._compare(found, facts)
        self._looked_at = facts.now
        self._ended += ended
        while len(self._ended) > _MOST_ENDED:
            self._ended.remove(next((each for each in self._ended if each.severity == "note"), self._ended[0]))

    def episodes(self, found: Sequence[Episode], facts: ClusterFacts) -> list[Episode]:
        """Return the episodes that the rules have ``found`` now, and the earlier ones that none of these explains.

        This changes nothing in the log, so that the result does not depend on how often a view asks for it.
        """
        kept, ended = self._compare(found, facts)
        kept += (each for each in found if each.until is not None)
        for remembered in sorted([*self._ended, *ended], key=lambda each: -each.length):
            if any(_explains(other, remembered) for other in kept):
                continue
            episode = _with_ending(remembered, facts.reach)
            if episode.severity == "note" and episode.ending in ("restarted", "gone"):
                continue  # the last seconds of a node are a part of its end
            kept = [other for other in kept if other.until is None or not _repeats(other, episode)]
            kept.append(episode)
        return kept

    def forget(self, before: int) -> None:
        """Forget the episodes that ended before this time."""
        self._ended = deque(each for each in self._ended if each.end >= before)

    def _compare(self, found: Sequence[Episode], facts: ClusterFacts) -> tuple[list[Episode], list[Episode]]:
        """Return the episodes in ``found`` that last, and those of the last look that have ended since."""
        lasting = [self._continued(each, facts) for each in found if each.until is None]
        ended = [
            self._close(before, found, facts)
            for before in self._lasting
            if not any(_continues(each, before) for each in lasting)
        ]
        return lasting, ended

    def _continued(self, episode: Episode, facts: ClusterFacts) -> Episode:
        """Return a lasting episode with the start that earlier looks have shown."""
        starts = [before.since for before in self._lasting if _continues(episode, before)]
        if not episode.is_start_unknown:
            starts.append(episode.since)
        elif not starts:
            starts.append(self._looked_at if self._looked_at > facts.reach.began + _LAG else episode.since)
        return replace(episode, since=min(starts), seen=facts.now)

    def _close(self, before: Episode, found: Sequence[Episode], facts: ClusterFacts) -> Episode:
        """Return an episode of the last look with its end: the one that its rule tells, or else the present time."""
        for each in found:
            if each.until is not None and not each.is_end_unknown and _continues(each, before):
                return replace(each, since=min(each.since, before.since))
        reach = facts.reach
        has_lost_track = before.kind == "not-ready" and not set(before.nodes).isdisjoint(reach.unknown_readiness)
        if has_lost_track or any(until > before.seen for _, until in reach.gaps):
            return replace(before, until=before.seen, ending="unknown")
        return replace(before, until=facts.now, ending="recovered")


def _continues(episode: Episode, before: Episode) -> bool:
    """Return whether an episode is the same as one of the last look. It may have more nodes now."""
    return (
        episode.kind == before.kind
        and episode.since <= before.seen
        and episode.end >= before.since
        and set(episode.nodes).issuperset(before.nodes)
    )


def _explains(other: Episode, ended: Episode) -> bool:
    """Return whether ``other`` says all that an ``ended`` episode says, or names its cause."""
    if other.is_end_unknown or not (other.since <= ended.end and ended.since <= other.end):
        return False
    is_same_kind = other.kind == ended.kind
    if not (is_same_kind or (other.kind in _OUTAGES and ended.kind in _SYMPTOMS)):
        return False
    nodes = set(other.nodes)
    if ended.length < LONG:
        return not nodes.isdisjoint(ended.nodes)
    has_nodes = nodes.issuperset(ended.nodes) if is_same_kind else not nodes.isdisjoint(ended.nodes)
    return has_nodes and other.since - _LAG <= ended.since and ended.end <= other.end + _LAG


def _repeats(other: Episode, remembered: Episode) -> bool:
    """Return whether an ended episode that a rule finds is only a part of a ``remembered`` one."""
    if other.kind == "lossy" and remembered.kind == "alone":
        return _explains(remembered, other)
    is_within = remembered.since <= other.since and other.end <= remembered.end
    return other.kind == remembered.kind and is_within and set(remembered.nodes).issuperset(other.nodes)


def _with_ending(episode: Episode, reach: Reach) -> Episode:
    """Return an episode that the log has closed, with its final severity and with what became of its nodes."""
    if not episode.ending:
        return episode
    for absence in reach.missing:
        is_at_end = max(episode.since, episode.end - reach.silence - _LAG) < absence.since <= episode.end
        if is_at_end and absence.node_id in episode.nodes and (absence.until is None or absence.ending != "came-back"):
            episode = replace(
                episode, until=absence.since, ending="restarted" if absence.ending == "restarted" else "gone"
            )
            break
    is_minor = episode.length < LONG and (episode.severity == "note" or episode.kind in _SYMPTOMS)
    return replace(episode, severity="note" if is_minor else "warning")


def added_up(episodes: Iterable[Episode]) -> Iterator[Episode]:
    """Yield the episodes. Short ones of the same kind and nodes become one, a warning if their sum is long."""
    short: defaultdict[tuple[str, tuple[str, ...]], list[Episode]] = defaultdict(list)
    for episode in episodes:
        if episode.severity == "note" and (episode.ending or episode.until is None):
            short[episode.kind, tuple(episode.nodes)].append(episode)
        else:
            yield episode
    for times in short.values():
        times.sort(key=lambda each: each.since)
        total = times[-1]
        if len(times) > 1:
            spans = [(each.since, each.end) for each in times]
            total = replace(total, since=times[0].since, from_start=times[0].from_start, spans=spans, is_sum=True)
        yield replace(total, severity="warning") if total.length >= LONG else total
