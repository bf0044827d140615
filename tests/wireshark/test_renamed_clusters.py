# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the dissector treats a renamed cluster as one cluster, and keeps separate clusters apart."""

import random
import re
from functools import cache
from math import inf
from types import SimpleNamespace

import pytest
from scapy.layers.l2 import Dot1Q, Ether

from scapy_chitchat.records.classes import BadCluster, Syn, SynAck
from tests.support.capture_files import write_payloads
from tests.support.dissecting import NODE_IPS, ScriptedCapture, digest_entry, info_tags, statistics_rows
from tests.support.programs import needs_peer
from tests.support.trust.simulation import Simulation, address_of
from tests.support.tsharks import Tshark, both_dissectors, every_c_dissector, every_dissector, last_tshark

NEW_IP = "10.0.0.9"


def node_events(tshark, capture, *options):
    """Return all the restart and shared node ID tags, sorted."""
    tags = " ".join(info_tags(tshark, capture, *options).values())
    return sorted(re.findall(r"\[(?:Restart|Shared node ID)[^]]*\]", tags))


# --- the rule ---


def digest(carol_generation=1, **heartbeats):
    return [
        digest_entry(name, NODE_IPS[name], generation=carol_generation if name == "carol" else 1, heartbeat=heartbeat)
        for name, heartbeat in sorted(heartbeats.items())
    ]


def handshake_across_ids(answer=None, bob=20, asked="alice"):
    """Return a script in which alice sends a Syn with the ID "old", and then answers one from bob with the ID "new"."""
    script = ScriptedCapture()
    script.send(0, "alice", "carol", Syn(cluster_id="old", digest=digest(alice=10, carol=5)))
    script.send(0.1, "bob", asked, Syn(cluster_id="new", digest=digest(bob=bob)))
    script.send(0.101, "alice", "bob", SynAck(digest=answer or digest(alice=11, bob=bob, carol=5)))
    return script


def are_linked(tshark, script, folder, vlans=(0, 0, 0)):
    """Return whether "old" and "new" are one cluster after the script, whose frames are put on these VLANs.

    To find out, we add a node that only "old" knows, and restart it under "new".
    """
    for generation, cluster_id in enumerate(["old", "new"], 1):
        entries = [digest_entry("dave", NEW_IP, generation=generation)]
        script.send(generation, NEW_IP, "alice", Syn(cluster_id=cluster_id, digest=entries))
    for index, vlan in enumerate([*vlans, 0, 0]):
        packet = script.frames[index]
        ethernet = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
        script.frames[index] = ethernet / Dot1Q(vlan=vlan) / packet if vlan else ethernet / packet
        script.frames[index].time = packet.time
    return "[Restart: dave]" in node_events(tshark, script.write(folder), "-2")


@every_dissector
@pytest.mark.parametrize(
    ("vlans", "expected"), [((0, 0, 0), True), ((7, 7, 7), True), ((8, 7, 7), False), ((7, 8, 7), False)]
)
def test_ids_are_linked_by_a_handshake_on_one_vlan(tshark, tmp_path, vlans, expected):
    assert are_linked(tshark, handshake_across_ids(), tmp_path, vlans) == expected


NO_EVIDENCE = {
    "replayed answer": {"answer": digest(alice=10, bob=20, carol=5)},
    "lower heartbeat": {"answer": digest(alice=11, bob=20, carol=4)},
    "missing member": {"answer": digest(alice=11, bob=20, carol=5, carol_generation=2)},
    "no echo": {"answer": digest(alice=11, bob=21, carol=5)},
    "probe": {"bob": 0},
    "Syn to another node": {"asked": "carol"},
    "new owner": {"answer": [*digest(alice=10, bob=20, carol=5), digest_entry("eve", "10.0.0.1", heartbeat=30)]},
}


@both_dissectors
@pytest.mark.parametrize("case", NO_EVIDENCE)
def test_ids_stay_separate_unless_the_heartbeats_fit(tshark, tmp_path, case):
    assert not are_linked(tshark, handshake_across_ids(**NO_EVIDENCE[case]), tmp_path)


