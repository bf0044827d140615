# SPDX-License-Identifier: GPL-2.0-or-later
"""What the engine's thread hands to the view, and how often.

Snapshots take about a tenth of that thread's time. A larger cluster gets fewer, but the pause is never over a second.
"""

import time
from collections.abc import Sequence
from typing import NamedTuple

from scapy_chitchat.analysis.conditions import MemberHistory, Members
from scapy_chitchat.analysis.conditions.status import Status
from scapy_chitchat.analysis.event_log import Entry
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster import ClusterState, NodeState, Step
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.watch.backend.verdict import Verdict

PAUSE_FACTOR = 9
"""After making a snapshot, pause for this many times as long as it took."""
LONGEST_PAUSE = 1.0
"""The longest such pause, in seconds."""


class ClusterView(NamedTuple):
    """Everything that the screens show about one cluster."""

    state: ClusterState
    members: Members
    problems: Sequence[Problem]
    """Its problems, including past ones, worst first."""
    verdict: Verdict
    interval: int
    """Its gossip interval in nanoseconds, or 0 if that is unknown."""
    now: int
    """The time of the diagnosis. The state may be slightly older, as the engine gets each message a little late."""
    suspects: Sequence[NodeState] = ()
    """The members that some peers consider dead, but that haven't been silent for long enough to count as gone."""

    def status_of(self, node: NodeState) -> Status:
        """Return the status to show for a generation."""
        return self.members.status_of_generation(node)

    def member_for(self, node: NodeState) -> MemberHistory | None:
        """Return the history of a generation's node, or None if another generation now stands for that node."""
        member = self.members.by_name.get(node.node_id)
        return member if member and member.status() == self.status_of(node) else None


class Snapshot(NamedTuple):
    """The state of all clusters at one moment. Times are nanoseconds since 1970."""

    clusters: tuple[ClusterView, ...] = ()
    why_no_cluster: str = ""
    """Why there are no clusters, although there have been messages."""
    events: tuple[Entry, ...] = ()
    """The most recent events, oldest first."""
    recent: tuple[CapturedMessage, ...] = ()
    """The latest messages, the oldest first."""
    steps: tuple[Step, ...] | None = None
    """The latest versions of keys, each with the times at which observers received it, if the view asked for that."""
    messages: int = 0
    first: int = 0
    """The time of the first frame."""
    now: int = 0
    """The time that the snapshot shows."""
    losses: tuple[str, ...] = ()
    """One line for each thing that was lost before the engine got the messages."""
    corrections: tuple[str, ...] = ()
    """One line for each flaw in the captures that has been corrected, such as duplicates or a wrong clock."""
    dropped: int = 0
    """The number of frames that the kernel dropped."""
    seeking: bool = False
    """True while the engine is catching up to the time that the user chose."""
    ended: bool = False
    """True at the end of the files."""
    failure: str = ""
    """The errors of captures that could not be read to their end, if any."""

    @property
    def states(self) -> list[ClusterState]:
        """The engine's state of each cluster."""
        return [cluster.state for cluster in self.clusters]


class SnapshotRequests:
    """The view's request for a snapshot, which is served after a pause."""

    def __init__(self) -> None:
        self._is_pending = False
        self._not_before = 0.0
        """The end of the pause, by the monotonic clock."""
        self.with_steps = False
        """True if the latest request wants ``Snapshot.steps``."""

    def asked(self, *, with_steps: bool) -> None:
        """Note a request. It replaces one that is still pending."""
        self.with_steps = with_steps
        self._is_pending = True

    def take(self) -> bool:
        """Return True, once for each request, if a snapshot is to be made now."""
        if not self._is_pending or time.monotonic() < self._not_before:
            return False
        self._is_pending = False
        return True

    def served(self, cpu_seconds: float) -> None:
        """Begin the pause after a snapshot that took this long to make."""
        self._not_before = time.monotonic() + min(PAUSE_FACTOR * cpu_seconds, LONGEST_PAUSE)
