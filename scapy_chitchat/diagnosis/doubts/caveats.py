# SPDX-License-Identifier: GPL-2.0-or-later
"""Say what an all-clear proves, and what it leaves open: things that fall just short of a warning, or are unknown."""

from collections import Counter
from collections.abc import Iterator, Sequence
from math import inf
from operator import attrgetter

from scapy_chitchat.cluster.inference.loss_accounting import MAX_COUNTED
from scapy_chitchat.cluster.nodes.liveness_rules import pause_threshold
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis.problem import duration, extent
from scapy_chitchat.util.text import counted, names, short
from scapy_chitchat.util.units import SECOND


def is_judged(reach: Reach) -> bool:
    """Return whether the capture of a cluster is long enough to show which nodes are alive."""
    return bool(reach.living) and reach.ended - reach.began >= reach.silence


def proof(clusters: Sequence[Reach], live: int, start: float = -inf) -> str:
    """Say what the capture proves about some clusters from ``start`` on, if all ``live`` members ended up healthy."""
    is_steady = True
    for reach in clusters:
        members = [member for member in reach.past.members if _was_live_after(member, start)]
        joined_by = max(start, reach.began + SECOND)
        if any(member.first > joined_by or member.is_gone for member in members):
            is_steady = False

    # We only know each node's latest readiness, so we never claim that it was ready throughout.
    is_ready = all(map(_are_all_ready, clusters))
    if is_steady:
        noun = "member"
        state = "live throughout, and ready at the end" if is_ready else "live throughout"
    else:
        noun = "current member"
        state = "live and ready at the end" if is_ready else "live at the end"
    who = f"its only {noun}" if live == 1 else f"all {counted(live, noun)}"
    return f"{who} {_was(live)} {state}"


def _was_live_after(member: Lifetime, start: float) -> bool:
    return member.lived and (member.last >= start or not member.is_gone)


def _are_all_ready(reach: Reach) -> bool:
    return bool(reach.is_quickwit) and not reach.unknown_readiness and not reach.not_ready


def _was(count: int) -> str:
    return "was" if count == 1 else "were"


def doubts(reach: Reach, messages: int, start: float = -inf, end: float = inf) -> Iterator[str]:
    """Yield a sentence for each thing between ``start`` and ``end`` that falls just short of being reported.

    ``messages`` is the number of messages in that time.
    """
    yield from _silent_at_end(reach, end)
    yield from _brief_silences(reach, start, end)
    yield from _still_starting(reach, end)
    yield from _gaps(reach, start, end)
    yield from _losses(reach, messages, start, end)


def _silent_at_end(reach: Reach, end: float) -> Iterator[str]:
    latest_generations = {member.node_id: member for member in sorted(reach.past.members, key=attrgetter("last"))}
    present = [member for member in latest_generations.values() if not member.is_gone and not member.is_dropped]
    cutoff = min(end, reach.ended - pause_threshold(reach.interval))
    silent = [member for member in present if member.last <= cutoff]
    if silent:
        who = names(sorted(member.node_id for member in silent))
        length = duration(reach.ended - max(member.last for member in silent))
        yield f"At the end, {who} had been silent for {length}; a node counts as gone after {duration(reach.silence)}."


def _brief_silences(reach: Reach, start: float, end: float) -> Iterator[str]:
    lengths = {}
    for member in reach.past.members:
        for since, until in member.silences:
            if since < end and start < until:
                lengths[member.node_id] = until - since
    if lengths:
        yield f"There was no sign of {names(sorted(lengths))} for {extent(lengths.values(), duration)}."


def _still_starting(reach: Reach, end: float) -> Iterator[str]:
    starting = sorted(node_id for node_id in reach.starting if reach.not_ready[node_id] <= end)
    if starting:
        yield f"At the end, {names(starting)} had started but {_was(len(starting))} not READY yet."


def _gaps(reach: Reach, start: float, end: float) -> Iterator[str]:
    gaps = [until - since for since, until in reach.gaps if since < end and start < until]
    if gaps:
        yield f"There were no messages for {duration(sum(gaps))}: either the capture has a gap or all gossip stopped."


def _losses(reach: Reach, messages: int, start: float, end: float) -> Iterator[str]:
    by_link = Counter((source, destination) for time, source, destination in reach.past.losses if start <= time <= end)
    if not by_link:
        return
    total = by_link.total()
    (source, destination), on_worst_link = by_link.most_common(1)[0]
    requests = counted(total, "request")
    if len(reach.past.losses) == MAX_COUNTED:
        requests = f"At least {requests}"
    yield (
        f"{requests} got no answer (1 in {round(messages / total):,} messages), "
        f"{on_worst_link:,} of them from {short(source)} to {short(destination)}."
    )


def unknown_readiness(clusters: Sequence[Reach]) -> str:
    """Return a sentence if we can't tell whether possible Quickwit nodes are ready, and otherwise an empty string."""
    unknown = [reach for reach in clusters if reach.unknown_readiness and reach.is_quickwit is not False]
    if not unknown:
        return ""
    count = sum(len(reach.unknown_readiness) for reach in unknown)
    their = "its" if count == 1 else "their"
    condition = ""
    if not any(reach.is_quickwit for reach in unknown):
        condition = "if it runs Quickwit, " if count == 1 else "if they run Quickwit, "
    return (
        f"The capture is missing older keys for {counted(count, 'node')}, so {condition}{their} readiness is unknown. "
        "To find out, run diagnose -i or watch -i with --probe HOST:PORT."
    )
