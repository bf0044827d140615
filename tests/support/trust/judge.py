# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges a diagnosis by what really happened in its story. Nothing here imports the diagnosis rules.

An *entry* is a line from ``diagnose --json``, and a *verdict* is an entry that isn't just a note. A fault is a *cause*
of a verdict if it could have that effect on those nodes at that time. Each function in ``CHECKS`` yields the mistakes
of one kind.
"""

import re
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise, product
from math import inf

from tests.support.trust.stories import CUT_FAULTS, EPOCH, LINK_FAULTS, STOP_FAULTS, WARM_UP, Incident

MARGIN = 20
"""By how many seconds a verdict's times may be off. Nodes take up to 10 s to consider a peer dead."""
LONG = 40
"""Outages that add up to this many seconds must be reported."""
OFTEN = 3
"""This many outages must be reported, however short they are."""
QUIET = 150
"""A fault that recurred about once a minute is over after this many quiet seconds."""
READINESS_LAG = 45
"""How many seconds the nodes' readiness lags behind the state of their metastore."""
LONGEST_DRAIN = 300
"""The seconds after which Quickwit gives up draining an indexer."""

_ABSENT = {*STOP_FAULTS, *CUT_FAULTS, "pause", "mtu"}  # a digest may outgrow the MTU
CAUSES = {
    "dead": {*STOP_FAULTS, "pause", "scale-down", "rollout"},
    "unreachable": {*_ABSENT, "scale-down", "rollout"},
    "paused": {"pause"},
    "restarted": {*STOP_FAULTS, "zombie", "rollout"},
    "removed": {*STOP_FAULTS, "hang", "scale-down", "rollout"},
    "split": {*CUT_FAULTS, "mtu"},
    "alone": {*CUT_FAULTS},
    "apart": {*CUT_FAULTS},
    "lossy": {*CUT_FAULTS, "loss", "one-way", "mtu"},
    "behind": {"mtu"},
    "slow": {"delay"},
    "same-name": {"twins"},
    "not-ready": {*_ABSENT, "database"},
}
"""The incidents that can cause each kind of verdict. No story causes the other kinds."""


@dataclass
class View:
    """Where and when a story was captured."""

    machines: list
    """The machines on which the capture was made. For a capture of the whole network, this is all of them."""
    since: float = WARM_UP
    until: float = inf
    """The period that was selected with --since and --until."""
    clock: float = 0
    """The largest clock error, in seconds."""
    is_rotated: bool = False
    """Whether the capture is a set of rotated files, of which only those near the period are read."""


class Entry:
    """An entry from ``diagnose``, converted to the story's times and machines."""

    def __init__(self, printed, story):
        self.printed, self.kind, self.severity, self.text = (
            printed,
            printed["kind"],
            printed["severity"],
            printed["text"],
        )
        self.advice = printed["check"]
        self.since = printed["since"] - EPOCH
        self.until = inf if printed["until"] is None else printed["until"] - EPOCH
        self.sides = [{story.machine_of(name) for name in side} for side in printed.get("sides", ())]
        self.named = {story.machine_of(name) for name in printed["nodes"]}

    def __str__(self):
        return f"{self.severity} {self.kind} {self.since - WARM_UP:.0f} to {self.until - WARM_UP:.0f}: {self.text}"


