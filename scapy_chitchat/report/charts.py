# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the data for the charts. The structs here are embedded in the page as JSON, and page.js draws them.

page.js reads their field names and tuple positions, so change both files together. To keep the JSON small, a generation
is referred to by its index in ``Charts.names``. An *observer* is a node whose view we show, and a *subject* is the node
that it is looking at.

The page's size is bounded: bins.py limits the points on a curve, and the constants below limit everything else.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import NamedTuple, TypeVar

import msgspec

from scapy_chitchat.analysis.formatting.events import when
from scapy_chitchat.analysis.formatting.times import Clock, Place
from scapy_chitchat.analysis.formatting.views import WHY_BEHIND, Views
from scapy_chitchat.cluster import ClusterState, NodeState, Step
from scapy_chitchat.diagnosis import Problem, ProblemKind
from scapy_chitchat.diagnosis.problem import short
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.report.bins import Bins
from scapy_chitchat.report.collector import Collected
from scapy_chitchat.report.liveness import Liveness, Sample, SubjectLiveness
from scapy_chitchat.report.propagation import EDGES, ChangeTimes
from scapy_chitchat.report.texts import SHORT_NAME, Names
from scapy_chitchat.report.traffic import TYPES, DigestSize
from scapy_chitchat.util.text import short_names
from scapy_chitchat.wire.protocol import DIGEST_PANICS_ABOVE

MAX_SIDE = 300
"""The maximum number of observers, and of subjects, in the matrix. It also limits the phi chart's subjects."""

MAX_ROWS = 80
"""The maximum number of rows in the members chart. ``_generations_to_draw`` decides which are left out."""

MAX_LADDERS = 80
"""The maximum number of versions that get their own propagation chart (a *ladder*, with one *rung* per observer)."""

_MAX_MARKS = 400  # problem markers in the members chart
_MAX_RUNGS = 30_000  # in all ladders together
_MAX_ADDRESSES = 100  # senders, and receivers, in the chart of unanswered messages
_MAX_PREFIXES = 20  # bars in the chart of bytes by key prefix

ALIVE_FOR_ALL, ALIVE_FOR_SOME, ALIVE_FOR_NONE, NOT_JUDGED = range(4)
"""The combined verdict of all the observers that judged a generation."""


class Axis(msgspec.Struct):
    """The time axis of a chart: the time of each point, and the seconds from one point to the next."""

    at: list[Place]
    width: float


class MembersChart(msgspec.Struct):
    """The chart of members: a row for each generation, which shows over time how many observers considered it alive."""

    rows: list[int]
    segments: list[tuple[int, Place, Place, float, int, int, int]]
    """One bar per Stretch: row, start, end, length in seconds, verdict, alive, judged."""
    marks: list[tuple[int, Place, Place, ProblemKind, str]]
    """One marker per problem: row, start, end, kind, and its time as text."""
    left_out: int
    marks_left_out: int


class PhiChart(msgspec.Struct):
    """The chart of phi over time: how much observers suspect that a node is dead. In its curves, 83 means 8.3."""

    axis: Axis
    threshold: float
    worst: dict[int, list[int | None]]
    """The largest phi of all observers, by subject."""
    pairs: list[tuple[int, int, list[int | None]]]
    """Observer, subject, and the phi of this pair."""
    all_kept: bool
    """Whether the chart has all pairs of the cluster."""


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
    there: list[tuple[int, int]]
    """The observers that have the version, and after how many milliseconds they received it."""
    lacking: list[tuple[int, str]]
    """The observers that don't have the version, each with the reason."""


class SpreadingChart(msgspec.Struct):
    """The chart of how long changes took to reach all nodes, with a LadderChart for each of the slowest versions."""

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
    members: MembersChart
    phi: PhiChart
    matrix: MatrixChart
    spread: SpreadingChart
    load: TrafficChart
    digest: DigestChart


def charts(
    state: ClusterState, collected: Collected, steps: list[Step], problems: list[Problem], names: Names, clock: Clock
) -> Charts:
    """Return the data for all of one cluster's charts.

    ``state`` is the cluster at the end of the capture, and ``collected`` has its statistics over time. ``steps`` are
    key versions, with the time when each observer received them. ``problems`` are marked in the members chart.
    """
    traffic = _traffic(collected, names, clock)
    short_forms = {
        **short_names([*traffic.senders, *traffic.receivers], SHORT_NAME),
        **short_names([prefix for prefix, _, _ in traffic.prefixes], SHORT_NAME),
        **names.short_labels(),
    }
    members = _members(state, collected.liveness.samples, problems, names, clock)
    phi = _phi(collected.liveness, names, clock)
    matrix = _matrix(Views(state), names)
    spreading = _spreading(collected.spreading, steps, names)
    digest = _digest(collected.traffic.digests, clock)
    return Charts(
        names=names.labels,
        short=short_forms,
        members=members,
        phi=phi,
        matrix=matrix,
        spread=spreading,
        load=traffic,
        digest=digest,
    )


