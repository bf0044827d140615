# SPDX-License-Identifier: GPL-2.0-or-later
"""Find the Quickwit nodes that gossip but are not ready, and find the outage that may be the reason."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial

from msgspec.structs import replace

import scapy_chitchat.diagnosis.wording as wording
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis.episode import Episode, union, worst
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.history import OutageHistory
from scapy_chitchat.diagnosis.incidents import OUTAGES
from scapy_chitchat.diagnosis.problem import Severity
from scapy_chitchat.diagnosis.roles import Roles

_SLOW_START = 20 * SECOND
"""The time of NOT_READY that is worth a note after a start. Quickwit is ready after 2 to 5 s."""
_LONG_NOT_READY = 30 * SECOND
"""The time of NOT_READY that is a problem."""
_RECOVERY = 20 * SECOND
"""The longest time that nodes need to be READY after the metastore is back. Quickwit takes 4 to 7 s."""
_CONTROL_PLANE_WAIT = 300 * SECOND
"""How long a starting Quickwit node waits for the control plane."""
_CONTROL_PLANE_CLIENTS = ("indexer", "janitor", "compactor")
"""The services that wait for the control plane when they start."""


def not_ready(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each live node whose ingester has failed, or that is NOT_READY and not merely starting."""
    reach = facts.reach
    for node_id, since in reach.failed.items():
        yield replace(_episode(node_id, since, "problem", facts), words=wording.ingester_failed)
    latest = max(reach.not_ready.values(), default=0)
    is_none_ready = len(reach.not_ready) == len(reach.living) and facts.now - latest >= _SLOW_START
    for node_id, since in reach.not_ready.items():
        if node_id not in reach.failed and (severity := _severity(node_id, facts, is_none_ready=is_none_ready)):
            yield replace(_episode(node_id, since, severity, facts), is_starting=node_id in reach.starting)


def turned_ready(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node that turned READY late, from a value that is older than the capture."""
    for member in facts.reach.past.members:
        if member.turned_ready - member.first >= _SLOW_START:
            episode = _episode(member.node_id, member.first, "note", facts)
            yield replace(episode, until=member.turned_ready, may_be_older=True)


def with_startup(episode: Episode, history: OutageHistory, reach: Reach) -> Episode:
    """Return the episode of a node that has never been READY, with what is known about its start."""
    generations = (each for each in reach.past.members if each.node_id in episode.nodes and each.first <= episode.end)
    member = max(generations, key=lambda generation: generation.first, default=None)
    if member is None:
        return episode
    if member.started < reach.began:
        episode = replace(episode, may_be_older=True)
    if member.started and episode.since - member.started > _CONTROL_PLANE_WAIT:
        return episode
    roles = history.roles
    is_client = any(_provides(member, service, roles) for service in _CONTROL_PLANE_CLIENTS)
    if not is_client or _provides(member, "control-plane", roles):
        return episode
    absent = set()
    for outage in history.outages:
        since, until = max(outage.since, episode.since), min(outage.end, episode.end)
        if since < until and _provides(outage.member, "control-plane", roles):
            vacant, _ = roles.vacancy(outage.member, since, until)
            if vacant:
                absent.add(outage.member.node_id)
    return replace(episode, needs_control_plane=True, absent_control_planes=sorted(absent))


def _provides(member: Lifetime, service: str, roles: Roles) -> bool:
    """Return whether a node runs a service. If the capture doesn't have the node's keys, judge by its name."""
    return any(service in name for name in roles.of(member) or [member.node_id])


def _severity(node_id: str, facts: ClusterFacts, *, is_none_ready: bool) -> Severity | None:
    """Return how bad it is that a node is NOT_READY now; None if it has only just started."""
    reach = facts.reach
    length = facts.now - reach.not_ready[node_id]
    if length >= _LONG_NOT_READY:
        return "problem"
    was_probed = reach.is_probed and reach.not_ready[node_id] <= reach.began and length >= reach.silence
    if was_probed or is_none_ready:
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
    """Return the episodes. Nodes that were NOT_READY for lack of a metastore become a part of that outage.

    The other nodes that were not ready at the same time share an episode.
    """
    unready = [each for each in episodes if each.words is wording.not_ready]
    others = []
    for episode in episodes:
        if episode.kind in OUTAGES and (caused := [each for each in unready if _is_caused_by(each, episode)]):
            unready = [each for each in unready if not _is_caused_by(each, episode)]
            episode = replace(
                episode,
                severity="problem" if episode.until is None else episode.severity,
                until=episode.until and max(each.end for each in (episode, *caused)),
                not_ready=sorted({node_id for each in caused for node_id in each.nodes}),
            )
        if episode.words is not wording.not_ready:
            others.append(episode)
    return [*others, *_grouped(unready)]


def _is_caused_by(unready: Episode, outage: Episode) -> bool:
    """Return whether a node turned NOT_READY while an outage hid the metastore from it, and was READY soon after."""
    is_named = unready.nodes[0] in (*outage.nodes, *outage.others)
    is_cut_off = outage.kind == "split" or (outage.kind == "unreachable" and is_named)  # a split has all nodes
    is_during = (
        outage.overlaps(unready.since - _RECOVERY, unready.since + _RECOVERY // 2)
        and unready.end <= outage.end + _RECOVERY
    )
    return is_during and (outage.loses_metastore or is_cut_off)


def _grouped(episodes: Sequence[Episode]) -> Iterator[Episode]:
    """Yield one episode for all that last, one for all nodes that are gone, and one for others that overlap."""
    lasting: list[Episode] = []
    gone: list[Episode] = []
    overlapping: list[list[Episode]] = []
    end = 0
    for episode in sorted(episodes, key=lambda each: each.since):
        if episode.until is None:
            lasting.append(episode)
        elif episode.ending != "recovered" and lasting:
            continue  # it says nothing new that one of the nodes has stopped
        elif overlapping and episode.since <= end:
            overlapping[-1].append(episode)
            end = max(end, episode.until)
        else:
            overlapping.append([episode])
            end = episode.until
    for group in overlapping:
        if all(each.ending == "gone" for each in group):
            gone += group
        else:
            yield _merged(group)
    if gone:
        yield replace(_merged(gone), spans=union(span for each in gone for span in each.times))
    if lasting:
        yield _merged(lasting)


def _merged(group: Sequence[Episode]) -> Episode:
    """Return one episode for several, which are in the order of their starts."""
    lengths: Counter[str] = Counter()
    for episode in group:
        lengths[episode.nodes[0]] += episode.length
    return replace(
        max(group, key=lambda each: each.end),
        since=group[0].since,
        from_start=group[0].from_start,
        may_be_older=any(episode.from_start or episode.may_be_older for episode in group),
        needs_control_plane=any(episode.needs_control_plane for episode in group),
        absent_control_planes=sorted({name for episode in group for name in episode.absent_control_planes}),
        severity=worst(each.severity for each in group),
        nodes=sorted(lengths),
        subjects=group[0].nodes,
        others=sorted(lengths),
        words=partial(wording.not_ready, lengths=list(lengths.values())),
    )