class Judge:
    """Compares the entries that ``diagnose`` printed for one view with what happened in the simulation."""

    def __init__(self, simulation, view, printed):
        self.simulation, self.story, self.view = simulation, simulation.story, view
        self.entries = [Entry(line, self.story) for line in printed]
        self.verdicts = [entry for entry in self.entries if entry.severity != "note"]
        self.margin = MARGIN + view.clock
        self.incidents = [*self.story.faults, *self.story.routine]

    def mistakes(self):
        """Return the name of each check that fails, with the entry or fault that it failed on."""
        return [(name, str(subject)) for name, check in CHECKS.items() for subject in check(self)]

    @cached_property
    def causes(self):
        """The causes of each verdict."""
        return {
            verdict: [incident for incident in self.incidents if self._causes(incident, verdict)]
            for verdict in self.verdicts
        }

    def _causes(self, incident, verdict):
        lag = READINESS_LAG if verdict.kind == "not-ready" else self.margin
        if incident.kind not in CAUSES.get(verdict.kind, ()) and not (
            incident.kind in CUT_FAULTS and "cut off" in verdict.advice
        ):
            return False
        if not overlap(incident.spans, [(verdict.since - lag, verdict.until + self.margin)]):
            return False
        if incident.kind in ("scale-down", "rollout", "drain", "hang") and not self._may_be_reported(incident, verdict):
            return False
        return verdict.kind == "not-ready" or not verdict.named.isdisjoint(self.suspects(incident, verdict))

    def _may_be_reported(self, incident, verdict):
        """Return whether a deliberate shutdown may get this verdict: it did harm, or the verdict admits that it may be
        deliberate."""
        machine = incident.machines[0]
        if incident.kind == "rollout":
            is_repeated = len(incident.spans) > len(incident.machines) and "crashes or rollouts" in verdict.text
            is_unclear = "unknown role" in verdict.text or self.is_hidden(incident)
            return is_repeated or (
                is_unclear and verdict.severity == "warning" and "wasn't a rollout" in verdict.advice
            )
        if incident.kind == "scale-down":
            is_announced = machine.role == "indexer" and not self.is_hidden(incident)
            # Nodes that stop together may have lost their host.
            stops = [since for fault in self.story.faults for since, _ in fault.spans]
            is_alone = all(abs(since - incident.spans[0][0]) > 10 for since in stops)
            is_known = machine.naming != "task" and is_alone and not self.is_hidden(incident)
            return not is_announced and "scale" in verdict.advice and (verdict.severity == "warning" or not is_known)
        return self.harms(incident) > 0 or self.is_hidden(incident)

    def suspects(self, incident, verdict):
        """Return the machines that a verdict with this cause may name."""
        machines = set(incident.machines)
        is_open = "one side" in verdict.advice
        if is_open or incident.kind == "partition" or verdict.sides:
            return set(self.story.machines)
        if (
            incident.directions
            and verdict.kind in ("lossy", "slow")
            and (machines & verdict.named or incident.kind == "one-way")
        ):
            return {machine for way in incident.directions for end in way for machine in end}
        return machines

    def is_hidden(self, incident, margin=MARGIN):
        """Return whether another fault keeps gossip from reaching the capture, or some nodes, during an incident."""
        others = [other for other in self.incidents if other is not incident and self._hides(other)]
        spans = [(since - margin, until + margin) for other in others for since, until in other.spans]
        return (self.story.has_large_keys and incident.kind in _BY_KEYS) or overlap(incident.spans, spans) > 0

    def _hides(self, fault):
        is_at_capture = len(self.view.machines) < len(self.story.machines) and {*fault.machines} & {*self.view.machines}
        return fault.kind in (*CUT_FAULTS, "mtu") or (
            fault.kind in (*STOP_FAULTS, "pause", "scale-down") and bool(is_at_capture)
        )

    def harms(self, fault):
        """Return for how many seconds an announced shutdown is overdue, empties its role, or leaves a gap in a
        StatefulSet."""
        (machine,), ((since, until),) = fault.machines, fault.spans
        peers, seconds = self.story.peers_of(machine), range(int(since), int(min(until, self.story.end)))
        outages = [outage for outage in self.story.faults if outage.kind in (*STOP_FAULTS, "pause", "hang")]
        away = {
            peer: [span for outage in outages if peer in outage.machines for span in outage.spans] for peer in peers
        }
        alone = sum(all(overlap(away[peer], [(at, at + 1)]) for peer in peers) for at in seconds)
        if fault.kind == "hang":
            return max(alone, len(seconds) - LONGEST_DRAIN)
        is_hole = machine.naming == "stateful" and any(peer.ordinal > machine.ordinal for peer in peers)
        return len(seconds) if is_hole else alone

    # --- what a capture must show ---

    def is_obvious(self, fault):
        """Return whether the view shows a fault for long enough that it must be reported."""
        spans = [(since, min(until, self.story.end)) for since, until in fault.spans]
        if fault.kind in ("drain", "hang"):
            # Without names or keys, there's no way to tell that this was the last indexer.
            return self.harms(fault) >= LONG and fault.machines[0].naming == "stateful" and not self.is_hidden(fault)
        if fault.kind in (*STOP_FAULTS, "pause"):
            watched = self.watched()
            seen = [span for span in spans if overlap([(span[1], span[1] + 5)], watched)]
            return overlap(spans, watched) >= LONG or len(seen) >= OFTEN
        if fault.kind in CUT_FAULTS:
            return any(self._misses_a_peer(machine, fault, spans) for machine in self.view.machines)
        if fault.kind == "twins":  # the capture may have only one of them until the partition heals
            (zombie,) = (other for other in self.story.faults if other.kind == "zombie")
            spans = [(zombie.spans[0][1], spans[0][1])]
        if fault.kind in LINK_FAULTS:
            return self._shows_link(fault, spans) and not self.is_hidden(fault)
        return overlap(spans, self.watched()) >= LONG and not self.is_hidden(fault)

    def watched(self):
        """Return the periods in which the capture has messages."""
        times = sorted(time for machine in self.view.machines[:3] for time, _ in self.simulation.captured(machine))
        return [(one, other) for one, other in pairwise(times) if other - one < 10]

    def _misses_a_peer(self, observer, fault, spans):
        """Return whether a machine considered a node on the other side of a fault dead, either for long or often."""
        far = [other for other in self.story.machines if (other in fault.machines) != (observer in fault.machines)]
        for pod in (pod for machine in far for pod in machine.pods):
            dead = self.simulation.times_when(observer, lambda view, name=pod.name: name not in view["live"])
            dead = [(max(since, pod.since), min(until, pod.until)) for since, until in dead]
            if overlap(dead, spans) >= LONG or sum(overlap(dead, [span]) > 0 for span in spans) >= OFTEN:
                return True
        return False

    def _shows_link(self, fault, spans):
        """Return whether many messages to or from a capturing machine were lost or late, over at least a minute."""
        numbers = {machine.number for machine in self.view.machines}
        if overlap(spans, self.watched()) < 60:
            return False
        if fault.kind == "delay":
            return True
        seen = [
            datagram
            for datagram in self.simulation.datagrams
            if not datagram.arrived and numbers & {*datagram.machines}
        ]
        return sum(any(since <= datagram.sent < until for since, until in spans) for datagram in seen) >= 60

    def is_in_part(self, fault):
        """Return whether a fault covers much of the selected period. A bad link only shows once it has been used for a
        while."""
        spans = [(since + MARGIN * (fault.kind in LINK_FAULTS), until) for since, until in fault.spans]
        return overlap(spans, [(self.view.since + self.view.clock, self.view.until - self.view.clock)]) >= 15


