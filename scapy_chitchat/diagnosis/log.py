# SPDX-License-Identifier: GPL-2.0-or-later
"""Remember the episodes of the rules that judge only the present.

These rules are asked every few seconds, and an episode that they no longer find has ended. The exception is an episode
whose requests keep failing: a rule needs strong evidence to report a link, but weaker evidence doesn't mean recovery.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from heapq import nsmallest
from itertools import pairwise
from operator import attrgetter

from msgspec.structs import replace

from scapy_chitchat.cluster.results.reachability import Link, Reach
from scapy_chitchat.diagnosis.episode import Episode
from scapy_chitchat.diagnosis.facts import ClusterFacts

_MAX_ENDED = 1000
"""The number of ended episodes that are remembered. The shortest are forgotten first."""

_Key = tuple[object, ...]
_Lasting = dict[_Key, Episode]
"""Episodes by their kind and their nodes."""


class EpisodeLog:
    """The episodes of one cluster that lasted at the last look, and those that have ended."""

    def __init__(self) -> None:
        self._lasting: _Lasting = {}
        self._ended: deque[Episode] = deque()

    def update(self, found: Iterable[Episode], facts: ClusterFacts) -> None:
        """Remember the episodes that the rules have ``found`` in these facts."""
        self._lasting, ended = self._compare(found, facts)
        self._ended += ended
        shortest = set(nsmallest(len(self._ended) - _MAX_ENDED, self._ended, key=lambda each: each.end - each.since))
        if shortest:
            self._ended = deque(each for each in self._ended if each not in shortest)

    def episodes(self, found: Iterable[Episode], facts: ClusterFacts) -> list[Episode]:
        """Return the earlier episodes, and those that the rules have ``found`` now.

        This changes nothing in the log, so that the result does not depend on how often a view asks for it.
        """
        lasting, ended = self._compare(found, facts)
        return [*self._ended, *ended, *lasting.values()]

    def forget(self, before: int) -> None:
        """Forget the episodes that ended before this time."""
        self._ended = deque(each for each in self._ended if each.end >= before)

    def _compare(self, found: Iterable[Episode], facts: ClusterFacts) -> tuple[_Lasting, list[Episode]]:
        """Return the ``found`` episodes with their true starts, and those of the last look that have ended since."""
        lasting: _Lasting = {}
        for episode in found:
            key: _Key = episode.kind, *episode.nodes, *episode.others
            earliest = min(self._lasting.get(key, episode), episode, key=attrgetter("since"))
            may_be_older = earliest.may_be_older or _begins_with_capture(earliest, facts.reach)
            lasting[key] = replace(episode, since=earliest.since, may_be_older=may_be_older, seen=facts.now)
        reported_links = {link for episode in lasting.values() for link in episode.links}
        ended = []
        for key, before in self._lasting.items():
            if key in lasting:
                continue
            if reported_links.isdisjoint(before.links) and (continued := _still_failing(before, facts)):
                lasting[key] = continued
            else:
                ended.append(_closed(before, facts))
        return lasting, ended


def _begins_with_capture(episode: Episode, reach: Reach) -> bool:
    """Return whether an episode shows up so soon after the capture starts or resumes that it may be older."""
    if episode.kind == "not-ready":
        return False  # its start is the change of a key, which needs no time to be noticed
    starts = (reach.began, *(until for _, until in reach.gaps))
    return any(0 <= episode.since - start <= reach.silence for start in starts)


def _still_failing(episode: Episode, facts: ClusterFacts) -> Episode | None:
    """Return the episode, brought up to date, if requests on its links have kept failing without a long pause."""
    if episode.failures is None:
        return None
    has_failed, patience = episode.failures
    outcomes = [outcome for link in _links_of(episode, facts.reach) for outcome in link.outcomes]
    if all(outcome.response_time is None for outcome in outcomes):
        return None  # the rules never miss a total loss, so the record of these links must have been reset
    times = sorted(outcome.time for outcome in outcomes if outcome.time >= episode.last and has_failed(outcome))
    if not times or any(later - time > patience for time, later in pairwise([episode.last, *times, facts.now])):
        return None
    return replace(episode, last=times[-1], seen=facts.now, has_eased=True)


def _links_of(episode: Episode, reach: Reach) -> list[Link]:
    return [link for link in reach.links if (link.source, link.destination) in episode.links]


def _closed(episode: Episode, facts: ClusterFacts) -> Episode:
    """Return an episode that its rule no longer finds, with its end."""
    reach = facts.reach
    has_lost_track = episode.kind == "not-ready" and not set(episode.nodes).isdisjoint(reach.unknown_readiness)
    if has_lost_track or any(until > episode.seen for _, until in reach.gaps):
        return replace(episode, until=episode.seen, ending="unknown")
    links = _links_of(episode, reach)
    later = (each for link in links for each in link.outcomes if each.time > episode.last)
    if links and all(each.response_time is None for each in later):
        return replace(episode, until=episode.last, ending="unknown")
    return replace(episode, until=max(episode.since, episode.last or facts.now))
