# SPDX-License-Identifier: GPL-2.0-or-later
"""The texts with which ``fuzz run`` says what it did and found."""

from __future__ import annotations

from collections.abc import Iterable

from scapy_chitchat.cli.common import counted
from scapy_chitchat.cli.printing.terminal_width import terminal_width, wrapped
from scapy_chitchat.fuzz.coverage.explorer import Explorer
from scapy_chitchat.fuzz.failures.titles import title_of
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.reports.report import Report
from scapy_chitchat.fuzz.search.key_search import KeySearch
from scapy_chitchat.fuzz.workflows.campaign import Campaign
from scapy_chitchat.util.text import one_line, printable

WIDTH = 80
"""The columns that a list of names may fill. Further names are counted; the JSON has all."""


def status_line(campaign: Campaign) -> str:
    """Return the progress of a campaign in one line."""
    progress = campaign.progress
    new = sum(not finding.section for finding in progress.findings)
    return (
        f"{progress.seconds:6.0f} s  {counted(progress.cases, 'case')} ({progress.rate:,.0f}/s)  "
        f"{counted(new, 'finding')}  {printable(progress.doing)}"
    )


def summary(campaign: Campaign) -> Iterable[str]:
    """Yield the lines about a campaign: what was run, and what was found."""
    progress = campaign.progress
    seconds, starting = progress.seconds + progress.preparing, progress.starting + progress.preparing
    sent = f"{counted(progress.cases, 'case')}, {counted(progress.messages, 'message')}"
    yield f"{sent} in {seconds:.0f} s: {progress.rate:,.0f} cases per second"
    yield (
        f"  {progress.sending:.0f} s for cases, {starting:.0f} s to start the node, "
        f"{progress.reducing:.0f} s to reduce findings"
    )
    if progress.by_strategy:
        yield _listed("strategies", [f"{name} {count:,}" for name, count in progress.by_strategy.most_common()])
    if progress.cases and campaign.untried:
        yield _listed("no time was left for", campaign.untried)
    if progress.kept_back:
        were = "1 case was" if progress.kept_back == 1 else f"{progress.kept_back:,} cases were"
        yield f"  {were} not sent, because of addresses of other machines: see --allow-remote"
    if not progress.cases:
        return
    yield from _about_target(campaign)
    yield ""
    yield from _all_findings(campaign)


def _about_target(campaign: Campaign) -> Iterable[str]:
    target = campaign.target
    if not target.is_node:
        yield "  the target answers, but not like a chitchat node, so only missing answers can be noticed"
    elif not target.knows_cluster:
        yield "  the cluster_id is not known, so Syns were refused and no state was checked: give it with --cluster-id"
    if panic := target.early_panic:
        where = f" at {one_line(panic.place)}" if panic.place else ""
        yield f"  the node panicked{where} before it got any case: the task that ended there was not tested"
    if campaign.keys and target.is_node:
        yield from _about_application(campaign.keys)
        yield from _advice(campaign, campaign.keys)
    if target.command:
        yield f"  the node was started {counted(target.starts, 'time')}, the last time in {target.start_seconds:.2f} s"
    yield f"  the slowest answer took {target.slowest:.2f} s"


def _about_application(search: KeySearch) -> Iterable[str]:
    """Yield what was tested of the application, so that a reader sees what was not."""
    player = search.player
    if search.tested_keys:
        yield _listed("tested keys", search.tested_keys)
    elif not search.real.values:
        yield "  the node has set no keys; if its application reads those of others, give --capture"
    if unvaried := search.unvaried:
        # a part is named only if its whole is not
        wholes = set(unvaried)
        yield _listed("not tested", [each for each in unvaried if each.rpartition("/")[0] not in wholes])
    live = (
        f"{player.live_members:,} of them as live"
        if player.live_members
        else "none as live, so only listeners saw them"
    )
    yield f"  {counted(player.members, 'member')} played; the node took {live}"
    if not search.checks.while_live:
        yield "  the check fails while plain members live, so its exit code counted only after their death"


