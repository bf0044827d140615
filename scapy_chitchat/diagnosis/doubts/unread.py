# SPDX-License-Identifier: GPL-2.0-or-later
"""Withhold a fault only if messages that were cut during it, or leading up to it, could explain it away.

A cut digest may hide the next step of a rollout. A cut delta may have said that a Quickwit node was ready again, or
was shutting down. And an answer that was cut down to its first fragment looks lost. Cut messages may also have hidden
a fault, so this module explains why there is then no all-clear.
"""

from collections.abc import Sequence
from math import inf

from scapy_chitchat.capture.counters import Counters, filtered_messages
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis.assessment import ClusterAssessment
from scapy_chitchat.diagnosis.episode import DETECTION_LAG, MANY_REQUESTS, Period, Span, total_length
from scapy_chitchat.diagnosis.incidents import Incident
from scapy_chitchat.diagnosis.problem import duration
from scapy_chitchat.util.text import names
from scapy_chitchat.util.units import SECOND

_PROOF = 30 * SECOND
"""How long a fault has to last before or after an unread period to be reported on the strength of that part."""
_PARTIAL_SHARE = 0.75
"""A capture with less than this share of its nodes' messages is missing key changes anyway."""
_REMEDY = "capture whole messages, with -s 0 and a filter that keeps IP fragments"


def without_unproven(cluster: ClusterAssessment, counters: Counters, period: Period) -> ClusterAssessment:
    """Remove what isn't proven from an assessment, and add why there can be no all-clear for a period."""
    reach = cluster.facts.reach
    proven = [incident for incident in cluster.incidents if not _is_unproven(incident, reach, counters)]
    has_withheld = any(incident.severity != "note" and incident not in proven for incident in cluster.incidents)
    return cluster._replace(
        episodes=[episode for episode in cluster.episodes if not is_unread(episode.since, episode.until, reach)],
        incidents=proven,
        why_too_truncated=_why_no_all_clear(reach, counters, period, has_withheld=has_withheld),
    )


def is_unread(since: int, until: int | None, reach: Reach) -> bool:
    """Return whether unread digests could change the meaning of a fault. ``until`` is None if it is ongoing."""
    for unread_since, unread_until in reach.past.unread:
        if since > unread_until + DETECTION_LAG or (until or inf) < unread_since:
            continue
        afterward = (until or reach.ended) - unread_until
        was_proven_before = unread_since - since >= _PROOF
        may_have_ended = unread_until - unread_since > DETECTION_LAG and afterward < reach.silence
        if afterward < _PROOF and (may_have_ended or not was_proven_before):
            return True
    return False


def _count_cut(reach: Reach, counters: Counters, since: float = -inf, until: float = inf) -> int:
    cut_deltas = sum(times.between(since, until) for times in reach.past.cut_deltas)
    return cut_deltas + filtered_messages(counters, since, until)


def _is_unproven(incident: Incident, reach: Reach, counters: Counters) -> bool:
    """Return whether the truncated messages could explain an incident away."""
    since, _ = incident.spans[0]
    if is_unread(since, incident.until, reach):
        return True
    main = incident.main
    if main.kind == "lossy":
        filtered = filtered_messages(counters, main.since - DETECTION_LAG, main.until or inf)
        return filtered >= MANY_REQUESTS and not main.holds_up_keys
    # A node sends its role when it starts, and may announce its shutdown minutes ahead, so its exit has a long prelude.
    starts = [outage.member.first for outage in main.outages if outage.member in reach.past.unread_changes]
    is_truncated = _count_cut(reach, counters, min([since, *starts]) - DETECTION_LAG, incident.until or inf) > 0
    if not is_truncated or reach.is_quickwit is False or incident.severity == "note":
        return False
    behind = [member for member, changes in reach.past.unread_changes.items() if changes == "latest"]
    if main.kind == "not-ready" and incident.until is None:
        return {member.node_id for member in behind if not member.is_gone} >= set(main.nodes)
    exited = [outage.member for outage in main.outages if outage.member.is_gone]
    may_have_announced = [member in behind and not member.announced for member in exited]
    has_unknown_role = main.kind == "removed" and not all(member.services for member in exited)
    return has_unknown_role or (bool(exited) and all(may_have_announced))


def _why_no_all_clear(reach: Reach, counters: Counters, period: Period, *, has_withheld: bool) -> str:
    if why := unread_digests(reach.past.unread, period):
        return why
    if has_withheld:
        return f"there are signs of a fault, but the messages that would show it were truncated: {_REMEDY}"
    truncated = _count_cut(reach, counters)
    start, _ = period
    members = [member for member in reach.past.unread_changes if member.last >= start]
    if not truncated or not members or reach.is_quickwit is False:
        return ""
    # An occasional cut soon hits one of a busy node's many changes. The all-clear then calls its readiness unknown.
    is_occasional = truncated * SECOND < reach.ended - reach.began
    is_one_busy_node = [reach.past.unread_changes[member] for member in members] == ["earlier"]
    is_partial = (reach.share or 0) < _PARTIAL_SHARE
    if is_occasional and (is_one_busy_node or is_partial):
        return ""
    who = names(sorted({member.node_id for member in members}), limit=3)
    return f"key changes from {who} were truncated, so there is no way to tell if all nodes were ready: {_REMEDY}"


def unread_digests(unread: Sequence[Span], period: Period) -> str:
    """Explain why there is no verdict if any ``unread`` periods overlap a period, or else return ""."""
    start, end = period
    if length := total_length((since, until) for since, until in unread if since <= end and start <= until):
        return f"the digests were truncated or missing for {duration(length)}, so a fault could be hidden: {_REMEDY}"
    return ""
