# SPDX-License-Identifier: GPL-2.0-or-later
"""Random stories of a cluster: a script for tests/peer's ``simulate``, and the truth about what the script does.

A story has up to two faults, which may repeat and overlap, and routine work such as rollouts. Times are seconds from
the start of the simulation.
"""

from __future__ import annotations

import random
from dataclasses import dataclass, field, replace
from math import inf

EPOCH = 1_798_000_000
"""The start of the simulation, in seconds since 1970."""
WARM_UP = 40
"""The time at which captures begin."""

STOP_FAULTS = ("crash", "restart", "crash-loop", "drain")
"""The faults in which a process ends. ``drain``: an indexer announces its shutdown, and stays away."""
CUT_FAULTS = ("partition", "unplugged", "deaf", "mute", "zombie")
"""The faults that separate live nodes. ``zombie``: a pod lives on behind a partition, although it has a successor."""
LINK_FAULTS = ("loss", "one-way", "mtu", "delay")
FAULTS = (*STOP_FAULTS, *CUT_FAULTS, *LINK_FAULTS, "pause", "hang", "database")
"""``hang``: an indexer announces its shutdown, and goes on running. ``database``: the metastores are NOT_READY."""

_LETTERS = "bcdfghjklmnpqrstvwxz2456789"
_ETHERNET = 1472


@dataclass
class Pod:
    """One generation of a node."""

    name: str
    host: str
    since: float
    until: float = inf


@dataclass(eq=False)
class Machine:
    """A place for one node, with the pods that had it. All addresses 10.0.NUMBER.* are its own."""

    number: int
    role: str
    naming: str
    """``stateful``: a pod of a StatefulSet, ``deployment``, ``task``: named after its address, or ``fixed``."""
    ordinal: int
    pods: list[Pod] = field(default_factory=list)

    @property
    def hosts(self):
        return {pod.host for pod in self.pods}

    def pod_at(self, time):
        """The youngest pod that runs at this time; None if there is none."""
        return next((pod for pod in reversed(self.pods) if pod.since <= time < pod.until), None)


@dataclass(eq=False)
class Incident:
    """A fault, or routine work (``rollout``, ``scale-down``, ``scale-up``), and each time that it happened."""

    kind: str
    machines: list[Machine]
    spans: list[tuple[float, float]]
    directions: list[tuple[list[Machine], list[Machine]]] = field(default_factory=list)
    """The senders and the receivers of the messages that are lost or late."""

    def __str__(self):
        names = ", ".join(machine.pods[0].name for machine in self.machines)
        times = ", ".join(f"{since - WARM_UP:.0f} to {until - WARM_UP:.0f}" for since, until in self.spans)
        return f"{self.kind} of {names}: {times}"


