# SPDX-License-Identifier: GPL-2.0-or-later
"""Random stories in which someone only starts to capture, on one host, after a node has died or a rollout has ended."""

import random
from pathlib import Path

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.diagnosis import Diagnosis, Problem
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId
from tests.support.trust.simulation import PORT, Simulation, write_simulated_capture
from tests.support.trust.stories import EPOCH, Machine, Story

CALM = 300
"""The minimum number of seconds between the last node's start and the death or rollout."""
CAPTURED = 25
"""The length of the capture in seconds. A longer one would add nothing, since nothing else happens."""
NAMINGS = ("fixed", "task", "deployment", "stateful")
IDS_PER_SECOND = (10**9, 10**6, 10**3, 1, 0)
"""The possible units of generation_ids. With 0, they are counters rather than timestamps."""


class Aftermath(Story):
    """A metastore and some searchers start in a random order. Later, either one searcher dies, or all are replaced.

    Any 20 consecutive seeds cover every combination of NAMINGS and IDS_PER_SECOND.
    """

    def __init__(self, seed: int, *, is_rollout: bool) -> None:
        rng = self._rng = random.Random(seed)
        self.naming = NAMINGS[seed % len(NAMINGS)]
        self.ids_per_second = IDS_PER_SECOND[seed % len(IDS_PER_SECOND)]
        self.is_probed = rng.random() < 0.75
        self.grace, self.platform, self.has_large_keys = 900, "kubernetes", False
        self.machines, self._steps, self._links, self._revision = [], [], [], self._letters(9)
        searchers = [self._new_machine("searcher", self.naming) for _ in range(rng.randint(2, 3))]
        self._new_machine("metastore", self.naming)
        time = 0.0
        for machine in rng.sample(self.machines, len(self.machines)):
            time += rng.choice([1, 15, 150])
            self._start(machine, time)
        self.event = time = time + CALM + rng.uniform(0, 60)
        self.victim = rng.choice(searchers).pods[0]
        if is_rollout:
            time = self._replace_all(searchers, time)
        else:
            self._kill(self.victim, time)
        self.begin = time + rng.uniform(10, 300)
        self.end = self.begin + CAPTURED
        self._capturing = rng.choice([machine for machine in self.machines if machine.pod_at(self.begin)])
        self._starts = [step for step in self._steps if step["op"] == "start"]
        for number, step in enumerate(self._starts):
            step["generation"] = int((EPOCH + step["at"]) * self.ids_per_second) or number

    @property
    def keeps_names(self) -> bool:
        """Whether a new node has the name of the one that it replaces."""
        return self.naming in ("fixed", "stateful")

    def _replace_all(self, machines: list[Machine], time: float) -> float:
        """Replace the pods one by one, and return when that ends. A pod with a new name starts before the old one
        stops."""
        self._revision = self._letters(9)
        for machine in machines:
            first, time = time + 3, time + self._rng.uniform(8, 18)
            self._kill(machine.pods[0], first if self.keeps_names else time)
            self._start(machine, time if self.keeps_names else first)
        return time

    def warnings(self, folder: Path) -> list[Problem]:
        """Run the story, and return the entries that make ``diagnose`` exit with 3."""
        captured = [pair for pair in Simulation(self).captured(self._capturing) if pair[0] >= self.begin]
        cluster = Cluster()
        diagnosis = Diagnosis(cluster)
        for event in cluster.events(read_messages(write_simulated_capture(folder / "gossip.pcap", captured))):
            diagnosis.see(event)
        if self.is_probed:
            cluster.learn("prod", map(_probed_role, self._starts))
        return [problem for problem in diagnosis.problems() if problem.severity != "note"]


def _probed_role(start: dict) -> ReadSection:
    """Return a node's first key, ``enabled_services``, as a probe would report it."""
    node = ChitchatId(start["name"], start["generation"], f"{start['host']}:{PORT}")
    key, value = start["keys"][0]
    return ReadSection(node, 0, 0, [KeyValueOp(key, value, 1, "Set")], 1)
