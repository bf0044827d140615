# SPDX-License-Identifier: GPL-2.0-or-later
"""Group failed requests into *series*, and work out which node they point to. The rules that use this are in links.py.

A ``Link`` is one direction between two live nodes, with the outcome of each request in the last two minutes. When one
host has a bad network card, all of its links fail, and we want one episode about that host rather than one per link.
So we group the failing links around the node that most of them share, which we call their *hub*.

For example, in a cluster of five nodes, a to e:

    failing links           hub      reported as
    a-b, a-c, a-d           a        a, because most of its links fail
    a-b                     a        a and b, because the cause could be at either end

Several hubs are merged if they have trouble with the same peers, as the nodes at one remote site would. They
are only blamed if the other side is at least twice as large. If all links fail about equally often, apart from a few
that are worse, the series is *widespread*, and every node counts as a hub.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from scapy_chitchat.cluster.results.reachability import Link
from scapy_chitchat.cluster.traffic.requests import Outcome
from scapy_chitchat.diagnosis.episode import MANY_REQUESTS, Episode, Failures, Words, union
from scapy_chitchat.diagnosis.problem import ProblemKind
from scapy_chitchat.util.units import SECOND

_MIN_PATIENCE = 10 * SECOND
"""A series isn't over until at least this long after its last failure. With less, an intermittent fault breaks up into
pieces that are too small to report. With more, we are slow to notice a recovery."""
_PATIENCE_FACTOR = 10
"""Where failures are far apart, as on the quiet links of a large cluster, we wait this many times their average gap."""
_MIN_FAILURES_ELSEWHERE = 4
"""How many of a widespread series' failures must be away from its worst node. A capture on one host never has any."""
_MAX_DEVIATION = 25
"""A node or a pair of nodes stands out above this chi-square value, which is five standard deviations."""
_MAX_OUTLIERS = 3
"""How many nodes or pairs of nodes may be worse than the rest of a widespread series."""

OutcomeTest = Callable[[Outcome], bool]


class LinkCount(NamedTuple):
    """How many of the requests on one link failed during a series."""

    source: str
    destination: str
    failed: int
    total: int


class Series(NamedTuple):
    """A run of failed requests, on links that have a hub in common."""

    hubs: list[str]
    """Usually one node_id, or several that seem to be at one site."""
    is_hub_to_blame: bool
    """Whether most of the hubs' links fail. Otherwise the cause may be at either end."""
    failed: dict[Link, list[Outcome]]
    since: int
    last: int
    """The time of the latest failure."""
    failures: Failures | None = None
    is_widespread: bool = False
    """Whether all links fail alike. ``failed`` then also has those that were lucky enough to have no failure."""

    @property
    def nodes(self) -> set[str]:
        """The nodes at both ends of the failing links."""
        return {*link.ends for link in self.failed}

    @property
    def directions(self) -> list[tuple[str, str]]:
        """The sender and the receiver of the requests on each failing link."""
        return [(link.source, link.destination) for link in self.failed]

    @property
    def failed_requests(self) -> list[Outcome]:
        """The failed requests on all the links."""
        return [*outcomes for outcomes in self.failed.values()]

    def is_over(self, now: int) -> bool:
        """Return whether its last failure was too long ago."""
        return self.failures is not None and now - self.last > self.failures.patience

    def failure_rate(
        self, has_failed: OutcomeTest, among: OutcomeTest | None = None, links: Iterable[Link] | None = None
    ) -> float:
        """Return the fraction of requests that failed during the series.

        ``among`` selects the requests that count. ``links`` are the links to look at, by default the failing ones.
        """
        if links is None:
            links = self.failed
        requests = [*self._requests_on(link) for link in links]
        if among:
            requests = list(filter(among, requests))
        return sum(map(has_failed, requests)) / max(1, len(requests))

    def counts(self) -> list[LinkCount]:
        """Count the requests on each failing link, as evidence for the user."""
        return [
            LinkCount(link.source, link.destination, len(failed), len(self._requests_on(link)))
            for link, failed in self.failed.items()
        ]

    def episode(self, kind: ProblemKind, words: Callable[[Episode], Words], blamed: Collection[str] = ()) -> Episode:
        """Return the series as an episode. A rule passes ``blamed`` if it knows better which nodes are at fault."""
        if blamed:
            nodes = sorted(blamed)
        elif self.is_hub_to_blame:
            nodes = self.hubs
        else:
            nodes = sorted(self.nodes)

        # We only know when the failures began if there was a long enough time without any before them.
        first_request = min(link.outcomes[0].time for link in self.failed)
        patience = self.failures.patience if self.failures else _MIN_PATIENCE
        return Episode(
            kind=kind,
            severity="warning",
            nodes=nodes,
            subjects=self.hubs if len(self.nodes) > 2 else nodes,
            since=self.since,
            last_evidence=self.last,
            links=self.directions,
            failures=self.failures,
            is_widespread=self.is_widespread,
            may_be_older=self.since - first_request <= patience,
            words=words,
        )

    def _requests_on(self, link: Link) -> list[Outcome]:
        since, last = self.since, self.last
        return [outcome for outcome in link.outcomes if since <= outcome.time <= last]


