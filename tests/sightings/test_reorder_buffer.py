# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``Sightings`` as a whole: clean captures, live use, memory limits and pickling.

A distributed export pickles the buffer, so that the next part can carry on in another process.
"""

import pickle
import random

import pytest

from scapy_chitchat import sent_messages
from scapy_chitchat.sightings import Sightings, reorder_buffer
from tests.support import PCAPS
from tests.support.engine_runs import cached_messages
from tests.support.scripted_gossip import (
    A,
    B,
    ScriptedGossip,
    captures_at_two_hosts,
    correct_sightings,
    endpoints_and_data,
    sighting_of,
    sorted_by_time,
)
from tests.support.scripted_messages import MS

TWO_FILES = ("a.pcap", "b.pcap")


def pickled_copy(value):
    return pickle.loads(pickle.dumps(value))


@pytest.mark.parametrize("name", ["v1-five-nodes.pcap", "v0-bad-cluster.pcap", "story.pcap.gz"])
def test_clean_capture_passes_through_as_the_same_message_objects(name):
    messages = cached_messages(PCAPS / name)
    assert list(map(id, sent_messages(messages))) == list(map(id, messages))


def test_live_buffer_releases_messages_after_20_ms_without_further_input():
    gossip = ScriptedGossip()
    gossip.round(A, B)
    buffer = Sightings(live=True)
    for message in gossip.sent:
        assert buffer.take(message) == []
    assert buffer.release(gossip.now + 10 * MS) == []
    assert endpoints_and_data(buffer.release(gossip.now + 25 * MS)) == endpoints_and_data(gossip.sent)


@pytest.mark.parametrize("messages_between_pickles", [7, 90])
def test_pickling_the_buffer_midway_does_not_change_its_output(messages_between_pickles):
    first, second = captures_at_two_hosts(ScriptedGossip().rounds(12), {A.address}, lambda _: 40)
    captured = sorted_by_time(first + second)
    expected, expected_corrections = correct_sightings(captured, TWO_FILES)

    buffer, released = Sightings(TWO_FILES), []
    for index, message in enumerate(captured):
        released += buffer.take(message)
        if index % messages_between_pickles == 0:
            buffer = pickled_copy(buffer)
    released += buffer.finish()
    assert [message.datagram for message in released] == [message.datagram for message in expected]
    assert buffer.corrections() == expected_corrections


def test_captured_message_survives_pickling():
    message, *_ = ScriptedGossip().rounds(1)
    assert pickled_copy(message).datagram == message.datagram


@pytest.mark.parametrize("pickle_after_each", [False, True], ids=["one buffer", "pickled"])
def test_message_released_early_is_not_released_again_when_its_turn_comes(pickle_after_each):
    gossip = ScriptedGossip()
    for _ in range(3):
        gossip.round(A, B)
        gossip.now += 60 * MS  # longer than the 20 ms for which a live buffer holds messages
    # The first Syn is captured after its SynAck, and so has to be released early.
    syn, syn_ack, ack, *others = gossip.sent
    captured = sorted_by_time([sighting_of(syn, delay_ms=15), syn_ack, sighting_of(ack, delay_ms=25), *others])

    buffer, released = Sightings(live=True), []
    for message in captured:
        released += buffer.take(message)
        if pickle_after_each:
            buffer = pickled_copy(buffer)
    released += buffer.finish()
    assert endpoints_and_data(released) == endpoints_and_data(gossip.sent)


def randomly_damaged_sightings(message, rng):
    """Return up to three sightings of a message, which may be truncated, mistimed, or on another network."""
    hour_in_ms = 3_600_000
    sighting = sighting_of(
        message,
        data=message.data[: rng.choice([3, 30, None, None, None])],
        delay_ms=rng.choice([0, 0, 0, 0, 1, -40, hour_in_ms, -hour_in_ms]),
        capture=rng.choice([0, 0, 0, 1]),
        network=rng.choice(["", "", "", "vlan 7", "vlan 8"]),
        source=rng.choice([message.datagram.source] * 9 + ["10.96.0.10"]),
    )
    return [sighting] * rng.choice([0, 1, 1, 1, 2, 3])


@pytest.mark.parametrize("seed", range(20))
def test_every_damaged_sighting_is_either_released_or_counted_as_a_copy(seed):
    rng = random.Random(seed)
    sent = ScriptedGossip().rounds(rng.randint(1, 12))
    captured = [sighting for message in sent for sighting in randomly_damaged_sightings(message, rng)]
    known_files = TWO_FILES[: rng.randint(0, 2)]

    buffer = Sightings(known_files, live=rng.random() < 0.3)
    released = [message for sighting in captured for message in buffer.take(sighting)] + buffer.finish()
    assert len(released) + buffer.copies() == len(captured)


def total_bytes(messages):
    return sum(len(message.data) for message in messages)


@pytest.mark.parametrize(("limit_name", "limit", "size_of"), [("MAX_BYTES", 2000, total_bytes), ("MAX_HELD", 20, len)])
def test_buffer_releases_messages_early_to_stay_within_its_memory_limits(monkeypatch, limit_name, limit, size_of):
    monkeypatch.setattr(reorder_buffer, limit_name, limit)
    sent = ScriptedGossip().rounds(3)
    buffer, released = Sightings(TWO_FILES), []  # otherwise, it would hold everything while waiting for b.pcap
    for count, message in enumerate(sent, start=1):
        released += buffer.take(message)
        assert size_of(sent[:count]) - size_of(released) <= limit
    assert 0 < len(released) < len(sent)
    assert len(buffer.finish()) == len(sent) - len(released)
