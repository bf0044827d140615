# SPDX-License-Identifier: GPL-2.0-or-later
"""The fields that the result of ``Cluster.reach()`` had in earlier versions. Nothing in this package reads them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from msgspec import structs

from scapy_chitchat.cluster.nodes.liveness_rules import longest_pause
from scapy_chitchat.cluster.results.coverage import pair_coverage
from scapy_chitchat.cluster.results.member_history import Lifetime, has_start_as_id
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.cluster.results.summaries import still_speaking
from scapy_chitchat.cluster.traffic.peers import Peers
from scapy_chitchat.deprecated import FormerReachFields

if TYPE_CHECKING:
    from scapy_chitchat.cluster.inference.tracker import Tracker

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
    members, live_ids = _members(reach, tracker), set(reach.living)
    live = [each for each in members if (each.node_id, each.generation_id, each.address) in live_ids]
    live_generations = tracker.owners.live(tracker.interval)
    observers = still_speaking(tracker, live_generations, tracker.time)
    speaking = [observer.generation for observer in observers]
    by_name = _grouped(members, lambda each: each.node_id)
    by_address = _grouped(live, lambda each: each.address)
    silent_before = max((each.last for each in members), default=0) - longest_pause(reach.interval)
    dropped_at = _times_of_dropping(tracker)
    fields: dict[str, Any] = {
        "loners": reach.isolated,
        "strays": reach.misaddressed,
        "speaking": [tracker.ids[each].node_id for each in speaking],
        "captured": [tracker.ids[each].node_id for each in speaking if tracker.losses.has_traffic_of(each)],
        "missing": [absence for group in by_name.values() for absence in _absences(group, reach, dropped_at)],
        "started": {each.node_id: each.started for each in live},
        "starts": sorted((each.started, each.node_id) for each in members if each.lived and each.started),
        "generations": {
            name: sorted(each.started for each in group)
            for name, group in by_name.items()
            if len(group) >= _MANY_GENERATIONS
        },
        "shared": [sorted(each.node_id for each in group) for group in by_address.values() if len(group) > 1],
        "silent": {
            each.node_id: each.last
            for each in members
            if each.last < silent_before and not (each.is_gone or each.is_dropped)
        },
        "turned_ready": [(each.node_id, each.first, each.turned_ready) for each in members if each.turned_ready],
        "metastores": frozenset(each.node_id for each in live if _is_metastore(each)),
        "response_times": [
            pair_coverage(tracker.ids, source, destination, pair)
            for source, destination, pair in peers.pairs()
            if source != destination and source in live_generations and destination in live_generations
            if len(pair.response_times) >= _MIN_ANSWERS
        ],
    }
    result = ReachWithFormerFields(*reach)
    result._former_fields = fields
    return result


def _members(reach: Reach, tracker: Tracker) -> list[Lifetime]:
    """Return the members. If a generation_id is a time, these fields take it as the member's start."""
    times = {tracker.ids[member].generation_id for member in tracker.lives if has_start_as_id(tracker, member)}
    return [
        structs.replace(member, started=member.generation_id) if member.generation_id in times else member
        for member in reach.past.members
    ]


def _grouped(members: Iterable[Lifetime], key: Callable[[Lifetime], str]) -> dict[str, list[Lifetime]]:
    groups = defaultdict(list)
    for member in members:
        groups[key(member)].append(member)
    return groups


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
