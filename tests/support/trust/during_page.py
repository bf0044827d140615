# SPDX-License-Identifier: GPL-2.0-or-later
"""Stories in which something else happens while an outage is paging, and a judge of when the page ends.

The judge only trusts the nodes' own lists of live members. A faulty node is back once it and a healthy node consider
each other alive. Until then, some critical alert has to keep firing, and soon afterward none may.
"""

from itertools import product
from math import inf

from tests.support.prometheus import STEP
from tests.support.trust.outputs.monitoring import MAX_OUTAGE, pages_over_time
from tests.support.trust.stories import WARM_UP, Incident, Story

OUTAGES = ("crash", "only pod", "two workloads", "partition", "none")
EVENTS = ("second crash", "useless restart", "exporter restart", "new exporter", "scale-down", "scale-up", "rollout")
PLOTS = list(product(OUTAGES, EVENTS, ("never cured", "cured")))
"""Any run of this many seeds covers every plot."""

MAX_AFTERMATH = 450
"""How many seconds a page may outlast its outage. That includes the five minutes of ``keep_firing_for``."""
_EXPORTER_DOWNTIME = 20


def seed_of(outage, event, ending):
    """Return the first seed that has this plot."""
    return PLOTS.index((outage, event, ending))


class DuringPageStory(Story):
    """A story with an outage that pages, an event during that page, and possibly the real cure."""

    def _build(self):
        self.outage, self.event, ending = PLOTS[self.seed % len(PLOTS)]
        self.is_cured = ending == "cured"
        # Without Quickwit's readiness, no other alert can cover up a missing one.
        self.platform, self.grace, self.has_large_keys = "plain", 7200, False
        self._searchers = [self._new_machine("searcher", "stateful") for _ in range(3)]
        self._workers = [self._new_machine("worker", "deployment") for _ in range(3)]
        self._janitor = self._new_machine("janitor", "deployment")
        for machine in self.machines:
            self._start(machine, self._rng.uniform(0, 5))
        self._spare = self._new_machine("reader", "stateful")
        self.healthy = self._searchers[0]
        self.exporters = [(0, inf, "host-1")]
        """When each run of the exporter starts and stops, in seconds of the capture, and its ``instance`` label."""

    def _kinds_of_faults(self):
        return [self.outage]

    def _add_fault(self, kind):
        rng, (_, middle, last) = self._rng, self._searchers
        faulty = {"crash": [middle], "partition": [middle], "only pod": [self._janitor], "none": []}
        self.faulty = faulty.get(kind, [last, self._workers[0]])
        self.since = WARM_UP + rng.uniform(50, 65)
        event_at = self.since + rng.uniform(370, 410)
        self.cured_at = event_at + rng.uniform(80, 130) if self.is_cured else inf
        self.end = round((self.cured_at if self.is_cured else event_at) + MAX_AFTERMATH + 40)
        if rng.random() < 0.5:  # afterward, the cluster always has a missing node that mustn't page
            self._scale_down(self._workers[2], self.since - 35)
        for machine in self.faulty:
            if kind == "partition":
                self._cut_off(machine, self.since, "both ways")
            else:
                self._kill(machine.pods[-1], self.since)
        self._happen(event_at)
        for machine in self.faulty:
            self.faults.append(Incident(kind, [machine], [(self.since, self.cured_at)]))
            if self.is_cured and not machine.pod_at(self.cured_at):
                self._start(machine, self.cured_at)

    def _happen(self, at):
        rng, last = self._rng, self._searchers[2]
        self.routine.append(Incident(self.event, [], [(at, at)]))
        if self.event == "second crash" and self.faulty and last.pod_at(at):
            self._kill(last.pods[-1], at)
            self.faulty.append(last)
        elif self.event == "useless restart" and self.faulty:
            self._cut_off(self.faulty[0], at, rng.choice(["both ways", "deaf", "mute"]))
            self._replace(self.faulty[0], at)
        elif "exporter" in self.event:
            stopped = at - WARM_UP
            instance = "host-2" if self.event == "new exporter" else "host-1"
            self.exporters = [(0, stopped, "host-1"), (stopped + _EXPORTER_DOWNTIME, inf, instance)]
        elif self.event == "scale-down":
            self._scale_down(last if last.pod_at(at) else self._workers[1], at)
        elif self.event == "scale-up":
            self._start(self._spare, at)
        elif self.event == "rollout":
            running = [machine for machine in (last, self._workers[1]) if machine not in self.faulty]
            for index, machine in enumerate(running):
                self._replace(machine, at + 25 * index)

    def _scale_down(self, machine, at):
        self._kill(machine.pods[-1], at)
        self.routine.append(Incident("scale-down", [machine], [(at, inf)]))

    def _replace(self, machine, at):
        if machine.pod_at(at):
            self._kill(machine.pods[-1], at)
        self._start(machine, at + self._rng.uniform(2, 12))

    def _cut_off(self, machine, since, how):
        others = [other for other in self.machines if other is not machine]
        inward, outward = (others, [machine]), ([machine], others)
        rule = {"loss": 1, "mtu": 0, "delay": 0, "since": since, "until": min(self.cured_at, self.end)}
        directions = {"deaf": [inward], "mute": [outward]}.get(how, [inward, outward])
        self._links += [(rule, *direction) for direction in directions]

    def _add_routine(self):
        pass


def _back_at(simulation):
    """Return the time from which all faulty nodes were back until the end of the story, or infinity."""
    story = simulation.story

    def alive_since(observer, name):
        spans = list(simulation.times_when(observer, lambda view: name in view["live"]))
        since = story.end
        while spans and spans[-1][1] == since:
            since, _ = spans.pop()
        return inf if since == story.end else since

    pairs = [pair for machine in story.faulty for pair in ((machine, story.healthy), (story.healthy, machine))]
    return max(alive_since(observer, subject.pods[-1].name) for observer, subject in pairs)


def page_mistakes(simulation, capture):
    """Yield (check, subject) for each mistake in the pages of exporters that watch this capture."""
    story = simulation.story
    pages = {WARM_UP + second: names for second, names in pages_over_time(capture, story).items() if names}
    if not story.faulty:
        for time in sorted(pages)[:1]:
            yield "needless page", f"{sorted(pages[time])} at {time - WARM_UP} s"
        return

    back_at = _back_at(simulation)
    assert (back_at < inf) == story.is_cured, "the nodes disagree with the story"
    due = min([*pages, story.since + MAX_OUTAGE])
    times = range(WARM_UP + STEP, story.end, STEP)
    if silent := [time - WARM_UP for time in times if due <= time < back_at and time not in pages]:
        yield "page ends early", f"no page from {silent[0]} to {silent[-1]} s"
    for time in [time for time in pages if time >= back_at + MAX_AFTERMATH][-1:]:
        yield "page never ends", f"{sorted(pages[time])} at {time - WARM_UP} s"
