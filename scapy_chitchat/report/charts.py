# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the data for the charts. The structs here are embedded in the page as JSON, and page.js draws them.

page.js reads their field names and tuple positions, so change both files together. To keep the JSON small, a generation
is referred to by its index in ``Charts.names``. An *observer* is a node whose view we show, and a *subject* is the node
that it is looking at.

The page's size is bounded: bins.py limits the points on a curve, and the constants below limit everything else.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from functools import reduce

import msgspec

from scapy_chitchat.analysis.formatting.views import WHY_BEHIND, Views
from scapy_chitchat.cluster import ClusterState, Step
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.report.bins import Bins
from scapy_chitchat.report.collector import Collected
from scapy_chitchat.report.phi import PhiSamples, Sample
from scapy_chitchat.report.propagation import EDGES, ChangeTimes, Spread
from scapy_chitchat.report.texts import SHORT_NAME, Names
from scapy_chitchat.report.timeline import Timeline
from scapy_chitchat.report.traffic import TYPES, DigestSize
from scapy_chitchat.util.text import counted, natural_order, short, short_names
from scapy_chitchat.util.times import Clock, Place
from scapy_chitchat.util.units import SECOND
from scapy_chitchat.wire.protocol import DIGEST_PANICS_ABOVE

MAX_SIDE = 300
"""The maximum number of observers, and of subjects, in the matrix. It also limits the phi chart's subjects."""

MAX_LADDERS = 80
"""The maximum number of versions that get their own propagation chart (a *ladder*, with one *rung* per observer)."""

_MAX_ROW_AGE = 10 * SECOND  # since the last digest of an observer in the matrix
_MAX_RUNGS = 30_000  # in all ladders together
_MAX_ADDRESSES = 100  # senders, and receivers, in the chart of unanswered messages
_MAX_PREFIXES = 20  # bars in the chart of bytes by key prefix


class Axis(msgspec.Struct):
    """The time axis of a chart: the time of each point, and the seconds from one point to the next."""

    at: list[Place]
    width: float


class PhiChart(msgspec.Struct):
    """The chart of phi over time: how much observers suspect that a node is dead. In its curves, 83 means 8.3."""

    axis: Axis
    threshold: float
    worst: dict[int, list[int | None]]
    """The largest phi of the captured observers, by subject. It has a gap while any of them considers it dead."""
    pairs: list[tuple[int, int, list[int | None]]]
    """Observer, subject, and the phi of this pair."""
    all_kept: bool
    """Whether the chart has all pairs of the cluster."""
    former: list[int]
    """The subjects that have restarted or retired. Their phi always crosses the threshold, which means nothing."""


class MatrixChart(msgspec.Struct):
    """The matrix of how many versions each observer (row) is missing from each subject (column)."""

    observers: list[int]
    subjects: list[int]
    behind: list[list[int | None]]
    """A row for each observer; None if it does not know the subject, and for its own generation."""
    left_out: int


class LadderChart(msgspec.Struct):
    """The chart of how one version of a key spread."""

    title: str
    there: list[tuple[int, float]]
    """The observers that have the version, and after how many seconds they received it."""
    late: list[tuple[int, float]]
    """The same for observers that the histogram didn't wait for, because they were considered dead."""
    lacking: list[tuple[int, str]]
    """The observers that don't have the version, each with the reason."""


class SpreadingChart(msgspec.Struct):
    """The chart of how long changes took to spread, with a LadderChart for each of the slowest versions."""

    edges: list[float]
    """The upper bound of each bar of the histogram, in seconds."""
    counts: list[int]
    """The number of versions in each bar. There is one more bar than edges, for everything slower."""
    ladders: list[LadderChart]
    ladders_left_out: int


class TrafficChart(msgspec.Struct):
    """The charts of traffic: messages by type and time, bytes by prefix of the key, and messages without an answer."""

    axis: Axis
    types: dict[str, list[int]]
    prefixes: list[tuple[str, int, int]]
    """Prefix of keys, bytes, number of key-values."""
    senders: list[str]
    receivers: list[str]
    unanswered: list[list[int]]
    """The number of unanswered messages, by sender and receiver."""


class DigestChart(msgspec.Struct):
    """The chart of digests: the size of the largest Syn over time, and how many entries its digest has."""

    axis: Axis
    sizes: list[int | None]
    entries: list[int | None]
    limit: int
    """Nodes can panic above this number of bytes."""


