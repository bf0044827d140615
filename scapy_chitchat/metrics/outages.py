# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures the longest current outage of a node or a whole role, which is what ChitchatMemberStaysDead pages for."""

from __future__ import annotations

from collections.abc import Iterator

from scapy_chitchat.diagnosis.assessment import ClusterAssessment
from scapy_chitchat.diagnosis.outage_damage import Damage
from scapy_chitchat.diagnosis.roles import Roles
from scapy_chitchat.diagnosis.unread import is_unread


def longest_outage(cluster: ClusterAssessment) -> int:
    """Return its length in nanoseconds, not counting the time before the exporter started."""
    reach, now = cluster.facts.reach, cluster.facts.now
    roles = Roles(reach.past.members)
    loops = [reach.past.watched(*span) for span in roles.crash_loops(now) if not is_unread(*span, reach)]
    return max([0, *loops, *_node_downtimes(cluster, Damage(roles, now, reach.past.lost_indexers))])


def _node_downtimes(cluster: ClusterAssessment, damage: Damage) -> Iterator[int]:
    for episode in (episode for incident in cluster.incidents for episode in incident.episodes):
        if episode.until is not None or episode.severity != "problem":
            continue
        if episode.is_ignored:
            yield episode.length
        for outage in episode.outages:
            # Pods from several workloads that fail at once aren't a scale-down, but only if we saw that happen.
            was_seen_to_fail = outage.member.lived and episode.kind in ("dead", "unreachable")
            if outage.outcome == "gone" and (was_seen_to_fail or not damage.may_be_scale_down([outage])):
                yield outage.length
