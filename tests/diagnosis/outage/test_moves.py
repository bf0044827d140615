# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the diagnosis tells a node that has *moved* to another cluster_id from a dead node with a *namesake*.

Separate installations often use the same node IDs, so a new db-1 in the cluster "test" doesn't explain why db-1 has
disappeared from "prod". A move is reported as ``other-cluster``, and needs more evidence: the same address, or seeds
that lead to the old cluster. Times are in seconds from the start of the capture.
"""

import shlex
from dataclasses import KW_ONLY, dataclass, field
from math import inf

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_messages import START, Entry, ScriptedEngine, ScriptedNode

CAPTURE_SECONDS = 75
BEFORE_THE_CAPTURE, DURING_THE_CAPTURE = -30, 20


@dataclass
class Pod:
    """One generation of a node. By default, it started long before the capture and never stops."""

    cluster_id: str
    name: str
    _: KW_ONLY
    host: int
    start: int = -500
    end: float = inf
    foreign_seeds: list[int] = field(default_factory=list)
    """The hosts of another cluster that it also sends Syns to."""


class ScriptedCapture(ScriptedEngine):
    """Diagnoses traffic in which each running pod completes one handshake per second."""

    def __init__(self, pods, *, timestamp_ids=True, networks=None):
        """``timestamp_ids`` says whether generation IDs are start times. ``networks`` has each cluster's VLAN."""
        super().__init__(Settings(interval=1.0))
        self.pods = pods
        self.timestamp_ids = timestamp_ids
        self.networks = networks or {}
        self.current_network = ""
        self.heartbeats = {self.node_of(pod): 100 if pod.start < 0 else 1 for pod in pods}
        self.diagnosis = Diagnosis(self.cluster)
        for second in range(CAPTURE_SECONDS):
            self.now = START + second * SECOND
            running = [pod for pod in pods if pod.start <= second < pod.end]
            for pod in running:
                self.gossip(pod, running, second)

    def node_of(self, pod):
        generation_id = START + pod.start * SECOND if self.timestamp_ids else 1000 + pod.start
        return ScriptedNode(pod.host, generation_id, pod.name)

    def next_digest(self, pod, second):
        self.heartbeats[self.node_of(pod)] += 1
        known = [other for other in self.pods if other.cluster_id == pod.cluster_id and other.start <= second]
        return {node: Entry(heartbeat=self.heartbeats[node]) for node in map(self.node_of, known)}

    def gossip(self, pod, running, second):
        self.current_network = self.networks.get(pod.cluster_id, "")
        node, digest = self.node_of(pod), self.next_digest(pod, second)
        for seed in running:
            if seed.host in pod.foreign_seeds and seed.cluster_id != pod.cluster_id:
                self.syn(node, self.node_of(seed), digest, pod.cluster_id)
                self.bad_cluster(self.node_of(seed), node)

        members = [other for other in running if other.cluster_id == pod.cluster_id]
        peer = members[members.index(pod) - 1]
        self.syn(node, self.node_of(peer), digest, pod.cluster_id)
        self.syn_ack(self.node_of(peer), node, self.next_digest(peer, second))
        self.ack(node, self.node_of(peer))

    def feed_captured(self, message):
        message.datagram = message.datagram._replace(network=self.current_network)
        for event in self.cluster.feed(message):
            self.diagnosis.see(event)


def problems_in_prod(*pods, **options):
    """Return the kind and the nodes of each problem in the cluster called prod."""
    problems = ScriptedCapture(pods, **options).diagnosis.problems()
    return [(problem.kind, list(problem.nodes)) for problem in problems if problem.cluster_id == "prod"]


PROD = [Pod("prod", "db-0", host=1), Pod("prod", "db-2", host=3)]
TEST = [Pod("test", "db-0", host=11), Pod("test", "db-2", host=13)]
"""Two installations with the same node IDs. Each test adds its own db-1."""
OLD_DB_1 = Pod("prod", "db-1", host=2, end=DURING_THE_CAPTURE)

DB_1_IS_DEAD = [("dead", ["db-1"])]
DB_1_HAS_MOVED = [("other-cluster", ["db-1"])]


# --- namesakes ---


@pytest.mark.parametrize(
    ("namesake_start", "timestamp_ids"),
    [
        pytest.param(-900, True, id="older than the dead node"),
        pytest.param(-100, True, id="started before the capture"),
        pytest.param(-10, False, id="started before the capture, at an unknown time"),
        pytest.param(10, True, id="started before the death"),
        pytest.param(22, True, id="started just after the death"),
        pytest.param(22, False, id="started just after the death, IDs are not timestamps"),
        pytest.param(60, True, id="started long after the death"),
    ],
)
def test_node_that_dies_is_still_dead_if_another_cluster_has_a_namesake(namesake_start, timestamp_ids):
    namesake = Pod("test", "db-1", host=12, start=namesake_start)
    assert problems_in_prod(*PROD, OLD_DB_1, *TEST, namesake, timestamp_ids=timestamp_ids) == DB_1_IS_DEAD


@pytest.mark.parametrize(
    ("namesake_start", "timestamp_ids"),
    [
        pytest.param(-900, True, id="older than the dead node"),
        pytest.param(-10, True, id="started before the capture"),
        pytest.param(-10, False, id="started before the capture, at an unknown time"),
        pytest.param(10, True, id="started during the capture"),
        pytest.param(60, False, id="started during the capture, IDs are not timestamps"),
    ],
)
def test_node_gone_before_the_capture_is_still_unreachable_despite_a_namesake(namesake_start, timestamp_ids):
    gone = Pod("prod", "db-1", host=2, end=BEFORE_THE_CAPTURE)
    namesake = Pod("test", "db-1", host=12, start=namesake_start)
    assert problems_in_prod(*PROD, gone, *TEST, namesake, timestamp_ids=timestamp_ids) == [("unreachable", ["db-1"])]


