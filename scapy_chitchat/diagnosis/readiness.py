# SPDX-License-Identifier: GPL-2.0-or-later
"""Find the Quickwit nodes that gossip but are not ready, and attribute them to an outage of the metastore."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

import scapy_chitchat.diagnosis.wording as wording
from scapy_chitchat.cluster.liveness import SECOND
from scapy_chitchat.diagnosis.episode import LONG, Episode, worst
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.problem import Severity

_SLOW_START, _URGENT = 20 * SECOND, 45 * SECOND
"""The times of NOT_READY that are worth a note after a start, and a problem. Quickwit is ready after 2 to 5 s."""
_PROBED = 10 * SECOND
"""The time after which it is a warning that a probe has found a node NOT_READY."""
_RECOVERY = 20 * SECOND
"""The longest time that nodes need to be READY after the metastore is back. Quickwit takes 4 to 7 s."""


def not_ready(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each live node whose ingester has failed, or that is NOT_READY and not merely starting."""
    reach = facts.reach
    for node_id, since in reach.failed.items():
        yield replace(_episode(node_id, since, "problem", facts), words=wording.ingester_failed)
    for node_id, since in reach.not_ready.items():
        if node_id not in reach.failed and (severity := _severity(node_id, facts)):
            yield _episode(node_id, since, severity, facts)
    for node_id, since, until in reach.turned_ready:
        if until - since >= _SLOW_START:
            episode = _episode(node_id, since, "warning" if until - since >= LONG else "note", facts)
            yield replace(episode, until=until, ending="recovered")


def _severity(node_id: str, facts: ClusterFacts) -> Severity | None:
    """Return how bad it is that a node is NOT_READY now; None if it has only just started."""
    reach = facts.reach
    length = facts.now - reach.not_ready[node_id]
    if length >= _URGENT:
        return "problem"
    was_probed = reach.is_probed and reach.not_ready[node_id] <= reach.began and length >= _PROBED
    is_none_ready = (
        len(reach.not_ready) == len(reach.started) and facts.now - max(reach.not_ready.values()) >= _SLOW_START
    )
    if length >= LONG or was_probed or is_none_ready:
        return "warning"
    return "note" if length >= _SLOW_START or node_id not in reach.starting else None


def _episode(node_id: str, since: int, severity: Severity, facts: ClusterFacts) -> Episode:
    from_start = since <= facts.reach.began
    return Episode(
        kind="not-ready",
        severity=severity,
        nodes=[node_id],
        since=since,
        from_start=from_start,
        words=wording.not_ready,
    )


def with_consequences(episodes: Sequence[Episode]) -> list[Episode]:
    """Return the episodes. Nodes that were NOT_READY for lack of a metastore become a part of that outage."""
    unready = [each for each in episodes if each.words is wording.not_ready]
    others = []
    for episode in episodes:
        if episode.loses_metastore and (caused := [each for each in unready if _is_caused_by(each, episode)]):
            unready = [each for each in unready if each not in caused]
            episode = replace(
                episode,
                severity="problem" if episode.until is None else worst(each.severity for each in (episode, *caused)),
                until=episode.until and max(each.end for each in (episode, *caused)),
                not_ready=sorted({node_id for each in caused for node_id in each.nodes}),
            )
        if episode.words is not wording.not_ready:
            others.append(episode)
    return others + unready


def _is_caused_by(unready: Episode, outage: Episode) -> bool:
    """Return whether a node turned NOT_READY during an outage, and was READY soon after its end."""
    if not outage.overlaps(unready.since - _RECOVERY, unready.since):
        return False
    return outage.until is None or (unready.until is not None and unready.until <= outage.until + _RECOVERY)


def grouped(episodes: Iterable[Episode]) -> list[Episode]:
    """Return the episodes. Nodes that were not ready at the same time share one."""
    found: list[Episode] = []
    latest: dict[object, int] = {}
    for episode in sorted(episodes, key=lambda each: each.since):
        if episode.kind != "not-ready":
            found.append(episode)
            continue
        alike = episode.words, episode.until is None, episode.severity == "note", episode.is_sum, episode.ending
        if alike not in latest or found[latest[alike]].end < episode.since:
            latest[alike] = len(found)
            found.append(episode)
            continue
        group = found[latest[alike]]
        found[latest[alike]] = replace(
            group,
            nodes=sorted({*group.nodes, *episode.nodes}),
            severity=worst((group.severity, episode.severity)),
            until=group.until and max(group.end, episode.end),
            spans=max(group, episode, key=lambda each: each.length).spans,
        )
    return found
