# SPDX-License-Identifier: GPL-2.0-or-later
"""Collects the facts that a diagnosis is based on, above all which nodes can reach each other.

There are two independent kinds of evidence. Heartbeats reveal nodes that can't hear each other by any route, which is a
``Split`` (inference/partitions.py). Requests reveal the state of a single ``Link``: every Syn and SynAck should get an
answer, and traffic/requests.py records whether it did.

We need both. If a firewall only blocks the traffic between alice and bob, they still hear each other's heartbeats
through carol, so there is no split. But the links from alice to bob and back show nothing but lost requests.

This module only gathers facts. Deciding which of them amount to a problem is up to the diagnosis package.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from operator import attrgetter
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.inference.partitions import Split
from scapy_chitchat.cluster.nodes.key_history import History
from scapy_chitchat.cluster.nodes.liveness_rules import longest_pause, longest_silence
from scapy_chitchat.cluster.results.coverage import GenerationPair
from scapy_chitchat.cluster.results.member_history import Past, has_start_as_id, ignored_nodes, key_of, past
from scapy_chitchat.cluster.results.summaries import generations_named_by, node_figures, still_speaking
from scapy_chitchat.cluster.traffic.peers import Peers
from scapy_chitchat.cluster.traffic.requests import RECENT, Outcome

if TYPE_CHECKING:
    from scapy_chitchat.cluster.inference.tracker import Tracker
    from scapy_chitchat.cluster.nodes.observer import Observer
    from scapy_chitchat.records.identity import ChitchatId

_SLACK = 5 * SECOND
"""How long after an absence or a split we still blame it for lost requests. If this is too short, the recovery looks
like a bad link. If it is too long, a link that really is bad takes longer to show."""
_ENOUGH_MESSAGES = 10
"""How many requests we need before drawing a conclusion from who answers them. Fewer could be a coincidence, and more
would take a longer capture."""
_RATE_SECONDS = 10
"""The shortest time over which a rate of changes is calculated."""


class Link(msgspec.Struct, frozen=True, eq=False, gc=False):
    """The requests from one live node to another: one direction of the link between them."""

    source: str
    """The node_id of the node that asks."""
    destination: str
    """The node_id of the node that should answer."""
    outcomes: list[Outcome]
    """The outcomes of the requests in the last two minutes, excluding any from before a node's absence or a split."""
    is_troubled: bool = True
    """Whether any of those requests may have been lost or answered late."""
    response_time: int | None = None

    @property
    def ends(self) -> frozenset[str]:
        """The node_ids of the sender and the receiver."""
        return frozenset((self.source, self.destination))


class Isolated(NamedTuple):
    """A live node that knows no other node, or only a few, while its other seeds never answer."""

    node_id: str
    since: int
    seeds: dict[str, int]
    """The number of messages to each address that never answered; empty if the node only reaches itself."""
    knows_others: bool = False


class Misaddressed(NamedTuple):
    """A node that nobody can reach, because the address that it advertises isn't the one that it sends from."""

    node_id: str
    since: int
    address: str
    advertised: str


class Reach(NamedTuple):
    """The facts that a diagnosis is based on: which nodes are gone, can't reach each other, or are missing changes."""

    cluster_id: str = ""
    interval: int = 0
    """The gossip interval in nanoseconds; 0 if it is unknown."""
    share: float | None = None
    """Of the messages that live nodes read, the fraction that is in the capture, as in ``Coverage``."""
    began: int = 0
    """The time of the first message."""
    ended: int = 0
    """The time of the last message."""
    silence: int = 0
    """How long a node must show no sign of life before it counts as gone."""
    splits: Sequence[Split] = ()
    past: Past = Past()
    links: Sequence[Link] = ()
    """The links for which at least one end's traffic was captured. Empty if no request was lost or answered late."""
    isolated: Sequence[Isolated] = ()
    misaddressed: Sequence[Misaddressed] = ()
    starved: frozenset[str] = frozenset()
    """The nodes that are still missing keys long after other nodes received them. This is only known for nodes that
    send over a link with problems."""
    lags: dict[str, int] = {}
    """The nodes that none of their peers can keep up with, and how many versions the most up-to-date peer is behind."""
    changes: dict[str, int] = {}
    """How many versions per second each active node has written, measured over at least the last ten seconds."""
    living: Sequence[ChitchatId] = ()
    stuck: dict[str, int] = {}
    """The nodes with a key-value too large to fit in a datagram, and how many versions other nodes are missing."""
    is_near_limit: bool = False
    """Whether the digest of a live node nearly fills a datagram."""
    not_ready: dict[str, int] = {}
    """The live nodes whose ``readiness`` key is NOT_READY, and when the capture first showed that."""
    failed: dict[str, int] = {}
    """The live nodes whose ``ingester.status`` key is ``failed``, and when the capture first showed that."""
    unknown_readiness: Sequence[str] = ()
    """The live nodes whose readiness is unknown, because some of their keys are missing from the capture."""
    knows_nobody: frozenset[str] = frozenset()
    """The live nodes whose digests list only themselves."""
    is_probed: bool = False
    """Whether a probe supplied the keys that were set before the capture started."""
    members: frozenset[tuple[str, int]] = frozenset()
    """The node_id and generation_id of each generation listed in the digests, unless it has been replaced."""
    starting: frozenset[str] = frozenset()
    """The nodes in ``not_ready`` that are still starting up, meaning that NOT_READY is the key's first value."""
    is_quickwit: bool | None = None
    """Whether the nodes run Quickwit, or None if the capture doesn't show that."""
    gaps: Sequence[tuple[int, int]] = ()
    """The start and end of each period of ten or more rounds that may be missing from the capture."""