class Charts(msgspec.Struct):
    """The data of all charts of one cluster, and the names that they show."""

    names: list[str]
    """The name of each generation. The other charts refer to generations by their index in this list."""
    short: dict[str, str]
    """Short forms of names and keys, for narrow charts."""
    members: Timeline
    phi: PhiChart
    matrix: MatrixChart
    spread: SpreadingChart
    load: TrafficChart
    digest: DigestChart


def charts(
    state: ClusterState,
    collected: Collected,
    steps: list[Step],
    members: Timeline,
    former: Collection[ChitchatId],
    names: Names,
    clock: Clock,
) -> Charts:
    """Return the data for all of one cluster's charts.

    ``state`` is the cluster at the end of the capture, and ``collected`` has its statistics over time. ``steps`` are
    key versions, with the time when each observer received them. ``former`` are the generations that have restarted or
    retired.
    """
    traffic = _traffic(collected, names, clock)
    short_forms = {
        **short_names([*traffic.senders, *traffic.receivers], SHORT_NAME),
        **short_names([prefix for prefix, _, _ in traffic.prefixes], SHORT_NAME),
        **names.short_labels(),
    }
    return Charts(
        names=names.labels,
        short=short_forms,
        members=members,
        phi=_phi(collected.phi, former, names, clock),
        matrix=_matrix(state, names),
        spread=_spreading(collected.spreading, [_without_former(step, former) for step in steps], names),
        load=traffic,
        digest=_digest(collected.traffic.digests, clock),
    )


def _axis(bins: Bins[Sample] | Bins[list[int]] | Bins[DigestSize], clock: Clock) -> Axis:
    return Axis([clock.place(start) for start in bins.starts()], bins.width / 1e9)


# --- phi ---


def _phi(phi: PhiSamples, former: Collection[ChitchatId], names: Names, clock: Clock) -> PhiChart:
    samples = [sample or Sample() for sample in phi.samples.all()]
    peaks = reduce(Sample.merge, samples, Sample()).largest
    worst = {}
    for subject in _largest(peaks, peaks, MAX_SIDE):
        worst[names.number(subject)] = _tenths(sample.highest(subject, phi.phi_threshold) for sample in samples)
    pairs = []
    for observer, kept in phi.pairs.items():
        for subject in kept:
            phis = _tenths(sample.phi_of.get((observer, subject)) for sample in samples)
            pairs.append((names.number(observer), names.number(subject), phis))
    former_subjects = [names.number(subject) for subject in peaks if subject in former]
    return PhiChart(_axis(phi.samples, clock), phi.phi_threshold, worst, pairs, phi.all_kept, former_subjects)


def _tenths(phis: Iterable[float | None]) -> list[int | None]:
    return [None if phi is None else round(phi * 10) for phi in phis]


# --- versions behind ---


def _matrix(state: ClusterState, names: Names) -> MatrixChart:
    views = Views(state)
    behind = {}
    for subject, replicas in views.of.items():
        for observer_state, replica in replicas:
            behind[id_of(observer_state), subject] = views.lacks(replica)
    # If the matrix is too large, keep the nodes that are involved in the most lag, on either side.
    totals: Counter[ChitchatId] = Counter()
    for (observer, subject), versions in behind.items():
        totals[subject] += versions
        totals[observer] += versions
    # In a capture from one host, a peer that hasn't been in touch lately has probably caught up since.
    recent = [node for node in views.observers if state.time - (views.nodes[node].last_spoke or 0) <= _MAX_ROW_AGE]
    observers = _largest(recent, totals, MAX_SIDE)
    subjects = _largest([id_of(node) for node in views.current], totals, MAX_SIDE)
    return MatrixChart(
        observers=[names.number(observer) for observer in observers],
        subjects=[names.number(subject) for subject in subjects],
        behind=[[behind.get((observer, subject)) for subject in subjects] for observer in observers],
        left_out=len(views.current) - len(subjects),
    )


def _largest[Name: (ChitchatId, str)](names: Iterable[Name], totals: Mapping[Name, float], limit: int) -> list[Name]:
    """Return the ``limit`` names with the largest ``totals``, in natural order."""
    largest_first = sorted(names, key=lambda name: -totals[name])
    return sorted(largest_first[:limit], key=_natural_order)


