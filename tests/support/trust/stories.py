# SPDX-License-Identifier: GPL-2.0-or-later
"""Invents random *stories* about a cluster. Each is a script for tests/peer's ``simulate``, plus a record of its
faults.

A story has up to two faults, which may repeat and overlap, and may also have routine work such as a rollout. Times are
in seconds from the start of the simulation.
"""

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
    """A slot for one node, and the pods that have filled it. It owns all the addresses 10.0.NUMBER.*."""

    number: int
    role: str
    naming: str
    """How its pods are named: ``stateful`` and ``deployment`` as in Kubernetes, ``task`` after the address, or
    ``fixed``."""
    ordinal: int
    pods: list[Pod] = field(default_factory=list)

    @property
    def hosts(self):
        return {pod.host for pod in self.pods}

    def pod_at(self, time):
        """Return the newest pod that is running at this time, or None."""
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
    """A random story. The same seed always gives the same story."""

    def __init__(self, seed):
        self.seed = seed
        rng = self._rng = random.Random(seed)
        self.end = WARM_UP + rng.choice([240, 300, 420, 600])
        self.grace = rng.choice([300, 900, 7200])
        self.platform = rng.choice(["kubernetes"] * 3 + ["ecs", "plain"])
        self.has_large_keys = rng.random() < 0.06
        self.machines: list[Machine] = []
        self.faults: list[Incident] = []
        self.routine: list[Incident] = []
        self._steps = []
        self._links = []
        self._revision = self._letters(9)
        self._build()
        self._free = rng.sample(self.machines, len(self.machines))
        """The machines that don't have a fault yet."""
        for kind in self._kinds_of_faults():
            self._add_fault(kind)
        self._add_routine()
        self._add_changes()

    def script(self):
        """Return the input for ``simulate``."""
        steps = sorted((step for step in self._steps if step["at"] < self.end), key=lambda step: step["at"])
        for step in steps:
            if step["op"] == "start":  # the seeds are what the name of a headless Service would resolve to
                running = [pod.host for machine in self.machines if (pod := machine.pod_at(max(5, step["at"])))]
                step["seeds"] = [host for host in running if host != step["host"]][:3]
        links = [
            {**rule, "sources": _hosts(sources), "destinations": _hosts(destinations)}
            for rule, sources, destinations in self._links
        ]
        return {"seconds": self.end, "grace": self.grace, "steps": steps, "links": links}

    def machine_of(self, name):
        """Return the machine that ran a node_id, or None."""
        return next((machine for machine in self.machines if any(pod.name == name for pod in machine.pods)), None)

    def peers_of(self, machine):
        """Return the other machines with the same role."""
        return [other for other in self.machines if other.role == machine.role and other is not machine]

    # --- pods ---

    def _letters(self, count):
        return "".join(self._rng.choices(_LETTERS, k=count))

    def _build(self):
        rng = self._rng
        roles = {
            "indexer": (rng.randint(1, 3), "stateful"),
            "searcher": (rng.randint(2, 3), rng.choice(["stateful", "deployment"])),
            "metastore": (rng.choice([1, 1, 2]), "deployment"),
            "janitor": (rng.randint(0, 1), "deployment"),
        }
        for role, (count, naming) in roles.items():
            for _ in range(count):
                machine = self._new_machine(role, {"ecs": "task", "plain": "fixed"}.get(self.platform, naming))
                self._start(machine, rng.uniform(0, 5))

    def _new_machine(self, role, naming):
        ordinal = sum(machine.role == role for machine in self.machines)
        self.machines.append(Machine(len(self.machines) + 1, role, naming, ordinal))
        return self.machines[-1]

    def _start(self, machine, at, *, in_place=False):
        """Start a pod. With ``in_place``, it keeps the name and address of the previous one."""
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
        keys += [(f"shards-{index}", self._letters(15_000)) for index in range(3 * self.has_large_keys)]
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
        """Shut a pod down as SIGTERM would, so that it exits at this time."""
        if self._announces(machine):
            self._announce(pod, at - 3)
        self._kill(pod, at)

    # --- faults ---

    def _kinds_of_faults(self):
        return self._rng.sample(FAULTS, self._rng.choice([0, 1, 1, 1, 2, 2]))

    def _spans(self, may_repeat):
        """Return the periods of a fault: either a long one, or several short ones."""
        rng = self._rng
        if may_repeat and rng.random() < 0.4:
            first, period = rng.uniform(WARM_UP + 20, self.end - 210), rng.uniform(55, 80)
            starts = [first + period * index for index in range(rng.randint(3, 5))]
            return [(since, since + rng.uniform(20, 26)) for since in starts if since < self.end - 20]
        since = rng.uniform(WARM_UP + 20, self.end - 70)
        return [(since, since + rng.uniform(45, 200))]

    def _add_fault(self, kind):
        role = {"drain": "indexer", "hang": "indexer", "database": "metastore"}.get(kind)
        fitting = [machine for machine in self._free if role in (None, machine.role)]
        if kind == "zombie":
            fitting = [machine for machine in fitting if machine.naming == "stateful"]
        if not fitting or (role and self.platform == "plain"):
            return
        if kind == "database" and len(fitting) <= len(self.peers_of(fitting[0])):
            return
        fault = Incident(kind, fitting if kind == "database" else fitting[:1], self._spans(kind not in _ONCE))
        self._free = [machine for machine in self._free if machine not in fault.machines]
        self.faults.append(fault)
        if kind in (*CUT_FAULTS, *LINK_FAULTS):
            self._disturb_network(fault)
        else:
            self._disturb_nodes(fault)

    def _disturb_nodes(self, fault):
        rng, (machine, *_), ((first, _), *_) = self._rng, fault.machines, fault.spans
        in_place = rng.random() < 0.4 or fault.kind == "crash-loop"
        if fault.kind in ("crash", "hang") or (fault.kind == "drain" and rng.random() < 0.5):
            fault.spans = [(first, inf)]
        elif fault.kind == "crash-loop":
            fault.spans = []
            for back_off in (1, 10, 20, 40, 80)[: rng.randint(4, 5)]:
                fault.spans.append((first, first + back_off))
                first += back_off + rng.uniform(6, 20)
        for since, until in fault.spans:
            pod = machine.pods[-1]
            if fault.kind == "pause":
                self._step(since, pod, "pause", seconds=until - since)
            elif fault.kind == "hang":
                self._announce(pod, since)
            elif fault.kind == "database":
                for metastore in fault.machines:
                    self._step(since, metastore.pods[-1], "set", key="readiness", value="NOT_READY")
                    self._step(until, metastore.pods[-1], "set", key="readiness", value="READY")
            elif since < self.end:
                if fault.kind == "drain":
                    self._terminate(machine, pod, since)
                else:
                    self._kill(pod, since)
                if until < self.end:
                    self._start(machine, until, in_place=in_place)
        fault.spans = [(since, until) for since, until in fault.spans if since < self.end]

    def _disturb_network(self, fault):
        rng, kind, (machine,) = self._rng, fault.kind, fault.machines
        others = [other for other in self.machines if other is not machine]
        if kind == "partition":
            fault.machines = [machine, *rng.sample(others, rng.randint(1, len(self.machines) // 2 - 1))]
        near = fault.machines
        far = _Others(self, near)
        if kind == "one-way":  # the remaining nodes pass the gossip on
            far = rng.sample(others, rng.randint(1, len(others) - 2))
        outward, inward = (near, far), (far, near)
        fault.directions = {
            "deaf": [inward],
            "mute": [outward],
            "one-way": [rng.choice([inward, outward])],
            "loss": rng.choice([[inward], [outward], [inward, outward]]),
        }.get(kind, [inward, outward])
        rule = {
            "loss": {"loss": 0.4, "delay": 0}.get(kind, 1),
            "mtu": _ETHERNET if kind == "mtu" else 0,
            "delay": rng.uniform(0.15, 0.4) if kind == "delay" else 0,
        }
        directions = fault.directions
        if kind == "zombie":
            self._outlive(fault)
            old = [replace(machine, pods=machine.pods[:1])]
            directions = [(old, self.machines), (self.machines, old)]
        for since, until in fault.spans:
            self._links += [({**rule, "since": since, "until": until}, *direction) for direction in directions]
        if kind == "mtu":
            for at in range(WARM_UP, self.end, 4):
                self._step(at, machine.pods[0], "set", key="shards", value=self._letters(4000))

    def _outlive(self, fault):
        """Start a replacement during a partition. Both pods run for a while after it heals, and then the old one is
        killed."""
        (machine,), ((since, until),) = fault.machines, fault.spans
        twins = since + (until - since) * self._rng.uniform(0.4, 0.7), until + self._rng.uniform(30, 60)
        if twins[0] < self.end:
            self._start(machine, twins[0])
            self._kill(machine.pods[0], twins[1])
            self.faults.append(Incident("twins", [machine], [twins]))

    # --- routine ---

    def _add_routine(self):
        rng, work = self._rng, self._rng.choice(["", "", "rollout", "rollout", "rollout", "scale-down", "scale-up"])
        at = rng.uniform(WARM_UP + 15, self.end - 100)
        # Leave out roles with a fault, since nobody could tell which of their pods a new one replaces.
        free = [
            candidate
            for candidate in self.machines
            if all(peer in self._free for peer in (candidate, *self.peers_of(candidate)))
        ]
        if work == "rollout" and len(free) > 1:
            self._roll_out(free, rng.uniform(WARM_UP + 15, self.end / 2))
        elif work == "scale-down" and (
            spare := [candidate for candidate in free if candidate.ordinal and candidate.naming != "fixed"]
        ):
            role = rng.choice(spare).role
            removed = [candidate for candidate in spare if candidate.role == role][-rng.randint(1, 2) :]
            for machine in removed:
                self._terminate(machine, machine.pods[-1], at)
            self.routine.append(Incident(work, removed, [(at, inf)]))
        elif work == "scale-up" and free:
            template = rng.choice(free)
            machine = self._new_machine(template.role, template.naming)
            self._start(machine, at)
            self.routine.append(Incident(work, [machine], [(at, at)]))

    def _roll_out(self, machines, at):
        """Restart or replace the pods one by one, up to four times. No role is left without a node for more than 8
        s."""
        rng, rollout = self._rng, Incident("rollout", [], [])
        usual, surges = rng.uniform(3, 20), rng.random() < 0.5
        for _ in range(rng.choice([1, 1, 3, 4])):
            self._revision = self._letters(9)
            for machine in reversed(machines):
                if at > self.end - 60:
                    break
                old = machine.pods[-1]
                if machine.naming == "task" or (machine.naming == "deployment" and surges):
                    start, end = at, at + rng.uniform(8, 20)
                elif self.peers_of(machine):
                    start, end = at + usual * rng.uniform(0.8, 1.2), at
                else:
                    start, end = at + rng.uniform(1, 4), at
                self._terminate(machine, old, end)
                self._start(machine, start)
                rollout.machines += [machine] * (machine not in rollout.machines)
                rollout.spans.append((min(start, end), max(start, end)))
                at = max(start, end) + rng.uniform(12, 20)
            at += 30
        self.routine.append(rollout)

    def _add_changes(self):
        for number in range(self.end // 10):
            at = self._rng.uniform(6, self.end)
            if (pod := self._rng.choice(self.machines).pod_at(at)) and pod.since + 0.01 < at < pod.until - 0.01:
                self._step(at, pod, "set", key=f"load-{number % 3}", value=str(number))


class ShortFaultsStory(Story):
    """A story in which up to three nodes keep having the same short fault, and another node may have a different
    one."""

    def _kinds_of_faults(self):
        rng = self._rng
        kind = rng.choice(["restart", "restart", "restart", "pause", "unplugged", "deaf", "mute", "partition"])
        sick = 1 if kind == "partition" else rng.randint(1, 3)
        return [kind] * sick + rng.sample(["crash", "crash-loop", "drain", "delay"], rng.choice([0, 0, 1]))

    def _spans(self, may_repeat):
        if not may_repeat:
            return super()._spans(may_repeat)
        rng = self._rng
        first, period = rng.uniform(WARM_UP + 15, self.end - 180), rng.uniform(35, 70)
        starts = [first + period * index for index in range(rng.randint(3, 7))]
        return [(since, since + rng.uniform(6, 12)) for since in starts if since < self.end - 20]


class HealthyStory(Story):
    """A story about 3 to 50 nodes without any faults. It has a clean rollout if its seed is odd."""

    def _build(self):
        rng = self._rng
        size = rng.choice([3, 3, 4, 5, 7, 10, 20, 50])
        self.has_large_keys = False
        if size >= 20:  # judging such a cluster takes a long time
            self.end = WARM_UP + 180
        namings = {"metastore": "deployment", "indexer": "stateful", "searcher": rng.choice(["stateful", "deployment"])}
        for role in ["metastore", *rng.choices(["indexer", "searcher"], k=size - 1)]:
            machine = self._new_machine(role, {"ecs": "task", "plain": "fixed"}.get(self.platform, namings[role]))
            self._start(machine, rng.uniform(0, 5))

    def _kinds_of_faults(self):
        return []

    def _add_routine(self):
        if self.seed % 2:
            self._roll_out(self.machines, WARM_UP + self._rng.uniform(15, 40))


class SlowValueStory(Story):
    """A story in which every node sets a large value while the network drops large packets for a while."""

    def _kinds_of_faults(self):
        return ["mtu"]

    def _add_fault(self, kind):
        self.end = WARM_UP + 120
        since, until = WARM_UP + self._rng.uniform(10, 30), WARM_UP + self._rng.uniform(50, 90)
        rule = {"loss": 1, "mtu": _ETHERNET, "delay": 0, "since": since, "until": until}
        self._links.append((rule, self.machines, self.machines))
        self.faults.append(Incident(kind, list(self.machines), [(since, until)]))
        for machine in self.machines:
            at = since + self._rng.uniform(1, 10)
            self._step(at, machine.pods[0], "set", key="routes", value=self._letters(4000))

    def _add_routine(self):
        pass


class AddressTakeoverStory(Story):
    """A story in which a node crashes, and a node with another name gets its address."""

    def _add_fault(self, kind):
        pass

    def _add_routine(self):
        rng = self._rng
        machine, since = rng.choice(self.machines), WARM_UP + rng.uniform(10, 30)
        until = since + rng.choice([rng.uniform(2, 10), 31])
        self._kill(machine.pods[-1], since)
        heir = Pod(rng.choice(["a-heir", "z-heir"]), machine.pods[-1].host, until)  # first or last in digests
        machine.pods.append(heir)
        generation = rng.randint(0, 2) if self.platform == "plain" else int((EPOCH + until) * 1e9)
        self._step(until, heir, "start", name=heir.name, generation=generation, keys=[])
        self.faults.append(Incident("takeover", [machine], [(since, until)]))


_ONCE = ("crash", "crash-loop", "drain", "hang", "zombie", "mtu", "delay")
"""The faults that never repeat."""


class _Others:
    """All of a story's machines except some, including any that are added later."""

    def __init__(self, story, excluded):
        self._story, self._excluded = story, excluded

    def __iter__(self):
        return (machine for machine in self._story.machines if machine not in self._excluded)


def _hosts(machines):
    return sorted(host for machine in machines for host in machine.hosts)
