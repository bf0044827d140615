# SPDX-License-Identifier: GPL-2.0-or-later
"""Stories in which an operator reacts to a fault, and a judge of whether ``diagnose`` knows if that has worked.

The judge only trusts the nodes' own lists of live members. A fault is over once every node considers every other one
alive, and if one node considers another alive, that node's messages are getting through.
"""

import re
from itertools import product
from math import inf

from tests.support.trust.stories import WARM_UP, Incident, Story

FAULTS = ("unplugged", "deaf", "mute", "partition", "three sides", "pause")
REACTIONS = ("restart", "new address", "new name", "stop", "restart a peer", "rolling restart", "restart all")
CURES = ("never", "with the reaction", "later")
PLOTS = list(product(FAULTS, REACTIONS, CURES))
"""Any run of this many seeds covers every plot. With three sides, a cure only helps one of the two faulty nodes."""


def seed_of(fault, reaction, cure):
    """Return the first seed that has this plot."""
    return PLOTS.index((fault, reaction, cure))


class ReactionStory(Story):
    """A story with one fault, a reaction to it, and possibly the real cure. A network fault stays with its machine."""

    def _build(self):
        self.fault, self.reaction, self.cure = PLOTS[self.seed % len(PLOTS)]
        # Without Quickwit's readiness, no other problem can cover up a missing one.
        self.platform, self.grace, self.has_large_keys = "plain", 7200, False
        naming = "deployment" if self.reaction == "new name" else "stateful"
        for _ in range(self._rng.randint(6, 7)):
            self._start(self._new_machine(self._rng.choice(["indexer", "searcher"]), naming), self._rng.uniform(0, 5))

    def _kinds_of_faults(self):
        return [self.fault]

    def _add_fault(self, kind):
        rng = self._rng
        count = 2 if kind in ("partition", "three sides") else 1
        self.faulty, self.healthy = self._free[:count], self._free[count:]
        self._seeds = rng.choice([self.machines, self.healthy[:2]])
        since = WARM_UP + rng.uniform(20, 30)
        self.reacted_at = since + rng.uniform(80, 90)  # by then, ChitchatSplit is firing
        finished = self._react()
        self.cured_at = {"never": inf, "with the reaction": self.reacted_at + 0.5, "later": finished + 50}[self.cure]
        self.end = round(finished) + (130 if self.cure == "later" else 80)
        until = min(self.cured_at, self.end)
        self.faults.append(Incident(kind, self.faulty, [(since, until)]))
        if kind == "pause":
            self._step(since, self.faulty[0].pods[0], "pause", seconds=until - since)
        elif kind == "three sides":
            self._cut_off(self.faulty[:1], since, until)
            self._cut_off(self.faulty[1:], since, self.end)
        else:
            self._cut_off(self.faulty, since, until)

    def _cut_off(self, near, since, until):
        far = [machine for machine in self.machines if machine not in near]
        directions = {"deaf": [(far, near)], "mute": [(near, far)]}.get(self.fault, [(far, near), (near, far)])
        rule = {"loss": 1, "mtu": 0, "delay": 0, "since": since, "until": until}
        self._links += [(rule, *direction) for direction in directions]

    def _react(self):
        """Restart or stop some nodes, and return when that is done."""
        targets = {"restart a peer": self.healthy[:1], "rolling restart": self.machines, "restart all": self.machines}
        machines = targets.get(self.reaction, self.faulty)
        spacing = 0 if self.reaction == "restart all" else self._rng.uniform(4, 20)
        spans = []
        for index, machine in enumerate(machines):
            down = self.reacted_at + index * spacing
            up = down + self._rng.uniform(1, 12)
            self._kill(machine.pods[-1], down)
            if self.reaction != "stop":
                self._start(machine, up, in_place=not self.reaction.startswith("new"))
            spans.append((down, up))
        self.routine.append(Incident(self.reaction, machines, spans))
        return max(up for _, up in spans)

    def _add_routine(self):
        pass

    def script(self):
        """Use fixed seeds, so that the nodes find each other again even if they were all down at once."""
        script = super().script()
        for step in script["steps"]:
            if step["op"] == "start":
                pods = (machine.pod_at(step["at"]) or machine.pods[0] for machine in self._seeds)
                step["seeds"] = [pod.host for pod in pods if pod.host != step["host"]]
        return script


def ongoing(entries, severities=("problem", "warning")):
    return [entry for entry in entries if entry["until"] is None and entry["severity"] in severities]


def reaction_mistakes(simulation, before, after):
    """Yield (check, subject) for each mistake in the diagnosis ``after``. ``before`` ends just before the reaction."""
    story = simulation.story
    pods = [pod for machine in story.machines if (pod := machine.pod_at(story.end))]
    live = {pod.name: set(simulation.views[pod.host][-1]["live"]) for pod in pods}
    texts = " | ".join(entry["text"] for entry in after)
    if all(live.keys() <= names for names in live.values()):
        # It's right to miss a node that was stopped for good.
        allowed = ("dead", "unreachable") if story.reaction == "stop" else ()
        if any(entry["kind"] not in allowed for entry in ongoing(after, ["problem"])):
            yield "never ends", texts
        return

    # A partition is always a problem. But if a capture only shows missing nodes, curing some of them is an improvement.
    must_stay_serious = any(entry["kind"] == "split" or story.cure == "never" for entry in ongoing(before, ["problem"]))
    if not ongoing(after) or "healed" in texts:
        yield "false recovery", texts
    elif story.fault != "pause" and must_stay_serious and not ongoing(after, ["problem"]):
        yield "milder", texts
    for entry in ongoing(after):
        if route := re.search(r"essages from (.*?) to (.*?) are being lost", entry["text"]):
            senders, receivers = (live.keys() & re.findall(r"[\w-]+", words) for words in route.groups())
            if any(senders & live[receiver] for receiver in receivers):
                yield "wrong direction", texts
        sides = [live.keys() & side for side in entry.get("sides", ())]
        pairs = (pair for index, side in enumerate(sides) for other in sides[:index] for pair in product(side, other))
        if any(one in live[other] and other in live[one] for one, other in pairs):
            yield "wrong sides", texts
