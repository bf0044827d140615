# SPDX-License-Identifier: GPL-2.0-or-later
"""Describes how much of a cluster's traffic was captured, and what we can't know as a result."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence

from scapy_chitchat.cluster.base.events import Result
from scapy_chitchat.cluster.inference.loss_accounting import MISSING_SHARE
from scapy_chitchat.cluster.inference.tracker import Tracker
from scapy_chitchat.cluster.traffic.peers import Peers
from scapy_chitchat.cluster.traffic.requests import Pair
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.text import printable
from scapy_chitchat.util.units import SECOND

GenerationPair = tuple[int, int | None, Pair]
"""The generation that sends, the generation that receives (None if it is unknown), and the messages."""


class PairCoverage(Result, frozen=True, kw_only=True, gc=False):
    """The messages from one node to another: how many were captured, and how quickly they were answered."""

    source: str
    """The node_id of the sender."""
    destination: str
    """The node_id of the receiver."""
    messages: int
    """The number of captured messages."""
    share: float | None
    """The fraction of the messages that was captured, from 0 to 1, or None if it is unknown."""
    response_time: float | None
    """The receiver's median response time in seconds, as seen in the capture, or None if no answers were captured."""
    answers: int = 0
    """The number of answers from which ``response_time`` is calculated."""
    unanswered: int = 0
    """The number of unanswered Syns. It is 0 if the receiver has answered any Syn from this sender."""


class Coverage(Result, frozen=True, kw_only=True, gc=False):
    """How much of a cluster's traffic was captured, per node and per pair of nodes."""

    cluster_id: str
    """The cluster's name."""
    nodes: list[str]
    """The node_ids that were alive during the capture."""
    captured: list[str]
    """The nodes whose traffic was captured in both directions."""
    share: float | None
    """The fraction of the messages read by the captured nodes that is in the capture, or None if they read none."""
    pairs: list[PairCoverage]
    """One entry per sender and receiver pair that has messages in the capture."""
    text: str
    """A sentence describing what is missing from the capture. Empty if the capture is complete."""


def coverage(trackers: Collection[Tracker], peers: Peers) -> list[Coverage]:
    """Return for each cluster how much of its traffic the capture has. ``peers`` has all captured addresses."""
    pairs = _by_cluster(trackers, peers.pairs())
    return [_coverage(tracker, pairs[tracker.cluster_id]) for tracker in trackers]


def _by_cluster(
    trackers: Collection[Tracker], pairs: Iterable[GenerationPair]
) -> defaultdict[str, list[GenerationPair]]:
    """Group the pairs by the sender's cluster_id. A pair appears under every cluster that knows its sender."""
    clusters_of: defaultdict[int, list[str]] = defaultdict(list)
    for tracker in trackers:
        for generation in tracker.lives:
            clusters_of[generation].append(tracker.cluster_id)
    found: defaultdict[str, list[GenerationPair]] = defaultdict(list)
    for source, destination, pair in pairs:
        for cluster_id in clusters_of.get(source, ()):
            found[cluster_id].append((source, destination, pair))
    return found


def _coverage(tracker: Tracker, generation_pairs: Iterable[GenerationPair]) -> Coverage:
    ids, lives = tracker.ids, tracker.lives
    nodes = sorted({ids[generation].node_id for generation, life in lives.items() if life.lives_since})
    pairs = [
        pair_coverage(ids, source, destination, pair)
        for source, destination, pair in generation_pairs
        if destination is not None and destination in lives
    ]
    captured = _captured_nodes(tracker, pairs)
    return Coverage(
        cluster_id=tracker.cluster_id,
        nodes=nodes,
        captured=captured,
        share=tracker.losses.share(tracker.observers),
        pairs=pairs,
        text=" ".join(_sentences(tracker, nodes, captured, pairs)),
    )


def _captured_nodes(tracker: Tracker, pairs: list[PairCoverage]) -> list[str]:
    losses = tracker.losses
    captured = {tracker.ids[generation].node_id for generation in tracker.lives if losses.has_traffic_of(generation)}
    # A new node seems to be captured too, for as long as it has only heard from nodes that are.
    links = [{pair.source, pair.destination} for pair in pairs if pair.messages]
    vantage_points = {*link & captured for link in links if not link <= captured}
    is_partial = losses.not_captured > MISSING_SHARE * losses.read
    return sorted(vantage_points if is_partial and vantage_points else captured)


def pair_coverage(ids: Sequence[ChitchatId], source: int, destination: int, pair: Pair) -> PairCoverage:
    """Return how many messages from one generation to another the capture has. ``ids`` has their ChitchatIds."""
    response_time = pair.response_time
    return PairCoverage(
        source=ids[source].node_id,
        destination=ids[destination].node_id,
        messages=pair.messages,
        share=pair.messages / (pair.messages + pair.missing),
        response_time=None if response_time is None else response_time / SECOND,
        answers=len(pair.response_times),
        unanswered=0 if pair.answered_syns else pair.lost_syns,
    )


def _sentences(tracker: Tracker, nodes: list[str], captured: list[str], pairs: list[PairCoverage]) -> Iterator[str]:
    """Yield sentences about what the capture is missing. ``captured`` are those ``nodes`` whose traffic it has."""
    if not tracker.clock.has_times and tracker.clock.messages > 1:
        yield "The frames have no timestamps, so there is no way to tell which nodes are alive."

    inboxes = [observer.inbox for observer in tracker.observers.values()]
    read = sum(inbox.read_captured + inbox.certainly_missed for inbox in inboxes)
    uncaptured = sum(inbox.certainly_missed for inbox in inboxes)
    if len(nodes) < 2 or not read or uncaptured < MISSING_SHARE * read:
        return

    captured_pairs = [pair for pair in pairs if pair.messages]
    sources = {pair.source for pair in captured_pairs}
    destinations = {pair.destination for pair in captured_pairs}
    is_one_way = sources.isdisjoint(destinations)
    captured_nodes = set(captured)
    all_involve_captured_nodes = all({pair.source, pair.destination} & captured_nodes for pair in captured_pairs)
    if is_one_way and len(sources) == 1:
        (only,) = sources
        yield f"This capture shows only what {printable(only)} sent, so there is no way to tell if it got answers."
    elif is_one_way and len(destinations) == 1:
        (only,) = destinations
        yield f"This capture shows only what {printable(only)} received, so there is no way to tell if it answered."
    elif len(captured) < len(nodes) and all_involve_captured_nodes:
        yield f"This capture shows the traffic of {len(captured)} of {len(nodes)} nodes. The rest is inferred."
    else:
        yield f"{uncaptured / read:.0%} of the messages that nodes read are not in this capture, or arrived twice."
    yield "Events may have happened earlier than shown."
