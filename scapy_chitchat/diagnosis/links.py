# SPDX-License-Identifier: GPL-2.0-or-later
"""Find requests between live nodes that are lost or answered late.

Each rule says which of the recent requests failed. ``_series`` groups these by the nodes that their links have in
common. If they have a larger reason, such as a wrong address, incidents.py drops the episode.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import pairwise
from statistics import median_low
from typing import NamedTuple

import scapy_chitchat.diagnosis.wording as wording
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.results.reachability import Link, Reach
from scapy_chitchat.cluster.traffic.requests import LATE_AFTER, SLOW, Outcome
from scapy_chitchat.diagnosis.episode import MANY_REQUESTS, Episode, Failures, Words
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.problem import ProblemKind

_MIN_SHARE, _MIN_LENGTH = 0.1, 8 * SECOND
"""The share of failed requests and the time from the first to the last that are a problem, if they are many."""
_LEAST_OF_ALL = 4
"""The number of failed requests that is enough if nearly all of their sort fail, and the others do not."""
_NEARLY_ALL = 0.9
_UNSURE = 2.5
"""How many times the share of missing messages may look lost, although the messages were only not captured."""
_OVER_AFTER = 10 * SECOND
"""The shortest time without a failed request after which a series is over."""
_PROMPT = SECOND // 2
"""The response time up to which a large request has passed, however far the node is."""
_SLOW_RATIO = 10
"""How many times the median of all links the response time of a slow link is."""

_Test = Callable[[Outcome], bool]


class Series(NamedTuple):
    """The failed requests on links that have a node in common, or several nodes of one site."""

    end: list[str]
    """The node_ids at the common end."""
    is_to_blame: bool
    """Whether most links of these nodes fail. Otherwise the cause may be at either end."""
    failed: dict[Link, list[Outcome]]
    since: int
    last: int
    failures: Failures | None = None

    @property
    def directions(self) -> list[tuple[str, str]]:
        """The sender and the receiver of each link."""
        return [(link.source, link.destination) for link in self.failed]

    def share(
        self, has_failed: _Test, is_counted: _Test = lambda _: True, links: Iterable[Link] | None = None
    ) -> float:
        """Return the share of some requests that failed during the series, on its own links or else on ``links``."""
        requests = (each for link in (self.failed if links is None else links) for each in link.outcomes)
        results = [has_failed(each) for each in requests if self.since <= each.time <= self.last and is_counted(each)]
        return sum(results) / max(1, len(results))

    def ways(self) -> list[wording.Way]:
        """Return for each link how many requests failed, and how many there were meanwhile."""
        return [
            (
                link.source,
                link.destination,
                len(failed),
                sum(self.since <= each.time <= self.last for each in link.outcomes),
            )
            for link, failed in self.failed.items()
        ]

    def episode(self, kind: ProblemKind, words: Callable[[Episode], Words], nodes: Iterable[str] = ()) -> Episode:
        """Return the episode of the series. ``nodes``: those to name, if they are better known than by the links."""
        ends = sorted({name for link in self.failed for name in link.ends})
        named = sorted(nodes) or (self.end if self.is_to_blame else ends)
        subjects = self.end if len(ends) > 2 else named
        first_request = min(link.outcomes[0].time for link in self.failed)
        patience = self.failures.patience if self.failures else _OVER_AFTER
        return Episode(
            kind=kind,
            severity="warning",
            nodes=named,
            subjects=subjects,
            since=self.since,
            last=self.last,
            links=self.directions,
            failures=self.failures,
            may_be_older=self.since - first_request <= patience,
            words=words,
        )


def _series(
    links: Sequence[Link], has_failed: _Test, now: int, least: int = MANY_REQUESTS, length: int = _MIN_LENGTH
) -> Iterator[Series]:
    """Yield the series of at least so many failed requests that last. A pause of ten times the usual one ends one."""
    failed = {link: some for link in links if link.is_troubled and (some := list(filter(has_failed, link.outcomes)))}
    for end, group, is_to_blame in _grouped(list(failed), links):
        times = sorted(each.time for link in group for each in failed[link])
        patience = max(_OVER_AFTER, 10 * (times[-1] - times[0]) // len(times))
        since = max((later for time, later in pairwise([*times, now]) if later - time > patience), default=times[0])
        if sum(time >= since for time in times) >= least and times[-1] - since >= length:
            recent = {link: some for link in group if (some := [each for each in failed[link] if each.time >= since])}
            yield Series(end, is_to_blame, recent, since, times[-1], Failures(has_failed, patience))


def _grouped(bad: list[Link], links: Iterable[Link]) -> Iterator[tuple[list[str], list[Link], bool]]:
    """Yield the nodes that ``bad`` links have in common, these links, and whether most links of the nodes are bad.

    Several such nodes are one group if their links to the same other nodes are bad, and not those among themselves.
    They may be at one site, for example.
    """
    links_of = Counter(name for ends in {link.ends for link in links} for name in ends)
    sites: list[tuple[set[str], set[str], list[Link]]] = []
    while bad:
        counts = Counter(name for ends in {link.ends for link in bad} for name in ends)
        name = min(counts, key=lambda name: (-counts[name], name))
        group, bad = [link for link in bad if name in link.ends], [link for link in bad if name not in link.ends]
        if counts[name] == 1 or 2 * counts[name] <= links_of[name]:
            yield [name], group, False
            continue
        peers = {peer for link in group for peer in link.ends} - {name}
        for nodes, others, earlier in sites:
            if name not in others and 2 * len(peers & others) > len(peers | others):
                nodes.add(name)
                others |= peers
                earlier += group
                break
        else:
            sites.append(({name}, peers, group))
    yield from ((sorted(nodes), group, True) for nodes, _, group in sites)


def failing_links(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield the episodes of all rules. A link that one rule has explained is left out for the later ones."""
    links = list(facts.reach.links)
    for rule in (_too_large, _ignored, _lost, _slow, _late_in_bursts):
        for series, episode in list(rule(links, facts)):
            explained = series.end if series.is_to_blame else ()
            links = [link for link in links if link not in series.failed and link.ends.isdisjoint(explained)]
            yield episode


