# SPDX-License-Identifier: GPL-2.0-or-later
"""Find the problems of a cluster: the list of all finders, and the finders for problems that follow from single events.

To add a problem, write a function that takes the facts and yields problems, and add it to ``FINDERS``. These functions
leave out the cluster_id. ``next`` is only the subcommand that shows more, without the capture. docs/contributing.md has
an example.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence

from msgspec import structs

from scapy_chitchat.cluster import Event
from scapy_chitchat.cluster.liveness import SECOND
from scapy_chitchat.cluster.reachability import CRASH_LOOP
from scapy_chitchat.diagnosis.facts import ClusterFacts, EventSeries
from scapy_chitchat.diagnosis.links import late, lost
from scapy_chitchat.diagnosis.missing import loners, missing, splits
from scapy_chitchat.diagnosis.problem import OFTEN, Problem, Severity, duration, goes_on, names, only, short
from scapy_chitchat.net import shell
from scapy_chitchat.net.text import counted
from scapy_chitchat.wire.protocol import DIGEST_PANICS_ABOVE

_OVER_AFTER = 10 * SECOND
"""The time after which a repeated event is over."""
_MANY_CHANGES = 100
"""The number of key changes per second that is a problem. Nodes of Quickwit have a few."""


def problems(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield all problems of a cluster."""
    for finder in FINDERS:
        yield from finder(facts)


