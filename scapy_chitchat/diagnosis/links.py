# SPDX-License-Identifier: GPL-2.0-or-later
"""Find messages between live nodes that are lost or late.

Losses with a larger reason are left out first: a partition, a node that was gone, an address that no node has. The
others are explained by what the lost messages have in common (their version or size), and by the nodes that the links
have in common.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial
from statistics import median_low
from typing import NamedTuple

import scapy_chitchat.diagnosis.wording as wording
from scapy_chitchat.cluster import PairCoverage
from scapy_chitchat.cluster.exchanges import MOST_LOSSES, RECENT, Loss
from scapy_chitchat.cluster.liveness import SECOND
from scapy_chitchat.cluster.reachability import LEAST_ANSWERS, Link
from scapy_chitchat.diagnosis.episode import Episode
from scapy_chitchat.diagnosis.facts import ClusterFacts

_LEAST_LOST = 10
"""The number of lost messages that is a problem. A healthy network loses none of thousands."""
_LEAST_SHARE = 0.1
"""The share of lost messages that is a problem."""
_UNSURE = 2.5
"""How many times the share of missing messages may look lost, although the messages were only not captured."""
_LEAST_LENGTH = 8 * SECOND
"""The shortest series of losses that is a problem. Gossip repeats everything in the next rounds."""
_SLACK = 5 * SECOND
"""The time before and after an absence in which the absence explains losses."""
_OVER_AFTER = 10 * SECOND
"""The time without a loss after which losses are over."""
_NEARLY_ALL = 0.9
"""The share of losses with a common property that the property explains. A few may have another reason."""
_ALL = 0.95
"""The share of losses that counts as all messages. The first or the last one may have arrived."""
_LEAST_LARGE = 4
"""The number of lost or late large requests in a row that is a problem, if all small ones are answered promptly."""
_LEAST_LATE, _LEAST_LATE_SHARE, _LEAST_LATE_LENGTH = 10, 0.1, 8 * SECOND
"""The number of late answers, their share and the time from the first to the last that together are a problem."""
_ALWAYS_LATE = 0.9
"""The share of late answers from which a link is slow all the time, and not in bursts."""
_LATE_OVER_AFTER = 60 * SECOND
"""The time without a late answer after which the problem is over. It is long because they come in bursts."""
_SLOW_RATIO = 10
"""How many times the median of all links the response time of a slow link is."""
_SLOW_SECONDS = 0.05
"""The shortest response time of a slow link in seconds. A gossip round takes a second."""


def lost(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node or link that loses messages, unless a larger problem explains the losses."""
    explained = {stray.node_id for stray in facts.reach.strays}
    explained.update(node_id for sharing in facts.reach.shared for node_id in sharing)
    explained.update(facts.events.by_kind["digest-near-limit"])  # a few such digests fill a socket's buffer, too
    if found := _too_large(facts):
        explained.update(found.nodes)
        yield found
    lossy = [link for link in lossy_links(facts) if explained.isdisjoint(link.ends)]
    unread = [link for link in lossy if _is_unread_version(link)]
    counts = [len(link.losses) for link in unread]
    if sum(counts) >= _LEAST_LOST or max(counts, default=0) >= _LEAST_LOST // 2:
        yield Episode(
            kind="ignored",
            severity="warning",
            nodes=sorted({link.destination for link in unread}),
            since=min(link.lost_since for link in unread),
            words=partial(wording.ignored, _ways(unread)),
        )
        lossy = [link for link in lossy if link not in unread]
    for group in _grouped(lossy, facts.reach.links):
        if (episode := _lost(group, facts)) is not None:
            yield episode


def lossy_links(facts: ClusterFacts) -> list[Link]:
    """Return the links with losses in the latest incident, each with only those losses that no outage explains."""
    lossy = [link._replace(losses=losses) for link in facts.reach.links if (losses := _unexplained(link, facts))]
    latest = max((link.losses[-1].time for link in lossy), default=0)
    return [link for link in lossy if link.losses[-1].time >= latest - RECENT]


def _outages(link: Link, facts: ClusterFacts, after: int) -> list[tuple[int, int]]:
    """Return the start and end of each partition or absence that explains losses on a link ``after`` some time."""
    ends = link.ends
    absences = [(absence.since, absence.until) for absence in facts.reach.missing if absence.node_id in ends]
    splits = [split for split in facts.reach.splits if sum(not ends.isdisjoint(side) for side in split.sides) > 1]
    times = absences + [(split.since, split.until) for split in splits]
    return [(since - _SLACK, end) for since, until in times if (end := (until or facts.now) + _SLACK) >= after]


def _unexplained(link: Link, facts: ClusterFacts) -> list[Loss]:
    """Return the losses on a link that no partition or absence explains."""
    times = _outages(link, facts, link.losses[0].time) if link.losses else []
    return [loss for loss in link.losses if not any(since <= loss.time <= until for since, until in times)]


