# SPDX-License-Identifier: GPL-2.0-or-later
"""A node that changes its cluster_id is recognized, and a namesake in another cluster doesn't explain a dead node."""

import shlex
from dataclasses import dataclass, field
from math import inf

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.diagnosis import Diagnosis
from tests.support.scripted_messages import MS, START, Entry, ScriptedEngine, ScriptedNode

LENGTH = 90


@dataclass
class Pod:
    """One generation. Its times are in seconds from the start of the capture, and may be negative."""

    cluster_id: str
    name: str
    host: int
    start: int = -500
    end: float = inf
    foreign_seeds: list[int] = field(default_factory=list)
    """The hosts of another cluster that it also sends Syns to."""


class Capture(ScriptedEngine):
    """Scripted traffic, in which each running pod completes one handshake per second."""

    def __init__(self, pods, *, has_timestamps, networks):
        super().__init__(Settings(interval=1.0))
        self.pods = pods
        self.has_timestamps = has_timestamps
        self.networks = networks
        self.network = ""
        self.heartbeats = {self.who(pod): 100 if pod.start < 0 else 1 for pod in pods}
        self.diagnosis = Diagnosis(self.cluster)
        for second in range(LENGTH):
            self.now = START + second * 1000 * MS
            running = [pod for pod in pods if pod.start <= second < pod.end]
            for pod in running:
                self.gossip(pod, running, second)

    def who(self, pod):
        generation_id = START + pod.start * 1000 * MS if self.has_timestamps else 1000 + pod.start
        return ScriptedNode(pod.host, generation_id, pod.name)

    def digest_of(self, pod, second):
        self.heartbeats[self.who(pod)] += 1
        known = [self.who(other) for other in self.pods if other.cluster_id == pod.cluster_id and other.start <= second]
        return {who: Entry(heartbeat=self.heartbeats[who]) for who in known}

    def gossip(self, pod, running, second):
        self.network = self.networks.get(pod.cluster_id, "")
        who, digest = self.who(pod), self.digest_of(pod, second)
        members = [other for other in running if other.cluster_id == pod.cluster_id]
        peer = members[members.index(pod) - 1]
        for seed in running:
            if seed.host in pod.foreign_seeds and seed.cluster_id != pod.cluster_id:
                self.syn(who, self.who(seed), digest, pod.cluster_id)
                self.bad_cluster(self.who(seed), who)
        self.syn(who, self.who(peer), digest, pod.cluster_id)
        self.syn_ack(self.who(peer), who, self.digest_of(peer, second))
        self.ack(who, self.who(peer))

    def feed_captured(self, message):
        message.datagram = message.datagram._replace(network=self.network)
        for event in self.cluster.feed(message):
            self.diagnosis.see(event)


def problems(pods, *, has_timestamps=True, networks=None):
    return Capture(pods, has_timestamps=has_timestamps, networks=networks or {}).diagnosis.problems()


def in_prod(pods, **options):
    """Return the kind and the nodes of each problem in the cluster called prod."""
    return [(found.kind, list(found.nodes)) for found in problems(pods, **options) if found.cluster_id == "prod"]


PROD = [Pod("prod", "db-0", 1), Pod("prod", "db-2", 3)]
TEST = [Pod("test", "db-0", 11), Pod("test", "db-2", 13)]
DEATHS = {"before the capture": -30, "during the capture": 20}


@pytest.mark.parametrize("has_timestamps", [True, False])
@pytest.mark.parametrize("death", DEATHS.values(), ids=DEATHS)
@pytest.mark.parametrize("namesake_start", [-900, -100, -10, 10, 22, 60])
def test_node_that_dies_is_still_dead_if_another_cluster_has_a_namesake(namesake_start, death, has_timestamps):
    prod = [*PROD, Pod("prod", "db-1", 2, end=death)]
    expected = in_prod(prod, has_timestamps=has_timestamps)
    assert expected in ([("dead", ["db-1"])], [("unreachable", ["db-1"])])
    assert in_prod([*prod, *TEST, Pod("test", "db-1", 12, namesake_start)], has_timestamps=has_timestamps) == expected


def test_namesake_that_starts_during_a_slow_restart_is_not_a_move():
    pods = [*PROD, Pod("prod", "db-1", 2, end=10), Pod("prod", "db-1", 4, 60), *TEST, Pod("test", "db-1", 12, 20)]
    assert in_prod(pods) == [("restarted", ["db-1"])]


