# SPDX-License-Identifier: GPL-2.0-or-later
"""Collects what has happened to each generation since the capture began, as plain data for a diagnosis."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import copy
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.inference.ignored_nodes import IgnoredRun
from scapy_chitchat.cluster.nodes.life import Absence
from scapy_chitchat.cluster.nodes.liveness_rules import Votes, is_dead_in_diagnosis, longest_pause, longest_silence
from scapy_chitchat.cluster.results.summaries import generations_named_by, node_figures
from scapy_chitchat.cluster.traffic.peers import Peers
from scapy_chitchat.net.addresses import as_in_packets

if TYPE_CHECKING:
    from scapy_chitchat.cluster.inference.tracker import Tracker
    from scapy_chitchat.cluster.nodes.observer import Observer

_LEAVING = frozenset(("retiring", "decommissioning", "decommissioned"))
"""The values of Quickwit's key ``ingester.status`` after SIGTERM."""
_YEAR = 365 * 86400 * SECOND
_ID_UNITS = (1, 10**3, 10**6, SECOND)
"""The units, in nanoseconds, in which a generation_id may count the time since 1970."""


class Lifetime(msgspec.Struct, frozen=True, eq=False, gc=False):
    """One generation of a node, from its start to its last sign of life."""

    node_id: str
    generation_id: int = 0
    address: str = ""
    started: int = 0
    """When it started, or first appeared during the capture; 0 if that is unknown."""
    first: int = 0
    """When it first appeared in the capture."""
    last: int = 0
    """The time of its last sign of life, or ``first`` if there was none."""
    lived: bool = True
    """Whether it showed any sign of life in the capture."""
    is_gone: bool = False
    """Whether it has been silent for long enough to count as gone."""
    is_dropped: bool = False
    """Whether it has been removed from the digests."""
    is_captured: bool = False
    """Whether the capture would have shown its messages."""
    absences: Sequence[Absence] = ()
    """The periods in which it was absent, not counting gaps in the capture itself."""
    services: str = ""
    """The value of Quickwit's ``enabled_services`` key, or empty if that wasn't captured."""
    announced: int = 0
    """When it announced its shutdown, or 0 if it hasn't. Only Quickwit indexers do this, after SIGTERM."""
    turned_ready: int = 0
    """When it became READY, if the previous value was set before the capture started. Otherwise 0."""
    fatal: str = ""
    """If it went silent on receiving a message that makes nodes panic, that message's finding code and frame number."""
    silences: Sequence[tuple[int, int]] = ()
    """The start and end of each period in which its heartbeat stalled for over five rounds and then resumed."""


class IgnoredNode(NamedTuple):
    """A node that keeps sending while its peers ignore its heartbeats."""

    node_id: str
    run: IgnoredRun
    has_restarted: bool
    """Whether the capture shows it restarting with the same generation_id."""


class Past(NamedTuple):
    """The history of a cluster."""

    members: Sequence[Lifetime] = ()
    watched: Callable[..., int] = lambda since, until, of_restart=False: until - since
    """``IdlePeriods.watched``, which returns the length of a period minus the gaps in the capture."""
    losses: Sequence[tuple[int, str, str]] = ()
    """The time, the sender and the receiver of the latest lost requests."""
    # These two are here because programs unpack ``Reach``, so it can't have more fields.
    ignored: Sequence[IgnoredNode] = ()
    """The nodes that their peers are still ignoring. This is set even if the rest of the history isn't wanted."""
    sends_from: Sequence[tuple[str, str]] = ()
    """The node_id and source address of each node that doesn't send from its advertised address, as behind NAT."""


