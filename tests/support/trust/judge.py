# SPDX-License-Identifier: GPL-2.0-or-later
"""Judge a diagnosis by the truth of its story alone. Nothing here imports the rules, or knows how they work.

An *entry* is a line of ``diagnose --json``, and a *verdict* is an entry that is no note. A fault is a *cause* of a
verdict if it can have this effect, on these nodes, at this time. Each function in ``CHECKS`` yields what is wrong.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise, product
from math import inf

from tests.support.trust.stories import CUT_FAULTS, EPOCH, LINK_FAULTS, STOP_FAULTS, WARM_UP, Incident

MARGIN = 20
"""The seconds by which a verdict may miss a time. Nodes need up to 10 s to hold a peer for dead."""
LONG = 40
"""The seconds of an outage, in all, that must not be missed."""
OFTEN = 3
"""The number of short outages that must not be missed."""
QUIET = 150
"""The seconds after which a fault that came every minute or so is over."""
READINESS_LAG = 45
"""The seconds by which the readiness of nodes follows their metastore."""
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
    """The machines that captured; all for a capture of the whole network."""
    since: float = WARM_UP
    until: float = inf
    """The part that was asked for."""
    clock: float = 0
    """The most seconds by which a clock is wrong."""
    is_rotated: bool = False
    """Whether the part is in rotated files, of which only the near ones are read."""


class Entry:
    """An entry with times as in the story, and with machines instead of names."""

    def __init__(self, said, story):
        self.printed, self.kind, self.severity, self.text = said, said["kind"], said["severity"], said["text"]
        self.advice = said["check"]
        self.since = said["since"] - EPOCH
        self.until = inf if said["until"] is None else said["until"] - EPOCH
        self.sides = [{story.machine_of(name) for name in side} for side in said.get("sides", ())]
        self.named = {story.machine_of(name) for name in said["nodes"]}

    def __str__(self):
        return f"{self.severity} {self.kind} {self.since - WARM_UP:.0f} to {self.until - WARM_UP:.0f}: {self.text}"


class Judge:
    """The truth of a story, a view of it, and what ``diagnose`` said."""

    def __init__(self, simulation, view, said):
        self.simulation, self.story, self.view = simulation, simulation.story, view
        self.entries = [Entry(each, self.story) for each in said]
        self.verdicts = [each for each in self.entries if each.severity != "note"]
        self.margin = MARGIN + view.clock
        self.incidents = [*self.story.faults, *self.story.routine]

    def mistakes(self):
        """The name of each check that fails, with the entry or the fault that it is about."""
        return [(name, str(subject)) for name, check in CHECKS.items() for subject in check(self)]

    @cached_property
    def causes(self):
        """The causes of each verdict."""
        return {verdict: [each for each in self.incidents if self._causes(each, verdict)] for verdict in self.verdicts}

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
        """Whether an intended end is worth a verdict, or looks like a fault. Then it must name both readings."""
        machine = incident.machines[0]
        if incident.kind == "rollout":
            is_repeated = len(incident.spans) > len(incident.machines) and "crashes or rollouts" in verdict.text
            is_unclear = "unknown role" in verdict.text or self.is_hidden(incident)
            return is_repeated or (
                is_unclear and verdict.severity == "warning" and "wasn't a rollout" in verdict.advice
            )
        if incident.kind == "scale-down":
            is_announced = machine.role == "indexer" and not self.is_hidden(incident)
            # nodes that stop together may have lost their host
            stops = [since for each in self.story.faults for since, _ in each.spans]
            is_alone = all(abs(since - incident.spans[0][0]) > 10 for since in stops)
            is_known = machine.naming != "task" and is_alone and not self.is_hidden(incident)
            return not is_announced and "scale" in verdict.advice and (verdict.severity == "warning" or not is_known)
        return self.harms(incident) > 0 or self.is_hidden(incident)

    def suspects(self, incident, verdict):
        """The machines that a verdict with this cause may name."""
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
        """Whether another fault keeps gossip from the capture, or from some nodes, during an incident."""
        others = [each for each in self.incidents if each is not incident and self._hides(each)]
        spans = [(since - margin, until + margin) for each in others for since, until in each.spans]
        return (self.story.has_large_keys and incident.kind in _BY_KEYS) or overlap(incident.spans, spans) > 0

    def _hides(self, fault):
        is_at_capture = len(self.view.machines) < len(self.story.machines) and {*fault.machines} & {*self.view.machines}
        return fault.kind in (*CUT_FAULTS, "mtu") or (
            fault.kind in (*STOP_FAULTS, "pause", "scale-down") and bool(is_at_capture)
        )

    def harms(self, fault):
        """The seconds for which an announced shutdown leaves its role without a node or a hole, or is overdue."""
        (machine,), ((since, until),) = fault.machines, fault.spans
        peers, seconds = self.story.peers_of(machine), range(int(since), int(min(until, self.story.end)))
        outages = [each for each in self.story.faults if each.kind in (*STOP_FAULTS, "pause", "hang")]
        away = {peer: [span for each in outages if peer in each.machines for span in each.spans] for peer in peers}
        alone = sum(all(overlap(away[peer], [(at, at + 1)]) for peer in peers) for at in seconds)
        if fault.kind == "hang":
            return max(alone, len(seconds) - LONGEST_DRAIN)
        is_hole = machine.naming == "stateful" and any(peer.ordinal > machine.ordinal for peer in peers)
        return len(seconds) if is_hole else alone

    # --- what a capture must show ---

    def is_plain(self, fault):
        """Whether the view shows a fault for so long that it must be reported."""
        spans = [(since, min(until, self.story.end)) for since, until in fault.spans]
        if fault.kind in ("drain", "hang"):
            # without names or keys, nothing tells that no other indexer is left
            return self.harms(fault) >= LONG and fault.machines[0].naming == "stateful" and not self.is_hidden(fault)
        if fault.kind in (*STOP_FAULTS, "pause"):
            watched = self.watched()
            seen = [span for span in spans if overlap([(span[1], span[1] + 5)], watched)]
            return overlap(spans, watched) >= LONG or len(seen) >= OFTEN
        if fault.kind in CUT_FAULTS:
            return any(self._misses_a_peer(machine, fault, spans) for machine in self.view.machines)
        if fault.kind == "twins":  # the capture may have only one of them until the partition heals
            (zombie,) = (each for each in self.story.faults if each.kind == "zombie")
            spans = [(zombie.spans[0][1], spans[0][1])]
        if fault.kind in LINK_FAULTS:
            return self._shows_link(fault, spans) and not self.is_hidden(fault)
        return overlap(spans, self.watched()) >= LONG and not self.is_hidden(fault)

    def watched(self):
        """The times in which the capture has messages."""
        times = sorted(time for machine in self.view.machines[:3] for time, _ in self.simulation.captured(machine))
        return [(one, other) for one, other in pairwise(times) if other - one < 10]

    def _misses_a_peer(self, observer, fault, spans):
        """Whether a machine held a node on the other side of a fault for dead, for long or often."""
        far = [each for each in self.story.machines if (each in fault.machines) != (observer in fault.machines)]
        for pod in (pod for machine in far for pod in machine.pods):
            dead = self.simulation.times_when(observer, lambda view, name=pod.name: name not in view["live"])
            dead = [(max(since, pod.since), min(until, pod.until)) for since, until in dead]
            if overlap(dead, spans) >= LONG or sum(overlap(dead, [span]) > 0 for span in spans) >= OFTEN:
                return True
        return False

    def _shows_link(self, fault, spans):
        """Whether many messages from or to a capturing machine were lost or late, for a minute."""
        numbers = {machine.number for machine in self.view.machines}
        if overlap(spans, self.watched()) < 60:
            return False
        if fault.kind == "delay":
            return True
        seen = [each for each in self.simulation.datagrams if not each.arrived and numbers & {*each.machines}]
        return sum(any(since <= each.sent < until for since, until in spans) for each in seen) >= 60

    def is_in_part(self, fault):
        """Whether a fault fills much of the part that was asked for. A link shows its fault only after some use."""
        spans = [(since + MARGIN * (fault.kind in LINK_FAULTS), until) for since, until in fault.spans]
        return overlap(spans, [(self.view.since + self.view.clock, self.view.until - self.view.clock)]) >= 15


_BY_KEYS = ("drain", "hang", "database", "scale-down")
"""The incidents that only keys show. Full datagrams may hold those back."""


def overlap(spans, others):
    """The seconds that two lists of starts and ends have in common."""
    return sum(max(0, min(a[1], b[1]) - max(a[0], b[0])) for a, b in product(spans, others))


def _must_be_reported(judge):
    return [fault for fault in judge.story.faults if judge.is_in_part(fault) and judge.is_plain(fault)]


def false_all_clear(judge):
    if not judge.verdicts and judge.view.until == inf:
        yield from _must_be_reported(judge)


def missed(judge):
    """Each plain fault has a verdict, unless another fault hides it."""
    if judge.verdicts and judge.view.until == inf:
        found = {cause for causes in judge.causes.values() for cause in causes}
        yield from (each for each in _must_be_reported(judge) if each not in found and not judge.is_hidden(each))


def without_fault(judge):
    yield from (verdict for verdict, causes in judge.causes.items() if not causes)


def wrong_node(judge):
    for verdict, causes in judge.causes.items():
        if verdict.kind == "not-ready":
            times = [(verdict.since - judge.margin, verdict.until)]
            is_right = all(overlap(_not_ready(judge, machine), times) for machine in verdict.named)
        elif verdict.sides:
            # no side has nodes that a partition separates; a zombie is on both
            cuts = [set(each.machines) for each in causes if each.kind != "zombie"]
            is_right = len(causes) != 1 or all(side <= cut or not side & cut for cut in cuts for side in verdict.sides)
        else:
            is_right = verdict.named <= {each for cause in causes for each in judge.suspects(cause, verdict)}
            if [cause.kind for cause in causes] == ["partition"] and verdict.kind != "lossy":  # both sides lose
                is_right = len({machine in causes[0].machines for machine in verdict.named}) == 1
        if causes and not is_right:
            yield verdict


def _not_ready(judge, machine):
    return list(judge.simulation.times_when(machine, lambda view: view["readiness"] == "NOT_READY"))


def wrong_direction(judge):
    """Messages "from A to B" were lost in this direction."""
    for verdict, causes in judge.causes.items():
        way = re.search(r"[Mm]essages from (.+?) to (.+?) (are|were|arrive)", verdict.text)
        if way and causes:
            senders, receivers = (
                {judge.story.machine_of(name) for name in re.findall(r"[\w-]+", part)} - {None}
                for part in way.groups()[:2]
            )
            true = {pair for cause in causes for ends in cause.directions for pair in product(*ends)}
            if not all(any((one, other) in true for other in receivers) for one in senders):
                yield verdict


def wrong_time(judge):
    """A verdict begins and ends when something happened, and lasts only while its cause does."""
    end = judge.story.end
    for verdict, causes in judge.causes.items():
        if not causes:
            continue
        lag = READINESS_LAG if "NOT_READY" in verdict.text else 0
        # a link shows its losses only when it is used
        margin = judge.margin * (2 if verdict.kind in ("lossy", "slow", "behind") else 1)
        others = [each for each in judge.incidents if each.kind in (*CUT_FAULTS, *STOP_FAULTS, "pause", "mtu", "twins")]
        moments = [min(time, end) for each in (*causes, *others) for span in each.spans for time in span]
        moments += [time + LONGEST_DRAIN for each in causes if each.kind == "hang" for time, _ in each.spans]
        moments += [time for each in judge.incidents for time, _ in each.spans if "unknown role" in verdict.text]
        times = [verdict.since] * (not verdict.printed["from_start"]) + [verdict.until] * (verdict.until < inf)
        if not all(any(-margin <= time - moment <= margin + lag for moment in moments) for time in times):
            yield verdict


def never_ends(judge):
    last_read = judge.view.until + 30 if judge.view.is_rotated else judge.story.end
    for verdict, causes in judge.causes.items():
        patience = max([QUIET if len(each.spans) > 1 else judge.margin + READINESS_LAG for each in causes], default=0)
        ended = max((until for each in causes for _, until in each.spans), default=inf)
        if verdict.until == inf and ended + patience < min(last_read, judge.story.end):
            yield verdict


def many_entries(judge):
    """Each verdict has a cause of its own, and a calm rollout has one note for restarts and one for new names."""
    # on ECS, a capture may lack the key that says which node is the metastore
    counted = [
        causes
        for verdict, causes in judge.causes.items()
        if causes and not (verdict.kind == "not-ready" and judge.story.platform == "ecs")
    ]
    counted = [causes for causes in counted if all(each.kind != "rollout" for each in causes)]
    if not any(len(set(chosen)) == len(chosen) for chosen in product(*counted)):
        yield " | ".join(map(str, judge.verdicts))
    notes = [each for each in judge.entries if each.severity == "note" and each.kind in ("restarted", "removed")]
    if len(notes) > len(judge.incidents) + len(judge.story.routine):
        yield " | ".join(map(str, notes))


def too_sure(judge):
    """Without a node's own traffic, nobody knows whether it has stopped or is cut off."""
    for verdict in judge.verdicts:
        is_unseen = verdict.named.isdisjoint(judge.view.machines)
        names_both = "cut off" in verdict.advice and re.search("crashed|stalled|stopped", verdict.advice)
        if verdict.kind in ("dead", "unreachable") and is_unseen and not names_both and "shutdown" not in verdict.text:
            yield verdict


