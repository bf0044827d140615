# SPDX-License-Identifier: GPL-2.0-or-later
"""The table of members. Their conditions come from analysis/conditions, and their figures from the engine's state."""

from itertools import takewhile

from scapy_chitchat.analysis.conditions import MemberHistory
from scapy_chitchat.analysis.conditions.status import Condition, Status
from scapy_chitchat.analysis.formatting.nodes import ViewsInWords, key_count
from scapy_chitchat.cluster import NodeState
from scapy_chitchat.cluster.nodes.liveness_rules import counts_in_state
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.util.text import natural_order, printable
from scapy_chitchat.util.times import generation_text
from scapy_chitchat.util.units import SECOND
from scapy_chitchat.watch.backend.snapshot import ClusterView
from scapy_chitchat.watch.rows.base import Cell, Table, TableColumn, TableRow, number_cell, row
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames

MEMBERS = Table(
    "members",
    (
        TableColumn("node"),
        TableColumn("state"),
        TableColumn("for", is_number=True),
        TableColumn("seen alive by"),
        TableColumn("restarts", is_number=True),
        TableColumn("behind", is_number=True),
        TableColumn("phi", is_number=True),
        TableColumn("keys", is_number=True),
        TableColumn("version", is_number=True),
        TableColumn("avg beats/s", is_number=True),
        TableColumn("address"),
        TableColumn("details"),
        TableColumn("generation"),
    ),
    when_empty="No nodes have been seen yet.",
)
"""The upper table of the overview."""

_GOSSIPING = (Condition.HEALTHY, Condition.STARTING, Condition.DEGRADED, Condition.NOT_READY, Condition.STOPPING)


def members(cluster: ClusterView, names: NodeNames) -> list[TableRow]:
    """Return a row per generation: trouble first, then the other members, then retired ones and earlier generations."""
    views = ViewsInWords(cluster.state)

    def position(node: NodeState) -> tuple[object, ...]:
        status = cluster.status_of(node)
        return node.run == "earlier", status.rank, status.side or 0, natural_order(node.node_id)

    nodes = sorted(cluster.state.nodes, key=position)
    return [_member_row(node, index, cluster, views, names) for index, node in enumerate(nodes)]


def _member_row(node: NodeState, index: int, cluster: ClusterView, views: ViewsInWords, names: NodeNames) -> TableRow:
    """Return a generation's row. ``index`` is its place in the default order, which is also that of the states."""
    status = cluster.status_of(node)
    member = cluster.member_for(node)
    is_suspect = node in cluster.suspects
    color = colors.AMBER if is_suspect else colors.of_status(status)
    alive_by, dead_by = views.alive(node)
    alive_votes, _ = views.verdicts(node)
    _, who_is_behind = views.lag(node)
    keys = key_count(node)
    details = (
        status.detail,
        f"seen dead by {dead_by}" if dead_by and alive_votes else "",
        f"furthest behind: {who_is_behind}" if who_is_behind else "",
        "none of its own messages were captured" if node.last_spoke is None else "",
    )
    return row(
        id_of(node),
        names.of(node.node_id),
        Cell(status.reason, index, color),
        _time_in_condition(member, cluster.now),
        Cell(alive_by, alive_votes),
        number_cell(len(member.restarts) if member else None),
        number_cell(views.max_versions_behind(node)),
        number_cell(views.largest_phi(node), ".2f"),
        Cell(keys, int(keys.rstrip("+").replace(",", ""))),
        number_cell(node.max_version),
        number_cell(node.heartbeat_rate if _is_beating(node, status, cluster) else None, ".1f"),
        printable(node.gossip_advertise_addr),
        names.within("; ".join(filter(None, details))),
        Cell(generation_text(node.generation_id), node.generation_id),
        style=color if is_suspect or _colors_whole_row(status) else "",
        unshortened=printable(node.node_id),
    )


def _colors_whole_row(status: Status) -> bool:
    """Trouble stands out and former members fade. The larger side of a partition is rarely the one to look at."""
    return status.condition is Condition.RETIRED or (status.is_trouble and not status.is_majority)


def _time_in_condition(member: MemberHistory | None, now: int) -> Cell:
    """Return how long a member has been in its present condition. That is only of interest if it isn't healthy."""
    if member is None or member.status().condition is Condition.HEALTHY:
        return Cell("", -1)
    condition = member.status().condition
    *_, first_span = takewhile(lambda span: span.status.condition is condition, reversed(member.history))
    seconds = round(max(now - first_span.since, 0) / SECOND)
    return Cell(_age(seconds), seconds)


def _age(seconds: int) -> str:
    """Format a length of time the way kubectl does: ``58s``, ``2m10s`` or ``3h05m``."""
    minutes, seconds = divmod(seconds, 60)
    hours, minutes = divmod(minutes, 60)
    if hours:
        return f"{hours}h{minutes:02}m"
    return f"{minutes}m{seconds:02}s" if minutes else f"{seconds}s"


def _is_beating(node: NodeState, status: Status, cluster: ClusterView) -> bool:
    """Return whether a node still gossips. Otherwise its average heartbeat rate would look like a sign of life."""
    if status.condition in _GOSSIPING:
        return True
    return node.last_spoke is not None and counts_in_state(node.last_spoke, cluster.state.time, cluster.interval)
