# SPDX-License-Identifier: GPL-2.0-or-later
"""Collect which nodes reach each other, as plain data for a diagnosis.

There are two independent proofs. Heartbeats show which nodes do not hear each other on any way (outages.py). Requests
show single links (exchanges.py): each Syn and SynAck wants an answer, and it was answered, it was lost, or that is
unknown.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

from scapy_chitchat.cluster.coverage import GenerationPair, PairCoverage, pair_coverage
from scapy_chitchat.cluster.exchanges import Loss, Outcomes, Pair
from scapy_chitchat.cluster.figures import generations_named_by, node_figures, speaking_observers
from scapy_chitchat.cluster.history import History
from scapy_chitchat.cluster.lifetimes import Absence, Life, longest_pause, longest_silence
from scapy_chitchat.cluster.liveness import SECOND
from scapy_chitchat.cluster.outages import Split

if TYPE_CHECKING:
    from scapy_chitchat.cluster.observer import Observer
    from scapy_chitchat.cluster.tracker import Tracker

_LEAVING = frozenset(("retiring", "decommissioning", "decommissioned"))
"""The values of Quickwit's key ``ingester.status`` after SIGTERM."""
CRASH_LOOP = 4
"""The number of restarts of one node, as the digests show them, that may be a crash loop."""
LEAST_ANSWERS = 3
"""The smallest number of answers from which a response time is known."""

_YEAR = 365 * 86400 * SECOND


class Link(NamedTuple):
    """The requests from one live node to another: one direction of the link between them."""

    source: str
    """The node_id of the node that asks."""
    destination: str
    """The node_id of the node that should answer."""
    requests: Outcomes
    losses: list[Loss]
    since: int
    """The time since which both nodes were alive."""
    returned: int
    """The number of captured messages in the other direction."""

    @property
    def ends(self) -> frozenset[str]:
        """The node_ids of the sender and the receiver."""
        return frozenset((self.source, self.destination))

    @property
    def lost_since(self) -> int:
        """The time of the first loss on the link, even if only later ones are remembered."""
        return self.requests.since if self.losses[0] is self.requests.losses[0] else self.losses[0].time


class Loner(NamedTuple):
    """A live node that knows no other node, or only a few, while its other seeds never answer."""

    node_id: str
    since: int
    seeds: dict[str, int]
    """The number of messages to each address that never answered; empty if the node only reaches itself."""
    knows_others: bool = False


class Stray(NamedTuple):
    """A node that no other node reaches, because it advertises another address than the one from which it sends."""

    node_id: str
    since: int
    address: str
    advertised: str