def too_mild(judge):
    """A node that stays gone is a problem, unless it may have been scaled down or replaced."""
    for verdict, causes in judge.causes.items():
        if [cause.kind for cause in causes] == ["crash"] and verdict.severity != "problem":
            (machine,), ((since, _),) = causes[0].machines, causes[0].spans
            peers = judge.story.peers_of(machine)
            is_spare = peers and (
                machine.naming == "deployment" or all(each.ordinal < machine.ordinal for each in peers)
            )
            is_followed = any(pod.since > since - 60 for each in judge.story.machines for pod in each.pods)
            may_be_meant = (is_spare and machine.naming in ("deployment", "stateful")) or (
                is_followed and machine.naming in ("task", "fixed")
            )
            if not (may_be_meant or judge.is_hidden(causes[0]) or verdict.printed["from_start"]):
                yield verdict


def unnamed_end(judge):
    """Each name that ended in plain view is in some entry."""
    said = str([entry.printed for entry in judge.entries])
    if judge.view.machines == judge.story.machines:
        for pod in (pod for machine in judge.story.machines for pod in machine.pods):
            if WARM_UP < pod.until < judge.story.end - MARGIN and pod.name not in said:
                yield pod.name


def wrong_count(judge):
    """No node restarted less often than an entry says, and no role had fewer nodes."""
    for entry in judge.entries:
        if restarts := re.search(r"restarted (\d+)( to \d+)? times", entry.text.replace("twice", "2 times")):
            for name in entry.printed["nodes"]:
                if sum(pod.name == name for pod in judge.story.machine_of(name).pods) <= int(restarts[1]):
                    yield entry
        counts = r"(\w+) nodes? left and \d+ joined(?:\. For [^,]+, [^,.]+)?, with at least (\d+) running"
        for role, fewest in re.findall(counts, entry.text):
            pods = [pod for machine in judge.story.machines if machine.role == role for pod in machine.pods]
            # a last heartbeat may reach the capture some rounds late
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
    """The faults that have a verdict in the whole capture, and none in a part that they fill, if it has messages."""
    in_whole, in_part = ({cause for causes in each.causes.values() for cause in causes} for each in (whole, part))
    if not overlap(part.watched(), [(part.view.since, part.view.until)]):
        return []
    lacking = [fault for fault in _must_be_reported(part) if fault in in_whole - in_part]
    return [fault for fault in lacking if not (part.verdicts and part.is_hidden(fault))]