_BY_KEYS = ("drain", "hang", "database", "scale-down")
"""The incidents that only show in keys, which may be held up if datagrams are full."""


def overlap(spans, others):
    """Return how many seconds two lists of (start, end) periods have in common."""
    return sum(max(0, min(a[1], b[1]) - max(a[0], b[0])) for a, b in product(spans, others))


def _must_be_reported(judge):
    return [fault for fault in judge.story.faults if judge.is_in_part(fault) and judge.is_obvious(fault)]


def false_all_clear(judge):
    """A capture with an obvious fault mustn't get an all-clear."""
    if not judge.verdicts and judge.view.until == inf:
        yield from _must_be_reported(judge)


def missed(judge):
    """Every obvious fault must have a verdict, unless another fault hides it."""
    if judge.verdicts and judge.view.until == inf:
        reported = {cause for causes in judge.causes.values() for cause in causes}
        yield from (fault for fault in _must_be_reported(judge) if fault not in reported and not judge.is_hidden(fault))


def without_fault(judge):
    """Every verdict must have a cause."""
    yield from (verdict for verdict, causes in judge.causes.items() if not causes)


def wrong_node(judge):
    """A verdict may only name the nodes that its causes affected."""
    for verdict, causes in judge.causes.items():
        if verdict.kind == "not-ready":
            times = [(verdict.since - judge.margin, verdict.until)]
            is_right = all(overlap(_not_ready(judge, machine), times) for machine in verdict.named)
        elif verdict.sides:
            # A side mustn't mix nodes from both halves of the partition. A zombie's machine is on both.
            cuts = [set(cause.machines) for cause in causes if cause.kind != "zombie"]
            is_right = len(causes) != 1 or all(side <= cut or not side & cut for cut in cuts for side in verdict.sides)
        else:
            is_right = verdict.named <= {machine for cause in causes for machine in judge.suspects(cause, verdict)}
            if [cause.kind for cause in causes] == ["partition"] and verdict.kind != "lossy":  # both sides lose
                is_right = len({machine in causes[0].machines for machine in verdict.named}) == 1
        if causes and not is_right:
            yield verdict


