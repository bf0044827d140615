# SPDX-License-Identifier: GPL-2.0-or-later
"""Find Quickwit nodes that gossip but aren't ready, and connect them with the outage that may be the reason.

A Quickwit node sets its ``readiness`` key to NOT_READY while it starts and, up to Quickwit 0.9.0, whenever it can't
reach the metastore. So one outage often makes many nodes NOT_READY. ``not_ready`` yields an episode for each of them,
and ``with_consequences`` later folds those into the outage, or else merges them with each other.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial
from operator import attrgetter

from msgspec.structs import replace

import scapy_chitchat.diagnosis.wording as wording
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis.assessment import ClusterAssessment
from scapy_chitchat.diagnosis.episode import MAX_REPEAT_GAP, MIN_REPEATS, Episode, union, worst
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.incidents import OUTAGES
from scapy_chitchat.diagnosis.outage.history import OutageHistory
from scapy_chitchat.diagnosis.outage.roles import STEADY, Roles
from scapy_chitchat.diagnosis.problem import Severity
from scapy_chitchat.util.units import SECOND

READINESS_KEYS = ("readiness", "ingester.status")
"""The keys in which a Quickwit node says whether it can do its job."""
SLOW_START = 20 * SECOND
"""How long a starting node may be NOT_READY without a note. Quickwit needs 2 to 5 s, so this leaves a wide margin."""
_LONG_NOT_READY = 30 * SECOND
"""How long a node has to be NOT_READY to be a problem. Less would alert on slow starts, and more would delay alerts."""
_RECOVERY = 20 * SECOND
"""How long nodes may take to be READY again once the metastore is back. Quickwit needs 4 to 7 s. If this is too short,
one fault is reported twice. If it is too long, a node with a fault of its own is hidden in the outage."""
_STARTUP = 5 * SECOND
"""How long a metastore is still out of service after it has restarted."""
_LONG_WITHOUT_METASTORE = 60 * SECOND
"""How much recent downtime of the only metastore is more than a few rollouts would cause."""
_CONTROL_PLANE_WAIT = 300 * SECOND
"""How long a starting Quickwit node waits for the control plane."""
_CONTROL_PLANE_CLIENTS = ("indexer", "janitor", "compactor")
"""The services that wait for the control plane when they start."""


def not_ready(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each live node whose ingester has failed, or that is NOT_READY and not merely starting."""
    reach = facts.reach
    for node_id, since in reach.failed.items():
        episode = _episode(node_id, since, "problem", facts)
        yield replace(episode, words=wording.ingester_failed)

    latest = max(reach.not_ready.values(), default=0)
    is_none_ready = len(reach.not_ready) == len(reach.living) and facts.now - latest >= SLOW_START
    for node_id, since in reach.not_ready.items():
        if node_id in reach.failed:
            continue
        severity = _severity(node_id, facts, is_none_ready=is_none_ready)
        if severity:
            episode = _episode(node_id, since, severity, facts)
            yield replace(episode, is_starting=node_id in reach.starting)