def _axis(bins: Bins[Sample] | Bins[list[int]] | Bins[DigestSize], clock: Clock) -> Axis:
    return Axis([clock.place(start) for start in bins.starts()], bins.width / 1e9)


# --- members ---


class Stretch(NamedTuple):
    """A period in which the observers' verdict on a generation stays the same."""

    first: int
    """The number of the bin in which the period begins."""
    end: int
    """The number of the first bin after the period."""
    verdict: int
    """ALIVE_FOR_ALL, ALIVE_FOR_SOME, ALIVE_FOR_NONE or NOT_JUDGED."""
    alive: int
    """The smallest number of observers that considered the generation alive."""
    judged: int
    """The largest number of observers that judged it."""


def _members(
    state: ClusterState, samples: Bins[Sample], problems: list[Problem], names: Names, clock: Clock
) -> MembersChart:
    stretches = _stretches(samples)
    affected = _affected_generations(state, problems)
    generations = [id_of(node) for node in state.nodes]
    with_problems = {generation for generation, _ in affected}
    drawn = _generations_to_draw(generations, with_problems, stretches)

    edges = [clock.place(samples.start + number * samples.width) for number in range(len(samples) + 1)]
    segments = []
    for row, generation in enumerate(drawn):
        for first, end, verdict, alive, judged in stretches[generation]:
            length = (end - first) * samples.width / 1e9
            segments.append((row, edges[first], edges[end], length, verdict, alive, judged))
    marks = []
    for generation, problem in affected:
        if generation in drawn:
            since = clock.place(problem.since)
            until = clock.place(problem.until or state.time)
            marks.append((drawn.index(generation), since, until, problem.kind, when(problem, clock)))
    return MembersChart(
        rows=[names.number(generation) for generation in drawn],
        segments=segments,
        marks=marks[:_MAX_MARKS],
        left_out=len(generations) - len(drawn),
        marks_left_out=max(0, len(marks) - _MAX_MARKS),
    )


def _generations_to_draw(
    generations: list[ChitchatId], with_problems: set[ChitchatId], stretches: defaultdict[ChitchatId, list[Stretch]]
) -> list[ChitchatId]:
    """Choose the rows: the first MAX_ROWS generations that have a problem or are otherwise notable.

    If that leaves N spare rows, the first N generations are added. Some of those may have been chosen already, so the
    chart can have fewer than MAX_ROWS rows even when generations are left out.
    """
    notable = [subject for subject in generations if subject in with_problems or _is_notable(stretches[subject])]
    spare_rows = max(0, MAX_ROWS - len(notable))
    return sorted({*notable[:MAX_ROWS], *generations[:spare_rows]})


def _stretches(samples: Bins[Sample]) -> defaultdict[ChitchatId, list[Stretch]]:
    """Split each generation's history into periods with the same verdict, in chronological order."""
    stretches: defaultdict[ChitchatId, list[Stretch]] = defaultdict(list)
    latest = Sample()
    for number, sample in enumerate(samples.all()):
        latest = sample or latest  # without messages, no observer changed its verdict
        for subject, liveness in latest.subjects.items():
            verdict = _verdict(liveness)
            history = stretches[subject]
            stretch = Stretch(number, number + 1, verdict, liveness.alive, liveness.judged)
            if history and history[-1].end == number and history[-1].verdict == verdict:
                previous = history.pop()
                stretch = stretch._replace(
                    first=previous.first,
                    alive=min(previous.alive, stretch.alive),
                    judged=max(previous.judged, stretch.judged),
                )
            history.append(stretch)
    return stretches


def _verdict(liveness: SubjectLiveness) -> int:
    if liveness.judged == 0:
        return NOT_JUDGED
    if liveness.alive == 0:
        return ALIVE_FOR_NONE
    if liveness.alive == liveness.judged:
        return ALIVE_FOR_ALL
    return ALIVE_FOR_SOME


def _is_notable(stretches: list[Stretch]) -> bool:
    """Return False for a healthy generation: one that becomes alive for all observers, and stays so until the end."""
    verdicts = [stretch.verdict for stretch in stretches if stretch.verdict != NOT_JUDGED]
    is_healthy = verdicts.count(ALIVE_FOR_ALL) == 1 and verdicts[-1] == ALIVE_FOR_ALL
    return not is_healthy