class Reach(NamedTuple):
    """Facts for the diagnosis of a cluster: which nodes are gone, do not reach each other, or lack changes."""

    cluster_id: str = ""
    interval: int = 0
    """The gossip interval in nanoseconds; 0 if it is unknown."""
    share: float | None = None
    """The share of the messages read by nodes that the capture holds, as in ``Coverage``."""
    began: int = 0
    """The time of the first message."""
    ended: int = 0
    """The time of the last message."""
    silence: int = 0
    """The time without a sign of life after which a node counts as gone."""
    splits: Sequence[Split] = ()
    missing: Sequence[Absence] = ()
    """The times in which nodes were gone, also those that have ended."""
    speaking: Sequence[str] = ()
    """The living nodes whose digests are in the capture."""
    links: Sequence[Link] = ()
    """The links for which the capture has the traffic of an end. Empty if no request was lost or answered late."""
    loners: Sequence[Loner] = ()
    strays: Sequence[Stray] = ()
    starved: frozenset[str] = frozenset()
    """The nodes that have long lacked keys which other nodes have received. Only known if there are ``links``."""
    lags: dict[str, int] = {}
    """The nodes whose changes reach no other node in time, and the versions that the nearest other node lacks."""
    changes: dict[str, int] = {}
    """The versions that each speaking node has written per second, in the last ten seconds or more."""
    started: dict[str, int] = {}
    """The time at which each living node started; 0 if it is unknown."""
    living: Sequence[str] = ()
    """The node_id of each living generation. It is there twice if two nodes have it."""
    response_times: Sequence[PairCoverage] = ()
    """The pairs of nodes with enough answers to know their response time."""
    stuck: dict[str, int] = {}
    """The nodes with a key-value that fits no datagram, and the versions that other nodes lack."""
    is_near_limit: bool = False
    """Whether the digest of a living node nearly fills a datagram."""
    not_ready: dict[str, int] = {}
    """The live nodes whose key ``readiness`` is NOT_READY, and when the capture first showed that."""
    failed: dict[str, int] = {}
    """The same for the value ``failed`` of the key ``ingester.status``."""
    unknown_readiness: Sequence[str] = ()
    """The live nodes that have set keys which the capture lacks, so that it cannot tell their readiness."""
    knows_nobody: frozenset[str] = frozenset()
    """The live nodes whose digests name only themselves."""
    is_probed: bool = False
    """Whether a probe has told the keys from before the capture."""
    generations: dict[str, list[int]] = {}
    """The nodes with many generations in the digests, and when each started; 0 if that is unknown."""
    captured: Sequence[str] = ()
    """The living nodes whose traffic the capture has."""
    members: frozenset[tuple[str, int]] = frozenset()
    """The node_id and generation_id of each current generation that the digests name."""
    starts: Sequence[tuple[int, str]] = ()
    """The start and the node_id of each generation that has lived in the capture, if its start is known."""
    shared: Sequence[Sequence[str]] = ()
    """The groups of living nodes that advertise the same address."""
    silent: dict[str, int] = {}
    """The members whose heartbeat has not risen for five rounds but that are not gone yet, and since when."""
    starting: frozenset[str] = frozenset()
    """The nodes in ``not_ready`` for which that is the first value of the key."""
    turned_ready: Sequence[tuple[str, int, int]] = ()
    """The nodes that turned READY from a value older than the capture: the node_id, when first seen, and when READY."""
    metastores: frozenset[str] = frozenset()
    """The living nodes that run Quickwit's metastore."""
    is_quickwit: bool | None = None
    """Whether the nodes are Quickwit's; None if the capture does not show that."""
    gaps: Sequence[tuple[int, int]] = ()
    """The start and the end of each time of ten rounds or more that the capture may lack."""


