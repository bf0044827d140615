# SPDX-License-Identifier: GPL-2.0-or-later
"""Return the estimated settings of a cluster (inference/timing.py), and how well the engine explains its messages."""

import msgspec

from scapy_chitchat.cluster.inference.tracker import Tracker
from scapy_chitchat.util.units import SECOND


class Estimate(msgspec.Struct, frozen=True, gc=False):
    """A node setting, as estimated from the traffic."""

    seconds: float
    """The estimated value."""
    samples: int
    """The number of measurements that it is based on."""


class Estimates(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The estimated settings of one cluster, and how well the engine explains its messages."""

    cluster_id: str | None
    """The cluster's name, or None if it is unknown."""
    gossip_interval: Estimate | None
    """The median time between rounds."""
    tombstone_grace: Estimate | None
    """The ``marked_for_deletion_grace_period``, for which nodes keep a deleted key."""
    dead_grace: Estimate | None
    """The ``dead_node_grace_period``, for which nodes remember a dead node."""
    initial_interval: Estimate | None
    """The failure detector's ``initial_interval``. It can only be measured in a cluster of up to four nodes."""
    predicted: float | None
    """The fraction of the digest entries about other nodes that were predicted correctly."""
    entries: int
    """The number of digest entries that ``predicted`` is based on."""
    not_captured: int
    """The number of messages that nodes read, but that were not captured."""
    not_read: int
    """The number of messages that their receivers never read."""
    doubled: int
    """The number of duplicate messages that were skipped."""
    unassigned: int
    """The number of messages whose cluster is unknown."""


def estimate(tracker: Tracker, doubled: int, unassigned: int) -> Estimates:
    """Return a cluster's ``Estimates``. ``doubled`` and ``unassigned`` are counts for the whole capture."""
    initial = tracker.timing.initial
    return Estimates(
        cluster_id=tracker.cluster_id,
        gossip_interval=_estimate(tracker.timing.intervals.guess, tracker.timing.intervals.count),
        tombstone_grace=_estimate(tracker.timing.tombstone_graces.guess, tracker.timing.tombstone_graces.count),
        dead_grace=_estimate(tracker.timing.dead_graces.guess, tracker.timing.dead_graces.count),
        initial_interval=_estimate(initial.guess or 0, len(initial.samples)),
        predicted=tracker.predicted,
        entries=sum(observer.model.entries for observer in tracker.observers.values()),
        not_captured=tracker.losses.not_captured,
        not_read=tracker.losses.not_read,
        doubled=doubled,
        unassigned=unassigned,
    )


def _estimate(value: int, samples: int) -> Estimate | None:
    return Estimate(value / SECOND, samples) if samples else None
