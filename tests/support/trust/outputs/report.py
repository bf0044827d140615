# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges a report's charts, counts and all-clear by the story, and by what the nodes themselves said and believed.

Each function in ``CHECKS`` yields the mistakes of one kind. The lower charts label a restarted node by its generation,
so they are only checked for the nodes that had a single one.
"""

import html
import re
from bisect import bisect_left
from collections import Counter, defaultdict
from functools import cached_property
from itertools import islice
from math import inf

from scapy_chitchat.records.codec import decode
from tests.support.member_views import chart_data, report_about, trouble_in
from tests.support.trust.judge import MARGIN, Judge, false_all_clear, overlap
from tests.support.trust.outputs.node_truth import NodeTruth
from tests.support.trust.simulation import address_of
from tests.support.trust.stories import CUT_FAULTS, WARM_UP, HealthyStory, Incident

SPREAD = 5
"""How many seconds news may take to reach a capture."""
STALE = 15
"""After this many seconds without evidence, nothing may be shown as current."""
_TYPE_OFFSET = 3
"""Where a message has its type, which is 0 for a Syn and 1 for a SynAck."""


class LossEverywhereStory(HealthyStory):
    """A story about 3 to 50 nodes, in which every link loses the same fraction of its messages for a while."""

    def _kinds_of_faults(self):
        return ["loss"]

    def _add_fault(self, kind):
        rng, machines = self._rng, self.machines
        self.end = WARM_UP + (90 if len(machines) >= 20 else 200)
        self.loss = rng.choice([0.05, 0.1, 0.15, 0.2, 0.3, 0.4])
        since, until = rng.choice([WARM_UP - 10, WARM_UP + 15]), rng.choice([self.end - 25, self.end])
        self.faults.append(Incident(kind, machines, [(since, until)], [(machines, machines)]))
        rule = {"loss": self.loss, "mtu": 0, "delay": 0, "since": since, "until": until}
        self._links.append((rule, machines, machines))

    def _add_routine(self):
        pass


class Report:
    """The report about a capture, next to the truth. Times on the page count from ``start``."""

    def __init__(self, simulation, view, capture):
        self.simulation, self.story, self.view = simulation, simulation.story, view
        self.is_complete = view.machines == self.story.machines
        self.captured = simulation.captured(None if self.is_complete else view.machines[0])
        self.start, self.end = self.captured[0][0], self.captured[-1][0]
        self.pods = [pod for machine in self.story.machines for pod in machine.pods]

        page, _, _scripts = report_about(capture).partition("</main>")
        (self.charts,) = chart_data(page)
        self.rows = self.charts["members"]["rows"]
        self.text = html.unescape(page)
        self.verdicts = re.findall(r'(?s)<li class="(?:problem|warning)">(.*?)</summary>', self.text)

    def pods_named(self, name):
        return [pod for pod in self.pods if pod.name == name]

    def only_pod(self, name):
        """Return the pod with this name, or None unless there is exactly one."""
        pods = self.pods_named(name)
        return pods[0] if len(pods) == 1 else None

    def charted_pod(self, number):
        return self.only_pod(self.charts["names"][int(number)])

    def running(self, since, until):
        """Return the pods that ran for the whole of a period."""
        return [pod for pod in self.pods if pod.since <= since and until <= pod.until]

    def bars(self):
        """Yield the node, the bar, and the start and end of each bar in the main chart."""
        for row in self.rows:
            for bar in row["bars"]:
                yield row["name"], bar, self.start + bar["since"], self.start + bar["until"]

    def points(self, chart, curve):
        """Yield the start, the end and the value of each point on a curve."""
        axis = self.charts[chart]["axis"]
        for at, value in zip(axis["at"], curve, strict=True):
            if value is not None:
                yield self.start + at, self.start + at + axis["width"], value

    def times_when(self, machines, holds):
        return [span for machine in machines for span in self.simulation.times_when(machine, holds)]

    def spans_of(self, *kinds):
        return [span for fault in self.story.faults if fault.kind in kinds for span in fault.spans]

    def received_at(self, observer, subject, version):
        """Return when a pod's own Syns first showed a version of another pod, or infinity if they never did."""
        known = self._versions[observer.host, subject.name]
        return min((time for number, time in known.items() if number >= version), default=inf)

    def newest_version(self, pod):
        """Return a pod's version in its last digest, which may be in a SynAck."""
        for datagram in reversed(self.simulation.datagrams):
            if address_of(datagram.source) == pod.host and datagram.payload[_TYPE_OFFSET] in (0, 1):
                return max(entry.max_version for entry in decode(datagram.payload).digest if entry.node_id == pod.name)
        return 0

    @cached_property
    def _versions(self):
        first_seen, previous_syn = defaultdict(dict), {}
        for sent, _, source, _, payload in self.simulation.datagrams:
            if payload[_TYPE_OFFSET] == 0 and previous_syn.get(source) != payload:
                previous_syn[source], host = payload, address_of(source)
                for entry in decode(payload).digest:
                    first_seen[host, entry.node_id].setdefault(entry.max_version, sent)
        return first_seen


