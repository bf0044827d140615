# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests who is said to have skipped a value, and who to have got it last, mostly against simulated real nodes."""

import random
from types import SimpleNamespace

import pytest

from scapy_chitchat import Cluster, KeyValueOpRecord, decode, read_messages
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster import Settings
from scapy_chitchat.records.sections import delta_of
from tests.support import PCAPS
from tests.support.captures import STORY_PCAP
from tests.support.commands import json_output_of, output_of
from tests.support.programs import needs_peer
from tests.support.trust.simulation import Simulation, write_simulated_capture

NODES = 6
END = 110


def simulate(seed, loss, delay):
    """Run a cluster in which three nodes keep changing a key. Each link loses and delays datagrams."""
    chance = random.Random(seed)
    hosts = [f"10.0.{number}.1" for number in range(NODES)]
    start = {"op": "start", "generation": 1, "seeds": hosts[:1], "keys": []}
    steps = [{**start, "at": chance.random(), "host": host, "name": f"n{n}"} for n, host in enumerate(hosts)]
    for host in hosts[:3]:
        time = 45
        while (time := time + chance.choice([0.2, 0.5, 1, 3]) * chance.uniform(0.5, 1.5)) < END - 10:
            steps.append({"at": round(time, 3), "host": host, "op": "set", "key": "k", "value": str(time)})
    link = {"since": 8, "until": END, "loss": loss, "mtu": 0}
    links = [
        {**link, "sources": [one], "destinations": [other], "delay": round(chance.random() * delay, 3)}
        for one in hosts
        for other in hosts
        if one != other
    ]
    script = {"seconds": END, "grace": 3600, "steps": sorted(steps, key=lambda step: step["at"]), "links": links}
    return Simulation(SimpleNamespace(script=lambda: script, end=END))


def values_held(simulation):
    """Return (observer, owner, version) for each value that a node applied, going by the order of arrival."""
    latest, held = {}, set()
    arrived = [datagram for datagram in simulation.datagrams if datagram.arrived]
    for datagram in sorted(arrived, key=lambda datagram: datagram.arrived):
        observer = f"n{datagram.machines[1]}"
        for op in delta_of(decode(datagram.payload)):
            if isinstance(op, KeyValueOpRecord) and op.version > latest.get((observer, op.node_id), 0):
                latest[observer, op.node_id] = op.version
                held.add((observer, op.node_id, op.version))
    return held


def marked_skips(path, captured, **options):
    cluster = Cluster(Settings(follow=("k", "*")))
    for message in read_messages(write_simulated_capture(path, captured, **options)):
        cluster.feed(message)
    return {
        (rung.observer.node_id, step.subject.node_id, step.version)
        for step in cluster.followed()
        for rung in step.rungs
        if rung.skipped
    }


@pytest.mark.long
@needs_peer
@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize(("loss", "delay"), [(0, 0.08), (0.1, 0.4), (0.3, 0.4), (0.3, 1.5)])
def test_no_node_is_marked_as_skipping_a_value_that_it_had(tmp_path, seed, loss, delay):
    simulation = simulate(seed, loss, delay)
    held, whole, path = values_held(simulation), simulation.captured(), tmp_path / "capture.pcap"
    chance = random.Random(seed)

    assert marked_skips(path, whole) & held == set()
    assert marked_skips(path, simulation.captured(SimpleNamespace(number=NODES - 1))) & held == set()
    assert marked_skips(path, [pair for pair in whole if chance.random() > 0.1]) & held == set()


@pytest.mark.long
@needs_peer
def test_most_skips_are_marked_if_the_capture_is_whole_and_messages_arrive_in_order(tmp_path):
    simulation = simulate(seed=0, loss=0, delay=0)
    held = values_held(simulation)
    possible = {(f"n{n}", owner, version) for _, owner, version in held for n in range(NODES) if f"n{n}" != owner}

    marked = marked_skips(tmp_path / "capture.pcap", simulation.captured())

    assert len(marked) > len(possible - held) / 2 > 0


def test_no_skip_is_marked_once_a_delta_to_that_node_was_truncated():
    cluster = Cluster(Settings(follow=("readiness", "indexer-1")))
    messages = list(read_messages(STORY_PCAP))
    ack = next(m for m in messages if m.frame > 1000 and m.message.type == "Ack" and m.destination == "127.0.0.4:7280")
    for message in messages:
        cluster.feed(message)
        if message is ack:
            cluster.feed(CapturedMessage(ack.datagram._replace(data=ack.data[:4], cut=True)))
    assert not any(rung.skipped for step in cluster.followed() for rung in step.rungs)


def test_follow_marks_the_node_that_was_never_sent_a_value_and_keeps_its_time():
    arguments = ("follow", "readiness", "--node", "indexer-1", STORY_PCAP)
    rungs = [(step["version"], rung) for step in json_output_of(*arguments) for rung in step["observers"]]
    ((version, skipper),) = [(version, rung) for version, rung in rungs if "skipped" in rung]

    assert (version, skipper["node_id"], skipper["skipped"], skipper["why"]) == (10, "searcher-0", True, None)
    assert "+9.021 s  skipped this value\n  all 10 observers caught up in 9.021 s" in output_of(*arguments)


@pytest.mark.parametrize("name", ["quickwit-metastore-killed", "quickwit-rolling-restart", "quickwit-healthy"])
def test_node_that_is_named_as_last_did_not_have_the_version_before_another(name):
    cluster = Cluster(Settings(follow=("*", "*"), follow_limit=100_000))
    events = [
        event for event in cluster.events(read_messages(PCAPS / f"{name}.pcap.gz")) if event.event == "propagated"
    ]
    steps = {(step.subject.generation_id, step.version): step for step in cluster.followed()}
    compared = 0
    for event in events:
        step = steps.get((event.generation_id, event.version))
        times = {rung.observer.node_id: rung.time for rung in step.rungs if rung.time} if step else {}
        if event.last in times:
            compared += 1
            assert times[event.last] >= max(time for time in times.values() if time <= event.time)
    assert compared