def ongoing_series(
    links: Sequence[Link], has_failed: OutcomeTest, now: int, *, min_failures: int, min_length: int
) -> Iterator[Series]:
    """Yield the series that are still going on, and that have enough failures over a long enough time."""
    failed = failures_by_link(links, has_failed)
    for group in _group_by_hub(list(failed), links):
        times = sorted(outcome.time for link in group.links for outcome in failed[link])
        patience = _patience(times)
        since, last = union(zip(times, times, strict=True), gap=patience)[-1]  # the latest run of failures
        failure_count = sum(time >= since for time in times)
        if now - last > patience or failure_count < min_failures or last - since < min_length:
            continue

        recent = {}
        for link in group.links:
            outcomes = [outcome for outcome in failed[link] if outcome.time >= since]
            if outcomes:
                recent[link] = outcomes
        yield Series(group.hubs, group.is_hub_to_blame, recent, since, last, Failures(has_failed, patience))


def widespread_series(links: Sequence[Link], has_failed: OutcomeTest, *, min_length: int) -> Series | None:
    """Return the latest series in which all the links failed about equally often, even if it is over."""
    failed = _scattered_failures(links, has_failed)
    times = sorted(outcome.time for outcomes in failed.values() for outcome in outcomes)
    if not times:
        return None
    failures = Failures(has_failed, _patience(times))
    for since, last in reversed(union(zip(times, times, strict=True), gap=failures.patience)):
        if last - since < min_length:
            continue
        during = {
            link: [outcome for outcome in failed.get(link, ()) if since <= outcome.time <= last]
            for link in links
            if link.outcomes
        }
        series = Series(sorted(_count_peers(links)), True, during, since, last, failures, is_widespread=True)
        if _are_evenly_spread(series.counts()):
            return series
    return None


def worst_links(links: Sequence[Link], has_failed: OutcomeTest, now: int, *, min_length: int) -> list[Link]:
    """Return the links of the few worst nodes or pairs of nodes, provided that all other links are failing alike."""
    rest = links
    outliers: list[Link] = []
    for _ in range(_MAX_OUTLIERS):
        failed = _scattered_failures(rest, has_failed)
        if not failed:
            break
        counts = [
            LinkCount(link.source, link.destination, len(failed.get(link, ())), len(link.outcomes)) for link in rest
        ]
        deviations = _deviations(counts)
        worst = max(deviations, key=deviations.__getitem__)
        if deviations[worst] < -min(deviations.values()):
            break  # It's the healthy links that stand out, as they do when the loss is between two sites.
        outliers += [link for link in rest if worst <= link.ends]
        rest = [link for link in rest if not worst <= link.ends]
        series = widespread_series(rest, has_failed, min_length=min_length)
        if series and not series.is_over(now):
            return outliers
    return []


def _scattered_failures(links: Sequence[Link], has_failed: OutcomeTest) -> dict[Link, list[Outcome]]:
    """Return the failed requests on each link, or nothing if all the trouble involves the same node."""
    troubled = [link for link in links if link.is_troubled]
    if not troubled or frozenset.intersection(*(link.ends for link in troubled)):
        return {}  # This is the usual case, so don't spend time on the outcomes.
    return failures_by_link(troubled, has_failed)