@last_tshark
def test_members_table_shows_one_cluster(tshark, tmp_path):
    rows = statistics_rows(tshark, handshake_across_ids().write(tmp_path), "members")
    assert [row["Cluster"] for row in rows] == ["old"] * 3


@both_dissectors
def test_node_is_only_blamed_for_refusing_the_other_id_if_it_is_still_running(tshark, tmp_path):
    script = handshake_across_ids()
    for second in (1, 2):
        script.send(second, "alice", "carol", Syn(cluster_id="old", digest=digest(alice=20 + second)))
        script.send(second + 0.1, "bob", "alice", Syn(cluster_id="new", digest=digest(bob=20 + second)))
        script.send(second + 0.101, "alice", "bob", BadCluster())
    tags = info_tags(tshark, script.write(tmp_path))
    assert tags[6] == "[Refused: bob, cluster new, by 10.0.0.1:7280]"
    assert tags[9] == "[Refused: bob, cluster new, by alice of cluster old]"


# --- rolling restarts of real nodes ---

SECONDS = 30
START = 1_790_000_000


@cache
def rolling_restart(seed):
    """Simulate a random rolling restart. Return the captured datagrams, and when each address got its new node."""
    rng = random.Random(seed)
    hosts = [f"10.0.0.{number + 1}" for number in range(rng.randint(3, 5))]
    new_hosts = rng.choice([hosts, [f"10.0.1.{number + 1}" for number in range(len(hosts))]])

    def start(at, host, number):
        node = {"name": f"node-{number}", "generation": START + at, "seeds": sorted({*hosts, *new_hosts}), "keys": []}
        return {"at": at, "host": host, "op": "start", **node}

    steps = [start(0, host, number) for number, host in enumerate(hosts)]
    renamed_at = {}
    at = 5
    for number in rng.sample(range(len(hosts)), len(hosts)):
        steps += [{"at": at, "host": hosts[number], "op": "kill"}, start(at + 1, new_hosts[number], number)]
        renamed_at[new_hosts[number]] = at + 1
        at += rng.randint(2, 4)
    script = {"seconds": SECONDS, "grace": 3600, "steps": steps, "links": []}
    datagrams = Simulation(SimpleNamespace(script=lambda: script)).datagrams
    capture_start, loss = rng.choice([0, 4]), rng.choice([0, 0.1])
    captured = [datagram for datagram in datagrams if datagram.sent >= capture_start and rng.random() >= loss]
    return captured, renamed_at


def write_rolling_restart(path, seed, new_id):
    """Write a rolling restart in which the new nodes use ``new_id``. The old ones use "prod"."""
    captured, renamed_at = rolling_restart(seed)
    payloads = []
    for sent, _, source, destination, payload in captured:
        is_syn = payload[3] == 0
        if is_syn and sent >= renamed_at.get(address_of(source), inf):
            payload = payload.removesuffix(b"prod") + new_id  # a Syn ends with its cluster ID
        payloads.append((payload, address_of(source), address_of(destination)))
    return write_payloads(path, payloads, [round(1000 * datagram.sent) for datagram in captured])


SEEDS = range(4)


@pytest.mark.long
@needs_peer
@both_dissectors
@pytest.mark.parametrize("seed", SEEDS)
def test_rename_does_not_change_the_restarts(tshark, tmp_path, seed):
    expected = node_events(tshark, write_rolling_restart(tmp_path / "plain.pcap", seed, b"prod"))
    assert expected
    assert node_events(tshark, write_rolling_restart(tmp_path / "renamed.pcap", seed, b"next")) == expected


@needs_peer
@every_c_dissector
@pytest.mark.parametrize("options", [(), ("-2",)])
def test_both_dissectors_tag_the_same_frames(tshark, tmp_path, options):
    capture = write_rolling_restart(tmp_path / "renamed.pcap", 0, b"next")
    assert info_tags(tshark, capture, *options) == info_tags(Tshark(tshark.folder), capture, *options)
