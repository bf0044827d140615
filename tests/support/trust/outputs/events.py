# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges what ``timeline``, ``watch``, ``follow`` and ``state`` show. ``watch`` is checked every few seconds."""

import json
import re
from collections import Counter, defaultdict
from contextlib import contextmanager
from unittest.mock import patch

from scapy_chitchat import read_messages
from scapy_chitchat.analysis.event_log import Log
from scapy_chitchat.analysis.formatting.events import STYLES
from scapy_chitchat.cluster import Settings
from scapy_chitchat.util.times import Clock
from scapy_chitchat.util.units import SECOND
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.backend.model import WatchModel
from scapy_chitchat.watch.backend.recent_events import is_routine
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames
from tests.support.commands import run
from tests.support.trust.judge import LONG, MARGIN, Judge
from tests.support.trust.outputs.node_truth import NodeTruth
from tests.support.trust.stories import EPOCH
from tests.support.watching import cells_by_heading

EVERY = 7
"""The seconds between two looks at ``watch``."""
RECENT = 15
"""For how many seconds something may still be shown after it has stopped being true."""
EARLY = 3
"""How many seconds early a verdict may be shown. The nodes only report their views once a second."""
MAX_PHI = 8
"""Above this, a node considers its peer dead."""
_WELL = ("healthy", "live")
_HARMLESS = (*_WELL, "unknown", "starting", "restarting", "shutting down", "NOT_READY")
_FORMER = ("earlier run", "superseded", "replaced", "shut down", "left")


def mistakes(simulation, view, capture):
    """Yield the first example of each kind of mistake in each command, and how many there are."""
    judge = _EventJudge(simulation, view, capture)
    for command in (judge.timeline, judge.watch, judge.follow, judge.state):
        found = defaultdict(list)
        for check, subject in command():
            found[check].append(subject)
        for check, subjects in found.items():
            yield f"{command.__name__}, {check}", f"{subjects[0]} (1 of {len(subjects)})"


