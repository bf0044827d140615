# SPDX-License-Identifier: GPL-2.0-or-later
"""Diagnose histories of members that a test writes down, without messages."""

from __future__ import annotations

from itertools import count

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.life import Absence
from scapy_chitchat.cluster.results.member_history import Lifetime, Past
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis import Diagnosis

END = 1000
_GENERATIONS = count(1)


def lifetime(name, since=0, until=None, absences=(), announced=0, **more):
    """A generation that lived between these seconds; to the end without ``until``."""
    return Lifetime(
        name,
        next(_GENERATIONS),
        started=(since or -100) * SECOND,
        first=since * SECOND,
        last=(until or END) * SECOND,
        is_gone=until is not None,
        absences=[Absence(start * SECOND, end * SECOND, *rest) for start, end, *rest in absences],
        announced=announced * SECOND,
        **more,
    )


def restarted_lifetimes(name, *outages, **more):
    """The generations of a node that was down at these times."""
    times = [0, *(time for outage in outages for time in outage), None]
    return [lifetime(name, since, until, **more) for since, until in zip(times[::2], times[1::2], strict=True)]


class StubEngine:
    """An engine that knows these members, beside three that are well."""

    def __init__(self, members, losses=(), interval=SECOND):
        self.past = Past([*members, *(lifetime(f"well-{number}") for number in range(3))], losses=losses)
        self.interval = interval

    def each_second(self, _):
        pass

    def facts(self, with_past):
        return {"c": Reach("c", self.interval, ended=END * SECOND, silence=10 * self.interval, past=self.past)}


def diagnose_lifetimes(*members, **engine):
    return Diagnosis(StubEngine(members, **engine)).problems()


def problem_summaries(*members, **engine):
    """The severity, the kind and the nodes of each entry."""
    return [f"{each.severity} {each.kind} {','.join(each.nodes)}" for each in diagnose_lifetimes(*members, **engine)]
