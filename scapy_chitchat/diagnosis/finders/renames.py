# SPDX-License-Identifier: GPL-2.0-or-later
"""Report the other IDs that a cluster answers to, as it does while it is being renamed.

The engine discards what it had concluded under such an ID. That is usually a fraction of a second of traffic, and only
gets a note. But if it was long enough to hide an outage, we can't give the all-clear, so it gets a warning.
"""

from collections.abc import Iterator

from scapy_chitchat.diagnosis.commands import CommandWriter, format_time
from scapy_chitchat.diagnosis.episode import Period, Suggestion
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.problem import Problem, duration
from scapy_chitchat.util.text import short


def other_ids(
    facts: ClusterFacts, period: Period, origin: int | None, writer: CommandWriter, capture: str
) -> Iterator[Problem]:
    """Yield a note or a warning for each ID that turned out to belong to this cluster during the period."""
    reach = facts.reach
    start, end = period
    for alias in reach.aliases:
        if alias.until < start or alias.since > end:
            continue
        other = short(alias.cluster_id)
        text = f"Cluster {short(reach.cluster_id)} also answers to the ID {other}, as it does during a rename."
        command = writer.text(Suggestion("state"), reach, shows_all_clusters=False)
        check = ""
        may_hide_outage = min(alias.observed_for, alias.until - start) >= reach.silence
        if may_hide_outage:
            separate_for = duration(alias.until - alias.since)
            text += f" For {separate_for}, {other} looked like a separate cluster, which this diagnosis leaves out."
            command = writer.text(Suggestion("diagnose"), reach, shows_all_clusters=True)
            command += format_time("--until", alias.until - 1, origin)
            check = "Diagnose the time before the two IDs were linked, and check that they are meant to be one cluster."
        yield Problem(
            kind="other-cluster",
            severity="warning" if may_hide_outage else "note",
            cluster_id=reach.cluster_id,
            nodes=[],
            since=alias.since,
            until=alias.until,
            text=text,
            evidence=[f"frame {alias.frame}: {short(alias.node_id)} sends Syns with one ID, and accepts the other"],
            next=f"scapy-chitchat {command} {capture}",
            check=check,
            decimals=facts.events.decimals,
        )