def _are_evenly_spread(counts: Sequence[LinkCount]) -> bool:
    """Return whether chance explains the differences in the failure rates of the nodes, and of the pairs of nodes."""
    total_failures = sum(count.failed for count in counts)
    by_node: Counter[str] = Counter()
    for source, destination, failed, _ in counts:
        by_node.update({source: failed, destination: failed})
    if total_failures < MANY_REQUESTS or total_failures - max(by_node.values()) < _MIN_FAILURES_ELSEWHERE:
        return False
    deviations = [abs(deviation) for deviation in _deviations(counts).values()]
    # By chance, they average about 1. Loss between two large sites raises them all, without making any stand out.
    return max(deviations) <= _MAX_DEVIATION and sum(deviations) <= _MAX_DEVIATION + 1.5 * len(deviations)


def _deviations(counts: Sequence[LinkCount]) -> dict[frozenset[str], float]:
    """Return the chi-square value of each node and pair of nodes, negated for those with fewer failures than usual."""
    rate = sum(count.failed for count in counts) / sum(count.total for count in counts)
    failures: Counter[frozenset[str]] = Counter()
    requests: Counter[frozenset[str]] = Counter()
    for source, destination, failed, total in counts:
        for nodes in map(frozenset, ([source], [destination], [source, destination])):
            failures[nodes] += failed
            requests[nodes] += total

    deviations = {}
    for nodes, total in requests.items():
        expected = rate * total
        excess = failures[nodes] - expected
        # Without the 1, a single failure would make a rarely used link stand out.
        deviations[nodes] = excess * abs(excess) / (expected + 1)
    return deviations


def _patience(times: Sequence[int]) -> int:
    """Return how long a gap between failures at these sorted times has to be to end a series."""
    return max(_MIN_PATIENCE, _PATIENCE_FACTOR * (times[-1] - times[0]) // len(times))


def failures_by_link(links: Iterable[Link], has_failed: OutcomeTest) -> dict[Link, list[Outcome]]:
    """Return the failed requests on each troubled link that has any."""
    failed = {}
    for link in links:
        outcomes = list(filter(has_failed, link.outcomes)) if link.is_troubled else []
        if outcomes:
            failed[link] = outcomes
    return failed


class _Group(NamedTuple):
    """Failing links that have a hub in common. The fields are as in ``Series``."""

    hubs: list[str]
    links: list[Link]
    is_hub_to_blame: bool


@dataclass
class _Site:
    """Hubs that have trouble with mostly the same peers, but not with each other."""

    hubs: set[str]
    peers: set[str]
    links: list[Link]

    def fits(self, hub: str, peers: set[str]) -> bool:
        return hub not in self.peers and 2 * len(peers & self.peers) > len(peers | self.peers)


def _group_by_hub(failing: list[Link], all_links: Iterable[Link]) -> list[_Group]:
    """Take the node with the most failing links as a hub, set those links aside, and repeat until none are left."""
    peer_counts = _count_peers(all_links)
    groups = []
    sites: list[_Site] = []
    while failing:
        failing_peers = _count_peers(failing)
        hub = min(failing_peers, key=lambda name: (-failing_peers[name], name))
        hub_links = [link for link in failing if hub in link.ends]
        failing = [link for link in failing if hub not in link.ends]

        is_hub_to_blame = failing_peers[hub] > 1 and 2 * failing_peers[hub] > peer_counts[hub]
        if is_hub_to_blame:
            _add_to_site(sites, hub, hub_links)
        else:
            groups.append(_Group([hub], hub_links, is_hub_to_blame=False))
    return groups + [_Group(sorted(site.hubs), site.links, 2 * len(site.hubs) <= len(site.peers)) for site in sites]


def _count_peers(links: Iterable[Link]) -> Counter[str]:
    """Count how many nodes each node is linked to, in either direction."""
    pairs = {link.ends for link in links}
    return Counter(*pair for pair in pairs)


def _add_to_site(sites: list[_Site], hub: str, links: list[Link]) -> None:
    """Add a hub and its failing links to the first site that it fits, or else to a new one."""
    peers = {*link.ends for link in links} - {hub}
    for site in sites:
        if site.fits(hub, peers):
            site.hubs.add(hub)
            site.peers |= peers
            site.links += links
            return
    sites.append(_Site({hub}, peers, links))