class _EventJudge:
    def __init__(self, simulation, view, capture):
        self.story, self.capture, self.truth = simulation.story, capture, NodeTruth(simulation)
        self.clock = Clock("start", next(iter(read_messages(capture))).nanoseconds)
        self.start = _story_time(self.clock.first)
        judge = Judge(simulation, view, printed=[])
        self.obvious_faults = [fault for fault in self.story.faults if judge.is_obvious(fault)]
        # A scale-down can look just like a crash.
        incidents = [incident for incident in judge.incidents if incident.kind not in ("rollout", "scale-up")]
        self.healthy_until = min((since for incident in incidents for since, _ in incident.spans), default=1e9) - EARLY

    # --- the commands ---

    def timeline(self):
        output = run("timeline", self.capture).stdout
        events = re.findall(r"(?m)^ *(\S+) +(?:#\d+)? +(\S+) +(.*)", output)
        for offset, kind, text in events:
            time = self.start + float(offset)
            if STYLES.get(kind) == "red" and time < self.healthy_until:
                yield "red event", f"{offset} {text}"
            yield from ((check, f"{offset} {text}") for check in self._check_sentence(text, time, time))
        introduced = Counter(re.findall(r"joined +(\S+) was seen for the first time", output))
        yield from (("first time again", name) for name, count in introduced.items() if count > 1)
        if "hidden" in output:
            yield from _check_hidden_lines(output, run("timeline", "--all", self.capture).stdout)

    def watch(self):
        model = WatchModel(Settings(follow=("*", ("*",))), ["capture"])
        badges = {}
        with _recording_folds() as events_behind:
            for snapshot in _snapshots(model, self.capture, self.clock.first):
                for cluster in snapshot.clusters:
                    badges[_story_time(snapshot.now)] = cluster.verdict.level.value
                    yield from self._check_screen(snapshot, cluster)
        yield from (("false all-clear", str(fault)) for fault in self.obvious_faults if self._is_missed(fault, badges))

        table = self._event_rows(snapshot.events, snapshot.clusters[0])[::-1]
        yield from _check_order([events_behind[row.key] for row in table])
        for row in table:
            events, text = events_behind[row.key], "  ".join(row.plain)
            since, until = _story_time(events[0].time), _story_time(events[-1].time)
            checks = [*self._check_sentence(row.unshortened, since, until), *self._check_fold(text, events)]
            yield from ((check, text[:200]) for check in checks)
            old = [event for event in events if event.event == "changed" and self._is_old(event)]
            if old and (row.style != colors.DIM or "changes since" in text):
                yield "old value stands out", text[:200]
        yield from self._check_verdict_times(events_behind)
        yield from self._check_propagation(model.snapshot(snapshot.now, with_steps=True).steps)

    def follow(self):
        for step in map(json.loads, run("follow", "--json", "*", self.capture).stdout.splitlines()):
            delays = [observer["seconds"] for observer in step["observers"] if observer["seconds"] is not None]
            if delays and self.truth.is_old(step["node_id"], step["version"], step["since"] - EPOCH):
                yield "old value with a delay", f"{step['node_id']} {step['key']} took {max(delays)} s"

    def state(self):
        """Look at a moment during the last incident, or for every third story, after the traffic has stopped."""
        starts = [since for incident in (*self.story.faults, *self.story.routine) for since, _ in incident.spans]
        time = min(max(starts, default=self.story.end) + LONG, self.story.end)
        if self.story.seed % 3 == 0:
            time = self.story.end + LONG
        output = run("state", "--at", f"{EPOCH + time:.3f}", self.capture).stdout
        lines = re.search(r"(?s)─\n(.*?)\n\n", output)[1].splitlines()
        headings = ("node", "state", "address", "seen alive by", "behind", "phi", "version", "keys")
        yield from self._check_members(
            [dict(zip(headings, re.split(" {2,}", line.strip()), strict=True)) for line in lines], time
        )

    # --- events ---

    def _event_rows(self, entries, cluster):
        return rows.EventRows().rows(entries, cluster, self.clock, 10_000, NodeNames())

    def _is_old(self, event):
        return self.truth.is_old(event.node_id, event.version, _story_time(event.time))

    def _check_verdict_times(self, events_behind):
        """However often ``watch`` looks at the cluster, its verdicts must be those of ``timeline``."""
        expected = set(run("timeline", "--json", "--kind", "alive,dead", self.capture).stdout.splitlines())
        for event in (event for events in events_behind.values() for event in events):
            if event.event in ("alive", "dead") and event.as_json().decode() not in expected:
                yield "verdict not in timeline", f"{self.clock.text(event.time)} {event.node_id} {event.event}"

    def _check_propagation(self, steps):
        for step in steps:
            if self.truth.is_old(step.subject.node_id, step.version, _story_time(step.first_time)):
                for row in rows.propagation([step], self.clock, NodeNames()):
                    if re.search(r"changed it|\d s\b", text := "  ".join(row.plain)):
                        yield "old value with a delay", text[:200]

    def _check_sentence(self, text, since, until):
        truth = self.truth
        if match := re.match(r"(\S+) (already had )?\S+ = .* at version (\d+)", text):
            name, is_marked, version = match.groups()
            if not is_marked and truth.is_old(name, int(version), until):
                yield "old value as a change"
            if is_marked and truth.is_news(name, int(version), until):
                yield "change as an old value"
        if (match := re.match(r"(\S+) version (\d+) reached", text)) and truth.is_old(match[1], int(match[2]), until):
            yield "old value with a delay"
        if match := re.match(r"(\S+) considers (\S+)(?: \(.*?\))? (alive|dead)", text):
            observer, name, verdict = match.groups()
            if observer not in {pod.name for pod in truth.holders(verdict, name, since - RECENT, until + EARLY)}:
                yield f"false {verdict} verdict"
        if match := re.match(r"(\S+) is considered alive by (\d+) nodes", text):
            peers = len(truth.running(since - RECENT, until)) - 1
            if int(match[2]) < peers - len(truth.holders("dead", match[1], since - RECENT, until + EARLY)):
                yield "part as the whole"
        if match := re.match(r"(\S+)(?: \(.*?\))? is considered (alive|dead) by (?:at least )?(\d+) nodes", text):
            name, verdict, count = match.groups()
            if int(count) > len(truth.holders(verdict, name, since - RECENT, until + EARLY)):
                yield f"false {verdict} verdict"
        if match := re.match(r"(\S+) version (\d+) .*\b(all|every)\b", text):
            pods = truth.running(since - RECENT, until)
            if any(truth.is_missing(pod, match[1], int(match[2]), until + 1) for pod in pods):
                yield "part as the whole"
        if match := re.match(r"(\S+) .*sent nothing for (?:at least )?([\d.]+) s", text):
            start = until - float(match[2])
            pods = [pod for pod in truth.named(match[1]) if pod.since < start]
            if all(truth.sent_by(pod, start + EARLY, until - EARLY) for pod in pods):
                yield "false silence"

    def _check_fold(self, text, events):
        times = [event.time for event in events]
        if any(self.clock.text(time) not in text for time in (min(times), max(times))):
            yield "folded times"
        if match := re.search(r"([\d,]+) (times|changes)\b", text):
            repeats = [event for event in events if match[2] == "changes" or event.value == events[-1].value]
            if match[1] != f"{len(repeats):,}":
                yield "folded count"

    # --- the badge and the members ---

    def _is_missed(self, fault, badges):
        """A fault must leave its mark on the badge, and there must be no all-clear well into an outage."""
        badges = {time: badge for time, badge in badges.items() if fault.spans[0][0] < time <= self.story.end}
        outages = fault.spans if fault.kind in ("crash", "restart", "pause", "partition", "unplugged") else []
        during = {badges[time] for time in badges for since, until in outages if since + LONG < time < until}
        if any(work.kind == "scale-up" for work in self.story.routine):
            during.discard("RECOVERED")  # the new node looks like a replacement
        return bool(during & {"NO PROBLEMS", "RECOVERED"}) or set(badges.values()) <= {"NO PROBLEMS", "NO VERDICT"}

    def _check_screen(self, snapshot, cluster):
        time, when = _story_time(snapshot.now), self.clock.text(snapshot.now)
        members = [cells_by_heading(rows.MEMBERS, row) for row in rows.members(cluster, NodeNames())]
        yield from self._check_members(members, time)

        badge = cluster.verdict.level.value
        if time < self.healthy_until:
            alarms = [problem for problem in cluster.problems if problem.severity != "note"]
            is_excused = alarms and all(self._may_be_crash(problem, time) for problem in alarms)
            if badge not in ("NO PROBLEMS", "NO VERDICT") and not is_excused:
                yield "false alarm", f"{when} {badge}: {cluster.problems[0].text}"
            recent = [entry for entry in snapshot.events if snapshot.now - entry.until < EVERY * SECOND]
            for row in self._event_rows(recent, cluster):
                if colors.RED in (row.style, *(cell.style for cell in row.cells)):
                    yield "red event", f"{when} {row.unshortened}"
        is_steady = not self.story.routine and self.start + MARGIN < time < min(self.healthy_until, self.story.end)
        if is_steady and badge != "NO PROBLEMS":
            yield "no all-clear", f"{when} {cluster.verdict.explanation}"
        if badge in ("NO PROBLEMS", "RECOVERED"):
            if time > self.story.end + RECENT:
                yield "stale badge", when
            for member in members:
                alive, dead = _votes(member)
                is_new = any(0 < time - pod.since < EARLY for pod in self.truth.named(member["node"]))
                if member["state"] == "unknown" and dead >= max(alive, 1) and not is_new:
                    yield "all-clear despite dead verdicts", f"{when} {member['node']}"

    def _may_be_crash(self, problem, time):
        """A live view can't know that a node will return. Like judge.py, also allow a warning that admits its doubt."""
        is_unclear = "unknown role" in problem.text and "wasn't a rollout" in problem.check
        is_repeated = any(len(work.spans) > len(work.machines) for work in self.story.routine)
        if is_repeated and "crashes or rollouts" in problem.text:
            return True
        if is_unclear and problem.severity == "warning":
            return True
        return problem.until is None and all(self._is_vacant(name, time) for name in problem.nodes)

    def _is_vacant(self, name, time):
        """Return whether a node has stopped, and nothing has had time to take its place."""
        return self.story.machine_of(name).pod_at(time - EARLY) is None

    def _check_members(self, members, time):
        for member in members:
            cells = [member[heading] for heading in ("node", "state", "seen alive by", "behind", "phi")]
            yield from ((check, f"+{time - self.start:.0f} {cells}") for check in self._check_member(member, time))
        for names in self._affected_alike(time):
            states = {member["state"].split(",")[0] for member in members if member["node"] in names}
            if len({"live" if state in _WELL else state for state in states}) > 1:
                yield "not shown alike", f"+{time - self.start:.0f} {sorted(names)}: {sorted(states)}"

    def _check_member(self, member, time):
        name, state = member["node"].removesuffix(" (earlier)"), member["state"]
        alive, dead = _votes(member)
        if time < self.healthy_until and state not in (*_HARMLESS, *_FORMER) and not self._is_vacant(name, time):
            yield "false trouble"
        if state in _WELL and not any(self.truth.sent_by(pod, time - RECENT, time) for pod in self.truth.named(name)):
            yield "stale condition"
        if time > self.story.end + RECENT and (alive or dead or member["phi"] != "-" or member["behind"] != "-"):
            yield "stale figures"
        if alive and member["phi"] != "-" and float(member["phi"]) > MAX_PHI:
            yield "alive above the threshold"
        for verdict, count in (("alive", alive), ("dead", dead)):
            if count and count > len(self.truth.holders(verdict, name, time - RECENT, time + EARLY)):
                yield f"too many {verdict} votes"

    def _affected_alike(self, time):
        """Yield the names on each side of a lasting partition, if nothing else happens in the story."""
        if [incident.kind for incident in (*self.story.faults, *self.story.routine)] != ["partition"]:
            return
        (fault,) = self.story.faults
        if any(since + MARGIN < time < min(until, self.story.end) for since, until in fault.spans):
            for side in fault.directions[0]:
                yield {machine.pods[0].name for machine in side}


