# SPDX-License-Identifier: GPL-2.0-or-later
"""Define the facts that the rules work from: what the ``Cluster`` knows, and a summary of some of its events."""

from collections.abc import Set
from typing import NamedTuple

import msgspec

from scapy_chitchat.cluster import Event
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.cluster.traffic.requests import RECENT

Generation = tuple[str, int]
"""A node_id and a generation_id."""
_MAX_NODES = 1000
"""How many nodes we remember for each kind of event, to limit memory use. The oldest are forgotten first."""
_MAX_REJECTIONS = 10_000
"""The same for rejections, of which a node has one per peer that it has tried."""
_KEPT = (
    "restarted",
    "same-name",
    "address-taken",
    "odd-address",
    "stuck",
    "oversized-answer",
    "digest-near-limit",
    "bad-cluster",
    "dead",
)
"""The kinds of events that the rules need."""


class EventSeries(msgspec.Struct):
    """The first and the last of the recent events of one kind about one node, and how many there were."""

    first: Event
    last: Event
    times: int = 1

    @property
    def generation(self) -> Generation:
        """The generation that the last event is about, as node_id and generation_id."""
        return self.last.node_id or "", self.last.generation_id or 0


class Rejection(NamedTuple):
    """A generation whose Syns were answered with BadCluster, and who sent that answer."""

    asker: Generation
    address: str
    """The address that the answer came from."""
    refuser: Generation | None
    """The generation at that address, if we know it."""
    cluster_id: str | None
    """The cluster at that address, if we know it."""


class FirstReadiness(NamedTuple):
    """What the first captured values of a generation's ``readiness`` key say about its start."""

    was_not_ready: bool
    """Whether the first value was NOT_READY."""
    ready_at: int | None
    """When it was first seen to be READY, or None if it hasn't been."""


class KeptEvents:
    """The latest series of events for each node in one cluster, for each kind of event that the rules need."""

    def __init__(self) -> None:
        self.decimals = 6
        """The number of decimal places in the capture's timestamps."""
        self.by_kind: dict[str, dict[str, EventSeries]] = {kind: {} for kind in _KEPT}
        """The events by kind, then by node_id."""
        self.rejections: dict[Rejection, None] = {}
        """Who has been rejected by whom, as an ordered set. A series of events only has the first and the last."""
        self.startups: dict[Generation, FirstReadiness] = {}
        """An entry for each generation whose ``readiness`` key has been captured."""
        self.strangers_noticed: dict[int | None, int] = {}
        """When a poll first found each split between strangers, by the split's frame. These splits have no event."""

    def see(self, event: Event) -> bool:
        """Record an event if the rules need it. Return whether the finders should run right away."""
        self.decimals = event.decimals
        if event.node_id is None or event.generation_id is None:
            return False
        if event.key == "readiness" and event.event == "changed":
            self._add_readiness((event.node_id, event.generation_id), event)
        if event.event not in self.by_kind:
            return False
        if event.event == "bad-cluster":
            if event.why:
                # This isn't a wrong seed. Nodes keep trying the addresses of former members, and those get reused.
                return False
            self._add_rejection((event.node_id, event.generation_id), event)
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

    def _add_readiness(self, generation: Generation, event: Event) -> None:
        is_ready = str(event.value).lower() != "not_ready"
        startup = self.startups.setdefault(generation, FirstReadiness(was_not_ready=not is_ready, ready_at=None))
        if is_ready and startup.ready_at is None:
            self.startups[generation] = startup._replace(ready_at=event.time)

    def _add_rejection(self, asker: Generation, event: Event) -> None:
        refuser = (event.observer.node_id, event.observer.generation_id) if event.observer else None
        self.rejections[Rejection(asker, event.to or "", refuser, event.other_cluster or None)] = None
        if len(self.rejections) > _MAX_REJECTIONS:
            del self.rejections[next(iter(self.rejections))]

    def forget(self, generations: Set[Generation]) -> None:
        """Forget all events except those about these ``generations``."""
        self.rejections = {rejection: None for rejection in self.rejections if rejection.asker in generations}
        self.startups = {generation: self.startups[generation] for generation in self.startups.keys() & generations}
        for by_node in self.by_kind.values():
            for node_id, series in list(by_node.items()):
                if series.generation not in generations:
                    del by_node[node_id]


class ClusterFacts(NamedTuple):
    """Everything that the rules know about one cluster."""

    now: int
    """The time of the facts, in nanoseconds since the epoch."""
    events: KeptEvents
    reach: Reach

    def has_come_back(self, node_id: str) -> bool:
        """Return whether a node's only "restart" was really a second node with its name, and the first is back."""
        clash = self.events.by_kind["same-name"].get(node_id)
        restart = self.events.by_kind["restarted"].get(node_id)
        if clash is None or restart is None:
            return False
        return restart.times == 1 and restart.generation == clash.generation
