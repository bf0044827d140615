# SPDX-License-Identifier: GPL-2.0-or-later
"""Keep track of the outages that no rule has explained yet, and turn those that a rule claims into an episode."""

from collections.abc import Callable, Sequence
from functools import partial
from operator import attrgetter

from msgspec.structs import replace

import scapy_chitchat.diagnosis.outage.wording as wording
from scapy_chitchat.diagnosis.episode import Episode, Words, union
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.outage.history import Outage, OutageEnd, OutageHistory, possibly_cut_off
from scapy_chitchat.diagnosis.problem import ProblemKind, Severity

Wording = Callable[[OutageHistory, Sequence[Outage], Episode], Words]
"""A function from wording.py."""


class OutagePool:
    """The outages that are still unexplained. Once a rule has claimed an outage, later rules don't see it."""

    def __init__(self, history: OutageHistory, facts: ClusterFacts) -> None:
        self._history = history
        self._facts = facts
        self._unclaimed = dict.fromkeys(history.outages)  # an ordered set

    def unclaimed(self, *outcomes: OutageEnd) -> list[Outage]:
        """Return the remaining outages with these outcomes, in the order in which they began."""
        return [outage for outage in self._unclaimed if outage.outcome in outcomes]

    def discard(self, outage: Outage) -> None:
        """Hide an outage from later rules."""
        self._unclaimed.pop(outage, None)

    def claim(self, outages: list[Outage], words: Wording, *, kind: ProblemKind, severity: Severity) -> Episode:
        """Take outages out of the pool, and return an episode that runs from the first of them to the last."""
        for outage in outages:
            self.discard(outage)
        began = self._facts.reach.began
        is_ongoing = any(outage.outcome == "gone" for outage in outages)
        last_end = max(outage.end for outage in outages)
        loses_metastore = severity != "note" and self._includes_last_metastore(outages)
        is_dropped = is_ongoing and all(outage.member.is_dropped for outage in outages)
        return Episode(
            kind=kind,
            severity=severity,
            nodes=sorted({outage.member.node_id for outage in outages}),
            since=max(began, outages[0].since),
            until=None if is_ongoing else max(began, last_end),
            last_found=self._facts.now,
            from_start=outages[0].from_start,
            outages=outages,
            loses_metastore=loses_metastore,
            is_dropped=is_dropped,
            words=partial(words, self._history, outages),
        )

    def claim_series(self, outages: list[Outage], words: Wording, *, kind: ProblemKind, severity: Severity) -> Episode:
        """Claim outages that happened at different times. The episode doesn't include the time between them."""
        began = self._facts.reach.began
        outages = sorted(outages, key=attrgetter("since"))
        spans = union((max(outage.since, began), max(outage.end, began)) for outage in outages)
        episode = self.claim(outages, words, kind=kind, severity=severity)
        return replace(episode, spans=spans)

    def claim_silence(self, outages: list[Outage], *, severity: Severity) -> Episode:
        """Claim the outages of nodes that fell silent. If the capturing nodes may be cut off, report those instead."""
        first = outages[0]
        command = self._command_for(first)
        uncaptured = [outage for outage in outages if not outage.member.is_captured]
        # We only call a node dead if the capture would have shown anything that it sent.
        kind: ProblemKind = "dead" if first.outcome == "gone" and not uncaptured else "unreachable"
        episode = self.claim(outages, partial(wording.gone, command), kind=kind, severity=severity)
        if _have_evidently_exited(outages):
            return episode

        members = [outage.member for outage in outages]
        capturing = possibly_cut_off(self._facts.reach, members, first.since, first.end)
        if not capturing:
            return episode
        unheard = sorted({outage.member.node_id for outage in uncaptured})
        words = partial(wording.not_heard, self._history, uncaptured, command=command)
        return replace(episode, nodes=capturing, others=unheard, words=words)

    def claim_unheard(
        self, outages: list[Outage], capturing: list[str], words: Wording, *, severity: Severity
    ) -> Episode:
        """Claim the outages of nodes that the ``capturing`` nodes don't hear, in an episode about the latter."""
        episode = self.claim(outages, words, kind="unreachable", severity=severity)
        return replace(episode, nodes=capturing, others=episode.nodes)

    def _includes_last_metastore(self, outages: Sequence[Outage]) -> bool:
        roles = self._history.roles
        return any(roles.is_last_metastore(outage.member, outage.since, outage.end) for outage in outages)

    def _command_for(self, outage: Outage) -> str:
        """Suggest the timeline if it shows peers declaring the node dead, and otherwise the cluster's state."""
        dead_events = self._facts.events.by_kind["dead"].get(outage.member.node_id)
        if outage.member.lived and dead_events and dead_events.last.time >= outage.since:
            return "timeline --kind dead,silent"
        return "state --wide"


def _have_evidently_exited(outages: Sequence[Outage]) -> bool:
    """Return whether there is more evidence than silence: a successor, or a panic or an announcement for each node."""
    if any(outage.successor for outage in outages):
        return True
    since = outages[0].since
    return all(outage.member.fatal or 0 < outage.member.announced <= since for outage in outages)