def restarts(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem for each node that restarted often or with a wrong generation_id, and one note for all others."""
    single: list[EventSeries] = []
    looping = {problem.nodes[0]: problem for problem in _crash_loops(facts)}
    yield from looping.values()
    for node_id, series in facts.events.by_kind["restarted"].items():
        if node_id in looping or _has_come_back(node_id, facts):
            continue
        first = series.first
        earlier, generation_id = _number(first.earlier_generation_id), first.generation_id or 0
        why = check = ""
        if earlier == generation_id:
            why = " with the generation_id that it had before: others ignore it at first"
        elif earlier > generation_id:
            why, check = " with a lower generation_id than before, which Quickwit ignores", "Check its clock."
        if not why and series.times < OFTEN:
            single.append(series)
            continue
        until = None if goes_on(series.times, first.time, series.last.time, facts.now) else series.last.time
        yield structs.replace(_restarted([series], "warning", until, why), check=check)
    if single:
        single.sort(key=lambda series: series.first.time)
        yield _restarted(single, "note", max(series.last.time for series in single))


def _crash_loops(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem for each node with four earlier generations in the digests, unless they are far apart or old."""
    for node_id, (_, *starts) in facts.reach.generations.items():  # the first one may have run for weeks
        recent = starts[-CRASH_LOOP:]
        if all(recent) and not goes_on(len(recent), recent[0], recent[-1], facts.now):
            continue
        for start in reversed(starts[:-CRASH_LOOP]):  # back to the last long pause
            if all(recent) and not goes_on(len(recent), start, start, recent[0]):
                break
            recent.insert(0, start)
        within = f", within {duration(recent[-1] - recent[0])}" if all(recent) else ""
        from_start = recent[0] < facts.reach.began
        yield Problem(
            kind="restarted",
            severity="problem" if within else "warning",
            nodes=[node_id],
            since=max(recent[0], facts.reach.began),
            from_start=from_start,
            text=(
                f"{short(node_id)} is in a crash loop: it has restarted {'at least ' * from_start}{len(recent):,} "
                f"times{within}."
            ),
            evidence=[f"the digests name {len(starts):,} earlier generations"],
            next=f"{'state --wide' if from_start else 'timeline --kind restarted'}{only([node_id])}",
        )


def _restarted(group: Sequence[EventSeries], severity: Severity, until: int | None, why: str = "") -> Problem:
    """Return the problem of nodes that restarted. ``group`` has the ``restarted`` events of each node.

    ``until`` is the time of the last restart; None if more are likely. ``why`` ends the sentence "indexer-0 restarted".
    """
    nodes = [series.last.node_id or "" for series in group]
    often = f" {group[0].times:,} times" if len(group) == 1 and group[0].times > 1 else ""
    return Problem(
        kind="restarted",
        severity=severity,
        nodes=nodes,
        since=_last_heard(group[0].first),
        until=until,
        text=f"{names(nodes)} restarted{often}{why}.",
        evidence=[
            f"{_frame(series.first)}: a new generation; the earlier one was last heard "
            f"{duration(series.first.time - _last_heard(series.first))} before"
            for series in group
        ],
        next=f"timeline --kind restarted{only(nodes)}",
    )


def _last_heard(restart: Event) -> int:
    """Return when the earlier generation of a restarted node was last heard, in nanoseconds since 1970."""
    return restart.time - round(restart.seconds * SECOND) if isinstance(restart.seconds, float) else restart.time


# --- what does not fit a datagram ---


def stuck(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem for each node with a key-value that is too large for a datagram."""
    for node_id, series in facts.events.by_kind["stuck"].items():
        sent = _number(series.last.from_version_excluded)
        lacking = facts.reach.stuck.get(node_id, 0)
        versions = (
            f"version {sent + 1:,} reaches" if lacking == 1 else f"versions {sent + 1:,} to {sent + lacking:,} reach"
        )
        text = f"{short(node_id)} has a key-value that fits no datagram: its {versions} no other node."
        if not lacking:
            text = f"{short(node_id)} had a key-value that fits no datagram: no other node got it."
        yield Problem(
            kind="stuck",
            severity="problem" if lacking else "warning",
            nodes=[node_id],
            since=series.first.time,
            until=None if lacking else series.last.time,
            text=text,
            evidence=[f"{_frame(series.first)}: others send nothing above version {sent:,}, although there is more"],
            next=f"timeline --kind stuck{only([node_id])}",
        )


def behind(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem for each node that changes its keys 100 times a second, or faster than gossip spreads them.

    Nodes whose changes are held up by another problem are left out.
    """
    held_up = {*facts.events.by_kind["stuck"], *facts.reach.starved}
    held_up.update(name for split in facts.reach.splits if split.until is None for side in split.sides for name in side)
    for link in facts.reach.links:
        loses_large = link.requests.total_large and not link.requests.prompt_large_at
        if len(link.losses) > link.requests.answered or loses_large:
            held_up.update((link.source, link.destination))
    for node_id, versions in facts.reach.lags.items():
        if node_id not in held_up:
            yield Problem(
                kind="behind",
                severity="warning",
                nodes=[node_id],
                since=facts.reach.began,
                text=(
                    f"{short(node_id)} changes its keys faster than gossip spreads them: all others are at least "
                    f"{counted(versions, 'version')} behind."
                ),
                evidence=["no digest has the version that it had itself five rounds before"],
                next=f"state --wide{only([node_id])}",
            )
    for node_id, changes in facts.reach.changes.items():
        if changes >= _MANY_CHANGES and node_id not in facts.reach.lags:
            yield Problem(
                kind="behind",
                severity="warning",
                nodes=[node_id],
                since=facts.reach.began,
                text=f"{short(node_id)} changes its keys {changes:,} times a second: each change goes to every node.",
                evidence=[f"its max_version rises by {changes:,} a second"],
                next=f"timeline --kind changed{only([node_id])}",
            )


def digests(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem if digests nearly fill a datagram, or else if answers were too large for one."""
    if near := facts.events.by_kind["digest-near-limit"]:
        largest = max((series.last for series in near.values()), key=lambda event: _number(event.bytes))
        yield Problem(
            kind="digest-limit",
            severity="problem",
            nodes=sorted(near),
            since=min(series.first.time for series in near.values()),
            until=None if facts.reach.is_near_limit else largest.time,
            text=(
                f"The digest has {_number(largest.bytes):,} bytes: above {DIGEST_PANICS_ABOVE:,} nodes can panic and "
                "fall silent. Shorten their node_ids, or set all nodes to protocol V1 if they can read it (chitchat "
                "0.12)."
            ),
            evidence=[f"{_frame(largest)}: a digest with {_number(largest.entries):,} entries"],
            next="timeline --kind digest-near-limit",
        )
    elif unsent := facts.events.by_kind["oversized-answer"]:
        first, last = _span(unsent.values())
        yield Problem(
            kind="digest-limit",
            severity="problem",
            nodes=sorted(unsent),
            since=first.time,
            until=last.time if last.time < facts.now - _OVER_AFTER else None,
            text=f"Answers of {names(sorted(unsent))} did not fit a datagram and were not sent.",
            evidence=[f"{_frame(first)}: the first of {sum(series.times for series in unsent.values()):,}"],
            next="timeline --kind oversized-answer",
        )


def same_names(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem for each node_id that two live nodes have."""
    for node_id, series in facts.events.by_kind["same-name"].items():
        has_come_back = _has_come_back(node_id, facts)
        why = " The first was silent and got a successor, but has come back." * has_come_back
        yield Problem(
            kind="same-name",
            severity="problem",
            nodes=[node_id],
            since=series.first.time,
            until=None if facts.reach.living.count(node_id) > 1 else series.last.time,
            text=f"Two live nodes have the node_id {short(node_id)}: they are at {_addresses(series.last)}.{why}",
            evidence=[f"{_frame(series.first)}: the heartbeats of both rise"],
            check="Check whether the first one should still run." * has_come_back,
            next=f"timeline --kind same-name{only([node_id])}",
        )


def _has_come_back(node_id: str, facts: ClusterFacts) -> bool:
    """Return whether a generation that another had replaced lives again, so that there was no restart after all."""
    both, restart = (facts.events.by_kind[kind].get(node_id) for kind in ("same-name", "restarted"))
    return bool(both and restart and restart.times == 1 and restart.generation == both.generation)


def addresses(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem for each node that cannot be reached at its address, and a note about reused addresses."""
    for node_id, series in facts.events.by_kind["odd-address"].items():
        yield Problem(
            kind="bad-address",
            severity="problem",
            nodes=[node_id],
            since=series.first.time,
            until=facts.events.replaced_at(series),
            text=(
                f"{short(node_id)} advertises {_addresses(series.last)}, where others cannot reach it: "
                f"{short(series.last.why)}."
            ),
            evidence=[f"{_frame(series.first)}: a digest with this address"],
            next=f"timeline --kind odd-address{only([node_id])}",
        )
    for stray in facts.reach.strays:
        if stray.node_id not in facts.events.by_kind["odd-address"]:
            yield Problem(
                kind="bad-address",
                severity="problem",
                nodes=[stray.node_id],
                since=stray.since,
                text=(
                    f"{short(stray.node_id)} sends from {stray.address}, but advertises {stray.advertised}: nobody "
                    "reaches it there."
                ),
                evidence=["it gets answers, and answers no request itself"],
                next=f"read --from {shell.quote(stray.address)}",
            )
    if taken := sorted(facts.events.by_kind["address-taken"].values(), key=lambda series: series.first.time):
        nodes = [series.last.node_id or "" for series in taken]
        first, before = taken[0].last, [str(series.last.earlier_node_id) for series in taken]
        text = f"{short(nodes[0])} has the address {_addresses(first)} now, which {short(before[0])} had."
        if len(taken) > 1:
            text = f"{names(nodes)} have addresses now that {names(before)} had."
        yield Problem(
            kind="address-taken",
            severity="note",
            nodes=list(dict.fromkeys([*nodes, *before])),
            since=taken[0].first.time,
            until=taken[-1].last.time,
            text=text,
            evidence=[
                f"{_frame(series.first)}: {short(series.last.node_id)} sends from {_addresses(series.last)}"
                for series in taken
            ],
            next="timeline --kind address-taken",
        )


def other_clusters(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem for each other cluster whose nodes were asked by nodes of this cluster."""
    by_cluster: dict[tuple[str, bool], dict[str, EventSeries]] = {}
    own, moved = facts.reach.cluster_id, facts.moved
    for node_id, series in facts.events.by_kind["bad-cluster"].items():
        other = series.last.other_cluster
        if isinstance(other, str) and (other in moved.get(own, ()) or own in moved.get(other, ())):
            continue  # nodes have moved from one cluster to the other, which is a problem of its own
        name = f"cluster {short(other)}" if isinstance(other, str) else "another cluster"
        by_cluster.setdefault((name, node_id in facts.reach.knows_nobody), {})[node_id] = series
    for (name, is_alone), asking in by_cluster.items():
        first, last = _span(asking.values())
        nodes = sorted(asking)
        alone = f", and know{'s' * (len(nodes) == 1)} no other node" * is_alone
        yield Problem(
            kind="other-cluster",
            severity="problem" if is_alone else "warning",
            nodes=nodes,
            since=first.time,
            until=last.time if last.time < facts.now - _OVER_AFTER else None,
            text=f"{names(nodes)} of cluster {short(first.cluster_id)} sent Syns to nodes of {name}{alone}.",
            evidence=[f"{_frame(first)}: the first of {sum(series.times for series in asking.values()):,} refusals"],
            next=f"timeline --kind bad-cluster{only(nodes)}",
        )


# --- words ---


def _span(all_series: Iterable[EventSeries]) -> tuple[Event, Event]:
    """Return the earliest and the latest event of several series."""
    events = [event for series in all_series for event in (series.first, series.last)]
    events.sort(key=lambda event: event.time)
    return events[0], events[-1]


def _frame(event: Event) -> str:
    return "end of the capture" if event.frame is None else f"frame {event.frame}"


def _addresses(event: Event) -> str:
    return names(event.addresses) if isinstance(event.addresses, list) else "?"


def _number(value: object) -> int:
    return value if isinstance(value, int) else 0


FINDERS: tuple[Callable[[ClusterFacts], Iterator[Problem]], ...] = (
    splits,
    missing,
    loners,
    restarts,
    stuck,
    behind,
    digests,
    same_names,
    addresses,
    other_clusters,
    lost,
    late,
)
"""The functions that find problems."""
