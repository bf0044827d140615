# SPDX-License-Identifier: GPL-2.0-or-later
"""The diagnosis of the part of a capture that ``--since`` and ``--until`` select.

The engine gets only the messages of the part. A node that is missing at its end may merely be stalled or restarting, so
a copy of the engine reads on, and its verdict on that node counts.
"""

from __future__ import annotations

from copy import deepcopy

from msgspec import structs

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cli.clusters import EngineReader
from scapy_chitchat.cli.options import Period
from scapy_chitchat.cluster import Cluster
from scapy_chitchat.diagnosis import Diagnosis, Problem
from scapy_chitchat.diagnosis.problem import order
from scapy_chitchat.formatting.moments import SECOND, TimeRange

READS_ON = 600 * SECOND
"""How long after the part a node may come back. Kubernetes replaces a pod within this time."""


class Part:
    """Diagnoses the messages of ``reader`` in a period, or all of them if the period has no ends."""

    def __init__(self, reader: EngineReader, times: Period, capture: str) -> None:
        """``capture``: the words that name the captures in the commands that problems suggest."""
        self.period = TimeRange(times.since, times.until, reader.sources.files)
        self.diagnosis = Diagnosis(reader.cluster, capture)
        self._reader = reader
        self._copies: tuple[Cluster, Diagnosis] | None = None
        self._read_until = 0
        reader.skips_earlier, reader.on_later_message = True, self._read_on

    def _read_on(self, message: CapturedMessage) -> bool:
        """Take a message from after the part. Return whether further ones are needed."""
        reader = self._reader
        if self._copies is None:
            if not any(absence.until is None for reach in reader.cluster.reach().values() for absence in reach.missing):
                return False
            self._copies = deepcopy((reader.cluster, self.diagnosis))
        cluster, diagnosis = self._copies
        for event in cluster.feed(message):
            diagnosis.see(event)
        self._read_until = message.datagram.nanoseconds
        return self._read_until < reader.last_time + READS_ON

    def problems(self) -> list[Problem]:
        """Return the problems of the part, the worst first. Call it after the last event."""
        reader = self._reader
        found = self.diagnosis.problems(reader.last_time, origin=reader.origin if self.period else None)
        if self._copies:
            cluster, diagnosis = self._copies
            for event in cluster.finish():
                diagnosis.see(event)
            later = diagnosis.problems(self._read_until, origin=reader.origin)
            found = _corrected(found, [problem for problem in later if problem.since <= reader.last_time])
        if not reader.stopped_early:
            return found
        at_the_end = f"scapy-chitchat state --at {reader.clock('start').text(reader.last_time)} "
        return [structs.replace(each, next=each.next.replace("scapy-chitchat state ", at_the_end, 1)) for each in found]


def _is_gone(problem: Problem) -> bool:
    return problem.kind in ("dead", "unreachable") and problem.until is None


def _corrected(problems: list[Problem], later: list[Problem]) -> list[Problem]:
    """Return ``problems``, with the ``later`` verdicts in place of those on nodes that did not stay away."""
    unchanged = {(each.cluster_id, each.since, *each.nodes) for each in later if _is_gone(each)}
    wrong = [
        problem
        for problem in filter(_is_gone, problems)
        if (problem.cluster_id, problem.since, *problem.nodes) not in unchanged
        and any(_overlap(each, problem) for each in later)  # without a verdict in its place, it would be an all-clear
    ]
    added = [each for each in later if any(_overlap(each, problem) for problem in wrong)]
    kept = [
        problem
        for problem in problems
        if problem not in wrong and not any(each.kind == problem.kind and _overlap(each, problem) for each in added)
    ]
    return sorted(kept + added, key=order)


def _overlap(one: Problem, other: Problem) -> bool:
    """Return whether two problems have a node in common."""
    return one.cluster_id == other.cluster_id and not set(one.nodes).isdisjoint(other.nodes)