def past(tracker: Tracker, peers: Peers, observers: list[Observer], latest: int) -> Past:
    """Return the history of a cluster.

    ``observers`` are those that are still sending digests, and ``latest`` is the last time that any heartbeat
    increased.
    """
    ids, named = tracker.ids, generations_named_by(observers)
    silence, pause = longest_silence(tracker.interval), longest_pause(tracker.interval)
    members, watched = [], tracker.owners.idle.watched
    ignored = dict(tracker.ignored_nodes.current(tracker.time, tracker.interval))
    for generation, life in tracker.lives.items():
        # A starting node of Quickwit fetches the states of long gone nodes, and gossips them with heartbeat 0.
        if not life.heartbeat:
            continue
        node_id, generation_id, address = ids[generation]
        # after a restart with the same generation_id, its heartbeat stays below what others know
        last = max(life.last_rise, life.last_spoke or 0) if life.starts > 1 else life.last_rise
        silent = watched(last, latest) if tracker.interval and observers else 0
        count_votes = partial(_count_votes, tracker, generation, observers)
        is_gone = is_dead_in_diagnosis(
            count_votes, silent, tracker.interval, is_replaced=life.replaced_at > 0, has_lived=bool(life.lives_since)
        )
        status, announced = key_of(tracker, generation, "ingester.status")
        got_at, fatal = tracker.anomalies.fatal.get(address, (0, ""))
        member = Lifetime(
            node_id=node_id,
            generation_id=generation_id,
            address=address,
            started=_start(tracker, generation),
            first=life.first_seen,
            last=last,
            lived=life.lives_since > 0,
            is_gone=is_gone and generation not in ignored,
            is_dropped=generation not in named,
            is_captured=tracker.losses.has_traffic_of(generation),
            absences=[
                each
                for each in life.absences
                if each.has_stalled or each.has_restarted or watched(each.since, each.until) >= silence
            ],
            services=key_of(tracker, generation, "enabled_services")[0],
            announced=announced if status.lower() in _LEAVING else 0,
            turned_ready=tracker.key_values.turned_ready.get(generation, 0),
            fatal=fatal if abs(last - got_at) <= pause else "",
            silences=[each for each in life.silences if watched(*each) > pause],
        )
        members.append(member)
    losses = [
        (time, ids[one].node_id, ids[other].node_id)
        for time, one, other in tracker.losses.lost_requests
        if one is not None
    ]
    return Past(members, watched, losses, ignored_nodes(tracker), _unadvertised_sources(tracker, peers))


def ignored_nodes(tracker: Tracker) -> tuple[IgnoredNode, ...]:
    """Return the nodes that are sending right now, while their peers ignore them."""
    return tuple(
        IgnoredNode(tracker.ids[generation].node_id, copy(run), has_restarted=tracker.lives[generation].starts > 1)
        for generation, run in tracker.ignored_nodes.current(tracker.time, tracker.interval)
    )


def _unadvertised_sources(tracker: Tracker, peers: Peers) -> list[tuple[str, str]]:
    """Return the node_id and source address of each generation that advertises a different address."""
    sources = set()
    for generation in tracker.observers:
        identity, address = tracker.ids[generation], peers.address_of(generation)
        if address != as_in_packets(identity.gossip_advertise_addr):
            sources.add((identity.node_id, address))
    return sorted(sources)


def _count_votes(tracker: Tracker, generation: int, observers: list[Observer]) -> Votes:
    figures = node_figures(tracker, generation, observers, tracker.time)
    return Votes(figures.alive, figures.dead)


def key_of(tracker: Tracker, generation: int, key: str) -> tuple[str, int]:
    """Return the newest value of a generation's key, and when the capture first showed it; "" and 0 without one."""
    history = tracker.key_values.histories.get(generation)
    version = history.newest(key) if history else None
    return (version.value, version.since) if version else ("", 0)


def has_start_as_id(tracker: Tracker, generation: int) -> bool:
    """Return whether a generation_id is a time in nanoseconds since 1970. That of Quickwit is the time of the start."""
    return abs(tracker.lives[generation].first_seen - tracker.ids[generation].generation_id) < _YEAR


def _start(tracker: Tracker, generation: int) -> int:
    """Return when a generation started; 0 if it is unknown. The capture's clock is preferred to that of the node."""
    life = tracker.lives[generation]
    appeared = life.first_seen if life.first_seen > tracker.clock.began + SECOND else 0
    if appeared and life.lives_since:
        return appeared
    times = (tracker.ids[generation].generation_id * unit for unit in _ID_UNITS)
    return next((min(life.first_seen, time) for time in times if abs(life.first_seen - time) < _YEAR), appeared)
