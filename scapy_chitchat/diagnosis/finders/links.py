# SPDX-License-Identifier: GPL-2.0-or-later
"""Find requests between live nodes that are lost or answered late.

Every Syn and SynAck is a *request* that should get an answer. Each rule here defines what it means for one to fail,
has link_series.py group the failures into series, and then checks whether a series really has the pattern that the
rule is looking for. If there is a deeper cause, such as a wrong address, incidents.py drops the episode later.

The specific rules run first. For example, if a firewall drops IP fragments, the large requests to a node are lost
while the small ones get through. ``_too_large`` recognizes that and takes those links, so ``_lost`` doesn't report
them again as ordinary packet loss.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import pairwise
from statistics import median_low
from typing import NamedTuple

from msgspec.structs import replace

import scapy_chitchat.diagnosis.finders.link_wording as wording
from scapy_chitchat.cluster.results.reachability import Link, Reach
from scapy_chitchat.cluster.traffic.requests import LATE_AFTER, SLOW, Outcome
from scapy_chitchat.diagnosis.episode import MANY_REQUESTS, Episode
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.finders.link_series import (
    OutcomeTest,
    Series,
    failures_by_link,
    ongoing_series,
    widespread_series,
    worst_links,
)
from scapy_chitchat.util.units import SECOND

# Lowering any of these thresholds reports milder faults, at the price of more false alarms.
_MIN_RATE = 0.1
"""The fraction of requests that have to fail."""
_MIN_LENGTH = 8 * SECOND
"""How long the failures have to go on, so that a single hiccup isn't reported."""
_MIN_SLOW_LENGTH = 4 * SECOND
"""The same for a link on which nearly every answer is slow."""
_FEW_REQUESTS = 4
"""How many failures are enough if they follow a clear pattern, such as nearly all large requests and no small ones."""
_MIN_IGNORED_ON_ONE_LINK = MANY_REQUESTS // 2
"""How many unanswered V1 Syns are enough if they are all on the same link."""
_NEARLY_ALL = 0.9
"""The fraction of requests that makes such a pattern."""
_CAPTURE_LOSS_FACTOR = 2.5
"""A message that the capture missed can look lost, so the loss rate has to be this many times the capture's own."""
_MAX_PROMPT_ANSWER = SECOND // 2
"""A request that takes longer than this was held up, however far away the node is."""
_SLOW_RATIO = 10
"""How many times slower than the median link a link has to be."""
_LATE_RATIO = 4
"""An answer is late after ``LATE_AFTER`` plus this many times the usual response time."""
_BURST_CONTRAST = 2
"""How many times more often a hub's answers have to be late than those on the other links."""

# These two decide between explanations for a loss.
_MAX_SMALL_RATE = 0.5
"""If this fraction of the small requests fails too, size isn't the cause, however many large ones have failed."""
_MIN_RETURN_TRAFFIC = 0.25
"""The way back is open if a message came the other way between at least this fraction of consecutive losses."""

_Found = Iterator[tuple[Series, Episode]]
"""What a rule yields: each episode, with the series of failures that it explains."""


class _LinkFate(NamedTuple):
    """What we can tell about the losses on one link."""

    fate: wording.Fate
    are_answers_lost: bool = False
    """Whether it is the answers that get lost, rather than the requests."""


