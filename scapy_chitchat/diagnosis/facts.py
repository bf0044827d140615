# SPDX-License-Identifier: GPL-2.0-or-later
"""Keep what the problems of a cluster follow from: some of its events, and which nodes reach each other."""

from __future__ import annotations

from collections.abc import Set
from typing import NamedTuple

import msgspec

from scapy_chitchat.cluster import Event
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.cluster.traffic.requests import RECENT

Generation = tuple[str, int]
"""A node_id and a generation_id."""
_MAX_NODES = 1000
"""The number of nodes with a kind of event that are remembered. The oldest go first."""
_KEPT = (
    *("restarted", "same-name", "address-taken", "odd-address", "stuck", "oversized-answer", "digest-near-limit"),
    *("bad-cluster", "dead"),
)
"""The kinds of events from which problems follow."""


class EventSeries(msgspec.Struct):
    """The first and the last of the recent events of one kind about one node, and how many there were."""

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
        self.by_kind: dict[str, dict[str, EventSeries]] = {kind: {} for kind in _KEPT}
        """The events by kind, then by node_id."""

    def see(self, event: Event) -> bool:
        """Keep the next event, if a problem may follow from it. Return whether the rules should look at once."""
        self.decimals = event.decimals
        if event.node_id is None or event.generation_id is None or event.event not in self.by_kind:
            return False
        if event.event == "bad-cluster" and event.why:
            return False  # no seed is wrong: nodes try the addresses of former members, which other pods may have now
        by_node = self.by_kind[event.event]
        series = by_node.get(event.node_id)
        if series and event.time - series.last.time <= RECENT:
            series.last = event
            series.times += 1
            return False
        by_node[event.node_id] = EventSeries(event, event)
        if len(by_node) > _MAX_NODES:
            del by_node[next(iter(by_node))]
        return event.event not in ("dead", "restarted")

    def forget(self, generations: Set[Generation]) -> None:
        """Forget the events about all but these ``generations``."""
        for by_node in self.by_kind.values():
            for node_id, series in list(by_node.items()):
                if series.generation not in generations:
                    del by_node[node_id]


class ClusterFacts(NamedTuple):
    """All facts from which the problems of one cluster follow."""

    now: int
    """The time of the facts, in nanoseconds since the epoch."""
    events: KeptEvents
    reach: Reach

    def has_come_back(self, node_id: str) -> bool:
        """Return whether a generation that another had replaced lives again, so that there was no restart after all."""
        both, restart = (self.events.by_kind[kind].get(node_id) for kind in ("same-name", "restarted"))
        return bool(both and restart and restart.times == 1 and restart.generation == both.generation)
