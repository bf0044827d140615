# SPDX-License-Identifier: GPL-2.0-or-later
"""Give the finders a memory: work out when each of their episodes began and ended.

A finder only says what is wrong right now. An episode begins at the first poll that finds it, or earlier if the finder
says so, and it is over when a poll no longer finds it. The exception is a link whose requests keep failing. A finder
needs strong evidence to report a link, but weaker evidence doesn't mean that the link has recovered.
"""

from collections.abc import Iterable
from heapq import nsmallest
from itertools import pairwise
from operator import attrgetter

from msgspec.structs import replace

from scapy_chitchat.cluster.results.reachability import Link, Reach
from scapy_chitchat.diagnosis.episode import Episode
from scapy_chitchat.diagnosis.facts import ClusterFacts

_MAX_ENDED = 1000
"""How many past episodes we remember, to limit memory use. The shortest are forgotten first."""

_Ongoing = dict[tuple[str, ...], Episode]
"""Episodes by their kind and their nodes, which is how we recognize them from one poll to the next."""


class EpisodeLog:
    """The episodes in one cluster that were ongoing at the last poll, and those that have ended."""

    def __init__(self) -> None:
        self._ongoing: _Ongoing = {}
        self._ended: list[Episode] = []

    @property
    def has_ongoing(self) -> bool:
        """Whether anything was wrong at the last poll."""
        return bool(self._ongoing)

    def update(self, found: Iterable[Episode], facts: ClusterFacts) -> None:
        """Record the episodes that the finders have ``found`` in these facts."""
        self._ongoing, ended = self._compare(found, facts)
        self._ended += ended
        excess = len(self._ended) - _MAX_ENDED
        if excess > 0:
            shortest = set(nsmallest(excess, self._ended, key=lambda episode: episode.end - episode.since))
            self._ended = [episode for episode in self._ended if episode not in shortest]

    def episodes(self, found: Iterable[Episode], facts: ClusterFacts) -> list[Episode]:
        """Return the past episodes, and those that the finders have ``found`` just now.

        This leaves the log unchanged, so that the result doesn't depend on how often a live view asks for it.
        """
        ongoing, ended = self._compare(found, facts)
        return [*self._ended, *ended, *ongoing.values()]

    def forget(self, before: int) -> None:
        """Forget the episodes that ended before this time."""
        self._ended = [episode for episode in self._ended if episode.end >= before]

    def _compare(self, found: Iterable[Episode], facts: ClusterFacts) -> tuple[_Ongoing, list[Episode]]:
        """Return the episodes that are ongoing now, and those that have ended since the last poll."""
        ongoing: _Ongoing = {}
        for episode in found:
            key = (episode.kind, *episode.nodes, *episode.others)
            previous = self._ongoing.get(key, episode)
            earliest = min(previous, episode, key=attrgetter("since"))
            may_be_older = earliest.may_be_older or _begins_with_capture(earliest, facts.reach)
            ongoing[key] = replace(episode, since=earliest.since, may_be_older=may_be_older, last_found=facts.now)

        reported_links = {*episode.links for episode in ongoing.values()}
        ended = []
        for key, previous in self._ongoing.items():
            if key in ongoing:
                continue
            is_superseded = not reported_links.isdisjoint(previous.links)
            if is_superseded and previous.is_widespread:  # One link getting worse doesn't mend the others.
                is_superseded = not _still_fails_elsewhere(previous, reported_links, facts)
            continued = None if is_superseded else _continued(previous, facts)
            if continued:
                ongoing[key] = continued
            else:
                ended.append(_closed(previous, facts))
        return ongoing, ended


def _begins_with_capture(episode: Episode, reach: Reach) -> bool:
    """Return whether an episode shows up so soon after the capture starts or resumes that it may be older."""
    if episode.kind == "not-ready":
        return False  # It begins when a key changes, and we notice that at once.
    starts = (reach.began, *(until for _, until in reach.gaps))
    return any(0 <= episode.since - start <= reach.silence for start in starts)


def _continued(episode: Episode, facts: ClusterFacts) -> Episode | None:
    """Return the episode, brought up to date, if requests on its links have kept failing without a long pause."""
    if episode.failures is None:
        return None
    has_failed, patience = episode.failures
    outcomes = [*link.outcomes for link in _links_of(episode, facts.reach)]
    if all(outcome.response_time is None for outcome in outcomes):
        return None  # The finders never miss a total loss, so the record of these links must have been reset.
    times = sorted(
        outcome.time for outcome in outcomes if outcome.time >= episode.last_evidence and has_failed(outcome)
    )
    if not times:
        return None
    longest_gap = max(later - earlier for earlier, later in pairwise([episode.last_evidence, *times, facts.now]))
    if longest_gap > patience:
        return None
    return replace(episode, last_evidence=times[-1], last_found=facts.now, has_eased=True)


def _still_fails_elsewhere(episode: Episode, explained: set[tuple[str, str]], facts: ClusterFacts) -> bool:
    """Return whether requests have recently failed on any of an episode's links besides the ``explained`` ones."""
    if episode.failures is None:
        return False
    has_failed, patience = episode.failures
    links = [link for link in _links_of(episode, facts.reach) if (link.source, link.destination) not in explained]
    recent = (outcome for link in links for outcome in link.outcomes if facts.now - outcome.time <= patience)
    return any(map(has_failed, recent))


def _links_of(episode: Episode, reach: Reach) -> list[Link]:
    directions = set(episode.links)
    return [link for link in reach.links if (link.source, link.destination) in directions]


def _closed(episode: Episode, facts: ClusterFacts) -> Episode:
    """Give an end to an episode that is no longer found. We may have lost sight of it, rather than seen it end."""
    reach = facts.reach
    is_readiness_unknown = episode.kind == "not-ready" and not set(episode.nodes).isdisjoint(reach.unknown_readiness)
    has_capture_gap = any(until > episode.last_found for _, until in reach.gaps)
    if is_readiness_unknown or has_capture_gap:
        return replace(episode, until=episode.last_found, ending="unknown")

    links = _links_of(episode, reach)
    if links and not any(_has_answer_after(link, episode.last_evidence) for link in links):
        return replace(episode, until=episode.last_evidence, ending="unknown")

    end = episode.last_evidence or facts.now
    return replace(episode, until=max(episode.since, end))


def _has_answer_after(link: Link, time: int) -> bool:
    return any(outcome.time > time and outcome.response_time is not None for outcome in link.outcomes)
