# SPDX-License-Identifier: GPL-2.0-or-later
"""Say what an all-clear proves, and what it leaves open: whatever falls just short of a verdict, or cannot be known."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from math import inf

from scapy_chitchat.cluster.inference.loss_accounting import MAX_COUNTED
from scapy_chitchat.cluster.nodes.liveness_rules import longest_pause
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis.problem import duration, extent, names, short
from scapy_chitchat.util.text import counted


def is_judged(reach: Reach) -> bool:
    """Return whether the capture of a cluster is long enough to show which nodes are alive."""
    return bool(reach.living) and reach.ended - reach.began >= reach.silence


def proof(clusters: Sequence[Reach], start: float = -inf) -> str:
    """Return what is proven of the members of some clusters from ``start`` on, if no doubt says otherwise."""
    gossiped = live = 0
    is_steady = True
    for reach in clusters:
        members = [each for each in reach.past.members if each.lived and (each.last >= start or not each.is_gone)]
        gossiped += len({each.node_id for each in members})
        live += len({each.node_id for each in members if not each.is_gone})
        at_first = max(start, reach.began) + longest_pause(reach.interval)
        is_steady &= all(each.first <= at_first and not each.is_gone for each in members)
    is_ready = all(reach.is_quickwit and not (reach.unknown_readiness or reach.not_ready) for reach in clusters)
    state = "live and ready" if is_ready else "live"
    if is_steady:
        return f"{'its only member was' if gossiped == 1 else f'all {gossiped:,} members were'} {state} throughout"
    seen = f"{counted(gossiped, 'member')} {'was' if gossiped == 1 else 'were'} seen"
    return f"{seen}, and {live:,} {'was' if live == 1 else 'were'} {state} at the end"


def doubts(reach: Reach, messages: int, start: float = -inf, end: float = inf) -> Iterator[str]:
    """Yield a sentence for each thing from ``start`` to ``end`` that falls just short of a verdict.

    ``messages``: their number in that time.
    """
    heard = {each.node_id: each for each in sorted(reach.past.members, key=lambda each: each.last)}.values()
    latest = min(end, reach.ended - longest_pause(reach.interval))
    if silent := {
        each.node_id: each.last for each in heard if each.last <= latest and not (each.is_gone or each.is_dropped)
    }:
        yield (
            f"At the end, {names(sorted(silent))} had been silent for {duration(reach.ended - max(silent.values()))}; "
            f"a node counts as gone after {duration(reach.silence)}."
        )
    if silences := {
        each.node_id: until - since
        for each in reach.past.members
        for since, until in each.silences
        if since < end and start < until
    }:
        yield f"There was no sign of {names(sorted(silences))} for {extent(silences.values(), duration)}."
    if starting := sorted(node_id for node_id in reach.starting if reach.not_ready[node_id] <= end):
        yield f"At the end, {names(starting)} had started but {'was' if len(starting) == 1 else 'were'} not READY yet."
    if gaps := [until - since for since, until in reach.gaps if since < end and start < until]:
        yield f"There were no messages for {duration(sum(gaps))}: either the capture has a gap or all gossip stopped."
    losses = Counter((source, destination) for time, source, destination in reach.past.losses if start <= time <= end)
    if losses:
        (((source, destination), most),) = losses.most_common(1)
        least = "At least " if len(reach.past.losses) == MAX_COUNTED else ""
        yield (
            f"{least}{counted(losses.total(), 'request')} got no answer "
            f"(1 in {round(messages / losses.total()):,} messages), "
            f"{most:,} of them from {short(source)} to {short(destination)}."
        )


def unknown_readiness(clusters: Sequence[Reach]) -> str:
    """Return a sentence if the capture does not show whether nodes that may be Quickwit's are ready; otherwise ""."""
    unknown = [reach for reach in clusters if reach.unknown_readiness and reach.is_quickwit is not False]
    if not unknown:
        return ""
    count = sum(len(reach.unknown_readiness) for reach in unknown)
    they, their = ("it runs", "its") if count == 1 else ("they run", "their")
    condition = "" if any(reach.is_quickwit for reach in unknown) else f"if {they} Quickwit, "
    return (
        f"The capture is missing older keys for {counted(count, 'node')}, so {condition}{their} readiness is unknown. "
        "To find out, run diagnose -i or watch -i with --probe HOST:PORT."
    )