def _natural_order(name: ChitchatId | str) -> tuple[str | int, ...]:
    return natural_order(name if isinstance(name, str) else name.node_id)


# --- propagation ---


def _without_former(step: Step, former: Collection[ChitchatId]) -> Step:
    """Leave out the ``former`` members that never received a version, since nobody expects them to."""
    rungs = [rung for rung in step.rungs if rung.time is not None or rung.observer not in former]
    return msgspec.structs.replace(step, rungs=rungs)


def _spreading(spreading: ChangeTimes, steps: list[Step], names: Names) -> SpreadingChart:
    def spread_of(step: Step) -> Spread | None:
        return spreading.recent.get((step.subject.node_id, step.subject.generation_id, step.version))

    def urgency(step: Step) -> tuple[int, float]:
        """Sort by how many current nodes are still missing the version, and then by how slowly it spread."""
        missing = sum(rung.time is None and rung.observer in names.current for rung in step.rungs)
        spread = spread_of(step)
        return -missing, -spread.seconds if spread else 0

    ladders: list[LadderChart] = []
    rungs = 0
    ordered = sorted((step for step in steps if step.rungs), key=urgency)
    for step in ordered:
        rungs += len(step.rungs)
        if len(ladders) >= MAX_LADDERS or rungs > _MAX_RUNGS:
            break
        ladders.append(_ladder(step, spread_of(step), names))
    return SpreadingChart(list(EDGES), spreading.counts, ladders, len(ordered) - len(ladders))


def _ladder(step: Step, spread: Spread | None, names: Names) -> LadderChart:
    """Return the chart for one version. ``spread`` is what the histogram has counted for it, if anything."""
    times = {rung.observer: rung.time for rung in step.rungs if rung.time is not None}
    missing = [(names.number(rung.observer), WHY_BEHIND[rung.why]) for rung in step.rungs if rung.time is None]
    title = f"{names.label(step.subject)}: {short(step.key)}, version {step.version}"
    start, end = step.owner_time, max(times.values(), default=0)
    last_time = next((time for observer, time in times.items() if spread and observer.node_id == spread.last), None)
    if spread and last_time is not None:
        # A step may start when the value is first sent, but the histogram waits for the owner's digest to announce it.
        start, end = last_time - round(spread.seconds * 1e9), last_time
        title += f", {spread.seconds:.2f} s"
    if missing:
        title += f", not confirmed on {counted(len(missing), 'node')}"
    return LadderChart(
        title,
        there=[(names.number(node), max(0, time - start) / 1e9) for node, time in times.items() if time <= end],
        late=[(names.number(node), (time - start) / 1e9) for node, time in times.items() if time > end],
        lacking=missing,
    )


# --- traffic ---


def _traffic(collected: Collected, names: Names, clock: Clock) -> TrafficChart:
    traffic = collected.traffic
    bins = [counts or [0] * len(TYPES) for counts in traffic.types.all()]
    types = {kind: [counts[number] for counts in bins] for number, kind in enumerate(TYPES)}
    prefixes = [(prefix, totals.size, totals.key_values) for prefix, totals in traffic.prefixes.items()]
    unanswered: Counter[tuple[str, str]] = Counter()
    by_sender: Counter[str] = Counter()
    by_receiver: Counter[str] = Counter()
    for (node_id, address), count in collected.unanswered.items():
        sender = "?" if node_id is None else short(node_id)
        receiver = names.at(address)
        unanswered[sender, receiver] += count
        by_sender[sender] += count
        by_receiver[receiver] += count
    senders = _largest(by_sender, by_sender, _MAX_ADDRESSES)
    receivers = _largest(by_receiver, by_receiver, _MAX_ADDRESSES)
    return TrafficChart(
        axis=_axis(traffic.types, clock),
        types={kind: counts for kind, counts in types.items() if any(counts)},
        prefixes=sorted(prefixes, key=lambda prefix: -prefix[1])[:_MAX_PREFIXES],
        senders=senders,
        receivers=receivers,
        unanswered=[[unanswered[sender, receiver] for receiver in receivers] for sender in senders],
    )


def _digest(digests: Bins[DigestSize], clock: Clock) -> DigestChart:
    return DigestChart(
        axis=_axis(digests, clock),
        sizes=[digest.size if digest else None for digest in digests.all()],
        entries=[digest.entries if digest and digest.entries else None for digest in digests.all()],
        limit=DIGEST_PANICS_ABOVE,
    )