def failing_links(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield the episodes from all the rules. Later rules, except for ``_slow``, skip links that are explained."""
    unexplained = list(facts.reach.links)
    for rule in (_too_large, _ignored, _lost, _slow, _late_in_bursts):
        found = list(rule(unexplained, facts))
        for series, episode in found:
            unexplained = [link for link in unexplained if not _explains(series, link)]
            yield episode


def _explains(series: Series, link: Link) -> bool:
    """Return whether a link is part of a series, or has an end at a hub that is to blame for it."""
    if link in series.failed:
        return True
    return series.is_hub_to_blame and not link.ends.isdisjoint(series.hubs)


def _is_majority(count: int, total: int) -> bool:
    return 2 * count > total


# --- lost requests ---


def _explanations(
    links: Sequence[Link], has_failed: OutcomeTest, now: int, *, min_failures: int
) -> tuple[Series | None, Iterator[Series]]:
    """Return the ongoing failures both as a widespread series, if they form one, and as a series for each hub."""
    by_hub = partial(ongoing_series, links, now=now, min_failures=min_failures, min_length=_MIN_LENGTH)
    everywhere = widespread_series(links, has_failed, min_length=_MIN_LENGTH)
    if everywhere and everywhere.is_over(now):
        # Its failures are far apart on any one link, so they would seem to continue there.
        return None, by_hub(lambda outcome: outcome.time > everywhere.last and has_failed(outcome))
    return everywhere, by_hub(has_failed)


def _too_large(links: Sequence[Link], facts: ClusterFacts) -> _Found:
    """Find the links on which large requests are lost or late, while small ones are answered promptly."""

    def has_failed(outcome: Outcome) -> bool:
        return outcome.is_large and _is_held_up(outcome)

    everywhere, by_hub = _explanations(links, has_failed, facts.now, min_failures=_FEW_REQUESTS)
    for series in [everywhere] if everywhere else by_hub:
        failed = series.failed_requests
        large_rate = series.failure_rate(_is_held_up, among=lambda outcome: outcome.is_large)
        small_rate = series.failure_rate(_is_held_up, among=lambda outcome: not outcome.is_large)
        # With only a few failures to go on, the contrast has to be sharper.
        max_small_rate = _MAX_SMALL_RATE if len(failed) >= MANY_REQUESTS else _MIN_RATE
        if large_rate < _NEARLY_ALL or small_rate >= max_small_rate:
            continue
        answered = sum(outcome.response_time is not None for outcome in failed)
        is_only_late = _is_majority(answered, len(failed))
        route = wording.route(series.hubs, series.directions)
        episode = series.episode("lossy", partial(wording.too_large, is_only_late, route, series.counts()))
        yield series, replace(episode, symptom="delay" if is_only_late else "loss")


def _is_held_up(outcome: Outcome) -> bool:
    return outcome.response_time is None or outcome.response_time > _MAX_PROMPT_ANSWER


def _ignored(links: Sequence[Link], _: ClusterFacts) -> _Found:
    """Find the nodes that can't read protocol V1: they answer everything except V1 Syns."""
    failed = {link: lost for link, lost in failures_by_link(links, _is_lost).items() if _only_loses_v1_syns(link, lost)}
    times = [outcome.time for lost in failed.values() for outcome in lost]
    is_clear_on_one_link = any(len(lost) >= _MIN_IGNORED_ON_ONE_LINK for lost in failed.values())
    if len(times) >= MANY_REQUESTS or is_clear_on_one_link:
        receivers = sorted({link.destination for link in failed})
        series = Series(receivers, is_hub_to_blame=False, failed=failed, since=min(times), last=max(times))
        yield series, series.episode("ignored", partial(wording.ignored, series.counts()), blamed=receivers)


def _only_loses_v1_syns(link: Link, lost: Sequence[Outcome]) -> bool:
    """Return whether a link works, but never for a V1 Syn, and nearly all its lost requests are V1 Syns."""
    answered = [outcome for outcome in link.outcomes if outcome.response_time is not None]
    if not answered or any(outcome.is_v1_syn for outcome in answered):
        return False
    return sum(outcome.is_v1_syn for outcome in lost) >= _NEARLY_ALL * len(lost)


def _lost(links: Sequence[Link], facts: ClusterFacts) -> _Found:
    """Find the links that lose requests or their answers."""
    reach = facts.reach
    captured_fraction = reach.share or 1
    min_rate = max(_MIN_RATE, _CAPTURE_LOSS_FACTOR * (1 - captured_fraction))
    explain = partial(_explanations, has_failed=_is_lost, now=facts.now, min_failures=MANY_REQUESTS)

    def is_serious(series: Series) -> bool:
        return _fair_loss_rate(series, links) >= min_rate

    everywhere, by_hub = explain(links)
    outliers = [] if everywhere else worst_links(links, _is_lost, facts.now, min_length=_MIN_LENGTH)
    if outliers:
        everywhere, by_hub = explain([link for link in links if link not in outliers])
    if everywhere:
        rate = everywhere.failure_rate(_is_lost)
        # If the overall rate is just under the threshold, some nodes exceed it by chance. They aren't to blame.
        if rate >= min_rate or any(map(is_serious, by_hub)):
            route = wording.route(everywhere.hubs, everywhere.directions)
            words = partial(wording.lost, rate, "lost", route, everywhere.counts())
            yield everywhere, everywhere.episode("lossy", words)
        by_hub = ongoing_series(outliers, _is_lost, facts.now, min_failures=MANY_REQUESTS, min_length=_MIN_LENGTH)

    for series in filter(is_serious, by_hub):
        fate, directions = _common_fate(series, reach)
        blamed: set[str] = set()
        if fate == "large-lost" and not series.is_hub_to_blame:
            # The link doesn't show which end is at fault, but the digests show whose keys aren't getting in or out.
            blamed = {name for name in series.nodes if name in reach.starved or name in reach.lags}
        route = wording.route(series.hubs, directions)
        rate = series.failure_rate(_is_lost)
        episode = series.episode("lossy", partial(wording.lost, rate, fate, route, series.counts()), blamed)
        is_blocked = fate != "large-lost" and rate >= _NEARLY_ALL and _fair_loss_rate(series, links) >= _NEARLY_ALL
        yield series, replace(episode, symptom="block" if is_blocked else "loss", holds_up_keys=fate == "large-lost")


def _is_lost(outcome: Outcome) -> bool:
    return outcome.is_lost


def _fair_loss_rate(series: Series, links: Sequence[Link]) -> float:
    """Return the loss rate to compare with the threshold.

    In a large cluster, a link has so few requests that a single loss is a large fraction of them. So if the typical
    failing link has lost just one, we count the hub's healthy links too.
    """
    typical_losses = median_low(len(losses) for losses in series.failed.values())
    if typical_losses > 1:
        return series.failure_rate(_is_lost)
    hub_links = [link for link in links if not link.ends.isdisjoint(series.hubs)]
    return series.failure_rate(_is_lost, links=hub_links)


def _common_fate(series: Series, reach: Reach) -> tuple[wording.Fate, list[tuple[str, str]]]:
    """Return what happens to the messages in a series, and in which directions. If the links disagree, be vague."""
    fates: set[wording.Fate] = set()
    directions = []
    for link, losses in series.failed.items():
        fate, are_answers_lost = _fate(link, losses, series.failure_rate(_is_lost, links=[link]), reach)
        fates.add(fate)
        if are_answers_lost:
            directions.append((link.destination, link.source))
        else:
            directions.append((link.source, link.destination))
    if len(fates) != 1 or "unanswered" in fates:
        return "unanswered", series.directions
    return fates.pop(), directions


def _fate(link: Link, losses: Sequence[Outcome], loss_rate: float, reach: Reach) -> _LinkFate:
    """Work out what happens to the requests on a link that get no answer."""
    # ``returned`` counts the messages in the opposite direction, so it increases if any arrive between two losses.
    gaps_with_traffic = sum(earlier.returned < later.returned for earlier, later in pairwise(losses))
    is_way_back_open = gaps_with_traffic >= _MIN_RETURN_TRAFFIC * len(losses)

    # Either the source isn't receiving its peers' keys, or the destination's keys aren't reaching its peers.
    are_keys_missing = link.source in reach.starved or link.destination in reach.lags
    if is_way_back_open and are_keys_missing:
        # If the requests were small, the large messages must be their answers.
        are_mostly_large = _is_majority(sum(loss.is_large for loss in losses), len(losses))
        return _LinkFate("large-lost", are_answers_lost=not are_mostly_large)

    are_mostly_unread = _is_majority(sum(loss.is_unread for loss in losses), len(losses))
    if are_mostly_unread:
        # The receiver never read the requests. We only know that they arrived if we captured them on its host.
        if _was_captured_at(link.destination, reach):
            return _LinkFate("unread")
        return _LinkFate("lost")

    if loss_rate >= _NEARLY_ALL and not is_way_back_open:
        # The receiver is alive, and yet not even its own Syns arrive. But if it's deaf, it may not know the sender.
        is_deaf = link.deaf_at > max(losses[-1].time - reach.silence, 0)
        return _LinkFate("lost", are_answers_lost=not is_deaf)
    return _LinkFate("unanswered")


def _was_captured_at(node_id: str, reach: Reach) -> bool:
    """Return whether the capture was made on this node's host. With only one pair of nodes, it could be either."""
    pairs = {link.ends for link in reach.links}
    return len(pairs) > 1 and all(node_id in pair for pair in pairs)


# --- late answers ---


def _slow(_: Sequence[Link], facts: ClusterFacts) -> _Found:
    """Find the links on which nearly all answers take much longer than on the others."""
    links = facts.reach.links  # A link can be both lossy and slow, so include those that earlier rules have explained.
    usual = _usual_response_time(links)
    limit = max(SLOW, _SLOW_RATIO * usual)

    def is_slow(outcome: Outcome) -> bool:
        return outcome.took(limit)

    for series in ongoing_series(links, is_slow, facts.now, min_failures=_FEW_REQUESTS, min_length=_MIN_SLOW_LENGTH):
        if series.failure_rate(is_slow, among=_is_timed) < _NEARLY_ALL:
            continue
        median = median_low(outcome.response_time or 0 for outcome in series.failed_requests)
        answers = [(link.destination, link.source) for link in series.failed]
        words = partial(wording.slow, median, usual, wording.route(series.hubs, answers), series.counts())
        yield series, series.episode("slow", words)


def _late_in_bursts(links: Sequence[Link], facts: ClusterFacts) -> _Found:
    """Find the links on which many answers are late, but not all."""
    limit = LATE_AFTER + _LATE_RATIO * _usual_response_time(facts.reach.links)

    def is_late(outcome: Outcome) -> bool:
        return outcome.is_timed and (outcome.response_time or 0) > limit

    for series in ongoing_series(links, is_late, facts.now, min_failures=MANY_REQUESTS, min_length=_MIN_LENGTH):
        rate = series.failure_rate(is_late, among=_is_timed)
        # If the other links are late too, the capturing host may simply be busy.
        other_links = [link for link in links if link.ends.isdisjoint(series.hubs)]
        rate_elsewhere = series.failure_rate(is_late, among=_is_timed, links=other_links)
        if rate < max(_MIN_RATE, _BURST_CONTRAST * rate_elsewhere):
            continue
        blamed = set() if series.is_hub_to_blame else _without_other_peers(series.nodes, links)
        yield series, series.episode("slow", partial(wording.late_in_bursts, rate, series.counts()), blamed)


def _is_timed(outcome: Outcome) -> bool:
    return outcome.is_timed


def _without_other_peers(suspects: set[str], links: Iterable[Link]) -> set[str]:
    """Return the suspects that aren't cleared by having a link to a node outside the group."""
    outside_links = [link for link in links if not link.ends <= suspects]
    cleared = {*link.ends for link in outside_links}
    return suspects - cleared


def _usual_response_time(links: Iterable[Link]) -> int:
    """Return the median response time over all pairs of nodes, or 0 if none is known.

    For each pair, the slower direction counts, because a capture on a node's host sees that node's answers at once.
    """
    by_pair: dict[frozenset[str], int] = {}
    for link in links:
        if link.response_time is not None:
            pair = link.ends
            by_pair[pair] = max(link.response_time, by_pair.get(pair, link.response_time))
    return median_low(by_pair.values()) if by_pair else 0
