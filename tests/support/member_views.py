# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads back what ``report``, ``state`` and ``watch`` show about each member, and compares it with ``diagnose``."""

import html
import json
import re
from functools import cache

from scapy_chitchat.util.text import short
from tests.support import PCAPS, ROOT
from tests.support.commands import run
from tests.support.watching import last_watch_snapshot, member_table

ROLLOUT_PCAP = PCAPS / "quickwit-rolling-restart.pcap.gz"
"""A clean rollout of seven Quickwit pods. Three are replaced, three restart, and the last has begun to shut down."""
METASTORE_KILLED_PCAP = PCAPS / "quickwit-metastore-killed.pcap.gz"
"""The only metastore is killed at +8, and the six other nodes become NOT_READY between +41 and +44."""
THREE_WAY_PARTITION_PCAP = ROOT / "tests" / "report" / "captures" / "three-way-partition.pcap.xz"
"""Nine nodes are split into three groups of three for the whole capture."""
RESTARTS_THEN_DEATH_PCAP = ROOT / "tests" / "report" / "captures" / "45-restarts-then-a-death.pcap.gz"
"""45 indexers restart as routine, and then metastore-0 dies."""

HEALTHY_LABELS = ("healthy", "live")


def report_about(*arguments):
    """Return the page that ``report`` writes, or "" if there are no clusters to report on."""
    result = run("report", *arguments, "-o", "-")
    assert result.stdout or result.stderr, "it gave neither a page nor a reason"
    return result.stdout


cached_report = cache(report_about)


def chart_data(page):
    """Return the JSON that page.js draws, with one object per cluster. ``Charts`` in charts.py describes it."""
    return [json.loads(text) for text in re.findall(r'class="figures">(.*?)</script>', page)]


def timeline_rows(page):
    """Return the rows of each cluster's main chart, by cluster ID and node name. timeline.py describes a ``Row``."""
    return {
        cluster_id: {row["name"]: row for row in chart_data(section)[0]["members"]["rows"]}
        for cluster_id, section in _sections(page).items()
    }


def _sections(page):
    _, *sections = page.split('<section class="cluster"')
    heading = re.compile(r">Cluster (.*?)(?: \(also .*\))?: [\d,]+ members?</h2>")
    return {html.unescape(heading.search(text)[1]): text for text in sections}


def conditions_in_report(page):
    """Return the conditions in the tables of members, by cluster ID and node name."""
    return {
        (cluster_id, html.unescape(name)): condition
        for cluster_id, section in _sections(page).items()
        for name, condition in re.findall(r'<tr><td><bdi>([^<]*)</bdi></td><td title.*?">([^<]+)</span>', section)
        if condition != "superseded"
    }


def conditions_in_state(*arguments):
    """Return the conditions that ``state`` prints for the latest generations, by cluster ID and node name."""
    tables = re.findall(
        r"(?ms)^Cluster ([^\n]*) at [^\n]* messages?$.*?^ ─+\n(.*?)\n\n", run("state", *arguments).stdout
    )
    conditions = {}
    for cluster_id, rows in tables:
        for row in rows.splitlines():
            name, condition, *_ = re.split(r" {2,}", row.strip())
            if condition not in ("earlier run", "superseded"):
                conditions[cluster_id, name] = condition
    return conditions


def conditions_in_watch(capture):
    """Return the conditions in the members tables of ``watch`` at the end of a capture, by cluster ID and node name."""
    return {
        (short(cluster.state.cluster_id), row["node"]): row["state"]
        for cluster in last_watch_snapshot(capture).clusters
        for row in member_table(cluster)
        if row["state"] not in ("earlier run", "superseded")
    }


def disagreements(**conditions_by_view):
    """Return what each view shows for the members on which they don't all agree."""
    members = {member for conditions in conditions_by_view.values() for member in conditions}
    shown = {member: {view: cells.get(member) for view, cells in conditions_by_view.items()} for member in members}
    return {member: by_view for member, by_view in shown.items() if len(set(by_view.values())) > 1}


def contradictions(page, problems):
    """Yield each way in which a report contradicts the ``problems`` from ``diagnose --json``."""
    conditions = conditions_in_report(page)
    verdicts = [problem for problem in problems if problem["severity"] != "note"]
    for problem in verdicts:
        for name in problem["nodes"] if problem["until"] is None else ():
            if conditions[short(problem["cluster_id"]), short(name)] in HEALTHY_LABELS:
                yield f"{name} is shown as healthy, but: {problem['text']}"

    for cluster_id, rows in timeline_rows(page).items():
        own_verdicts = [problem for problem in verdicts if short(problem["cluster_id"]) == cluster_id]
        has_open_verdict = any(problem["until"] is None for problem in own_verdicts)
        for name, row in rows.items():
            if trouble_in(row) and not own_verdicts:
                yield f"{name} is shown as {trouble_in(row)}, but diagnose has no problems or warnings"
            if row["ends_in_trouble"] and not has_open_verdict:
                yield f"{name} ends as {row['outcome']}, but diagnose says that everything is over"


def trouble_in(row):
    """Return the labels of everything that a row of the chart shows as trouble."""
    labels = [bar["label"] for bar in row["bars"] if bar["is_trouble"]]
    return labels + ["restart" for restart in row["restarts"] if restart["is_trouble"]]