class Story:
    """The story of a seed."""

    def __init__(self, seed):
        self.seed = seed
        pick = self._pick = random.Random(seed)
        self.end = WARM_UP + pick.choice([240, 300, 420, 600])
        self.grace = pick.choice([300, 900, 7200])
        self.platform = pick.choice(["kubernetes"] * 3 + ["ecs", "plain"])
        self.has_large_keys = pick.random() < 0.06
        self.machines: list[Machine] = []
        self.faults: list[Incident] = []
        self.routine: list[Incident] = []
        self._steps = []
        self._links = []
        self._revision = self._letters(9)
        self._build()
        self._free = pick.sample(self.machines, len(self.machines))
        """The machines without a fault."""
        for kind in self._kinds_of_faults():
            self._add_fault(kind)
        self._add_routine()
        self._add_changes()

    def script(self):
        """What ``simulate`` reads."""
        steps = sorted((step for step in self._steps if step["at"] < self.end), key=lambda step: step["at"])
        for step in steps:
            if step["op"] == "start":  # as the name of a headless Service resolves
                running = [pod.host for each in self.machines if (pod := each.pod_at(max(5, step["at"])))]
                step["seeds"] = [host for host in running if host != step["host"]][:3]
        links = [
            {**rule, "sources": _hosts(sources), "destinations": _hosts(destinations)}
            for rule, sources, destinations in self._links
        ]
        return {"seconds": self.end, "grace": self.grace, "steps": steps, "links": links}

    def machine_of(self, name):
        """The machine of a node_id; None if there is none."""
        return next((each for each in self.machines if any(pod.name == name for pod in each.pods)), None)

    def peers_of(self, machine):
        """The other machines with the same role."""
        return [each for each in self.machines if each.role == machine.role and each is not machine]

    # --- pods ---

    def _letters(self, count):
        return "".join(self._pick.choices(_LETTERS, k=count))

    def _build(self):
        pick = self._pick
        roles = {
            "indexer": (pick.randint(1, 3), "stateful"),
            "searcher": (pick.randint(2, 3), pick.choice(["stateful", "deployment"])),
            "metastore": (pick.choice([1, 1, 2]), "deployment"),
            "janitor": (pick.randint(0, 1), "deployment"),
        }
        for role, (count, naming) in roles.items():
            for _ in range(count):
                machine = self._new_machine(role, {"ecs": "task", "plain": "fixed"}.get(self.platform, naming))
                self._start(machine, pick.uniform(0, 5))

    def _new_machine(self, role, naming):
        ordinal = sum(each.role == role for each in self.machines)
        self.machines.append(Machine(len(self.machines) + 1, role, naming, ordinal))
        return self.machines[-1]

    def _start(self, machine, at, *, in_place=False):
        """Start a pod. ``in_place``: only its process is new, not its name and address."""
        number = 1 if machine.naming == "fixed" else len(machine.pods) + 1
        host = f"10.0.{machine.number}.{number}"
        name = {
            "stateful": f"qw-{machine.role}-{machine.ordinal}",
            "deployment": f"qw-{machine.role}-{self._revision}-{self._letters(5)}",
            "task": f"ip-{host.replace('.', '-')}",
            "fixed": f"vm{machine.number}",
        }[machine.naming]
        pod = Pod(machine.pods[-1].name, machine.pods[-1].host, at) if in_place else Pod(name, host, at)
        machine.pods.append(pod)
        keys, generation = [("role", machine.role)], len(machine.pods)
        if self.platform != "plain":
            keys, generation = [("enabled_services", machine.role), ("readiness", "NOT_READY")], int((EPOCH + at) * 1e9)
            keys += [("ingester.status", "ready")] * (machine.role == "indexer")
        keys += [(f"shards-{each}", self._letters(15_000)) for each in range(3 * self.has_large_keys)]
        self._step(at, pod, "start", name=pod.name, generation=generation, keys=keys)
        if self.platform != "plain" and machine.role == "metastore":
            self._step(at + 2, pod, "set", key="readiness", value="READY")

    def _step(self, at, pod, op, **more):
        self._steps.append({"at": round(at, 3), "host": pod.host, "op": op, **more})

    def _kill(self, pod, at):
        pod.until = at
        self._step(at, pod, "kill")

    def _announces(self, machine):
        return machine.role == "indexer" and self.platform != "plain"

    def _announce(self, pod, at):
        self._step(at, pod, "set", key="ingester.status", value="retiring")
        self._step(at + 2, pod, "set", key="ingester.status", value="decommissioning")

    def _terminate(self, machine, pod, at):
        """End a pod at this time as SIGTERM does."""
        if self._announces(machine):
            self._announce(pod, at - 3)
        self._kill(pod, at)

    # --- faults ---

    def _kinds_of_faults(self):
        return self._pick.sample(FAULTS, self._pick.choice([0, 1, 1, 1, 2, 2]))

    def _spans(self, may_repeat):
        """One long time, or several short ones."""
        pick = self._pick
        if may_repeat and pick.random() < 0.4:
            first, period = pick.uniform(WARM_UP + 20, self.end - 210), pick.uniform(55, 80)
            starts = [first + period * each for each in range(pick.randint(3, 5))]
            return [(since, since + pick.uniform(20, 26)) for since in starts if since < self.end - 20]
        since = pick.uniform(WARM_UP + 20, self.end - 70)
        return [(since, since + pick.uniform(45, 200))]

    def _add_fault(self, kind):
        role = {"drain": "indexer", "hang": "indexer", "database": "metastore"}.get(kind)
        fitting = [each for each in self._free if role in (None, each.role)]
        if kind == "zombie":
            fitting = [each for each in fitting if each.naming == "stateful"]
        if not fitting or (role and self.platform == "plain"):
            return
        if kind == "database" and len(fitting) <= len(self.peers_of(fitting[0])):
            return
        fault = Incident(kind, fitting if kind == "database" else fitting[:1], self._spans(kind not in _ONCE))
        self._free = [each for each in self._free if each not in fault.machines]
        self.faults.append(fault)
        if kind in (*CUT_FAULTS, *LINK_FAULTS):
            self._disturb_network(fault)
        else:
            self._disturb_nodes(fault)

    def _disturb_nodes(self, fault):
        pick, (machine, *_), ((first, _), *_) = self._pick, fault.machines, fault.spans
        in_place = pick.random() < 0.4 or fault.kind == "crash-loop"
        if fault.kind in ("crash", "hang") or (fault.kind == "drain" and pick.random() < 0.5):
            fault.spans = [(first, inf)]
        elif fault.kind == "crash-loop":
            fault.spans = []
            for back_off in (1, 10, 20, 40, 80)[: pick.randint(4, 5)]:
                fault.spans.append((first, first + back_off))
                first += back_off + pick.uniform(6, 20)
        for since, until in fault.spans:
            pod = machine.pods[-1]
            if fault.kind == "pause":
                self._step(since, pod, "pause", seconds=until - since)
            elif fault.kind == "hang":
                self._announce(pod, since)
            elif fault.kind == "database":
                for each in fault.machines:
                    self._step(since, each.pods[-1], "set", key="readiness", value="NOT_READY")
                    self._step(until, each.pods[-1], "set", key="readiness", value="READY")
            elif since < self.end:
                self._terminate(machine, pod, since) if fault.kind == "drain" else self._kill(pod, since)
                if until < self.end:
                    self._start(machine, until, in_place=in_place)
        fault.spans = [(since, until) for since, until in fault.spans if since < self.end]

    def _disturb_network(self, fault):
        pick, kind, (machine,) = self._pick, fault.kind, fault.machines
        others = [each for each in self.machines if each is not machine]
        if kind == "partition":
            fault.machines = [machine, *pick.sample(others, pick.randint(1, len(self.machines) // 2 - 1))]
        near = fault.machines
        far = _Others(self, near)
        if kind == "one-way":  # the remaining nodes pass the gossip on
            far = pick.sample(others, pick.randint(1, len(others) - 2))
        outward, inward = (near, far), (far, near)
        fault.directions = {
            "deaf": [inward],
            "mute": [outward],
            "one-way": [pick.choice([inward, outward])],
            "loss": pick.choice([[inward], [outward], [inward, outward]]),
        }.get(kind, [inward, outward])
        rule = {
            "loss": {"loss": 0.4, "delay": 0}.get(kind, 1),
            "mtu": _ETHERNET if kind == "mtu" else 0,
            "delay": pick.uniform(0.15, 0.4) if kind == "delay" else 0,
        }
        ways = fault.directions
        if kind == "zombie":
            self._outlive(fault)
            old = [replace(machine, pods=machine.pods[:1])]
            ways = [(old, self.machines), (self.machines, old)]
        for since, until in fault.spans:
            self._links += [({**rule, "since": since, "until": until}, *way) for way in ways]
        if kind == "mtu":
            for at in range(WARM_UP, self.end, 4):
                self._step(at, machine.pods[0], "set", key="shards", value=self._letters(4000))

    def _outlive(self, fault):
        """Start a successor during a partition. The old pod runs beside it after the partition, and is then killed."""
        (machine,), ((since, until),) = fault.machines, fault.spans
        twins = since + (until - since) * self._pick.uniform(0.4, 0.7), until + self._pick.uniform(30, 60)
        if twins[0] < self.end:
            self._start(machine, twins[0])
            self._kill(machine.pods[0], twins[1])
            self.faults.append(Incident("twins", [machine], [twins]))

    # --- routine ---

    def _add_routine(self):
        pick, work = self._pick, self._pick.choice(["", "", "rollout", "rollout", "rollout", "scale-down", "scale-up"])
        at = pick.uniform(WARM_UP + 15, self.end - 100)
        # In a role with a fault, nobody could tell which pod a new one replaces.
        free = [each for each in self.machines if all(peer in self._free for peer in (each, *self.peers_of(each)))]
        if work == "rollout" and len(free) > 1:
            self._roll_out(free, pick.uniform(WARM_UP + 15, self.end / 2))
        elif work == "scale-down" and (spare := [each for each in free if each.ordinal and each.naming != "fixed"]):
            role = pick.choice(spare).role
            removed = [each for each in spare if each.role == role][-pick.randint(1, 2) :]
            for machine in removed:
                self._terminate(machine, machine.pods[-1], at)
            self.routine.append(Incident(work, removed, [(at, inf)]))
        elif work == "scale-up" and free:
            like = pick.choice(free)
            machine = self._new_machine(like.role, like.naming)
            self._start(machine, at)
            self.routine.append(Incident(work, [machine], [(at, at)]))

    def _roll_out(self, machines, at):
        """Restart or replace one pod after the other, up to four times. No role is without a node for over 8 s."""
        pick, rollout = self._pick, Incident("rollout", [], [])
        usual, surges = pick.uniform(3, 20), pick.random() < 0.5
        for _ in range(pick.choice([1, 1, 3, 4])):
            self._revision = self._letters(9)
            for machine in reversed(machines):
                if at > self.end - 60:
                    break
                old = machine.pods[-1]
                if machine.naming == "task" or (machine.naming == "deployment" and surges):
                    start, end = at, at + pick.uniform(8, 20)
                elif self.peers_of(machine):
                    start, end = at + usual * pick.uniform(0.8, 1.2), at
                else:
                    start, end = at + pick.uniform(1, 4), at
                self._terminate(machine, old, end)
                self._start(machine, start)
                rollout.machines += [machine] * (machine not in rollout.machines)
                rollout.spans.append((min(start, end), max(start, end)))
                at = max(start, end) + pick.uniform(12, 20)
            at += 30
        self.routine.append(rollout)

    def _add_changes(self):
        for number in range(self.end // 10):
            at = self._pick.uniform(6, self.end)
            if (pod := self._pick.choice(self.machines).pod_at(at)) and pod.since + 0.01 < at < pod.until - 0.01:
                self._step(at, pod, "set", key=f"load-{number % 3}", value=str(number))


class ShortFaultsStory(Story):
    """A story in which up to three nodes have the same short fault again and again, and maybe one has another fault."""

    def _kinds_of_faults(self):
        pick = self._pick
        kind = pick.choice(["restart", "restart", "restart", "pause", "unplugged", "deaf", "mute", "partition"])
        sick = 1 if kind == "partition" else pick.randint(1, 3)
        return [kind] * sick + pick.sample(["crash", "crash-loop", "drain", "delay"], pick.choice([0, 0, 1]))

    def _spans(self, may_repeat):
        if not may_repeat:
            return super()._spans(may_repeat)
        pick = self._pick
        first, period = pick.uniform(WARM_UP + 15, self.end - 180), pick.uniform(35, 70)
        starts = [first + period * each for each in range(pick.randint(3, 7))]
        return [(since, since + pick.uniform(6, 12)) for since in starts if since < self.end - 20]


class AddressTakeoverStory(Story):
    """A story in which a node crashes, and a node with another name gets its address."""

    def _add_fault(self, kind):
        pass

    def _add_routine(self):
        pick = self._pick
        machine, since = pick.choice(self.machines), WARM_UP + pick.uniform(10, 30)
        until = since + pick.choice([pick.uniform(2, 10), 31])
        self._kill(machine.pods[-1], since)
        heir = Pod(pick.choice(["a-heir", "z-heir"]), machine.pods[-1].host, until)  # first or last in digests
        machine.pods.append(heir)
        generation = pick.randint(0, 2) if self.platform == "plain" else int((EPOCH + until) * 1e9)
        self._step(until, heir, "start", name=heir.name, generation=generation, keys=[])
        self.faults.append(Incident("takeover", [machine], [(since, until)]))


_ONCE = ("crash", "crash-loop", "drain", "hang", "zombie", "mtu", "delay")


class _Others:
    """All machines of a story but some, including those that are added later."""

    def __init__(self, story, but):
        self._story, self._but = story, but

    def __iter__(self):
        return (each for each in self._story.machines if each not in self._but)


def _hosts(machines):
    return sorted(host for machine in machines for host in machine.hosts)
