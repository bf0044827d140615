# SPDX-License-Identifier: GPL-2.0-or-later
"""The top of the page: the verdict, the members' conditions in numbers, and the list of problems."""

from collections import Counter
from collections.abc import Iterator, Sequence
from operator import attrgetter
from typing import Literal, NamedTuple, get_args

from msgspec import UNSET

from scapy_chitchat.analysis.conditions import Members
from scapy_chitchat.analysis.formatting.events import when
from scapy_chitchat.analysis.verdict import PartVerdict
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.diagnosis.problem import ProblemKind, Severity
from scapy_chitchat.records.checks import CODES
from scapy_chitchat.report.timeline import Look, look_of
from scapy_chitchat.report.traffic import Traffic
from scapy_chitchat.util.text import counted, listed, names, natural_order
from scapy_chitchat.util.times import Clock

MAX_PROBLEMS = 50
"""The most problems that the summary lists."""
_MAX_NAMES = 30

SECTIONS: dict[ProblemKind, str] = {
    "stuck": "matrix",
    "digest-limit": "digest",
    "other-cluster": "traffic",
    "ignored": "traffic",
    "lossy": "traffic",
    "alone": "traffic",
    "slow": "traffic",
    "behind": "matrix",
}
"""The section that shows more about a kind of problem; for other kinds it is "members"."""


Level = Literal["problem", "warning", "no-verdict", "all-clear"]
LEVELS: tuple[Level, ...] = get_args(Level)
"""The kinds of verdicts, worst first."""


class Headline(NamedTuple):
    """A verdict in a few words."""

    level: Level
    text: str


def headline(verdict: PartVerdict) -> Headline:
    """Return the headline for a verdict, such as "1 problem and 2 warnings"."""
    counts = Counter(problem.severity for problem in verdict.problems)
    severities: tuple[Literal["problem", "warning"], ...] = ("problem", "warning")
    found = [severity for severity in severities if counts[severity]]
    if found:
        return Headline(found[0], listed(counted(counts[severity], severity) for severity in found))
    if verdict.all_clear:
        return Headline("all-clear", "No problems")
    return Headline("no-verdict", "No verdict")


class Tally(NamedTuple):
    """The number of members that have one label."""

    look: Look
    label: str
    is_trouble: bool
    members: int

    @property
    def text(self) -> str:
        """The label and the count. "1 Syns rejected" would seem to count Syns, so the count has its own noun."""
        return f"{self.label}: {counted(self.members, 'member')}"


def tallies(members: Members, time: int) -> list[Tally]:
    """Count the members by their status at a time, worst first."""
    statuses = sorted((member.status(time) for member in members.current(time)), key=attrgetter("rank", "label"))
    counts = Counter((look_of(status), status.label, status.is_trouble) for status in statuses)
    return [Tally(*key, members=count) for key, count in counts.items()]


class Item(NamedTuple):
    """An entry in the list of problems."""

    severity: Severity
    text: str
    section: str
    """The section that shows more."""
    when: str = ""
    advice: str = ""
    evidence: Sequence[str] = ()
    """The nodes, if there are any, and then each piece of evidence. The page folds this away."""
    command: str = ""
    """A command that shows more."""


def problem_items(problems: Sequence[Problem], clock: Clock) -> Iterator[Item]:
    """Yield an entry for each of the first MAX_PROBLEMS problems."""
    for problem in problems[:MAX_PROBLEMS]:
        sides = [problem.nodes] if problem.sides is UNSET else problem.sides
        nodes = " | ".join(names(sorted(side, key=natural_order), _MAX_NAMES) for side in sides)
        yield Item(
            severity=problem.severity,
            text=problem.text,
            section=SECTIONS.get(problem.kind, "members"),
            when=when(problem, clock),
            advice=problem.check,
            evidence=[f"{problem.kind}: {nodes}", *problem.evidence] if nodes else problem.evidence,
            command=problem.next,
        )


def finding_items(traffic: Traffic) -> Iterator[Item]:
    """Yield an entry for each kind of error or warning in messages."""
    for code, count in traffic.findings.items():
        known = CODES[code]
        if known.severity != "note":
            severity: Severity = "problem" if known.severity == "error" else "warning"
            yield Item(severity, f'{counted(count.messages, "message")} flagged as "{code}": {known.text}', "findings")
