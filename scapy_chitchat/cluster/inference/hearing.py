# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out which nodes hear each other, from the heartbeats in their digests.

A node *hears* another if that node's heartbeats reach it, whether directly or through other nodes. Every digest lists
the highest heartbeats that its sender knows, so we can check this without capturing any message between the two.

We take regular snapshots of the highest heartbeat that anyone knows for each node. Suppose that bob was at 150 in the
snapshot from ten seconds ago, but alice's latest digest still has him at 120. Gossip would have brought her up to date
by now, so she doesn't hear him. The last snapshot in which bob was at 120 or less tells us when that started.
"""

from collections import deque
from typing import NamedTuple

_MAX_SNAPSHOTS = 30
"""How many snapshots to keep. They must reach back further than it takes to notice a split, or we can't date it."""

Unheard = dict[int, set[int]]
"""For each node that has sent a recent digest, the nodes that it doesn't hear."""


class _Snapshot(NamedTuple):
    time: int
    heartbeats: dict[int, int]


class HeartbeatHistory:
    """Recent snapshots of the highest known heartbeat of each live generation."""

    def __init__(self) -> None:
        self._snapshots: deque[_Snapshot] = deque(maxlen=_MAX_SNAPSHOTS)

    def add(self, time: int, heartbeats: dict[int, int]) -> None:
        """Add a snapshot of the ``heartbeats``, by generation."""
        self._snapshots.append(_Snapshot(time, heartbeats))

    def as_of(self, time: int) -> dict[int, int]:
        """Return the heartbeats in the last snapshot up to ``time``, or an empty dict if there is none."""
        for snapshot in reversed(self._snapshots):
            if snapshot.time <= time:
                return snapshot.heartbeats
        return {}

    def last_up_to_date(self, generation: int, heartbeat: int) -> int:
        """Return roughly when ``heartbeat`` was last a generation's newest, or 0 if that was before the capture."""
        for time, heartbeats in reversed(self._snapshots):
            if generation in heartbeats and heartbeats[generation] <= heartbeat:
                return time
        if len(self._snapshots) == _MAX_SNAPSHOTS:
            return self._snapshots[0].time  # older snapshots may have been discarded, so this is as close as we get
        return 0


def connected_groups(nodes: set[int], unheard: Unheard) -> list[set[int]]:
    """Divide nodes into groups that are connected by hearing each other in both directions."""
    groups: list[set[int]] = []
    for node in unheard:
        connected = [group for group in groups if _is_connected(node, group, unheard)]
        groups = [group for group in groups if group not in connected]
        groups.append({node}.union(*connected))
    _assign_to_groups(nodes - unheard.keys(), groups, unheard)
    return groups


def _is_connected(node: int, group: set[int], unheard: Unheard) -> bool:
    """Return whether a node and at least one member of a group hear each other."""
    return any(member not in unheard[node] and node not in unheard[member] for member in group)


def _assign_to_groups(nodes: set[int], groups: list[set[int]], unheard: Unheard) -> None:
    """Add nodes without a recent digest to the ``groups``.

    We don't know whom such a node hears, so it can't connect two groups. If several groups hear it, it joins the one
    that hears the fewest nodes.
    """
    unheard_by_group = [set.intersection(*(unheard[member] for member in group)) for group in groups]
    most_isolated_first = sorted(zip(groups, unheard_by_group, strict=True), key=lambda item: -len(item[1]))
    for group, unheard_by_all_members in most_isolated_first:
        group |= nodes - unheard_by_all_members
        nodes &= unheard_by_all_members
