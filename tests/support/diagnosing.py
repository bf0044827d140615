# SPDX-License-Identifier: GPL-2.0-or-later
"""Inputs for the rules of the diagnosis, and the diagnosis of a capture."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache
from pathlib import Path

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis import Diagnosis, Problem
from scapy_chitchat.diagnosis.facts import ClusterFacts, KeptEvents
from tests.support.scripted_messages import Entry, ScriptedEngine, ScriptedNode, Section, kv


@cache
def diagnose_capture(path: Path) -> tuple[int, list[Problem]]:
    """When a capture begins, and its problems."""
    messages, cluster = list(read_messages(path)), Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(messages):
        diagnosis.see(event)
    return messages[0].datagram.nanoseconds, diagnosis.problems()


def cluster_facts(**reach):
    """The facts of a cluster with rounds of one second, 100 s after its first message."""
    return ClusterFacts(100 * SECOND, KeptEvents(), Reach("c", SECOND, 1.0, silence=10 * SECOND, **reach))


METASTORE = ScriptedNode(4, name="metastore-0")


class GossipingCluster(ScriptedEngine):
    """Nodes that send each other a Syn and get a SynAck once a second."""

    def __init__(self, *nodes: ScriptedNode, others: dict[ScriptedNode, int] | None = None) -> None:
        super().__init__(Settings(interval=1.0))
        self.live = list(nodes)
        self.heartbeats = {**dict.fromkeys(nodes, 1), **(others or {})}
        self.versions = dict.fromkeys(self.heartbeats, 0)

    def digest(self):
        return {
            who: Entry(heartbeat=heartbeat, max_version=self.versions[who])
            for who, heartbeat in self.heartbeats.items()
        }

    def run(self, seconds: int, each_round: Callable[[], None] = lambda: None) -> None:
        for _ in range(seconds):
            self.wait(1000)
            for who, peer in zip(self.live, self.live[1:] + self.live[:1], strict=True):
                self.heartbeats[who] += 1
                self.syn(who, peer, self.digest())
                self.heartbeats[peer] += 1
                self.syn_ack(peer, who, self.digest())
                self.ack(who, peer)
            each_round()

    def set(self, who: ScriptedNode, key: str, value: str) -> None:
        self.versions[who] += 1
        version = self.versions[who]
        peer = next(each for each in self.live if each != who)
        self.ack(who, peer, Section(who, [kv(key, version=version, value=value)], from_version=version - 1))

    def problems(self) -> list[Problem]:
        diagnosis = Diagnosis(self.cluster)
        for event in self.events:
            diagnosis.see(event)
        return diagnosis.problems()

    def problem_summaries(self) -> list[tuple[str, str, Sequence[str]]]:
        return [(each.severity, each.kind, each.nodes) for each in self.problems()]
