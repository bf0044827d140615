# SPDX-License-Identifier: GPL-2.0-or-later
"""The text above a node's keys: what its peers think of it, what it has been through, and its problems."""

from __future__ import annotations

from rich.text import Text

from scapy_chitchat.analysis.conditions import MemberHistory
from scapy_chitchat.analysis.formatting.events import when
from scapy_chitchat.analysis.formatting.nodes import ViewsInWords
from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.cluster import NodeState
from scapy_chitchat.watch.backend.snapshot import ClusterView
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames
from scapy_chitchat.watch.widgets.lines import wrapped

_LABEL_WIDTH = len("problem  ")
_ARROW = " → "


def describe(node: NodeState, cluster: ClusterView, names: NodeNames, clock: Clock, width: int) -> list[Text]:
    """Return lines about a generation, the most important first. The caller shows as many as it has room for."""
    lines = [_labeled("peers", Text(names.within(_opinions(node, cluster, clock))))]
    member = cluster.members.by_name.get(node.node_id)
    if member is None or node.run != "current":
        return lines

    room = width - _LABEL_WIDTH
    if len(member.history) > 1:
        lines.append(_labeled("history", _history(member, clock, room)))
    for problem in cluster.problems:
        if problem.severity != "note" and node.node_id in problem.nodes:
            color = colors.BY_SEVERITY[problem.severity] if problem.until is None else colors.TEXT
            first, *rest = wrapped(f"{names.within(problem.text)} ({when(problem, clock)})", color, room, max_lines=3)
            advice = wrapped(problem.check, colors.DIM, room, max_lines=2)
            lines += [_labeled(problem.severity, first), *(_labeled("", line) for line in (*rest, *advice))]
    return lines


def _labeled(label: str, text: Text) -> Text:
    return Text.assemble((label.ljust(_LABEL_WIDTH), "bold"), text)


def _opinions(node: NodeState, cluster: ClusterView, clock: Clock) -> str:
    views = ViewsInWords(cluster.state)
    alive, judged = views.verdicts(node)
    _, dead_by = views.alive(node)
    parts = [f"{alive:,} of {judged:,} consider it alive" if judged else "their opinions are unknown"]
    if alive and dead_by:
        parts.append(f"seen dead by {dead_by}")
    if node.last_spoke is not None:
        parts.append(f"last captured message at {clock.text(node.last_spoke)}")
    return "; ".join(parts)


def _history(member: MemberHistory, clock: Clock, room: int) -> Text:
    """Return as many of the latest conditions as fit, each with the time at which it began."""
    text = Text()
    for span in reversed(member.history):
        step = Text.assemble(
            (span.status.reason, colors.of_status(span.status)), (f" {clock.text(span.since)}", colors.DIM)
        )
        longer = Text.assemble(step, _ARROW, text) if text else step
        if text and longer.cell_len > room - len(f"…{_ARROW}"):
            return Text.assemble("…", _ARROW, text)
        text = longer
    return text
