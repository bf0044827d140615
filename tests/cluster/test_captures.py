# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the engine on captures of healthy real clusters, both complete and with messages removed or shuffled."""

import json
import random

import pytest

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster import Cluster
from tests.support import PCAPS
from tests.support.captures import FIVE_NODES_PCAP, THREE_NODES_PCAP
from tests.support.engine_runs import cached_engine_run, cached_messages, run_engine
from tests.support.scripted_gossip import sighting_of

GC_RESETS_PCAP = PCAPS / "v0-gc-resets.pcap.gz"
"""Nodes that delete keys and garbage-collect them, with a gossip interval of 0.2 s and a grace period of 2 s."""

each_healthy_capture = pytest.mark.parametrize(
    "path",
    [
        THREE_NODES_PCAP,
        pytest.param(GC_RESETS_PCAP, marks=pytest.mark.long),
        pytest.param(FIVE_NODES_PCAP, marks=pytest.mark.long),
        pytest.param(PCAPS / "v0-ipv6.pcap", marks=pytest.mark.long),
        pytest.param(PCAPS / "v0-large-fragmented.pcap.gz", marks=pytest.mark.long),
        pytest.param(PCAPS / "v1-emptied-nodes.pcap.gz", marks=pytest.mark.long),
    ],
    ids=lambda path: path.name,
)


@each_healthy_capture
def test_every_digest_entry_in_a_complete_capture_is_predicted(path):
    run = cached_engine_run(path)
    (estimates,) = run.cluster.estimates()
    assert estimates.entries > 500
    assert estimates.predicted == 1
    assert estimates.not_captured == 0
    assert run.events_of("contradiction", "contested") == []


def certain_values(state):
    """Return each key's version and value wherever the state is certain of them.

    The replica's max_version is part of the dict's key, so that only replicas at the same version are compared.
    """
    values = {}
    for observer in state.observers:
        for replica in observer.replicas:
            for key, held in replica.key_values.items():
                if held.certain and not replica.presumed:
                    place = (observer.node_id, replica.node_id, replica.generation_id, replica.max_version, key)
                    values[place] = (held.version, held.value)
    return values


@each_healthy_capture
@pytest.mark.parametrize("loss_rate", [0.05, 0.3])
def test_values_marked_certain_in_a_lossy_capture_match_the_complete_one(path, loss_rate):
    (complete_state,) = cached_engine_run(path).cluster.at()
    rng = random.Random(7)
    lossy_run = run_engine(message for message in cached_messages(path) if rng.random() >= loss_rate)
    (lossy_state,) = lossy_run.cluster.at(complete_state.time)
    assert lossy_state.predicted < 1, "the engine didn't notice that messages are missing"

    expected, actual = certain_values(complete_state), certain_values(lossy_state)
    in_both = expected.keys() & actual.keys()
    assert in_both
    assert {place: actual[place] for place in in_both} == {place: expected[place] for place in in_both}


def test_shuffled_and_duplicated_messages_still_give_a_valid_state():
    messages = cached_messages(GC_RESETS_PCAP)[:600]
    rng = random.Random(3)
    for _ in range(3):
        shuffled_half = rng.sample(messages, 300)
        duplicates = rng.choices(messages, k=100)
        (state,) = run_engine(shuffled_half + duplicates).cluster.at()
        assert json.loads(state.as_json())["nodes"]


def test_feeding_the_same_capture_repeatedly_does_not_use_more_memory():
    cluster = Cluster()
    sizes = []
    for hour in range(4):
        for message in cached_messages(THREE_NODES_PCAP):
            an_hour = 3600 * 10**message.datagram.decimals
            cluster.feed(sighting_of(message, time=message.datagram.time + hour * an_hour))
        (tracker,) = cluster._trackers.values()
        sizes.append(
            {
                "generations": len(cluster._roster),
                "versions": sum(len(history.versions) for history in tracker.key_values.histories.values()),
                "replicas": sum(len(observer.replicas) for observer in tracker.observers.values()),
            }
        )
    assert sizes == [sizes[0]] * 4


def test_estimates_find_the_gossip_interval_and_tombstone_grace_period():
    (estimates,) = cached_engine_run(GC_RESETS_PCAP).cluster.estimates()
    assert estimates.gossip_interval.seconds == pytest.approx(0.2, rel=0.02)
    assert estimates.tombstone_grace.seconds == pytest.approx(2.0, rel=0.02)


@pytest.mark.parametrize(
    "path", [THREE_NODES_PCAP, pytest.param(FIVE_NODES_PCAP, marks=pytest.mark.long)], ids=lambda path: path.name
)
def test_calling_at_after_every_message_does_not_change_the_final_state(path):
    cluster = Cluster()
    for message in cached_messages(path):
        cluster.feed(message)
        cluster.at()
    assert cluster.at() == cached_engine_run(path).cluster.at()


def test_messages_of_an_unknown_type_cause_no_extra_events():
    """A future chitchat may add message types. Old nodes drop them without increasing their heartbeat."""
    unknown_type = b"\x53\xb0\0\x09?"  # the magic number, version 0, type 9 and a one-byte body
    messages = []
    for index, message in enumerate(cached_messages(THREE_NODES_PCAP)):
        messages.append(message)
        if index % 10 == 0:
            datagram = message.datagram._replace(data=unknown_type, time=message.datagram.time + 1)
            messages.append(CapturedMessage(datagram))

    expected = [(event.event, event.node_id) for event in cached_engine_run(THREE_NODES_PCAP).events]
    assert [(event.event, event.node_id) for event in run_engine(messages).events] == expected
