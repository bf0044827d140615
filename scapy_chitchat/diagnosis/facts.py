# SPDX-License-Identifier: GPL-2.0-or-later
"""Keep what the problems of a cluster follow from: some of its events, and which nodes reach each other."""

from __future__ import annotations

from collections.abc import Set
from typing import NamedTuple

import msgspec

from scapy_chitchat.cluster import Event
from scapy_chitchat.cluster.reachability import Reach

Generation = tuple[str, int]
"""A node_id and a generation_id."""
_MOST = 1000
"""The number of replaced generations, and of nodes with a kind of event, that are remembered. The oldest go first."""
_KEPT = (
    *("restarted", "same-name", "address-taken", "odd-address", "stuck", "oversized-answer", "digest-near-limit"),
    *("bad-cluster", "dead"),
)
"""The kinds of events from which problems follow."""
_MOMENTARY = ("restarted", "bad-cluster")
"""The kinds of events whose problem is over if they do not happen again. Other problems last."""


class EventSeries(msgspec.Struct):
    """The first and the last event of one kind about one node, and how many there were."""

    first: Event
    last: Event
    times: int = 1

    @property
    def generation(self) -> Generation:
        """The generation that the last event is about, as node_id and generation_id."""
        return self.last.node_id or "", self.last.generation_id or 0


class KeptEvents:
    """The events of one cluster from which problems follow."""

    def __init__(self) -> None:
        self.decimals = 6
        """The decimals of a second in the capture."""
        self.replaced: dict[Generation, None] = {}
        """The generations whose nodes have restarted, the oldest first."""
        self.by_kind: dict[str, dict[str, EventSeries]] = {kind: {} for kind in _KEPT}
        """The events by kind, then by node_id."""

    def see(self, event: Event) -> None:
        """Keep the next event, if a problem may follow from it."""
        self.decimals = event.decimals
        if event.node_id is None or event.generation_id is None or event.event not in self.by_kind:
            return
        if event.event == "bad-cluster" and event.why:
            return  # no seed is wrong: nodes try the addresses of former members, which other pods may have now
        if event.event == "restarted" and event.earlier_generation_id != event.generation_id:
            self.replaced[event.node_id, int(event.earlier_generation_id or 0)] = None
            _limit(self.replaced)
        by_node = self.by_kind[event.event]
        if event.node_id in by_node:
            by_node[event.node_id].last = event
            by_node[event.node_id].times += 1
        else:
            by_node[event.node_id] = EventSeries(event, event)
            _limit(by_node)

    def replaced_at(self, series: EventSeries) -> int | None:
        """Return when a restart replaced the generation that these events are about; None if it was not."""
        restart = self.by_kind["restarted"].get(series.last.node_id or "")
        return restart.last.time if restart and series.generation in self.replaced else None

    def forget(self, before: int, generations: Set[Generation]) -> None:
        """Forget events about all but these ``generations``, and restarts and refused Syns older than ``before``."""
        self.replaced = dict.fromkeys(generation for generation in self.replaced if generation in generations)
        for kind, by_node in self.by_kind.items():
            for node_id, series in list(by_node.items()):
                if series.generation not in generations or (series.last.time < before and kind in _MOMENTARY):
                    del by_node[node_id]


class ClusterFacts(NamedTuple):
    """All facts from which the problems of one cluster follow."""

    now: int
    """The time of the facts, in nanoseconds since the epoch."""
    events: KeptEvents
    reach: Reach
    moved: dict[str, dict[str, set[str]]]
    """The nodes that have moved to another cluster, by the cluster_id of the old cluster, then that of the new one."""


def _limit(entries: dict[Generation, None] | dict[str, EventSeries]) -> None:
    """Remove the oldest of the ``entries``, which are generations or events, if there are more than 1,000."""
    if len(entries) > _MOST:
        del entries[next(iter(entries))]  # type: ignore[arg-type]