def false_alarm(report):
    """A story without faults gets no warning, except for one that admits that it may be about routine work."""
    if not report.story.faults:
        for verdict in report.verdicts:
            if not (report.story.routine and re.search("rollout|scale", verdict)):
                yield verdict
    if not report.verdicts:
        yield from (f"{row['name']} is {trouble_in(row)}" for row in report.rows if trouble_in(row))
    if not report.story.faults and not report.story.routine and report.charts["load"]["senders"]:
        yield "unanswered messages"
    if not report.story.faults and not report.story.routine:
        # A gap means that a node is considered dead, once there has been time to calculate its phi.
        for subject, curve in report.charts["phi"]["worst"].items():
            if None in curve[STALE:]:
                yield f"the phi of {report.charted_pod(subject).name} has a gap"


def false_comfort(report):
    """An obvious fault rules out the all-clear. Loss on all links need only be reported well above the 10% limit."""
    is_mild = isinstance(report.story, LossEverywhereStory) and report.story.loss < 0.15
    if "No problem found" in report.text and not is_mild:
        yield from false_all_clear(Judge(report.simulation, report.view, []))


def wrong_all_clear(report):
    """The all-clear counts the nodes that were running, and "throughout" is true of the whole capture."""
    for claim in re.findall(r"No problem found in .*?\): (.*)\.</p>", report.text):
        fewest = {pod.name for pod in report.running(report.end - SPREAD, report.end)}
        most = {pod.name for pod in report.pods if pod.since < report.end < pod.until + STALE}
        if not all(len(fewest) <= int(count) <= len(most) for count in re.findall(r"\d+", claim)):
            yield f"{claim}, but the cluster has {len(fewest)}"
        changes = [time for pod in report.pods for time in (pod.since, pod.until)]
        if "throughout" in claim and any(report.start < time < report.end - SPREAD for time in changes):
            yield claim
        not_ready = report.times_when(report.story.machines, lambda view: view["readiness"] == "NOT_READY")
        if "ready throughout" in claim and overlap(not_ready, [(report.start, report.end)]):
            yield claim


def stale(report):
    """A node that stopped long ago isn't healthy, and has no opinion about its peers."""
    for name, bar, _, until in report.bars():
        if bar["look"] == "healthy" and not any(
            pod.since < until < pod.until + STALE for pod in report.pods_named(name)
        ):
            yield f"{name} is {bar['label']} until +{bar['until']}"
    for observer, _, curve in report.charts["phi"]["pairs"]:
        pod = report.charted_pod(observer)
        if pod and any(since > pod.until + STALE for since, _, _ in report.points("phi", curve)):
            yield f"{pod.name} still has a phi curve"