def reach(tracker: Tracker, peers: Peers, with_past: bool) -> Reach:
    """Return the facts about a cluster. Without ``with_past``, its history and its old splits are left out."""
    ids, lives, silence = tracker.ids, tracker.lives, longest_silence(tracker.interval)
    living = tracker.owners.live(tracker.interval)
    latest = max((life.last_rise for life in living.values()), default=0)
    observers = still_speaking(tracker, living, tracker.time)
    speaking = [(ids[observer.generation].node_id, observer) for observer in observers]
    pairs = tracker.recent_pairs.at(tracker.time)
    links = _links(tracker, pairs, living)
    asking = {link.source for link in links if link.is_troubled}
    not_ready = _since(tracker, living, "readiness", "not_ready")
    return Reach(
        cluster_id=tracker.cluster_id,
        interval=tracker.interval,
        share=tracker.losses.share(living),
        began=tracker.clock.began,
        ended=tracker.time,
        silence=silence,
        splits=list(tracker.splits.since(0 if with_past else tracker.time)),
        past=past(tracker, peers, observers, latest) if with_past else Past(ignored=ignored_nodes(tracker)),
        links=links,
        isolated=list(_isolated(tracker, peers, pairs, speaking, living)),
        misaddressed=[
            Misaddressed(name, lives[observer.generation].first_seen, address, advertised)
            for name, observer in speaking
            if (address := peers.address_of(observer.generation))
            != (advertised := ids[observer.generation].gossip_advertise_addr)
            and _is_unreached(pairs, observer.generation)
        ],
        starved=frozenset(
            name for name, observer in speaking if name in asking and _is_starved(observer, observers, silence)
        ),
        lags={name: lag for name, observer in speaking if (lag := _lag(observer, observers, silence // 2))},
        changes={name: _changes(observer) for name, observer in speaking},
        living=[ids[generation] for generation in living],
        not_ready=not_ready,
        failed=_since(tracker, living, "ingester.status", "failed"),
        unknown_readiness=sorted(ids[each].node_id for each in living if not _is_known(tracker, each, "readiness")),
        knows_nobody=frozenset(name for name, observer in speaking if len(observer.last_digest) == 1),
        is_probed=tracker.is_probed,
        stuck={
            ids[generation].node_id: node_figures(tracker, generation, observers, tracker.time).behind
            for generation in tracker.anomalies.stuck()
            if not lives[generation].replaced_at
        },
        is_near_limit=not tracker.anomalies.near_limit.isdisjoint(living),
        members=frozenset(
            ids[each][:2] for each in generations_named_by(observers) if each in lives and not lives[each].replaced_at
        ),
        starting=frozenset(
            ids[each].node_id for each in living if ids[each].node_id in not_ready and _is_starting(tracker, each)
        ),
        is_quickwit=_is_quickwit(tracker, living),
        gaps=[
            (period.since, period.until)
            for period in tracker.owners.idle.all
            if period.is_gap and period.until - period.since >= silence
        ],
    )


def _links(tracker: Tracker, pairs: list[GenerationPair], living: Collection[int]) -> list[Link]:
    """Return the links between live generations, where the capture has the traffic of at least one end."""
    ids, lives, earliest = tracker.ids, tracker.lives, tracker.time - RECENT
    if not any(pair.troubled_at > earliest and destination in living for _, destination, pair in pairs):
        return []
    captured = {generation for generation in living if tracker.losses.has_traffic_of(generation)}
    splits = list(tracker.splits.since(earliest))
    links = []
    for source, destination, pair in pairs:
        are_live = source != destination and source in living and destination in living
        if destination is not None and are_live and (source in captured or destination in captured):
            ends = lives[source], lives[destination]
            breaks = [absence.until for life in ends for absence in life.absences[-1:]]
            breaks += (each.until or tracker.time for each in splits if len(each.sides_of((source, destination))) > 1)
            since = max(earliest, *(life.lives_since for life in ends), max(breaks, default=0) + _SLACK)
            outcomes = pair.outcomes[bisect_left(pair.outcomes, since, key=attrgetter("time")) :]
            names = ids[source].node_id, ids[destination].node_id
            links.append(Link(*names, outcomes, pair.troubled_at >= since, pair.response_time))
    if {link.source for link in links}.isdisjoint(link.destination for link in links):
        return []  # only one direction was captured, so that no answer can be there
    return links


def _is_starting(tracker: Tracker, generation: int) -> bool:
    """Return whether the capture proves that a generation's key ``readiness`` still has its first value."""
    history = tracker.key_values.histories[generation]
    version = history.newest("readiness")
    return version is not None and not history.before(version) and history.is_current(None, version.version)


def _is_quickwit(tracker: Tracker, living: Collection[int]) -> bool | None:
    """Return whether the live generations are Quickwit's; None if that is unknown.

    Each node of Quickwit starts with the key ``readiness``, and its generation_id is the time of its start.
    """
    lives = tracker.lives
    if any(key_of(tracker, each, "readiness")[0] for each in living):
        return True
    if any(lives[each].versions.claimed and _is_known(tracker, each, "readiness") for each in living):
        return False
    return None if any(has_start_as_id(tracker, each) for each in living) else False


def _is_known(tracker: Tracker, generation: int, key: str) -> bool:
    """Return whether the capture has the present value of a generation's key, or proves that there is no such key."""
    history, life = tracker.key_values.histories.get(generation) or History(), tracker.lives[generation]
    is_on_its_way = history.order and tracker.time - life.versions.claimed_at < longest_pause(tracker.interval)
    return history.is_current(history.newest(key), history.order[-1] if is_on_its_way else life.versions.claimed)


def _since(tracker: Tracker, among: Collection[int], key: str, value: str) -> dict[str, int]:
    """Return the nodes whose key is known to have this value, and when the capture first showed that."""
    keys = ((each, *key_of(tracker, each, key)) for each in among)
    return {
        tracker.ids[each].node_id: since
        for each, has, since in keys
        if has.lower() == value and _is_known(tracker, each, key)
    }


def _isolated(
    tracker: Tracker,
    peers: Peers,
    pairs: list[GenerationPair],
    speaking: list[tuple[str, Observer]],
    living: Collection[int],
) -> Iterator[Isolated]:
    """Yield the nodes that know no other node. In a small cluster where many seeds never answer, yield every node."""
    ids, lives = tracker.ids, tracker.lives
    silent: defaultdict[int | None, Counter[str]] = defaultdict(Counter)
    answered, reaches_itself = set(), set()
    for source, destination, pair in pairs:
        if source == destination:
            reaches_itself.add(source)
        elif pair.back.messages:
            answered.add(source)
        else:
            silent[source][pair.destination.address] += pair.messages
    seeds: Counter[str] = Counter()
    for name, observer in speaking:
        generation = observer.generation
        if generation in answered and len(observer.last_digest) > 1:
            seeds.update(
                {address: count for address, count in silent[generation].items() if not peers.advertising(address)}
            )
        is_alone = len(observer.last_digest) == 1 and generation not in answered and not observer.inbox.read_uncaptured
        if is_alone and (silent[generation] or generation in reaches_itself):
            yield Isolated(name, lives[generation].first_seen, dict(silent[generation]))
    if seeds.total() >= _ENOUGH_MESSAGES and 2 * len(seeds) >= len(
        living
    ):  # one stale seed does a larger cluster no harm
        yield from (
            Isolated(ids[each].node_id, lives[each].first_seen, dict(seeds), knows_others=True) for each in living
        )


def _is_unreached(pairs: list[GenerationPair], generation: int) -> bool:
    """Return whether a generation gets plenty of answers itself, but has never answered anyone's Syn."""
    answers = sum(pair.answered_syns for source, _, pair in pairs if source == generation)
    asked = [pair for _, destination, pair in pairs if destination == generation]
    return answers >= _ENOUGH_MESSAGES and bool(asked) and not any(pair.answered_syns for pair in asked)


def _is_starved(observer: Observer, observers: list[Observer], silence: int) -> bool:
    """Return whether an observer lacks a version that is ``silence`` nanoseconds old, and that a third node has."""
    return any(
        any(
            other.last_digest.max_version_of(owner.generation) >= earlier.version
            for other in observers
            if other is not owner
        )
        for owner in observers
        if (earlier := owner.own_version_before(silence)) and earlier.time + silence // 2 < observer.last_digest_at
        if owner.generation in observer.last_digest
        and observer.last_digest.max_version_of(owner.generation) < earlier.version
    )


def _lag(owner: Observer, observers: list[Observer], silence: int) -> int:
    """Return by how many versions even the best informed other node is behind the node ``owner``; 0 if that is normal.

    It is normal if only the versions of the last ``silence`` nanoseconds are missing: they may be on their way.
    """
    generation, earlier = owner.generation, owner.own_version_before(silence)
    earlier_version, version = earlier.version if earlier else 0, owner.last_digest.max_version_of(owner.generation)
    others = [each.last_digest for each in observers if each is not owner and generation in each.last_digest]
    newest = max((digest.max_version_of(generation) for digest in others), default=version)
    return version - newest if newest < earlier_version < version else 0


def _changes(owner: Observer) -> int:
    """Return how many versions the node ``owner`` writes per second; 0 if its digests cover less than ten seconds."""
    if not owner.own_versions:
        return 0
    earliest = owner.own_versions[0]
    seconds = (owner.last_digest_at - earliest.time) // SECOND
    written = owner.last_digest.max_version_of(owner.generation) - earliest.version
    return written // seconds if seconds >= _RATE_SECONDS else 0