def _advice(campaign: Campaign, search: KeySearch) -> Iterable[str]:
    """Yield how to finish the tests of the application. Once it has failed, their time cannot be foreseen."""
    if search.schedule.unfinished and any(each.deviations for each in campaign.progress.findings):
        yield "  the findings below may hide others: fix them first, then run again"
    elif campaign.seconds_needed:
        yield f"  not all planned tests have run: that takes about --seconds {campaign.seconds_needed}"
    if not search.is_patient:
        yield "  no test waited for timers of the application: that needs --seconds in place of --count"


def _listed(heading: str, names: list[str]) -> str:
    """Return a line with as many names as fit, and the number of the others."""
    for shown in range(min(len(names), WIDTH), 0, -1):
        more = f" and {len(names) - shown:,} more" if shown < len(names) else ""
        line = f"  {heading}: {', '.join(map(one_line, names[:shown]))}{more}"
        if len(line) <= WIDTH:
            return line
    return f"  {heading}: {len(names):,}, which --json names"


def fitted(lines: Iterable[str]) -> str:
    """Return lines as one text. In a terminal, long ones keep their indentation; a command stays in one piece."""
    width = terminal_width()
    return "\n".join(
        line if "scapy-chitchat " in line else wrapped(line, width, len(line) - len(line.lstrip()) + 3)
        for line in lines
    )


def _all_findings(campaign: Campaign) -> Iterable[str]:
    """Yield several lines about each new finding, and one about each other. They have the numbers of their folders."""
    progress = campaign.progress
    new = [finding for finding in progress.findings if not finding.section]
    of_crate = [finding for finding in progress.findings if finding.of_crate]
    is_failing = any(finding.fails for finding in of_crate)
    if new:
        yield f"{counted(len(new), 'finding')}:"
    elif is_failing:
        yield "no findings besides those of the crate"
    else:
        yield "no findings"
    for number, finding in enumerate(new, 1):
        yield from _about_finding(number, finding)
        yield ""
    crate_heading = "known failures of the chitchat crate"
    if is_failing:
        crate_heading += "; they fail the run without --known crate"
    headings = {
        "crate": crate_heading,
        "known": "known",
        "allowed": "allowed by the protocol",
    }
    for section, heading in headings.items():
        others = [finding for finding in progress.findings if finding.section == section]
        if others:
            yield f"{heading}:"
        for number, finding in enumerate(others, 1):
            yield printable(f"  {number}. {finding.title}; seen {counted(finding.seen, 'time')}")
    if progress.suspicions:
        yield "not reproduced on a fresh node:"
    for group, times in progress.suspicions.items():
        yield f"  {printable(title_of(group))}; {counted(times, 'time')}"
    if unmet := Report.of(campaign).unmet:
        yield f"known findings that did not occur: {', '.join(map(printable, unmet))}"
    if progress.findings:
        yield f"each entry has a folder in {one_line(str(campaign.folder))}"


def _about_finding(number: int, finding: CampaignFinding) -> Iterable[str]:
    first = f"{finding.strategy}, after {finding.after_seconds:.0f} s"
    yield f"  {number}. {printable(finding.title)}"
    yield from (f"     {line}" for line in finding.details)
    if finding.is_restart:
        yield "     the reason is in the node's own log; with --spawn it is printed here"
    yield f"     {finding.extent}; {finding.repetitions}; seen {counted(finding.seen, 'time')}"
    yield f"     found by {first}; {one_line(finding.folder)}"
    if finding.next_step:
        yield f"     {one_line(finding.next_step)}"


def lines_reached(explorer: Explorer) -> Iterable[str]:
    """Yield a table of the code coverage in ``explorer``: by source file, for ordinary messages and for all cases."""
    reached = explorer.coverage.lines()
    if not reached:
        return
    width = max(map(len, reached))
    yield f"  {'lines reached':<{width}}  ordinary messages  all cases"
    for file, lines in reached.items():
        before, size = len(explorer.ordinary_lines[file].reached), max(len(lines.code), 1)
        yield f"  {file:<{width}}  {before / size:>17.0%}  {len(lines.reached) / size:>9.0%}  of {size}"
    corpus = explorer.corpus
    where = f" to {corpus.folder}" if corpus.folder else ""
    yield f"  {counted(corpus.added, 'case')} that reached new code added{where}; {len(corpus.cases)} in all"
