# SPDX-License-Identifier: GPL-2.0-or-later
"""The table of problems."""

from collections.abc import Iterable

from scapy_chitchat.analysis.formatting.events import when
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.diagnosis.problem import SEVERITIES
from scapy_chitchat.util.text import one_line
from scapy_chitchat.util.times import Clock
from scapy_chitchat.watch.rows.base import Cell, Table, TableColumn, TableRow, row
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames

PROBLEMS = Table(
    "problems",
    (
        TableColumn("severity"),
        TableColumn("status"),
        TableColumn("what is wrong"),
        TableColumn("when"),
        TableColumn("kind"),
    ),
    when_empty="Nothing has been reported so far.",
    has_selection=True,
)
"""The list on the problems screen."""


def key_of(problem: Problem) -> tuple[object, ...]:
    """Return the key of a problem's row."""
    return problem.cluster_id, problem.kind, problem.since, *problem.nodes


def problems(reported: Iterable[Problem], clock: Clock, names: NodeNames) -> list[TableRow]:
    """Return a row per problem."""
    return [
        row(
            key_of(problem),
            Cell(problem.severity, SEVERITIES.index(problem.severity)),
            "ongoing" if problem.until is None else "over",
            names.within(problem.text),
            Cell(when(problem, clock), problem.since),
            problem.kind,
            style=colors.BY_SEVERITY[problem.severity],
            unshortened=one_line(f"{problem.text} {problem.check}"),
        )
        for problem in reported
    ]