def test_namesake_that_starts_during_a_slow_restart_is_not_a_move():
    slow_restart = Pod("prod", "db-1", host=2, end=10), Pod("prod", "db-1", host=4, start=60)
    namesake = Pod("test", "db-1", host=12, start=20)
    assert problems_in_prod(*PROD, *slow_restart, *TEST, namesake) == [("restarted", ["db-1"])]


def test_namesake_that_restarts_at_the_dead_nodes_address_is_not_a_move():
    namesakes = Pod("test", "db-1", host=12, end=25), Pod("test", "db-1", host=OLD_DB_1.host, start=30)
    assert problems_in_prod(*PROD, OLD_DB_1, *TEST, *namesakes) == DB_1_IS_DEAD


@pytest.mark.parametrize("host", [2, 4], ids=["its own address", "another dead node's address"])
def test_second_installation_that_reuses_an_address_is_not_a_move(host):
    # Nodes keep sending Syns to dead members, and whoever has the address now rejects them.
    survivors = Pod("prod", "db-0", host=1, foreign_seeds=[host]), Pod("prod", "db-2", host=3)
    dead = OLD_DB_1, Pod("prod", "db-3", host=4, end=OLD_DB_1.end)
    installed = [Pod("test", name, host=at, start=30) for name, at in (("db-0", 11), ("db-2", 13), ("db-1", host))]
    assert problems_in_prod(*survivors, *dead, *installed) == [("dead", ["db-1", "db-3"])]


def test_wrong_seed_on_a_different_node_does_not_make_a_namesake_a_move():
    misconfigured = Pod("test", "db-0", host=11, foreign_seeds=[1])
    namesake = Pod("test", "db-1", host=12, start=30)
    assert problems_in_prod(*PROD, OLD_DB_1, misconfigured, namesake) == DB_1_IS_DEAD


def test_same_name_and_address_on_another_vlan_is_not_a_move():
    same_addresses = Pod("test", "db-0", host=1), Pod("test", "db-2", host=3), Pod("test", "db-1", host=2, start=30)
    networks = {"prod": "vlan 1", "test": "vlan 2"}
    assert problems_in_prod(*PROD, OLD_DB_1, *same_addresses, networks=networks) == DB_1_IS_DEAD


@pytest.mark.parametrize(
    ("other_name", "extra_options"),
    [pytest.param("db-1", ["--cluster-id", "prod"], id="namesake"), pytest.param("web", [], id="no namesake")],
)
def test_suggested_command_has_cluster_id_only_if_there_is_a_namesake(other_name, extra_options):
    pods = [*PROD, Pod("prod", "db-1", host=2, end=BEFORE_THE_CAPTURE), *TEST, Pod("test", other_name, host=12)]
    (problem,) = ScriptedCapture(pods).diagnosis.problems()
    words = shlex.split(problem.next)
    assert words[words.index("--node") :] == ["--node", "db-1", *extra_options, "FILE"]


# --- real moves ---

SAME_ADDRESS = {"host": 2}
SAME_SEEDS = {"host": 12, "foreign_seeds": [1]}
UNRELATED_NODE = Pod("test", "web", host=11)


@pytest.mark.parametrize(
    ("evidence", "moved_at", "others"),
    [
        pytest.param(SAME_ADDRESS, DURING_THE_CAPTURE, [], id="same address, new cluster"),
        pytest.param(SAME_ADDRESS, BEFORE_THE_CAPTURE, [UNRELATED_NODE], id="same address, existing cluster, earlier"),
        pytest.param(SAME_SEEDS, DURING_THE_CAPTURE, [UNRELATED_NODE], id="same seeds, existing cluster"),
        pytest.param(SAME_SEEDS, BEFORE_THE_CAPTURE, [], id="same seeds, new cluster, earlier"),
    ],
)
def test_restart_with_a_new_cluster_id_is_a_move_if_address_or_seeds_match(evidence, moved_at, others):
    old, new = Pod("prod", "db-1", host=2, end=moved_at), Pod("test", "db-1", start=moved_at + 3, **evidence)
    assert problems_in_prod(*PROD, old, *others, new) == DB_1_HAS_MOVED


@pytest.mark.parametrize("host", [2, 12], ids=["same address", "new address"])
def test_move_to_a_second_installation_is_recognized_by_the_seeds(host):
    moved = Pod("test", "db-1", host=host, start=23, foreign_seeds=[1])
    assert problems_in_prod(*PROD, OLD_DB_1, *TEST, moved) == DB_1_HAS_MOVED


def test_move_is_recognized_when_the_old_clusters_seeds_lead_to_the_node():
    moved = Pod("test", "db-1", host=12, start=23)
    survivors = Pod("prod", "db-0", host=1, foreign_seeds=[moved.host]), Pod("prod", "db-2", host=3)
    assert problems_in_prod(moved, *survivors, OLD_DB_1) == DB_1_HAS_MOVED


@pytest.mark.parametrize("timestamp_ids", [True, False])
def test_rollout_is_a_move_for_all_nodes_if_one_has_contacted_the_old_cluster(timestamp_ids):
    old = OLD_DB_1, Pod("prod", "db-3", host=4, end=40)
    new = Pod("test", "db-1", host=12, start=23, foreign_seeds=[1]), Pod("test", "db-3", host=14, start=43)
    assert problems_in_prod(*PROD, *old, *new, timestamp_ids=timestamp_ids) == [("other-cluster", ["db-1", "db-3"])]