def _not_ready(judge, machine):
    return list(judge.simulation.times_when(machine, lambda view: view["readiness"] == "NOT_READY"))


def wrong_direction(judge):
    """If a verdict says that messages "from A to B" were lost, that must be the real direction."""
    for verdict, causes in judge.causes.items():
        match = re.search(r"[Mm]essages from (.+?) to (.+?) (are|were|arrive)", verdict.text)
        if match and causes:
            senders, receivers = (
                {judge.story.machine_of(name) for name in re.findall(r"[\w-]+", part)} - {None}
                for part in match.groups()[:2]
            )
            real_pairs = {pair for cause in causes for ends in cause.directions for pair in product(*ends)}
            if not all(any((one, other) in real_pairs for other in receivers) for one in senders):
                yield verdict


def wrong_time(judge):
    """A verdict must begin and end at times when something really happened."""
    end = judge.story.end
    for verdict, causes in judge.causes.items():
        if not causes:
            continue
        lag = READINESS_LAG if "NOT_READY" in verdict.text else 0
        # A link's losses only show when it is used.
        margin = judge.margin * (2 if verdict.kind in ("lossy", "slow", "behind") else 1)
        others = [
            incident
            for incident in judge.incidents
            if incident.kind in (*CUT_FAULTS, *STOP_FAULTS, "pause", "mtu", "twins")
        ]
        moments = [min(time, end) for incident in (*causes, *others) for span in incident.spans for time in span]
        moments += [
            time + LONGEST_DRAIN for incident in causes if incident.kind == "hang" for time, _ in incident.spans
        ]
        moments += [
            time for incident in judge.incidents for time, _ in incident.spans if "unknown role" in verdict.text
        ]
        times = [verdict.since] * (not verdict.printed["from_start"]) + [verdict.until] * (verdict.until < inf)
        if not all(any(-margin <= time - moment <= margin + lag for moment in moments) for time in times):
            yield verdict


def never_ends(judge):
    """A verdict mustn't still be ongoing long after its causes have ended."""
    last_read = judge.view.until + 30 if judge.view.is_rotated else judge.story.end
    for verdict, causes in judge.causes.items():
        patience = max([QUIET if len(cause.spans) > 1 else judge.margin + READINESS_LAG for cause in causes], default=0)
        ended = max((until for cause in causes for _, until in cause.spans), default=inf)
        if verdict.until == inf and ended + patience < min(last_read, judge.story.end):
            yield verdict


def many_entries(judge):
    """Each verdict needs a cause of its own. A normal rollout may get one note for restarts and one for new names."""
    # On ECS, a capture may not have the key that shows which node is the metastore.
    counted = [
        causes
        for verdict, causes in judge.causes.items()
        if causes and not (verdict.kind == "not-ready" and judge.story.platform == "ecs")
    ]
    counted = [causes for causes in counted if all(cause.kind != "rollout" for cause in causes)]
    if not any(len(set(chosen)) == len(chosen) for chosen in product(*counted)):
        yield " | ".join(map(str, judge.verdicts))
    notes = [entry for entry in judge.entries if entry.severity == "note" and entry.kind in ("restarted", "removed")]
    if len(notes) > len(judge.incidents) + len(judge.story.routine):
        yield " | ".join(map(str, notes))