def test_namesake_that_restarts_at_the_dead_nodes_address_is_not_a_move():
    namesakes = [Pod("test", "db-1", 12, end=25), Pod("test", "db-1", 2, 30)]
    assert in_prod([*PROD, Pod("prod", "db-1", 2, end=20), *TEST, *namesakes]) == [("dead", ["db-1"])]


@pytest.mark.parametrize("host", [2, 4], ids=["its own address", "another dead node's address"])
def test_second_installation_that_reuses_an_address_is_not_a_move(host):
    # Nodes keep sending Syns to dead members, and whoever has the address now rejects them.
    survivors = [Pod("prod", "db-0", 1, foreign_seeds=[host]), Pod("prod", "db-2", 3)]
    dead = [Pod("prod", "db-1", 2, end=20), Pod("prod", "db-3", 4, end=20)]
    test = [Pod("test", "db-0", 11, 30), Pod("test", "db-2", 13, 30), Pod("test", "db-1", host, 30)]
    assert in_prod([*survivors, *dead, *test]) == [("dead", ["db-1", "db-3"])]


@pytest.mark.parametrize("host", [2, 12], ids=["same address", "new address"])
def test_move_to_a_second_installation_is_recognized_by_the_seeds(host):
    moved = Pod("test", "db-1", host, 23, foreign_seeds=[1])
    assert in_prod([*PROD, Pod("prod", "db-1", 2, end=20), *TEST, moved]) == [("other-cluster", ["db-1"])]


def test_wrong_seed_on_a_different_node_does_not_make_a_namesake_a_move():
    test = [Pod("test", "db-0", 11, foreign_seeds=[1]), Pod("test", "db-1", 12, 30)]
    assert in_prod([*PROD, Pod("prod", "db-1", 2, end=20), *test]) == [("dead", ["db-1"])]


def test_same_name_and_address_on_another_vlan_is_not_a_move():
    test = [Pod("test", "db-0", 1), Pod("test", "db-2", 3), Pod("test", "db-1", 2, 30)]
    networks = {"prod": "vlan 1", "test": "vlan 2"}
    assert in_prod([*PROD, Pod("prod", "db-1", 2, end=20), *test], networks=networks) == [("dead", ["db-1"])]


@pytest.mark.parametrize("death", DEATHS.values(), ids=DEATHS)
@pytest.mark.parametrize("existing", [[], [Pod("test", "web", 11)]], ids=["new cluster", "existing cluster"])
@pytest.mark.parametrize(("host", "seeds"), [(2, []), (12, [1])], ids=["same address", "same seeds"])
def test_restart_with_a_new_cluster_id_is_a_move_if_address_or_seeds_match(host, seeds, existing, death):
    moved = Pod("test", "db-1", host, death + 3, foreign_seeds=seeds)
    assert in_prod([*PROD, Pod("prod", "db-1", 2, end=death), *existing, moved]) == [("other-cluster", ["db-1"])]


def test_move_is_recognized_when_the_old_clusters_seeds_lead_to_the_node():
    pods = [Pod("prod", "db-0", 1, foreign_seeds=[12]), Pod("prod", "db-2", 3), Pod("prod", "db-1", 2, end=20)]
    assert in_prod([Pod("test", "db-1", 12, 23), *pods]) == [("other-cluster", ["db-1"])]


@pytest.mark.parametrize("has_timestamps", [True, False])
def test_rollout_is_a_move_for_all_nodes_if_one_has_contacted_the_old_cluster(has_timestamps):
    old = [*PROD, Pod("prod", "db-1", 2, end=20), Pod("prod", "db-3", 4, end=40)]
    new = [Pod("test", "db-1", 12, 23, foreign_seeds=[1]), Pod("test", "db-3", 14, 43)]
    assert in_prod(old + new, has_timestamps=has_timestamps) == [("other-cluster", ["db-1", "db-3"])]


@pytest.mark.parametrize(("namesake", "options"), [("db-1", ["--cluster-id", "prod"]), ("web", [])])
def test_suggested_command_has_cluster_id_only_if_there_is_a_namesake(namesake, options):
    (problem,) = problems([*PROD, Pod("prod", "db-1", 2, end=-30), *TEST, Pod("test", namesake, 12)])
    words = shlex.split(problem.next)
    assert words[words.index("--node") :] == ["--node", "db-1", *options, "FILE"]
