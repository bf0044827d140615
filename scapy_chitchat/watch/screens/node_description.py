# SPDX-License-Identifier: GPL-2.0-or-later
"""The text above a node's keys: what its peers think of it, what it has been through, and its problems."""

from rich.text import Text

from scapy_chitchat.analysis.conditions import MemberHistory
from scapy_chitchat.analysis.formatting.events import when
from scapy_chitchat.analysis.formatting.nodes import ViewsInWords
from scapy_chitchat.cluster import NodeState
from scapy_chitchat.util.times import Clock
from scapy_chitchat.watch.backend.snapshot import ClusterView
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames
from scapy_chitchat.watch.widgets.lines import wrapped

_LABEL_WIDTH = len("evidence  ")
_ARROW = " → "


def describe(node: NodeState, cluster: ClusterView, names: NodeNames, clock: Clock, width: int) -> list[Text]:
    """Return lines about a generation, the most important first. The caller shows as many as it has room for."""
    lines = [_labeled("peers", Text(names.within(_opinions(node, cluster, clock))))]
    member = cluster.member_for(node)
    if member is None:
        return lines

    room = width - _LABEL_WIDTH
    if len(member.history) > 1:
        lines.append(_labeled("history", _history(member, clock, room)))
    problems = [problem for problem in cluster.problems if problem.severity != "note" and node.node_id in problem.nodes]
    for problem in problems:
        text = f"{names.within(problem.text)} ({when(problem, clock)})"
        if problem.until is None:
            lines += _paragraph(problem.severity, text, colors.BY_SEVERITY[problem.severity], room)
            lines += _paragraph("to do", problem.check, colors.TEXT, room)
        else:
            lines += _paragraph("earlier", text, colors.BLUE, room)
    return lines


def evidence(node: NodeState, cluster: ClusterView, names: NodeNames, width: int) -> list[Text]:
    """Return the evidence for the problems that a node has now, to fill any room that is left."""
    if cluster.member_for(node) is None:
        return []
    ongoing = [problem for problem in cluster.problems if problem.until is None and node.node_id in problem.nodes]
    items = [*problem.evidence for problem in ongoing]
    lines = []
    for index, item in enumerate(items):
        lines += _paragraph("" if index else "evidence", names.within(item), colors.TEXT, width - _LABEL_WIDTH)
    return lines


def _paragraph(label: str, text: str, style: str, room: int) -> list[Text]:
    lines = wrapped(text, style, room, max_lines=3)
    return [_labeled("" if index else label, line) for index, line in enumerate(lines)]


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