def too_sure(judge):
    """Without a node's own traffic, a verdict can't say whether it has stopped or been cut off."""
    for verdict in judge.verdicts:
        is_unseen = verdict.named.isdisjoint(judge.view.machines)
        names_both = "cut off" in verdict.advice and re.search("crashed|stalled|stopped", verdict.advice)
        if verdict.kind in ("dead", "unreachable") and is_unseen and not names_both and "shutdown" not in verdict.text:
            yield verdict


def too_mild(judge):
    """A node that never comes back must be a problem, unless it may have been scaled down or replaced."""
    for verdict, causes in judge.causes.items():
        if [cause.kind for cause in causes] == ["crash"] and verdict.severity != "problem":
            (machine,), ((since, _),) = causes[0].machines, causes[0].spans
            peers = judge.story.peers_of(machine)
            is_spare = peers and (
                machine.naming == "deployment" or all(peer.ordinal < machine.ordinal for peer in peers)
            )
            is_followed = any(pod.since > since - 60 for other in judge.story.machines for pod in other.pods)
            may_be_deliberate = (is_spare and machine.naming in ("deployment", "stateful")) or (
                is_followed and machine.naming in ("task", "fixed")
            )
            if not (may_be_deliberate or judge.is_hidden(causes[0]) or verdict.printed["from_start"]):
                yield verdict


def unnamed_end(judge):
    """In a capture of the whole network, every node that stopped must be mentioned in some entry."""
    printed = str([entry.printed for entry in judge.entries])
    if judge.view.machines == judge.story.machines:
        for pod in (pod for machine in judge.story.machines for pod in machine.pods):
            if WARM_UP < pod.until < judge.story.end - MARGIN and pod.name not in printed:
                yield pod.name


def wrong_count(judge):
    """An entry mustn't overstate how often a node restarted, or how many nodes stayed in service."""
    for entry in judge.entries:
        if restarts := re.search(r"restarted (\d+)( to \d+)? times", entry.text.replace("twice", "2 times")):
            for name in entry.printed["nodes"]:
                if sum(pod.name == name for pod in judge.story.machine_of(name).pods) <= int(restarts[1]):
                    yield entry
        counts = r"(\w+) nodes? left and \d+ joined(?:\. For [^,]+, [^,.]+)?, with at least (\d+) in service"
        for role, fewest in re.findall(counts, entry.text):
            pods = [pod for machine in judge.story.machines if machine.role == role for pod in machine.pods]
            # A node's last heartbeat may reach the capture a few rounds late.
            for end in (pod.until for pod in pods if pod.name in entry.printed["nodes"] and pod.until < inf):
                if sum(pod.since < end + 3 and end < pod.until for pod in pods) < int(fewest):
                    yield entry


CHECKS = {
    "false all-clear": false_all_clear,
    "missed fault": missed,
    "verdict without a fault": without_fault,
    "wrong node": wrong_node,
    "wrong direction": wrong_direction,
    "wrong time": wrong_time,
    "never ends": never_ends,
    "many entries": many_entries,
    "too sure": too_sure,
    "too mild": too_mild,
    "unnamed end": unnamed_end,
    "wrong count": wrong_count,
}


def disagreements(whole: Judge, part: Judge) -> list[Incident]:
    """Return the faults that are reported for the whole capture, but not for a period that they cover."""
    in_whole, in_part = ({cause for causes in judge.causes.values() for cause in causes} for judge in (whole, part))
    if not overlap(part.watched(), [(part.view.since, part.view.until)]):
        return []
    unreported = [fault for fault in _must_be_reported(part) if fault in in_whole - in_part]
    return [fault for fault in unreported if not (part.verdicts and part.is_hidden(fault))]
