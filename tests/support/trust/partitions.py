# SPDX-License-Identifier: GPL-2.0-or-later
"""Stories about partitions whose sides come back one by one, and a judge of the ``split`` events in ``timeline``."""

from itertools import product

from tests.support.trust.stories import EPOCH, WARM_UP, Incident, Story

SIDES = (2, 3)
RESTARTS = ("none", "a peer", "early", "at the cure")
"""Apart from "a peer", these are restarts of the node that is cut off the longest."""
PLOTS = list(product(SIDES, RESTARTS))
"""Any run of this many seeds covers every plot."""

_SETTLING = 20
"""After this many seconds, a restarted node has been found to be cut off, or a cured one to have reconnected."""


class PartitionStory(Story):
    """A story in which one or two nodes are each cut off from all others. In the end, the cluster is whole again."""

    def _build(self):
        self.sides, self.restart = PLOTS[self.seed % len(PLOTS)]
        self.platform, self.grace, self.has_large_keys = "plain", 7200, False
        naming = self._rng.choice(["stateful", "stateful", "deployment"])
        for _ in range(self._rng.randint(5, 6)):
            self._start(self._new_machine("searcher", naming), self._rng.uniform(0, 5))

    def _kinds_of_faults(self):
        return ["unplugged"]

    def _add_fault(self, kind):
        rng = self._rng
        self.faulty, self.healthy = self._free[: self.sides - 1], self._free[self.sides - 1 :]
        since = WARM_UP + rng.uniform(15, 25)
        self.cured_at = since + rng.uniform(60, 100)
        self.end = round(self.cured_at) + 90
        cures = [self.cured_at, self.cured_at - rng.choice([0, rng.uniform(0, 30), rng.uniform(0, 30)])]
        for machine, until in zip(self.faulty, cures, strict=False):
            others = [other for other in self.machines if other is not machine]
            rule = {"loss": 1, "mtu": 0, "delay": 0, "since": since, "until": until}
            self._links += [(rule, [machine], others), (rule, others, [machine])]
            self.faults.append(Incident(kind, [machine], [(since, until)]))
        self._add_restart(since)

    def _add_restart(self, since):
        rng = self._rng
        self.exits_before_reconnecting = False
        if self.restart == "none":
            return
        machine = self.healthy[0] if self.restart == "a peer" else self.faulty[0]
        down = self.cured_at - rng.uniform(0, 8) if self.restart == "at the cure" else since + rng.uniform(20, 45)
        up = down + rng.choice([3, 9, 40])
        self._kill(machine.pods[-1], down)
        self._start(machine, up, in_place=rng.random() < 0.5)
        self.routine.append(Incident("restart", [machine], [(down, up)]))
        self.exits_before_reconnecting = machine in self.faulty and up + _SETTLING > self.cured_at

    def _add_routine(self):
        pass

    def script(self):
        """Use the healthy nodes as seeds, so that a restarted node tries to reach the other side."""
        script = super().script()
        for step in script["steps"]:
            if step["op"] == "start":
                pods = (machine.pod_at(step["at"]) or machine.pods[0] for machine in self.healthy)
                step["seeds"] = [pod.host for pod in pods if pod.host != step["host"]]
        return script


def partition_mistakes(simulation, events, entries):
    """Yield (check, subject) for each mistake in the ``split`` events, or between them and ``diagnose``'s entries."""
    story = simulation.story
    pods = [machine.pods[-1] for machine in story.machines]
    assert all(len(simulation.views[pod.host][-1]["live"]) == len(pods) for pod in pods), "the nodes didn't reconnect"

    def seconds(time):
        return float(time) - EPOCH

    summary = "; ".join(
        f"{'end' if event.get('until') else 'start'} at {seconds(event['time']) - WARM_UP:.0f}" for event in events
    )
    if not events:
        yield "missed partition", "no event"
        return

    still_open, announced = set(), set()
    for event in events:
        if not event.get("until"):
            announced.add(event["since"])
            still_open.add(event["since"])
        elif event["since"] not in announced:
            yield "end without a start", summary
        else:
            still_open.discard(event["since"])
    if still_open and not story.exits_before_reconnecting:
        yield "no end", summary
    for event in events:
        is_late = max(seconds(event["since"]), seconds(event["time"]) - _SETTLING) > story.cured_at
        if is_late and not event.get("until"):
            yield "start after the cure", summary
    if events[-1].get("until") and not story.exits_before_reconnecting and seconds(events[-1]["time"]) < story.cured_at:
        yield "end before the cure", summary

    texts = " | ".join(entry["text"] for entry in entries)
    if ("healed" in texts) != any(event.get("until") for event in events):
        yield "views disagree", f"{summary}, but {texts}"
    named = {name for entry in entries for name in entry["nodes"]}
    for machine in story.faulty:
        if named.isdisjoint(pod.name for pod in machine.pods):
            yield "missed side", f"{machine.pods[0].name} in {texts}"
