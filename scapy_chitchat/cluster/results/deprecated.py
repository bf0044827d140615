# SPDX-License-Identifier: GPL-2.0-or-later
"""The fields that the result of ``Cluster.reach()`` had in earlier versions. Nothing in this package reads them."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any, Literal, NamedTuple

from msgspec import structs

from scapy_chitchat.cluster.base.grouping import grouped
from scapy_chitchat.cluster.inference.tracker import Tracker
from scapy_chitchat.cluster.nodes.liveness_rules import pause_threshold
from scapy_chitchat.cluster.results.coverage import PairCoverage, pair_coverage
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.cluster.results.quickwit_keys import has_start_as_id
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.cluster.results.summaries import still_speaking
from scapy_chitchat.cluster.traffic.peers import Peers
from scapy_chitchat.deprecated import FormerReachFields

_Ending = Literal["came-back", "restarted", "forgotten"]

_MANY_GENERATIONS = 5
"""The number of generations from which ``generations`` lists a node."""
_MIN_ANSWERS = 3
"""The number of answers from which ``response_times`` lists a pair."""


class ReachWithFormerFields(FormerReachFields, Reach):
    """A ``Reach`` that also has the deprecated fields, as attributes rather than as items of the tuple."""


class MissingNode(NamedTuple):
    """An item of the deprecated ``missing`` field: a period in which a node showed no sign of life."""

    node_id: str
    since: int
    until: int | None
    """None if the node is still gone."""
    stood_still: bool
    is_captured: bool
    lived: bool
    address: str
    started: int
    was_told_to_end: bool
    is_metastore: bool
    fatal: str
    ending: _Ending
    """How the period ended, if it has."""
    generation_step: int
    """After a restart: by how much the generation_id rose."""
    unwatched: int
    """How many nanoseconds of the period fall into gaps in the capture."""

    def length(self, now: int) -> int:
        """Return for how many nanoseconds the capture shows that the node was gone, up to the time ``now``."""
        return (self.until or now) - self.since - self.unwatched


def with_former_fields(reach: Reach, tracker: Tracker, peers: Peers) -> Reach:
    """Return a copy of ``reach`` with the deprecated fields added. It must have been built with its past."""
    members = _members(reach, tracker)
    live_ids = set(reach.living)
    live = [member for member in members if (member.node_id, member.generation_id, member.address) in live_ids]
    live_generations = tracker.owners.live(tracker.interval)
    speaking = [observer.generation for observer in still_speaking(tracker, live_generations, tracker.time)]
    captured = [generation for generation in speaking if tracker.losses.has_traffic_of(generation)]
    by_name = grouped(members, lambda member: member.node_id)
    by_address = grouped(live, lambda member: member.address)
    dropped_at = _times_of_dropping(tracker)
    missing: list[MissingNode] = []
    for group in by_name.values():
        missing.extend(_absences(group, reach, dropped_at))

    fields: dict[str, Any] = {
        "loners": reach.isolated,
        "strays": reach.misaddressed,
        "speaking": [tracker.ids[generation].node_id for generation in speaking],
        "captured": [tracker.ids[generation].node_id for generation in captured],
        "missing": missing,
        "started": {member.node_id: member.started for member in live},
        "starts": sorted((member.started, member.node_id) for member in members if member.lived and member.started),
        "generations": {
            name: sorted(member.started for member in group)
            for name, group in by_name.items()
            if len(group) >= _MANY_GENERATIONS
        },
        "shared": [sorted(member.node_id for member in group) for group in by_address.values() if len(group) > 1],
        "silent": _silent(members, reach.interval),
        "turned_ready": [
            (member.node_id, member.first, member.turned_ready) for member in members if member.turned_ready
        ],
        "metastores": frozenset(member.node_id for member in live if _is_metastore(member)),
        "response_times": list(_response_times(tracker, peers, live_generations)),
    }
    result = ReachWithFormerFields(*reach)
    result._former_fields = fields
    return result


def _silent(members: list[Lifetime], interval: int) -> dict[str, int]:
    """Return the last sign of life of each member that has paused, but isn't gone yet."""
    cutoff = max((member.last for member in members), default=0) - pause_threshold(interval)
    present = (member for member in members if not (member.is_gone or member.is_dropped))
    return {member.node_id: member.last for member in present if member.last < cutoff}


def _response_times(tracker: Tracker, peers: Peers, living: Collection[int]) -> Iterator[PairCoverage]:
    for source, destination, pair in peers.pairs():
        if source in living and destination in living and len(pair.response_times) >= _MIN_ANSWERS:
            yield pair_coverage(tracker.ids, source, destination, pair)


def _members(reach: Reach, tracker: Tracker) -> list[Lifetime]:
    """Return the members. If a generation_id is a time, these fields take it as the member's start."""
    start_times = {
        tracker.ids[generation].generation_id for generation in tracker.lives if has_start_as_id(tracker, generation)
    }
    return [
        structs.replace(member, started=member.generation_id) if member.generation_id in start_times else member
        for member in reach.past.members
    ]


def _is_metastore(member: Lifetime) -> bool:
    return "metastore" in (member.services or member.node_id)


def _times_of_dropping(tracker: Tracker) -> dict[str, int]:
    """Return, by node_id, when one of its generations last disappeared from an observer's digests."""
    dropped = (item for observer in tracker.observers.values() for item in observer.dropped.items())
    return {tracker.ids[subject].node_id: time for subject, time in sorted(dropped, key=lambda item: item[1])}


def _absences(generations: list[Lifetime], reach: Reach, dropped_at: dict[str, int]) -> Iterator[MissingNode]:
    """Yield the times in which the node with these generations was gone."""
    ordered = sorted(generations, key=lambda generation: (generation.first, generation.generation_id))
    for member, successor in zip(ordered, [*ordered[1:], None], strict=True):
        for since, until, has_stalled, has_restarted in member.absences:
            absence = _absence(member, reach, since, until, "restarted" if has_restarted else "came-back")
            if has_restarted:
                absence = absence._replace(generation_step=0)
            yield absence._replace(stood_still=True, unwatched=0) if has_stalled else absence
        if not member.is_gone:
            continue
        if successor and successor.lived and successor.first > member.first:
            absence = _absence(member, reach, min(member.last, successor.first), successor.first, "restarted")
            yield absence._replace(generation_step=successor.generation_id - member.generation_id)
        elif successor or not all(generation.is_gone for generation in ordered):
            continue  # it was replaced before the capture, or another generation still has the name
        elif member.is_dropped:
            forgotten = max(dropped_at.get(member.node_id, 0), member.last + reach.silence)
            yield _absence(member, reach, member.last, forgotten, "forgotten")
        else:
            yield _absence(member, reach, member.last, None, "came-back")


def _absence(member: Lifetime, reach: Reach, since: int, until: int | None, ending: _Ending) -> MissingNode:
    end = until or reach.ended
    return MissingNode(
        node_id=member.node_id,
        since=since,
        until=until,
        stood_still=False,
        is_captured=member.is_captured,
        lived=member.lived,
        address=member.address,
        started=member.started,
        was_told_to_end=bool(member.announced),
        is_metastore=_is_metastore(member),
        fatal=member.fatal if since == member.last else "",
        ending=ending,
        generation_step=1,
        unwatched=end - since - reach.past.watched(since, end, of_restart=ending == "restarted"),
    )