def _too_large(links: Sequence[Link], facts: ClusterFacts) -> Iterator[tuple[Series, Episode]]:
    """Find the links on which large requests are lost or late, while small ones are answered promptly."""

    def is_held_up(outcome: Outcome) -> bool:
        return outcome.response_time is None or outcome.response_time > _PROMPT

    for series in _series(links, lambda each: each.is_large and is_held_up(each), facts.now, _LEAST_OF_ALL):
        failed = [each for some in series.failed.values() for each in some]
        of_large = series.share(is_held_up, lambda each: each.is_large)
        of_small = series.share(is_held_up, lambda each: not each.is_large)
        if of_large >= _NEARLY_ALL and of_small < (0.5 if len(failed) >= MANY_REQUESTS else _MIN_SHARE):
            is_late = 2 * sum(each.response_time is None for each in failed) < len(failed)
            ends = _ends(series.end, series.directions)
            yield series, series.episode("lossy", partial(wording.too_large, is_late, ends, series.ways()))


def _ignored(links: Sequence[Link], facts: ClusterFacts) -> Iterator[tuple[Series, Episode]]:
    """Find the nodes that cannot read protocol V1: they answer all requests but Syns of V1."""
    failed = {}
    for link in links:
        lost = [each for each in link.outcomes if each.is_lost] if link.is_troubled else []
        answered = {each.is_v1_syn for each in link.outcomes if each.response_time is not None} if lost else None
        if answered == {False} and sum(each.is_v1_syn for each in lost) >= _NEARLY_ALL * len(lost):
            failed[link] = lost
    times, nodes = (
        [each.time for lost in failed.values() for each in lost],
        sorted({link.destination for link in failed}),
    )
    if len(times) >= MANY_REQUESTS or any(2 * len(lost) >= MANY_REQUESTS for lost in failed.values()):
        series = Series(nodes, False, failed, min(times), max(times))
        yield series, series.episode("ignored", partial(wording.ignored, series.ways()), nodes)


