# SPDX-License-Identifier: GPL-2.0-or-later
"""Stories whose faults last long enough to test who gets paged. Those in stories.py are mostly over too soon."""

from itertools import chain, repeat
from math import inf

from tests.support.trust.stories import WARM_UP, HealthyStory, Incident, Story

_KUBERNETES_BACK_OFFS = (1, 10, 20, 40, 80, 160)
_MAX_BACK_OFF = 300


class MetastoreOutageStory(Story):
    """A story in which the only metastore is out of service until the end. Some also have a partition.

    Consecutive seeds go through the ``VARIANTS``.
    """

    VARIANTS = (
        "killed",
        "database",
        "never ready",
        "briefly ready",
        "new pods",
        "new pods, never ready",
        "no back-off",
    )
    victim_role = "metastore"
    platforms = ("kubernetes", "kubernetes", "ecs")
    length = 600

    def _build(self):
        rng = self._rng
        self.end = WARM_UP + self.length
        self.platform = rng.choice(self.platforms)
        self.has_large_keys = False
        for role, count in self._role_sizes().items():
            naming = "deployment" if role == "metastore" else "stateful"
            for _ in range(count):
                machine = self._new_machine(role, "task" if self.platform == "ecs" else naming)
                self._start(machine, rng.uniform(0, 5))

    def _role_sizes(self):
        return {"metastore": 1, "indexer": self._rng.randint(1, 2), "searcher": 2}

    def _kinds_of_faults(self):
        return [self.VARIANTS[self.seed % len(self.VARIANTS)], *["partition"] * (self._rng.random() < 0.3)]

    def _add_fault(self, kind):
        if kind == "partition":
            super()._add_fault(kind)
            return
        victim = next(machine for machine in self.machines if machine.role == self.victim_role)
        self._free.remove(victim)
        since = WARM_UP + self._rng.uniform(30, 90)
        if kind == "killed":
            self._kill(victim.pods[-1], since)
            self.faults.append(Incident("crash", [victim], [(since, inf)]))
        elif kind == "database":
            self._step(since, victim.pods[-1], "set", key="readiness", value="NOT_READY")
            self.faults.append(Incident("database", [victim], [(since, inf)]))
        else:
            self._crash_loop(victim, since, kind)

    def _crash_loop(self, machine, since, variant):
        back_offs = chain(_KUBERNETES_BACK_OFFS, repeat(_MAX_BACK_OFF))
        if variant == "no back-off":
            back_offs = repeat(self._rng.uniform(2, 10))
        spans = []
        while since < self.end:
            until = since + next(back_offs)
            spans.append((since, until))
            self._kill(machine.pods[-1], since)
            if until < self.end:
                self._start(machine, until, in_place="new pods" not in variant)
                if "never ready" in variant and machine.role == "metastore":
                    self._steps.pop()  # the step that makes it READY
            since = until + self._rng.uniform(6, 20)
        self.faults.append(Incident("crash-loop", [machine], spans))

    def _add_routine(self):
        pass


class SearcherCrashLoopStory(MetastoreOutageStory):
    """A story in which one of two searchers keeps crashing, while the rest of the cluster works."""

    victim_role = "searcher"

    def _kinds_of_faults(self):
        return ["briefly ready"]


class LongestBackOffStory(SearcherCrashLoopStory):
    """A story in which the searcher keeps crashing until Kubernetes waits for five minutes before restarting it."""

    length = 840


class PagingStory(MetastoreOutageStory):
    """A story that knows whether it should page, with or without a restart of the exporter."""

    platforms = ("kubernetes",)  # elsewhere, an exporter only learns the roles by probing
    outage_start = None
    """When the outage that has to page began. If this is None, nothing may page."""

    def _build(self):
        self.grace = 7200  # as in Quickwit; the exporter doesn't count nodes that their peers have forgotten
        super()._build()

    def _kinds_of_faults(self):
        return [self.VARIANTS[self.seed % len(self.VARIANTS)]]

    def _machines_of(self, role):
        return [machine for machine in self.machines if machine.role == role]


class LastingOutageStory(PagingStory):
    """A story in which a whole role is down or crash-looping, or one node stays down after a series of crashes."""

    VARIANTS = ("briefly ready", "no back-off", "gives up", "killed", "one killed, the rest crash")
    length = 900

    def _add_fault(self, kind):
        rng = self._rng
        victims = self._machines_of(rng.choice(["indexer", "searcher"]))
        since = WARM_UP + rng.uniform(20, 40)
        if kind == "gives up":
            self._give_up(victims[0], since)
            return
        for victim in victims:
            since += rng.uniform(0, 10)
            if kind == "killed" or (kind.startswith("one killed") and victim.ordinal):
                self._kill(victim.pods[-1], since)
                self.faults.append(Incident("crash", [victim], [(since, inf)]))
            else:
                self._crash_loop(victim, since, kind)
        self.outage_start = since

    def _give_up(self, machine, since):
        spans = []
        for _ in range(self._rng.randint(3, 6)):
            self._kill(machine.pods[-1], since)
            self._start(machine, since + 5, in_place=True)
            spans.append((since, since + 5))
            since += self._rng.uniform(9, 15)
        self._kill(machine.pods[-1], since)
        self.faults.append(Incident("crash-loop", [machine], spans))
        self.faults.append(Incident("crash", [machine], [(since, inf)]))
        self.outage_start = since


class SlowRolloutStory(PagingStory):
    """A story in which two StatefulSets roll at once, and each pod is down for up to three minutes.

    In one variant, both were scaled down to a single pod well before that.
    """

    VARIANTS = ("overlapping", "overlapping", "after a scale-down")

    def _role_sizes(self):
        return {"metastore": 1, "indexer": 3, "searcher": 3}

    def _add_fault(self, kind):
        for role, at in (("indexer", WARM_UP + 15), ("searcher", WARM_UP + 45)):
            machines = self._machines_of(role)
            if kind == "after a scale-down":
                machines, removed = machines[:1], machines[1:]
                for machine in removed:
                    self._terminate(machine, machine.pods[-1], at)
                self.routine.append(Incident("scale-down", removed, [(at, inf)]))
                at += 340
            for machine in reversed(machines):
                until = at + self._rng.uniform(150, 170)
                self._terminate(machine, machine.pods[-1], at)
                self._start(machine, until)
                # This much downtime deserves a warning, so the judge has to treat it as a fault.
                self.faults.append(Incident("restart", [machine], [(at, until)]))
                at = until + 10


class QuickRolloutStory(HealthyStory):
    """A clean rollout in a small cluster."""

    _build = Story._build

    def _add_routine(self):
        self._roll_out(self.machines, WARM_UP + self._rng.uniform(15, 40))


def outage_or_rollout(seed):
    """Return one of the stories in this module. Any 40 consecutive seeds cover all their variants."""
    with_variants = [MetastoreOutageStory, LastingOutageStory, SlowRolloutStory]
    kinds = [*with_variants, LongestBackOffStory, *with_variants, QuickRolloutStory]
    return kinds[seed % len(kinds)](seed)