def reach(tracker: Tracker, pairs: list[GenerationPair]) -> Reach:
    """Return which nodes of a cluster reach each other. ``pairs`` has all messages from and to its generations."""
    ids, lives, peers = tracker.ids, tracker.lives, tracker.peers
    silence = longest_silence(tracker.interval)
    latest = max((life.last_rise for life in lives.values()), default=0)
    current = tracker.owners.current()
    living = {each for each in current if lives[each].lives_since and latest - lives[each].last_rise < silence}
    observers = [observer for observer in speaking_observers(tracker, tracker.time) if observer.generation in living]
    speaking = [(ids[observer.generation].node_id, observer) for observer in observers]
    living_pairs = [
        (source, destination, pair)
        for source, destination, pair in pairs
        if destination is not None and source != destination and source in living and destination in living
    ]
    links = _links(tracker, living_pairs, living) if tracker.has_losses else []
    named = generations_named_by(observers) & current
    live_names = {ids[generation].node_id for generation in living}
    # of two nodes with one node_id, one has to go
    suspects = {each for each in current if each in living or ids[each].node_id not in live_names}
    absences = [*_ended_absences(tracker), *_present_absences(tracker, suspects, named, observers, latest)]
    gone = {absence.node_id for absence in absences if absence.until is None}
    not_ready = _since(tracker, living, "readiness", "not_ready")
    return Reach(
        cluster_id=tracker.cluster_id,
        interval=tracker.interval,
        share=tracker.share,
        began=tracker.began,
        ended=tracker.time,
        silence=silence,
        splits=tracker.outages.splits,
        missing=absences,
        speaking=[name for name, _ in speaking],
        links=links,
        loners=list(_loners(tracker, pairs, speaking, living)),
        strays=[
            Stray(name, lives[observer.generation].first_seen, address, advertised)
            for name, observer in speaking
            if (address := peers.address_of(observer.generation))
            != (advertised := ids[observer.generation].gossip_advertise_addr)
            and _is_unreached(pairs, observer.generation)
        ],
        starved=frozenset(name for name, observer in speaking if links and _is_starved(observer, observers, silence)),
        lags={name: lag for name, observer in speaking if (lag := _lag(observer, observers, silence // 2))},
        changes={name: _changes(observer) for name, observer in speaking},
        started={ids[generation].node_id: _start(tracker, generation) for generation in living},
        living=[ids[generation].node_id for generation in living],
        response_times=[
            pair_coverage(ids, source, destination, pair)
            for source, destination, pair in living_pairs
            if len(pair.response_times) >= LEAST_ANSWERS
        ],
        not_ready=not_ready,
        failed=_since(tracker, living, "ingester.status", "failed"),
        unknown_readiness=sorted(ids[each].node_id for each in living if not _is_known(tracker, each, "readiness")),
        knows_nobody=frozenset(name for name, observer in speaking if len(observer.last_digest) == 1),
        is_probed=tracker.is_probed,
        generations=_generations(tracker),
        stuck={
            ids[generation].node_id: node_figures(tracker, generation, observers, tracker.time).behind
            for generation in tracker.troubles.stuck()
            if generation in current
        },
        is_near_limit=not living.isdisjoint(tracker.troubles.near_limit),
        captured=[name for name, observer in speaking if tracker.has_traffic_of(observer.generation)],
        members=frozenset(ids[generation][:2] for generation in named),
        starts=sorted(
            (start, ids[each].node_id)
            for each, life in lives.items()
            if life.lives_since and (start := _start(tracker, each))
        ),
        shared=_sharing_an_address(tracker, living),
        silent={
            ids[generation].node_id: _last_sign(lives[generation])
            for generation in named & suspects
            if lives[generation].heartbeat
            and latest - _last_sign(lives[generation]) > longest_pause(tracker.interval)
            and ids[generation].node_id not in gone
        },
        starting=frozenset(
            ids[each].node_id for each in living if ids[each].node_id in not_ready and _is_starting(tracker, each)
        ),
        turned_ready=[
            (ids[each].node_id, life.first_seen, life.turned_ready) for each, life in lives.items() if life.turned_ready
        ],
        metastores=frozenset(ids[each].node_id for each in living if _is_metastore(tracker, each)),
        is_quickwit=_is_quickwit(tracker, living),
        gaps=[
            (lull.since, lull.until)
            for lull in tracker.owners.lulls.all
            if lull.is_gap and lull.until - lull.since >= silence
        ],
    )


def _links(tracker: Tracker, pairs: list[tuple[int, int, Pair]], living: set[int]) -> list[Link]:
    """Return the links between living generations. The capture must have the traffic of at least one end of a link."""
    ids, lives = tracker.ids, tracker.lives
    captured = {generation for generation in living if tracker.has_traffic_of(generation)}
    links = [
        Link(
            source=ids[source].node_id,
            destination=ids[destination].node_id,
            requests=pair.requests,
            losses=[loss for loss in pair.requests.losses if loss.receiver == destination],
            since=max(lives[source].lives_since, lives[destination].lives_since),
            returned=pair.back.messages,
        )
        for source, destination, pair in pairs
        if source in captured or destination in captured
    ]
    if {link.source for link in links}.isdisjoint(link.destination for link in links):
        return []  # only one direction was captured, so that no answer can be there
    return links


def _ended_absences(tracker: Tracker) -> Iterator[Absence]:
    """Yield the absences that ended because the node came back or restarted. A gap of the capture is no absence."""
    for generation, absence in tracker.owners.absences:
        if generation in tracker.lives:
            absence = _described(tracker, generation, absence)
            is_long = absence.length(tracker.time) >= longest_silence(tracker.interval)
            if is_long or absence.stood_still or absence.ending == "restarted":
                yield absence


def _present_absences(
    tracker: Tracker, current: set[int], named: set[int], observers: list[Observer], latest: int
) -> Iterator[Absence]:
    """Yield the absences of the ``current`` generations that are gone at the time ``latest``.

    An absence lasts while the generation is among those ``named`` by the ``observers``, and ends when they forget it.
    """
    if not (tracker.interval and observers):
        return
    silence, pause = longest_silence(tracker.interval), longest_pause(tracker.interval)
    for generation in current:
        life = tracker.lives[generation]
        since = _last_sign(life)
        # A starting node of Quickwit fetches the states of long gone nodes, and gossips them with heartbeat 0.
        if not life.heartbeat or latest - since <= pause:
            continue
        absence = Absence(tracker.ids[generation].node_id, since, None, lived=life.lives_since > 0)
        if generation not in named:
            absence = absence._replace(until=max(life.dropped_at, since + silence), ending="forgotten")
        absence = _described(tracker, generation, absence)
        length = min(absence.length(latest), tracker.owners.lulls.watched(since, latest))
        if length >= silence or (length > pause and absence.lived and _is_dead_for_all(tracker, generation, observers)):
            yield absence


def _last_sign(life: Life) -> int:
    return max(life.last_rise, life.last_spoke or 0)


def _is_dead_for_all(tracker: Tracker, generation: int, observers: list[Observer]) -> bool:
    """Return whether some of the ``observers`` consider a generation dead, and none considers it alive."""
    figures = node_figures(tracker, generation, observers, tracker.time)
    return figures.dead > 0 and not figures.alive


def _described(tracker: Tracker, generation: int, absence: Absence) -> Absence:
    """Return an absence with all that is known of the generation that was gone."""
    address, until = tracker.ids[generation].gossip_advertise_addr, absence.until or tracker.time
    got_at, fatal = tracker.troubles.fatal.get(address, (0, ""))
    watched = tracker.owners.lulls.watched(absence.since, until, of_restart=absence.ending == "restarted")
    return absence._replace(
        is_captured=tracker.has_traffic_of(generation),
        address=address,
        started=_start(tracker, generation),
        was_told_to_end=_value(tracker, generation, "ingester.status").lower() in _LEAVING,
        is_metastore=_is_metastore(tracker, generation),
        fatal=fatal if abs(absence.since - got_at) <= longest_pause(tracker.interval) else "",
        unwatched=0 if absence.stood_still else until - absence.since - watched,
    )


def _sharing_an_address(tracker: Tracker, living: set[int]) -> list[list[str]]:
    by_address: defaultdict[str, list[str]] = defaultdict(list)
    for generation in living:
        node_id, _, address = tracker.ids[generation]
        by_address[address].append(node_id)
    return [sorted(node_ids) for node_ids in by_address.values() if len(node_ids) > 1]


def _is_metastore(tracker: Tracker, generation: int) -> bool:
    return "metastore" in (_value(tracker, generation, "enabled_services") or tracker.ids[generation].node_id)


def _is_starting(tracker: Tracker, generation: int) -> bool:
    """Return whether the capture proves that a generation's key ``readiness`` still has its first value."""
    history = tracker.histories[generation]
    version = history.newest("readiness")
    return version is not None and not history.before(version) and history.is_current(None, version.version)


def _is_quickwit(tracker: Tracker, living: set[int]) -> bool | None:
    """Return whether the living generations are Quickwit's; None if that is unknown.

    Each node of Quickwit starts with the key ``readiness``, and its generation_id is the time of its start.
    """
    ids, lives = tracker.ids, tracker.lives
    if any(_value(tracker, each, "readiness") for each in living):
        return True
    if any(lives[each].claimed_version and _is_known(tracker, each, "readiness") for each in living):
        return False
    return None if any(abs(lives[each].first_seen - ids[each].generation_id) < _YEAR for each in living) else False


def _value(tracker: Tracker, generation: int, key: str) -> str:
    """Return the newest value of a generation's key that the capture has; empty if it has none."""
    version = tracker.histories[generation].newest(key) if generation in tracker.histories else None
    return version.value if version else ""


def _is_known(tracker: Tracker, generation: int, key: str) -> bool:
    """Return whether the capture has the present value of a generation's key, or proves that there is no such key."""
    history, life = tracker.histories.get(generation) or History(), tracker.lives[generation]
    is_on_its_way = history.order and tracker.time - life.claimed_at < longest_pause(tracker.interval)
    return history.is_current(history.newest(key), history.order[-1] if is_on_its_way else life.claimed_version)


def _since(tracker: Tracker, among: set[int], key: str, value: str) -> dict[str, int]:
    """Return the nodes whose key is known to have this value, and when the capture first showed that."""
    found = (each for each in among if _value(tracker, each, key).lower() == value and _is_known(tracker, each, key))
    return {tracker.ids[one].node_id: each.since for one in found if (each := tracker.histories[one].newest(key))}


def _generations(tracker: Tracker) -> dict[str, list[int]]:
    by_name: defaultdict[str, list[int]] = defaultdict(list)
    for generation, life in tracker.lives.items():
        if life.heartbeat:
            by_name[tracker.ids[generation].node_id].append(generation)
    many = {name: generations for name, generations in by_name.items() if len(generations) > CRASH_LOOP}
    return {name: sorted(_start(tracker, each) for each in generations) for name, generations in many.items()}


def _loners(
    tracker: Tracker, pairs: list[GenerationPair], speaking: list[tuple[str, Observer]], living: set[int]
) -> Iterator[Loner]:
    """Yield the nodes that know no other node, or else all live nodes if they are few and many seeds never answer."""
    ids, lives = tracker.ids, tracker.lives
    members = {ids[generation].gossip_advertise_addr for generation in lives}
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
            seeds.update({address: count for address, count in silent[generation].items() if address not in members})
        is_alone = len(observer.last_digest) == 1 and generation not in answered and not observer.inbox.read_uncaptured
        if is_alone and (silent[generation] or generation in reaches_itself):
            yield Loner(name, lives[generation].first_seen, dict(silent[generation]))
    if seeds.total() >= 10 and 2 * len(seeds) >= len(living):  # one stale seed does a larger cluster no harm
        yield from (Loner(ids[each].node_id, lives[each].first_seen, dict(seeds), knows_others=True) for each in living)


def _is_unreached(pairs: list[GenerationPair], generation: int) -> bool:
    """Return whether a generation gets many answers itself, but has answered no request of other generations."""
    answers = sum(pair.requests.syns for source, _, pair in pairs if source == generation)
    asked = [pair.requests for _, destination, pair in pairs if destination == generation]
    return answers >= 10 and any(outcomes.total for outcomes in asked) and not any(outcomes.syns for outcomes in asked)


def _is_starved(observer: Observer, observers: list[Observer], silence: int) -> bool:
    """Return whether an observer lacks a version that is ``silence`` nanoseconds old, and that a third node has."""
    return any(
        any(
            other.last_digest.max_version_of(owner.generation) >= earlier.own_version
            for other in observers
            if other is not owner
        )
        for owner in observers
        if (earlier := owner.digest_before(silence)) and earlier.time + silence // 2 < observer.last_digest_at
        if owner.generation in observer.last_digest
        and observer.last_digest.max_version_of(owner.generation) < earlier.own_version
    )


def _lag(owner: Observer, observers: list[Observer], silence: int) -> int:
    """Return by how many versions even the best informed other node is behind the node ``owner``; 0 if that is normal.

    It is normal if only the versions of the last ``silence`` nanoseconds are missing: they may be on their way.
    """
    generation, earlier = owner.generation, owner.digest_before(silence)
    earlier_version, version = earlier.own_version if earlier else 0, owner.last_digest.max_version_of(owner.generation)
    others = [each.last_digest for each in observers if each is not owner and generation in each.last_digest]
    newest = max((digest.max_version_of(generation) for digest in others), default=version)
    return version - newest if newest < earlier_version < version else 0


def _changes(owner: Observer) -> int:
    """Return how many versions the node ``owner`` writes per second; 0 if its digests cover less than ten seconds."""
    if not owner.earlier_digests:
        return 0
    earliest = owner.earlier_digests[0]
    seconds = (owner.last_digest_at - earliest.time) // SECOND
    written = owner.last_digest.max_version_of(owner.generation) - earliest.own_version
    return written // seconds if seconds >= 10 else 0


def _start(tracker: Tracker, generation: int) -> int:
    """Return when a generation started, in nanoseconds since 1970; 0 if it is unknown.

    Quickwit's generation_id is this time. Other nodes started when they were first seen, unless the capture began then.
    """
    generation_id, first_seen = tracker.ids[generation].generation_id, tracker.lives[generation].first_seen
    if abs(first_seen - generation_id) < _YEAR:
        return generation_id
    return first_seen if first_seen > tracker.began + SECOND else 0