def _lost(links: Sequence[Link], facts: ClusterFacts) -> Iterator[tuple[Series, Episode]]:
    """Find the links that lose requests or their answers, and in which direction."""
    reach = facts.reach
    for series in _series(links, lambda each: each.is_lost, facts.now):
        share = series.share(lambda each: each.is_lost)
        # In a large cluster, a link has so few requests that a single loss is a large share of them.
        is_scattered = median_low(map(len, series.failed.values())) == 1
        around = [link for link in links if not link.ends.isdisjoint(series.end)] if is_scattered else None
        if series.share(lambda each: each.is_lost, links=around) < max(_MIN_SHARE, _UNSURE * (1 - (reach.share or 1))):
            continue
        ways, fates = [], set[wording.Fate]()
        for link, losses in series.failed.items():
            fate, is_answer = _fate(link, losses, series.share(lambda each: each.is_lost, links=[link]), reach)
            ways.append((link.destination, link.source) if is_answer else (link.source, link.destination))
            fates.add(fate)
        fate = fates.pop() if len(fates) == 1 else "unanswered"
        if fate == "unanswered":
            ways = series.directions
        words = partial(wording.lost, share, fate, _ends(series.end, ways), series.ways())
        # it hears all others and has no key of them, or all others hear it and have no new key of it
        lacking = {name for way in ways for name in way if name in reach.starved or name in reach.lags}
        yield series, series.episode("lossy", words, lacking if fate == "large-lost" and not series.is_to_blame else ())


def _fate(link: Link, losses: Sequence[Outcome], share: float, reach: Reach) -> tuple[wording.Fate, bool]:
    """Return what is known of a link's losses, which are this share of its requests, and whether they are answers."""
    is_unread = 2 * sum(each.is_unread for each in losses) > len(losses)
    is_open_backwards = 4 * sum(one.returned < other.returned for one, other in pairwise(losses)) >= len(losses)
    if is_open_backwards and (link.source in reach.starved or link.destination in reach.lags):
        # if the requests were small, the large messages are their answers
        return "large-lost", 2 * sum(each.is_large for each in losses) <= len(losses)
    if is_unread:
        # the capture was made on the receiver's host; a single link may be captured at either end
        is_only_host = all(link.destination in each.ends for each in reach.links)
        return "unread" if is_only_host and len({each.ends for each in reach.links}) > 1 else "lost", False
    if share >= _NEARLY_ALL and not is_open_backwards:
        return "lost", True  # the receiver lives, and not even its own Syns arrive
    return "unanswered", False


def _ends(nodes: list[str], ways: Iterable[tuple[str, str]]) -> wording.Ends:
    """Return some nodes, the senders to them and the receivers from them. Each of the ``ways`` has one of them."""
    senders, receivers = set[str](), set[str]()
    for source, destination in ways:
        senders.add(source) if destination in nodes else receivers.add(destination)
    return nodes, senders, receivers


def _usual(links: Iterable[Link]) -> int:
    """Return the median response time of all links.

    Of both directions, the longer one counts: a capture on the host of a node sees the node's own answers at once.
    """
    timed = sorted((link for link in links if link.response_time is not None), key=lambda link: link.response_time or 0)
    return median_low({link.ends: link.response_time or 0 for link in timed}.values() or [0])


def _slow(_: Sequence[Link], facts: ClusterFacts) -> Iterator[tuple[Series, Episode]]:
    """Find the links on which nearly all answers take much longer than on the others, also if some are lost."""
    usual = _usual(facts.reach.links)
    limit = max(SLOW, _SLOW_RATIO * usual)
    for series in _series(facts.reach.links, lambda each: each.took(limit), facts.now, _LEAST_OF_ALL, _MIN_LENGTH // 2):
        if series.share(lambda each: each.took(limit), lambda each: each.is_timed) >= _NEARLY_ALL:
            taken = median_low(each.response_time or 0 for some in series.failed.values() for each in some)
            answers = _ends(series.end, ((link.destination, link.source) for link in series.failed))
            yield series, series.episode("slow", partial(wording.slow, taken, usual, answers, series.ways()))


def _late_in_bursts(links: Sequence[Link], facts: ClusterFacts) -> Iterator[tuple[Series, Episode]]:
    """Find the links on which many answers are late, but not all."""
    limit = LATE_AFTER + 4 * _usual(facts.reach.links)
    for series in _series(links, lambda each: each.took(limit + 1), facts.now):
        share = partial(series.share, lambda each: each.took(limit + 1), lambda each: each.is_timed)
        # if the other links are late, too, the capturing host may be busy
        if share() >= max(_MIN_SHARE, 2 * share([link for link in links if link.ends.isdisjoint(series.end)])):
            ends = {name for link in series.failed for name in link.ends}
            cleared = {name for link in links if not link.ends <= ends for name in link.ends}
            words = partial(wording.late_in_bursts, share(), series.ways())
            yield series, series.episode("slow", words, () if series.is_to_blame else ends - cleared)