def _affected_generations(state: ClusterState, problems: list[Problem]) -> list[tuple[ChitchatId, Problem]]:
    """Return pairs of a generation and a problem that affects it.

    A problem only names nodes, so we pick the node's last generation to appear before the problem ended. If there is
    none, we pick its first.
    """
    generations: defaultdict[str, list[NodeState]] = defaultdict(list)
    for node in sorted(state.nodes, key=lambda node: node.first_seen):
        generations[node.node_id].append(node)
    affected = []
    for problem in problems:
        end = problem.until or state.time
        for node_id in problem.affected:
            known = generations.get(node_id)
            if not known:
                continue
            started = [node for node in known if node.first_seen <= end]
            chosen = started[-1] if started else known[0]
            affected.append((id_of(chosen), problem))
    return affected


# --- phi ---


def _phi(liveness: Liveness, names: Names, clock: Clock) -> PhiChart:
    samples = [sample or Sample() for sample in liveness.samples.all()]
    subjects = sorted({subject for sample in samples for subject in sample.subjects})[:MAX_SIDE]
    not_judged = SubjectLiveness()
    worst = {}
    for subject in subjects:
        curve = _tenths(sample.subjects.get(subject, not_judged).phi for sample in samples)
        worst[names.number(subject)] = curve
    pairs = []
    for observer, kept in liveness.pairs.items():
        for subject in kept:
            phis = _tenths(sample.phi_of.get((observer, subject)) for sample in samples)
            pairs.append((names.number(observer), names.number(subject), phis))
    return PhiChart(_axis(liveness.samples, clock), liveness.phi_threshold, worst, pairs, liveness.all_kept)


def _tenths(phis: Iterable[float | None]) -> list[int | None]:
    return [None if phi is None else round(phi * 10) for phi in phis]


# --- versions behind ---


def _matrix(views: Views, names: Names) -> MatrixChart:
    behind = {}
    for subject, replicas in views.of.items():
        for observer_state, replica in replicas:
            behind[id_of(observer_state), subject] = views.lacks(replica)
    # If the matrix is too large, keep the nodes that are involved in the most lag, on either side.
    totals: Counter[ChitchatId] = Counter()
    for (observer, subject), versions in behind.items():
        totals[subject] += versions
        totals[observer] += versions
    observers = _largest(list(views.observers), totals, MAX_SIDE)
    subjects = _largest([id_of(node) for node in views.current], totals, MAX_SIDE)
    return MatrixChart(
        observers=[names.number(observer) for observer in observers],
        subjects=[names.number(subject) for subject in subjects],
        behind=[[behind.get((observer, subject)) for subject in subjects] for observer in observers],
        left_out=len(views.current) - len(subjects),
    )


_Name = TypeVar("_Name", ChitchatId, str)


def _largest(names: Iterable[_Name], totals: Mapping[_Name, int], limit: int) -> list[_Name]:
    """Return the ``limit`` names with the largest ``totals``, in alphabetical order."""
    largest_first = sorted(names, key=lambda name: -totals[name])
    return sorted(largest_first[:limit])


# --- propagation ---


def _spreading(spreading: ChangeTimes, steps: list[Step], names: Names) -> SpreadingChart:
    def urgency(step: Step) -> tuple[int, int]:
        """Sort by how many current nodes are still missing the version, and then by how slowly it spread."""
        missing = sum(rung.time is None and rung.observer in names.current for rung in step.rungs)
        return -missing, -_longest_delay(step)

    ladders: list[LadderChart] = []
    rungs = 0
    ordered = sorted((step for step in steps if step.rungs), key=urgency)
    for step in ordered:
        rungs += len(step.rungs)
        if len(ladders) >= MAX_LADDERS or rungs > _MAX_RUNGS:
            break
        ladders.append(_ladder(step, names))
    return SpreadingChart(list(EDGES), spreading.counts, ladders, len(ordered) - len(ladders))


def _longest_delay(step: Step) -> int:
    """Return how many nanoseconds the version in ``step`` took to reach the last observer that has received it."""
    return max((rung.time - step.owner_time for rung in step.rungs if rung.time is not None), default=0)


def _ladder(step: Step, names: Names) -> LadderChart:
    missing = [(names.number(rung.observer), WHY_BEHIND[rung.why]) for rung in step.rungs if rung.time is None]
    result = f"{len(missing)} behind" if missing else f"{_longest_delay(step) / 1e9:.2f} s"
    title = f"{names.label(step.subject)}: {short(step.key)}, version {step.version}, {result}"
    received = []
    for rung in step.rungs:
        if rung.time is not None:
            milliseconds = (rung.time - step.owner_time) // 10**6
            received.append((names.number(rung.observer), milliseconds))
    return LadderChart(title, there=received, lacking=missing)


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
