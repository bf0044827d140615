# SPDX-License-Identifier: GPL-2.0-or-later
"""The text at the top of the screen: a title with the verdict, and a summary of the ongoing problems."""

from collections.abc import Sequence

from rich.text import Text

from scapy_chitchat.analysis.conditions import Members
from scapy_chitchat.analysis.conditions.status import Condition, Status
from scapy_chitchat.cluster.base.grouping import grouped
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.util.text import counted, printable, without_middle
from scapy_chitchat.watch.backend.snapshot import ClusterView
from scapy_chitchat.watch.backend.verdict import Level
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames
from scapy_chitchat.watch.widgets.lines import left_and_right, wrapped

_LEVEL_COLORS = {
    Level.PROBLEM: colors.RED,
    Level.WARNING: colors.AMBER,
    Level.NO_VERDICT: colors.TEXT,
    Level.RECOVERED: colors.BLUE,
    Level.CLEAR: colors.GREEN,
}
_ROOMY = 100
"""On a narrower terminal, the title has no space to waste if it also mentions other clusters."""
_SEVERITY_WIDTH = len("problem  ")


def title(cluster: ClusterView, others: Sequence[ClusterView], width: int) -> Text:
    """Return the first line: the verdict, the members by condition, and how the capture's other clusters are doing."""
    level = cluster.verdict.level
    text = Text.assemble(
        (f" {level.value} ", colors.badge(_LEVEL_COLORS[level])),
        (" " if others and width < _ROOMY else " cluster ", colors.DIM),
        (f"{_name(cluster, width // 4)}  ", "bold"),
    )
    right = _other_clusters(others, max_name_length=width // 6)
    text += _member_counts(cluster.members, room=width - text.cell_len - right.cell_len - 1)
    return left_and_right(text, right, width)


def title_without_verdict(badge: str, reason: str, width: int) -> Text:
    """Return the first line for when there is no cluster, or the tables are out of date."""
    return left_and_right(Text.assemble((f" {badge} ", colors.badge(colors.TEXT)), f" {reason}"), Text(), width)


def _name(cluster: ClusterView, max_length: int) -> str:
    return without_middle(printable(cluster.state.cluster_id) or "(no name)", max(max_length, 10))


def _member_counts(members: Members, room: int) -> Text:
    """Return a text such as ``7 members: 1 gone, 6 NOT_READY``, with as many conditions as fit, worst first."""
    statuses = sorted((member.status() for member in members.current()), key=lambda status: status.rank)
    groups = grouped(statuses, _group_of)
    total = counted(len(statuses), "member")
    parts = [Text(f"{len(group):,} {word}", colors.of_status(group[0])) for word, group in groups.items()]
    for shown in range(len(parts), 0, -1):
        text = Text.assemble(f"{total}: ", Text(", ").join(parts[:shown]), ", …" if shown < len(parts) else "")
        if text.cell_len <= room:
            return text
    return Text(total)


def _group_of(status: Status) -> str:
    if status.is_majority:
        return "in the majority" if status.condition is Condition.CUT_OFF else status.label
    if status.condition is Condition.HEALTHY:
        return status.label  # which is only "live" if the member's readiness is unknown
    return str(status.condition.value)


def _other_clusters(others: Sequence[ClusterView], max_name_length: int) -> Text:
    if not others:
        return Text()
    worst = min((other.verdict.level for other in others), key=list(Level).index)
    subject = _name(others[0], max_name_length) if len(others) == 1 else f"worst of {len(others):,} others"
    return Text.assemble((f"│ {subject}: ", colors.DIM), (worst.value, _LEVEL_COLORS[worst]), " ")


def summary(cluster: ClusterView, names: NodeNames, width: int, max_lines: int) -> list[Text]:
    """Return at most ``max_lines`` lines about the ongoing problems. The caveats get some of the lines left."""
    verdict = cluster.verdict
    ongoing = [problem for problem in cluster.problems if problem.until is None]
    lines = wrapped(names.within(verdict.explanation), _LEVEL_COLORS[verdict.level], width, max_lines=2)
    lines += problem_lines(ongoing, names, width, max_lines - len(lines))
    if verdict.level is not Level.RECOVERED:  # whose explanation already says this
        lines += wrapped(_earlier_trouble(cluster.problems), colors.BLUE, width, min(max_lines - len(lines), 1))
    caveat_share = 4 if verdict.level in (Level.PROBLEM, Level.WARNING) else 2  # the tables need the space more
    room = min(max_lines - len(lines), max(max_lines // caveat_share, 1))
    return lines + _caveat_lines(names.within(verdict.caveats), width, room)


def _earlier_trouble(problems: Sequence[Problem]) -> str:
    """Return a sentence about the problems and warnings that are over, or "" if there are none."""
    past = [problem for problem in problems if problem.until is not None and problem.severity != "note"]
    return f"Also {counted(len(past), 'earlier incident')}, now over: press p for the details." if past else ""


def _caveat_lines(caveats: str, width: int, max_lines: int) -> list[Text]:
    """Wrap as many whole sentences as fit. The problems screen has all of them."""
    lines = wrapped(caveats, colors.DIM, width, max_lines)
    visible = " ".join(line.plain for line in lines)
    whole_sentences, _, _ = visible.rpartition(". ")
    if visible.endswith(" …") and whole_sentences:
        return wrapped(f"{whole_sentences}. …", colors.DIM, width, max_lines)
    return lines


def problem_lines(problems: Sequence[Problem], names: NodeNames, width: int, max_lines: int) -> list[Text]:
    """Describe some problems in ``max_lines`` lines. Each one gets a line before the worst ones get more."""
    if max_lines <= 0:
        return []
    shown = problems if len(problems) <= max_lines else problems[: max(max_lines - 1, 1)]
    left_out = []
    if len(shown) < min(len(problems), max_lines):
        left_out = [Text(f"{'':{_SEVERITY_WIDTH}}and {len(problems) - len(shown):,} more: press p to see them all")]

    lines: list[Text] = []
    for position, problem in enumerate(shown, start=1):
        reserved = len(shown) - position + len(left_out)
        lines += _problem_lines(problem, names, width, max_lines - len(lines) - reserved)
    return lines + left_out


def _problem_lines(problem: Problem, names: NodeNames, width: int, max_lines: int) -> list[Text]:
    color = colors.BY_SEVERITY[problem.severity]
    first, *rest = wrapped(names.within(problem.text), color, width - _SEVERITY_WIDTH, max_lines)
    severity = (problem.severity.ljust(_SEVERITY_WIDTH), f"bold {color}")
    return [Text.assemble(severity, first), *(Text.assemble(" " * _SEVERITY_WIDTH, line) for line in rest)]