def _is_unread_version(lossy: Link) -> bool:
    """Return whether the receiver on a lossy link cannot read protocol V1: it answers all requests but Syns of V1."""
    unread = sum(loss.version > 0 and loss.kind == "Syn" for loss in lossy.losses)
    requests = lossy.requests
    return unread >= _NEARLY_ALL * len(lossy.losses) and requests.answered > requests.syns and not requests.v1_syns


def _ways(lossy: Iterable[Link]) -> list[wording.Way]:
    return [(link.source, link.destination, len(link.losses), link.requests.answered) for link in lossy]


# --- which nodes the losses have in common ---


class LossyGroup(NamedTuple):
    """Links that lose messages and have a node in common, or several nodes of one site."""

    end: list[str]
    """The node_ids at the common end."""
    lossy: list[Link]
    is_to_blame: bool
    """Whether most links of these nodes lose messages. Otherwise the cause may be at either end."""


def _to_blame(bad: Iterable[Iterable[str]], links_of: Mapping[str, int]) -> str | None:
    """Return the node with the most bad links, if it has several and they are more than half of its links, or None.

    ``bad`` has the two nodes of each bad link, and ``links_of`` the number of all links of each node.
    """
    times = Counter(name for ends in bad for name in ends)
    worst = min(times, key=lambda name: (-times[name], name), default=None)
    return worst if worst is not None and times[worst] > 1 and 2 * times[worst] > links_of[worst] else None


def _grouped(lossy: Sequence[Link], links: Iterable[Link]) -> Iterator[LossyGroup]:
    """Group the lossy links by a node that they have in common. If most links of a node are lossy, it is to blame.

    Several such nodes are one group if they lose messages to the same other nodes, and not among themselves. They may
    be at one site, for example.
    """
    links_of = Counter(name for ends in {link.ends for link in links} for name in ends)
    left = list(lossy)
    found: list[tuple[set[str], set[str], list[Link]]] = []
    while (name := _to_blame({link.ends for link in left}, links_of)) is not None:
        group = [link for link in left if name in link.ends]
        left = [link for link in left if name not in link.ends]
        peers = {peer for link in group for peer in link.ends} - {name}
        for nodes, others, earlier in found:
            if name not in others and 2 * len(peers & others) > len(peers | others):
                nodes.add(name)
                others |= peers
                earlier += group
                break
        else:
            found.append(({name}, peers, group))
    for nodes, _, group in found:
        yield LossyGroup(sorted(nodes), group, is_to_blame=True)
    while left:
        bad = Counter(name for ends in {link.ends for link in left} for name in ends)
        name = min(bad, key=lambda name: (-bad[name], name))
        yield LossyGroup([name], [link for link in left if name in link.ends], is_to_blame=False)
        left = [link for link in left if name not in link.ends]


class Lossiness(NamedTuple):
    """The number of requests sent on some links from the first loss to the last, and how many of these were lost."""

    lost: int
    asked: int
    first: int
    last: int

    @property
    def share(self) -> float:
        """The share of the requests on these links that were lost, from 0 to 1."""
        return self.lost / max(1, self.asked)


