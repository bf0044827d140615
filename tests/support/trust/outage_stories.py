# SPDX-License-Identifier: GPL-2.0-or-later
"""Stories whose faults last long enough to test who gets paged. Those in stories.py are mostly over too soon."""

from __future__ import annotations

from itertools import chain, repeat
from math import inf

from tests.support.trust.stories import WARM_UP, Incident, Story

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

    def _build(self):
        rng = self._rng
        self.end = WARM_UP + 600
        self.platform = rng.choice(["kubernetes", "kubernetes", "ecs"])
        self.has_large_keys = False
        for role, naming, count in (
            ("metastore", "deployment", 1),
            ("indexer", "stateful", rng.randint(1, 2)),
            ("searcher", "stateful", 2),
        ):
            for _ in range(count):
                machine = self._new_machine(role, "task" if self.platform == "ecs" else naming)
                self._start(machine, rng.uniform(0, 5))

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
