# SPDX-License-Identifier: GPL-2.0-or-later
"""Diagnoses captures and scripted clusters, and builds the facts that the diagnosis rules take."""

import json
from collections.abc import Callable, Sequence
from functools import cache
from pathlib import Path
from typing import Any

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis import Diagnosis, Problem
from scapy_chitchat.diagnosis.facts import ClusterFacts, KeptEvents
from scapy_chitchat.util.units import SECOND
from tests.support.commands import run
from tests.support.scripted_messages import Entry, ScriptedEngine, ScriptedNode, Section, kv


@cache
def diagnose_capture(path: Path) -> tuple[int, list[Problem]]:
    """Return the time of a capture's first message in nanoseconds, and its problems. The result is cached."""
    messages, cluster = list(read_messages(path)), Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(messages):
        diagnosis.see(event)
    return messages[0].datagram.nanoseconds, diagnosis.problems()


def json_lines(output: str) -> list[dict[str, Any]]:
    """Parse the output of a command with ``--json``."""
    return [json.loads(line) for line in output.splitlines()]


@cache
def diagnose_json(path: Path) -> list[dict[str, Any]]:
    """Return the problems that ``diagnose --json`` prints. The result is cached."""
    return json_lines(run("diagnose", "--json", path).stdout)


def diagnose_text(*arguments: object) -> tuple[int, str]:
    """Run ``diagnose``. Return its exit code, and the output on both streams as a single line."""
    result = run("diagnose", *arguments)
    return result.returncode, " ".join((result.stdout + result.stderr).split())


def copy_period(capture: Path, destination: Path, *options: str) -> Path:
    """Write the part of a capture that ``--since`` or ``--until`` selects to a new file, and return its path."""
    run("read", "--stats", *options, "--force", "-w", destination, capture)
    return destination


def cluster_facts(**reach):
    """Return the facts about a cluster with one-second rounds, 100 s into its capture. ``reach`` has any further
    fields."""
    return ClusterFacts(100 * SECOND, KeptEvents(), Reach("c", SECOND, 1.0, silence=10 * SECOND, **reach))


METASTORE = ScriptedNode(4, name="metastore-0")


class GossipingCluster(ScriptedEngine):
    """Nodes that each complete one handshake per second.

    Remove a node from ``live`` to stop it. ``others`` has the last heartbeats of nodes that stopped before the capture,
    but are still listed in the digests.
    """

    def __init__(self, *nodes: ScriptedNode, others: dict[ScriptedNode, int] | None = None) -> None:
        super().__init__(Settings(interval=1.0))
        self.live = list(nodes)
        self.heartbeats = {**dict.fromkeys(nodes, 1), **(others or {})}
        self.versions = dict.fromkeys(self.heartbeats, 0)

    def digest(self):
        return {
            node: Entry(heartbeat=heartbeat, max_version=self.versions[node])
            for node, heartbeat in self.heartbeats.items()
        }

    def add(self, node: ScriptedNode) -> None:
        """Start a new node."""
        self.live.append(node)
        self.heartbeats[node] = 1
        self.versions[node] = 0

    def run(self, seconds: int, each_round: Callable[[], None] = lambda: None) -> None:
        """Let the live nodes gossip in a ring, and call ``each_round`` at the end of every second."""
        for _ in range(seconds):
            self.wait(1000)
            for node, peer in zip(self.live, self.live[1:] + self.live[:1], strict=True):
                self.heartbeats[node] += 1
                self.syn(node, peer, self.digest())
                self.heartbeats[peer] += 1
                self.syn_ack(peer, node, self.digest())
                self.ack(node, peer)
            each_round()

    def set(self, node: ScriptedNode, key: str, value: str) -> None:
        """Set one of a node's keys, and send the change to a peer."""
        self.versions[node] += 1
        version = self.versions[node]
        peer = next(other for other in self.live if other != node)
        self.ack(node, peer, Section(node, [kv(key, version=version, value=value)], from_version=version - 1))

    def problems(self) -> list[Problem]:
        diagnosis = Diagnosis(self.cluster)
        for event in self.events:
            diagnosis.see(event)
        return diagnosis.problems()

    def problem_summaries(self) -> list[tuple[str, str, Sequence[str]]]:
        """Return the severity, kind and nodes of each problem."""
        return [(problem.severity, problem.kind, problem.nodes) for problem in self.problems()]