def _lossiness(links: Sequence[Link], now: int) -> Lossiness:
    """Return how many requests were lost on some links. Single losses long before or after the others do not count."""
    times = sorted(loss.time for link in links for loss in link.losses)
    first, last = times[len(times) // 20], times[-1 - len(times) // 20]
    # of a link that lost many, the earlier losses are forgotten
    first = max([first, *(link.losses[0].time for link in links if len(link.requests.losses) == MOST_LOSSES)])
    lost = asked = 0
    for link in links:
        within = [loss for loss in link.losses if first <= loss.time <= last]
        lost += len(within)
        asked += len(within)
        if len(within) > 1:
            # a link of which the losses are the first and the last request has lost one more than its share
            lost, asked = lost - 1, asked - 1
            asked += within[-1].answered - within[0].answered
        else:
            asked += round(link.requests.answered * (last - first) / max(SECOND, now - link.since))
    return Lossiness(lost, asked, first, last)


def _lost(links: LossyGroup, facts: ClusterFacts) -> Episode | None:
    """Return the episode of a group of lossy links; None if too little is lost, or the losses are not certain."""
    nodes, group, is_to_blame = links
    found = _lossiness(group, facts.now)
    total = sum(len(link.losses) for link in group)
    missing = 0.0 if facts.reach.share is None else 1 - facts.reach.share
    if total < _LEAST_LOST or found.share < max(_LEAST_SHARE, _UNSURE * missing):
        return None
    since, last = min(link.lost_since for link in group), found.last
    if last - since < _LEAST_LENGTH:
        return None
    senders, receivers, is_unsure = _direction(nodes, group, facts)
    fate: wording.Fate = "lost-or-answers" if is_unsure else "lost"
    accused = nodes if is_to_blame else sorted(frozenset[str]().union(*(link.ends for link in group)))
    if _is_answered_too_large(group, facts):
        # it hears all others and has no key of them, or all others hear it and have no new key of it
        accused = [name for name in accused if name in facts.reach.starved or name in facts.reach.lags]
        fate = "large-lost"
    elif all(_has_arrived(link, facts) for link in group):
        fate = "unread"
    last = max(link.losses[-1].time for link in group)
    is_over = facts.now - last > max(_OVER_AFTER, 10 * (last - since) // total)
    share = None if found.share >= _ALL else found.share
    return Episode(
        kind="lossy",
        severity="warning",
        nodes=accused,
        since=since,
        until=last if is_over else None,
        words=partial(wording.lost, share, fate, (nodes, senders, receivers), _ways(group)),
    )


def _has_arrived(lossy: Link, facts: ClusterFacts) -> bool:
    """Return whether the lost requests reached the receiver's host: it has not read them, and was captured alone."""
    is_only_host = all(lossy.destination in link.ends for link in facts.reach.links)
    has_peers = len({link.ends for link in facts.reach.links}) > 1  # a single link may be captured at either end
    return is_only_host and has_peers and sum(loss.is_unread for loss in lossy.losses) > len(lossy.losses) / 2


def _is_answered_too_large(links: Sequence[Link], facts: ClusterFacts) -> bool:
    """Return whether these links lose large answers, which have many keys, while small answers arrive."""
    return all(
        (link.source in facts.reach.starved or link.destination in facts.reach.lags)
        and link.returned > link.losses[0].returned
        for link in links
    )


def _direction(nodes: Sequence[str], links: Sequence[Link], facts: ClusterFacts) -> tuple[set[str], set[str], bool]:
    """Return whose messages to these nodes are lost, to whom theirs are, and whether answers may be lost instead."""
    receivers_of: defaultdict[str, set[str]] = defaultdict(set)
    for link in facts.reach.links:
        receivers_of[link.source].add(link.destination)
    inward: set[str] = set()
    outward: set[str] = set()
    is_unsure = False
    for link in links:
        source, destination = link.source, link.destination
        # if the capture has what the receiver sends, it would have an answer that was lost behind it
        if len(receivers_of[destination]) < 2 and not all(loss.is_unread for loss in link.losses):
            if _lossiness([link], facts.now).share < _ALL:
                is_unsure = True
            elif link.returned == link.losses[0].returned or _is_answered_too_large([link], facts):
                source, destination = destination, source  # the receiver lives, and nothing or little of it arrives
        (inward if destination in nodes else outward).add(source if destination in nodes else destination)
    return inward, outward, is_unsure


def _too_large(facts: ClusterFacts) -> Episode | None:
    """Return the episode of nodes whose links lose all large messages, but not small ones; None if there is none.

    A single link may lose its few large ones by chance. Links that were broken since then do not count, because a node
    that hears nothing is sent large messages repeatedly.
    """
    by_end: list[dict[str, list[Link]]] = []
    for end in ("source", "destination"):
        by_node: defaultdict[str, list[Link]] = defaultdict(list)
        for link in facts.reach.links:
            if link.requests.total_large and not _outages(link, facts, link.requests.blocked_during[0]):
                by_node[getattr(link, end)].append(link)
        by_end.append({node_id: blocked for node_id, links in by_node.items() if (blocked := _blocked(links))})
    from_nodes, to_nodes = by_end
    if not from_nodes and not to_nodes:
        return None
    is_from = bool(from_nodes) and (not to_nodes or len(from_nodes) < len(to_nodes))
    found = from_nodes if is_from else to_nodes
    nodes, links = sorted(found), [link for links in found.values() for link in links]
    ways = [
        (link.source, link.destination, count["lost"], count["late"])
        for link in links
        if (count := link.requests.blocked)
    ]
    since = min(link.requests.blocked_during[0] for link in links)
    words = partial(wording.too_large, is_from, ways)
    return Episode(kind="lossy", severity="warning", nodes=nodes, since=since, words=words)


def _count_blocked(links: Iterable[Link]) -> Counter[str]:
    return sum((link.requests.blocked for link in links if link.requests.blocked), Counter())


def _blocked(links: Sequence[Link]) -> list[Link]:
    """Return the links on which only small requests are answered promptly, since any of them passed a large one."""
    passed_at = max(link.requests.prompt_large_at for link in links)
    found = [link for link in links if link.requests.blocked and link.requests.blocked_during[0] > passed_at]
    count, times = _count_blocked(found), [time for link in found for time in link.requests.blocked_during]
    is_enough = count["lost"] + count["late"] >= (_LEAST_LARGE if count["prompt"] == count["small"] else _LEAST_LOST)
    is_lasting = is_enough and max(times) - min(times) >= _LEAST_LENGTH
    return found if is_lasting and 2 * count["prompt"] > count["small"] else []


# --- answers that come late ---


def late(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node that answers late in bursts, then for each node or link that is always slow."""
    busy = {stray.node_id for stray in facts.reach.strays}
    busy.update(
        absence.node_id
        for absence in facts.reach.missing
        if absence.until is None or (absence.ending == "came-back" and absence.until >= facts.now - RECENT)
    )
    for episode in _late_in_bursts(facts, busy):
        if episode.until is None or episode.until >= facts.now - RECENT:
            busy.update(episode.nodes)
        yield episode
    pairs = [pair for pair in facts.reach.response_times if not busy & {pair.source, pair.destination}]
    for found in slow(pairs):
        times = [
            (pair.destination, pair.source, pair.response_time)
            for pair in pairs
            if pair.response_time is not None and set(found.nodes) <= {pair.source, pair.destination}
        ]
        yield Episode(
            kind="slow",
            severity="warning",
            nodes=list(found.nodes),
            since=facts.reach.began,
            is_start_unknown=True,
            words=partial(wording.slow, found.seconds, found.usual, times),
        )


def _late_in_bursts(facts: ClusterFacts, busy: set[str]) -> Iterator[Episode]:
    """Yield an episode for each node or link with bursts of late answers. Skip ``busy`` nodes: they have others."""
    # after a loss, an answer may be matched to the wrong request
    links = [link for link in facts.reach.links if busy.isdisjoint(link.ends) and len(link.losses) < _LEAST_LOST]
    latest = max((link.requests.late_during[1] for link in links), default=0)
    suspects = [
        link
        for link in links
        if _late_share([link]) > _LEAST_LATE_SHARE / 2
        and link.requests.late_during[1] >= latest - RECENT
        and not _outages(link, facts, link.requests.late_during[0])
    ]
    for nodes, group, is_to_blame in _grouped(suspects, links):
        share, times = _late_share(group), [time for link in group for time in link.requests.late_during]
        # if the other links are late, too, the capturing host may be busy
        least = max(_LEAST_LATE_SHARE, 2 * _late_share([link for link in links if link.ends.isdisjoint(nodes)]))
        is_often = sum(link.requests.late for link in group) >= _LEAST_LATE and least <= share < _ALWAYS_LATE
        if not is_often or max(times) - min(times) < _LEAST_LATE_LENGTH:
            continue
        ends = {name for link in group for name in link.ends}
        cleared = {name for link in links if not link.ends <= ends for name in link.ends}
        ways = [(link.source, link.destination, link.requests.late, _answers(link)) for link in group]
        yield Episode(
            kind="slow",
            severity="warning",
            nodes=nodes if is_to_blame else sorted(ends - cleared or ends),
            since=min(times),
            until=max(times) if facts.now - max(times) > _LATE_OVER_AFTER else None,
            words=partial(wording.late_in_bursts, share, ways),
        )


def _answers(link: Link) -> int:
    """Return the number of answers on a link since shortly before its present series of late ones."""
    return link.requests.answered - link.requests.answered_before


def _late_share(links: Sequence[Link]) -> float:
    return sum(link.requests.late for link in links) / max(1, sum(map(_answers, links)))


class Slow(NamedTuple):
    """A node that has slow links to most other nodes, or the two nodes of a single slow link."""

    nodes: tuple[str, ...]
    seconds: float
    """The median response time."""
    usual: float
    """The median response time of all links."""


def slow(pairs: Iterable[PairCoverage]) -> Iterator[Slow]:
    """Yield the nodes with mostly slow links, then the slow links between other nodes.

    Of both directions, the longer response time counts: a capture on the host of a node sees the node's own answers
    before they travel through the network.
    """
    links: dict[tuple[str, ...], float] = {}
    for pair in pairs:
        ends = tuple(sorted((pair.source, pair.destination)))
        if pair.response_time is not None and pair.answers >= LEAST_ANSWERS:
            links[ends] = max(pair.response_time, links.get(ends, 0.0))
    if not links:
        return
    usual = median_low(links.values())
    found = {ends: seconds for ends, seconds in links.items() if seconds >= max(_SLOW_SECONDS, _SLOW_RATIO * usual)}
    links_of = Counter(name for ends in links for name in ends)
    while (name := _to_blame(found, links_of)) is not None:
        yield Slow((name,), median_low(seconds for ends, seconds in found.items() if name in ends), usual)
        found = {ends: seconds for ends, seconds in found.items() if name not in ends}
    for ends, seconds in sorted(found.items()):
        yield Slow(ends, seconds, usual)