def wrong_phi(report):
    """The highest phi isn't normal while a captured node considers the subject dead, or fatal while nobody does."""
    chart = report.charts["phi"]
    pauses = [(since, until + SPREAD) for since, until in report.spans_of("pause")]  # a frozen node reports no views
    for subject, curve in chart["worst"].items():
        pod = report.charted_pod(subject)
        if pod is None:
            continue

        def is_dead(view, name=pod.name):
            return name not in view["live"]

        # A node that starts during a partition hasn't heard of the subject, which is not the same as giving up on it.
        witnesses = [machine for machine in report.view.machines if machine.pods[-1].since < WARM_UP]
        given_up = report.times_when(witnesses, is_dead) if pod.since < WARM_UP else []
        suspected = report.times_when(report.story.machines, is_dead) + report.spans_of("loss", "mtu", *CUT_FAULTS)
        suspected.append((pod.until, inf))
        for since, until, tenths in report.points("phi", curve):
            if tenths < 10 * chart["threshold"]:
                is_wrong = any(first + SPREAD < since and until + SPREAD < last for first, last in given_up)
            else:
                is_wrong = not overlap(suspected, [(since - STALE, until + STALE)])
            if is_wrong and not overlap(pauses, [(since, until)]):
                yield f"{pod.name} has phi {tenths / 10} at +{since - report.start:.0f}"
                break


def wrong_rate(report):
    """Each point of the traffic curve is the rate at which messages were really captured."""
    times = [time for time, datagram in report.captured if datagram.payload[_TYPE_OFFSET] == 0]
    for since, until, count in report.points("load", report.charts["load"]["types"]["Syn"]):
        fewest, most = (
            bisect_left(times, until + slack) - bisect_left(times, since - slack) for slack in (-0.01, 0.01)
        )
        if until > report.end + 0.01:
            yield f"the point at +{since - report.start:.0f} includes time after the capture"
        elif not fewest <= count <= most:
            yield f"{count} Syns at +{since - report.start:.0f}, but there were {fewest}"


def wrong_spread(report):
    """A version took as long as the page says, and only "reached all nodes" if every running node had it by then."""
    for ladder in report.charts["spread"]["ladders"]:
        timed = re.match(r"(\S+): .*, version (\d+), ([\d.]+) s", ladder["title"])
        owner = timed and report.only_pod(timed[1])
        if not owner:
            continue
        version, seconds = int(timed[2]), float(timed[3])
        longest_bar = max((delay for _, delay in [*ladder["there"], *ladder["late"]]), default=0)
        if seconds < longest_bar - 0.01:  # the title is rounded
            yield f"{ladder['title']} has a bar of {longest_bar:.2f} s"
        announced = report.received_at(owner, owner, version)
        # The title is about the very last node, whereas the page's figures leave out the late ones.
        counted_seconds = max((delay for _, delay in ladder["there"]), default=seconds)
        deadline = announced + counted_seconds + SPREAD
        if announced < report.start or deadline > report.end:
            continue
        left_out = [
            pod for pod in report.running(announced, deadline) if report.received_at(pod, owner, version) > deadline
        ]
        if left_out and "reached all nodes" in report.text:
            yield f"{ladder['title']} didn't reach all nodes"
        for claimed, bars in (counted_seconds, ladder["there"]), (seconds, [*ladder["there"], *ladder["late"]]):
            receivers = [report.charted_pod(observer) for observer, _ in bars]
            if receivers and all(receivers) and "upper bounds" not in report.text:
                real = max(report.received_at(pod, owner, version) for pod in receivers) - announced
                if claimed > real + SPREAD:
                    yield f"{ladder['title']} really took {real:.1f} s"


def old_value_spreads(report):
    """A value from before the capture has no delays, even though it is sent to each node that joins."""
    truth = NodeTruth(report.simulation)
    for ladder in report.charts["spread"]["ladders"]:
        named = re.match(r"(\S+): .*, version (\d+)", ladder["title"])
        if named and (ladder["there"] or ladder["late"]) and truth.is_old(named[1], int(named[2]), report.end):
            yield ladder["title"]


