# SPDX-License-Identifier: GPL-2.0-or-later
"""Random stories of the runbook's case: a capture on one host begins only after a death or a rollout."""

from __future__ import annotations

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
"""The least number of seconds between the last start and the event."""
CAPTURED = 25
"""The seconds of the capture. The runbook has more, but nothing happens in them."""
NAMINGS = ("fixed", "task", "deployment", "stateful")
IDS_PER_SECOND = (10**9, 10**6, 10**3, 1, 0)
"""How fast generation_ids count. 0: they are no time."""


class Aftermath(Story):
    """A metastore and searchers start in any order. Later, one searcher dies, or all are rolled out.

    Any 20 seeds in a row have each naming with each sort of generation_id.
    """

    def __init__(self, seed: int, *, is_rollout: bool) -> None:
        pick = self._pick = random.Random(seed)
        self.naming = NAMINGS[seed % len(NAMINGS)]
        self.ids_per_second = IDS_PER_SECOND[seed % len(IDS_PER_SECOND)]
        self.is_probed = pick.random() < 0.75
        self.grace, self.platform, self.has_large_keys = 900, "kubernetes", False
        self.machines, self._steps, self._links, self._revision = [], [], [], self._letters(9)
        searchers = [self._new_machine("searcher", self.naming) for _ in range(pick.randint(2, 3))]
        self._new_machine("metastore", self.naming)
        time = 0.0
        for machine in pick.sample(self.machines, len(self.machines)):
            time += pick.choice([1, 15, 150])
            self._start(machine, time)
        self.event = time = time + CALM + pick.uniform(0, 60)
        self.victim = pick.choice(searchers).pods[0]
        if is_rollout:
            time = self._replace_all(searchers, time)
        else:
            self._kill(self.victim, time)
        self.begin = time + pick.uniform(10, 300)
        self.end = self.begin + CAPTURED
        self._capturing = pick.choice([each for each in self.machines if each.pod_at(self.begin)])
        self._starts = [step for step in self._steps if step["op"] == "start"]
        for number, step in enumerate(self._starts):
            step["generation"] = int((EPOCH + step["at"]) * self.ids_per_second) or number

    @property
    def keeps_names(self) -> bool:
        """Whether a new node has the name of the one that it replaces."""
        return self.naming in ("fixed", "stateful")

    def _replace_all(self, machines: list[Machine], time: float) -> float:
        """Replace one pod after another, and return when that is done. A pod with a new name starts first."""
        self._revision = self._letters(9)
        for machine in machines:
            first, time = time + 3, time + self._pick.uniform(8, 18)
            self._kill(machine.pods[0], first if self.keeps_names else time)
            self._start(machine, time if self.keeps_names else first)
        return time

    def warnings(self, folder: Path) -> list[Problem]:
        """Run the story, and return the entries that make ``diagnose`` exit with 3."""
        captured = [each for each in Simulation(self).captured(self._capturing) if each[0] >= self.begin]
        cluster = Cluster()
        diagnosis = Diagnosis(cluster)
        for event in cluster.events(read_messages(write_simulated_capture(folder / "gossip.pcap", captured))):
            diagnosis.see(event)
        if self.is_probed:
            cluster.learn("prod", map(_probed_role, self._starts))
        return [each for each in diagnosis.problems() if each.severity != "note"]


def _probed_role(start: dict) -> ReadSection:
    """Return a node's first key, ``enabled_services``, as a probe tells it."""
    node = ChitchatId(start["name"], start["generation"], f"{start['host']}:{PORT}")
    key, value = start["keys"][0]
    return ReadSection(node, 0, 0, [KeyValueOp(key, value, 1, "Set")], 1)
