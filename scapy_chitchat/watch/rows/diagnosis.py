# SPDX-License-Identifier: GPL-2.0-or-later
"""The table of problems."""

from __future__ import annotations

from collections.abc import Iterable

from scapy_chitchat.analysis.formatting.events import when
from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.diagnosis import SEVERITIES, Problem
from scapy_chitchat.util.text import one_line
from scapy_chitchat.watch import colors
from scapy_chitchat.watch.names import Names
from scapy_chitchat.watch.rows.base import Cell, Column, Row, Table, row

PROBLEMS = Table(
    "problems",
    (Column("severity"), Column("status"), Column("what is wrong"), Column("when"), Column("kind")),
    when_empty="Nothing has been reported so far.",
    has_selection=True,
)


def key_of(problem: Problem) -> tuple[object, ...]:
    """Return the key of a problem's row."""
    return problem.cluster_id, problem.kind, problem.since, *problem.nodes


def problems(reported: Iterable[Problem], clock: Clock, names: Names) -> list[Row]:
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