def _story_time(nanoseconds):
    return nanoseconds / SECOND - EPOCH


def _votes(member):
    """Return how many peers a row says consider the member alive, and how many dead."""
    match = re.match(r"(\d+) of (\d+)", member["seen alive by"])
    return (int(match[1]), int(match[2]) - int(match[1])) if match else (0, 0)


def _snapshots(model, capture, now):
    """Yield snapshots throughout a capture, and then one from well after its last message."""
    for message in read_messages(capture):
        while now + EVERY * SECOND < message.nanoseconds:
            now += EVERY * SECOND
            model.time_passed(now)
            yield model.snapshot(now, states_at=now)
        model.message_captured(message)
    model.capture_ended()
    yield model.snapshot(now + LONG * SECOND, states_at=now + LONG * SECOND)


@contextmanager
def _recording_folds():
    """Collect the events behind each row in ``watch``, by the row's key."""
    events_behind, add = defaultdict(list), Log.add

    def add_and_record(log, event):
        entry = add(log, event)
        events_behind[is_routine(event), entry.number].append(event)
        return entry

    with patch.object(Log, "add", add_and_record):
        yield events_behind


def _check_order(events_by_row):
    """Reading the rows from oldest to newest must give each observer's verdicts about a node in the right order."""
    latest = {}
    for event in (event for events in events_by_row for event in events if event.event in ("alive", "dead")):
        pair = event.observer, event.node_id, event.generation_id
        if event.time < latest.get(pair, 0):
            yield "folded order", str(pair)
        latest[pair] = event.time


def _check_hidden_lines(folded, complete):
    note = r" \(([\d,]+) similar events? hidden.*"
    hidden = sum(int(count.replace(",", "")) for count in re.findall(note, folded))
    lines = re.sub(note, "", folded).splitlines()
    if len(lines) + hidden != len(complete.splitlines()):
        yield "folded count", f"{hidden} hidden"
    remaining = iter(complete.splitlines())
    if misplaced := next((line for line in lines if line not in remaining), None):
        yield "folded order", misplaced