def turned_ready(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node that became READY late, which proves that it was NOT_READY until then.

    Nodes only gossip changes, so this is how we learn of a NOT_READY that was set before the capture.
    """
    for member in facts.reach.past.members:
        if member.turned_ready - member.first >= SLOW_START:
            episode = _episode(member.node_id, member.first, "note", facts)
            yield replace(episode, until=member.turned_ready, may_be_older=True)


def _severity(node_id: str, facts: ClusterFacts, *, is_none_ready: bool) -> Severity | None:
    """Return how bad it is that a node is NOT_READY now, or None if it has only just started."""
    reach = facts.reach
    since = reach.not_ready[node_id]
    length = facts.now - since
    if length >= _LONG_NOT_READY:
        return "problem"
    if is_none_ready:
        return "warning"
    was_found_by_probe = reach.is_probed and since <= reach.began
    if was_found_by_probe and length >= reach.silence:
        return "warning"  # It may have been NOT_READY for much longer than we have been watching.
    if node_id in reach.starting and length < SLOW_START:
        return None
    return "note"


def _episode(node_id: str, since: int, severity: Severity, facts: ClusterFacts) -> Episode:
    return Episode(
        kind="not-ready",
        severity=severity,
        nodes=[node_id],
        since=since,
        from_start=since <= facts.reach.began,
        words=wording.not_ready,
    )


def is_out_of_service(cluster: ClusterAssessment) -> bool:
    """Return whether nodes remain NOT_READY for any reason, or the only metastore is down or keeps exiting.

    The metastore counts on its own, because we may have missed the changes to NOT_READY, or there may not be any.
    """
    ongoing = (episode for episode in cluster.episodes if episode.until is None)
    if any(episode.kind == "not-ready" and episode.severity == "problem" for episode in ongoing):
        return True
    if not any(episode.loses_metastore for episode in cluster.episodes):
        return False
    now, roles = cluster.facts.now, Roles(cluster.facts.reach.past.members)
    recent = (outage for outage in cluster.outages if now - outage.end <= MAX_REPEAT_GAP)
    outages = [outage for outage in recent if roles.is_last_metastore(outage.member, outage.end - 1, outage.end)]
    if sum(outage.length + _STARTUP for outage in outages) < _LONG_WITHOUT_METASTORE:
        return False
    uptime = now - max(outage.end for outage in outages)
    return uptime == 0 or (len(outages) >= MIN_REPEATS and uptime < STEADY)


# --- nodes that have never been READY ---


def with_startup(episode: Episode, history: OutageHistory, reach: Reach) -> Episode:
    """Add what we know about the start of a node that has never been READY. It may be waiting for the control plane."""
    generations = [
        member for member in reach.past.members if member.node_id in episode.nodes and member.first <= episode.end
    ]
    if not generations:
        return episode
    member = max(generations, key=attrgetter("first"))
    if member.started < reach.began:
        episode = replace(episode, may_be_older=True)

    has_given_up_waiting = member.started and episode.since - member.started > _CONTROL_PLANE_WAIT
    if has_given_up_waiting or not _needs_remote_control_plane(member, history.roles):
        return episode
    return replace(episode, needs_control_plane=True, absent_control_planes=_absent_control_planes(episode, history))


def _needs_remote_control_plane(member: Lifetime, roles: Roles) -> bool:
    is_client = any(roles.provides(member, service) for service in _CONTROL_PLANE_CLIENTS)
    return is_client and not roles.provides(member, "control-plane")


def _absent_control_planes(episode: Episode, history: OutageHistory) -> list[str]:
    """Return the control planes that were gone during an episode, with no other node to stand in for them."""
    absent = set()
    for outage in history.outages:
        since = max(outage.since, episode.since)
        until = min(outage.end, episode.end)
        if since >= until or not history.roles.provides(outage.member, "control-plane"):
            continue
        if history.roles.time_vacant(outage.member, since, until):
            absent.add(outage.member.node_id)
    return sorted(absent)


# --- merging ---


def with_consequences(episodes: Sequence[Episode]) -> list[Episode]:
    """Fold NOT_READY episodes into the outages that caused them, and merge the remaining ones that overlap."""
    # A failed ingester also has the kind "not-ready", but it stays an episode of its own.
    unready = [episode for episode in episodes if episode.words is wording.not_ready]
    others = [episode for episode in episodes if episode.words is not wording.not_ready]
    result = []
    for episode in others:
        consequences = []
        if episode.kind in OUTAGES:
            consequences = [candidate for candidate in unready if _is_caused_by(candidate, episode)]
        if consequences:
            unready = [candidate for candidate in unready if not _is_caused_by(candidate, episode)]
            episode = _absorb(episode, consequences)
        result.append(episode)
    return [*result, *_merge_overlapping(unready)]


def _is_caused_by(unready: Episode, outage: Episode) -> bool:
    """Return whether a node became NOT_READY while an outage hid the metastore from it, and was READY soon after."""
    is_named = unready.nodes[0] in (*outage.nodes, *outage.others)
    is_cut_off = outage.kind == "split" or (outage.kind == "unreachable" and is_named)  # A split involves all nodes.
    if not outage.loses_metastore and not is_cut_off:
        return False
    began_with_outage = outage.overlaps(unready.since - _RECOVERY, unready.since + _RECOVERY // 2)
    ended_with_outage = unready.end <= outage.end + _RECOVERY
    return began_with_outage and ended_with_outage


def _absorb(outage: Episode, consequences: Sequence[Episode]) -> Episode:
    """Add its consequences to an outage. It is a problem while it lasts, and only ends when they have ended too."""
    nodes = {*episode.nodes for episode in consequences}
    outage = replace(outage, not_ready=sorted(nodes), parts=[outage, *consequences])
    if outage.until is None:
        return replace(outage, severity="problem")
    if outage.until == 0:
        return outage  # A time of 0 means that the timestamps are missing.
    return replace(outage, until=max(episode.end for episode in (outage, *consequences)))


def _merge_overlapping(episodes: Sequence[Episode]) -> Iterator[Episode]:
    """Yield one episode for all that are ongoing, one for all whose nodes are gone, and one for each other overlap."""
    ongoing: list[Episode] = []
    past: list[Episode] = []
    for episode in sorted(episodes, key=attrgetter("since")):
        if episode.until is None:
            ongoing.append(episode)
        elif episode.ending == "recovered" or not ongoing:
            past.append(episode)
        # Otherwise, we lost sight of a node during a fault that is still ongoing, which tells the user nothing new.

    gone: list[Episode] = []
    for group in _overlapping_groups(past):
        if all(episode.ending == "gone" for episode in group):
            gone += group
        else:
            yield _merged(group)
    if gone:
        spans = union(*episode.all_spans for episode in gone)
        yield replace(_merged(gone), spans=spans)
    if ongoing:
        yield _merged(ongoing)


def _overlapping_groups(episodes: Sequence[Episode]) -> list[list[Episode]]:
    """Group the episodes that overlap. They must be sorted by their starts."""
    groups: list[list[Episode]] = []
    end = 0
    for episode in episodes:
        if groups and episode.since <= end:
            groups[-1].append(episode)
            end = max(end, episode.end)
        else:
            groups.append([episode])
            end = episode.end
    return groups


def _merged(group: Sequence[Episode]) -> Episode:
    """Merge the episodes of several nodes into one. They must be sorted by their starts."""
    first = group[0]
    last_to_end = max(group, key=attrgetter("end"))
    lengths: Counter[str] = Counter()
    for episode in group:
        lengths[episode.nodes[0]] += episode.length
    return replace(
        last_to_end,
        since=first.since,
        from_start=first.from_start,
        may_be_older=any(episode.from_start or episode.may_be_older for episode in group),
        needs_control_plane=any(episode.needs_control_plane for episode in group),
        absent_control_planes=sorted({*episode.absent_control_planes for episode in group}),
        severity=worst(episode.severity for episode in group),
        nodes=sorted(lengths),
        parts=group,
        # Another episode is a repeat of this one if it begins with the same node, or has mostly the same nodes.
        subjects=first.nodes,
        others=sorted(lengths),
        words=partial(wording.not_ready, lengths=list(lengths.values())),
    )