def wrong_lag(report):
    """An observer isn't shown as behind on a node if it has had all that node's versions for a long time."""
    chart = report.charts["matrix"]
    for row, lags in zip(chart["observers"], chart["behind"], strict=True):
        for column, lag in zip(chart["subjects"], lags, strict=True):
            observer, subject = report.charted_pod(row), report.charted_pod(column)
            if not (lag and observer and subject) or subject.until < inf:
                continue
            if report.received_at(observer, subject, report.newest_version(subject)) < report.end - STALE:
                yield f"{observer.name} is {lag} behind {subject.name}"


def wrong_label(report):
    """Loss is only shown if messages were lost, and a shutdown is shown from its first captured announcement."""
    lost = [datagram.sent for datagram in report.simulation.datagrams if not datagram.arrived]
    partial_loss = [fault.kind for fault in report.story.faults] == ["loss"]
    for name, bar, since, until in report.bars():
        is_loss_shown = re.search("loss|blocked", bar["label"])
        if is_loss_shown and not any(since - MARGIN < time < until + MARGIN for time in lost):
            yield f"{name} has {bar['label']}, but nothing was lost"
        if "blocked" in bar["label"] and partial_loss:
            yield f"{name} has {bar['label']}, but most messages arrived"
    if report.is_complete and not report.spans_of("mtu", "loss", *CUT_FAULTS) and not report.story.has_large_keys:
        announcements = [step for step in report.story.script()["steps"] if step.get("value") == "retiring"]
        for name, bar, since, until in report.bars():
            hosts = {pod.host for pod in report.pods_named(name)}
            # The next status follows after 2 s, and the first one is sent within a round.
            times = [step["at"] + 1.5 for step in announcements if step["host"] in hosts]
            if bar["look"] == "healthy" and any(since < time < until for time in times):
                yield f"{name} is {bar['label']} until +{bar['until']}, after announcing its shutdown"


def wrong_restarts(report):
    """A row has the number, the times and the order of its node's restarts."""
    for row in report.rows:
        marks = [report.start + restart["time"] for restart in row["restarts"]]
        counts = re.findall(r"(\d+) restart", row["outcome"])
        starts = [pod.since for pod in report.pods_named(row["name"])[1:]]
        is_right = sum(map(int, counts)) == len(marks) <= len(starts) and marks == sorted(marks)
        if report.is_complete and not report.spans_of("zombie"):
            visible = [start for start in starts if start < report.end - SPREAD]
            is_right = is_right and all(any(abs(mark - start) < SPREAD for mark in marks) for start in visible)
        if not is_right:
            yield f"{row['name']}: {row['outcome']}"


def singled_out(report):
    """Loss on all links is one warning. A capture of the whole network shows it on every node, for equally long."""
    if not isinstance(report.story, LossEverywhereStory):
        return
    if len(report.verdicts) > 1:
        yield f"{len(report.verdicts)} warnings for {report.story.loss:.0%} loss"
    seconds = Counter({row["name"]: 0 for row in report.rows})
    for name, bar, since, until in report.bars():
        if "loss" in bar["label"]:
            seconds[name] += until - since
    if report.is_complete and max(seconds.values()) - min(seconds.values()) > SPREAD:
        yield f"{report.story.loss:.0%} loss is shown for {min(seconds.values()):.0f} to {max(seconds.values()):.0f} s"


CHECKS = {
    "false alarm": false_alarm,
    "false all-clear": false_comfort,
    "wrong all-clear": wrong_all_clear,
    "stale": stale,
    "wrong phi": wrong_phi,
    "wrong rate": wrong_rate,
    "wrong spread": wrong_spread,
    "old value spreads": old_value_spreads,
    "wrong lag": wrong_lag,
    "wrong label": wrong_label,
    "wrong restarts": wrong_restarts,
    "singled out": singled_out,
}


def mistakes(simulation, view, capture):
    """Yield the name of each check that fails, with the first few things that it failed on."""
    report = Report(simulation, view, capture)
    for name, check in CHECKS.items():
        yield from ((f"report: {name}", str(subject)) for subject in islice(check(report), 3))
