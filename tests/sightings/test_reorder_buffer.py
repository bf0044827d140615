# SPDX-License-Identifier: GPL-2.0-or-later
"""The buffer as a whole: clean captures, live use, pickling and memory limits."""

from __future__ import annotations

import pickle
import random

import pytest

from scapy_chitchat import read_messages, sent_messages
from scapy_chitchat.sightings import Sightings, reorder_buffer
from tests.support import PCAPS
from tests.support.captures import FIVE_NODES_PCAP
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


@pytest.mark.parametrize("name", ["v1-five-nodes.pcap", "v0-bad-cluster.pcap", "story.pcap.gz"])
def test_clean_capture_passes_through_as_the_same_message_objects(name):
    read = list(read_messages(PCAPS / name))
    assert list(map(id, sent_messages(read))) == list(map(id, read))


def test_live_buffer_releases_messages_after_20_ms_without_further_input():
    gossip = ScriptedGossip()
    gossip.round(A, B)
    stage = Sightings(live=True)
    assert [message for each in gossip.sent for message in stage.take(each)] == []
    assert stage.release(gossip.now + 10 * MS) == []
    assert endpoints_and_data(stage.release(gossip.now + 25 * MS)) == endpoints_and_data(gossip.sent)


@pytest.mark.parametrize("after", [7, 40, 90])
def test_pickling_the_buffer_midway_does_not_change_its_output(after):
    sent = ScriptedGossip().rounds(12)
    captures = captures_at_two_hosts(sent, {A.address}, lambda _: 40)
    sightings = sorted_by_time([*captures[0], *captures[1]])
    stage = Sightings(("a.pcap", "b.pcap"))
    out = []
    for place, each in enumerate(sightings):
        out += stage.take(each)
        if place % after == 0:
            stage = pickle.loads(pickle.dumps(stage))
    out += stage.finish()
    whole, corrections = correct_sightings(sightings, ("a.pcap", "b.pcap"))
    assert [each.datagram for each in out] == [each.datagram for each in whole]
    assert stage.corrections() == corrections


def test_captured_message_survives_pickling():
    (message,) = ScriptedGossip().sent[:1] or [next(read_messages(FIVE_NODES_PCAP))]
    assert pickle.loads(pickle.dumps(message)).datagram == message.datagram


@pytest.mark.parametrize("seed", range(20))
def test_every_damaged_sighting_is_either_released_or_counted_as_a_copy(seed):
    choice = random.Random(seed)
    sightings = []
    for each in ScriptedGossip().rounds(choice.randint(1, 12)):
        data = each.data[: choice.choice([3, 30, 1000, 1000, 1000])]
        changed = sighting_of(
            each,
            data=data,
            delay_ms=choice.choice([0, 0, 0, 0, 1, -40, 3_600_000, -3_600_000]),
            capture=choice.choice([0, 0, 0, 1]),
            network=choice.choice(["", "", "", "vlan 7", "vlan 8"]),
            source=choice.choice([each.datagram.source] * 9 + ["10.96.0.10"]),
        )
        sightings += [changed] * choice.choice([0, 1, 1, 1, 2, 3])
    stage = Sightings(("a", "b")[: choice.randint(0, 2)], live=choice.random() < 0.3)
    released = sum(len(stage.take(each)) for each in sightings) + len(stage.finish())
    assert released + stage.copies() == len(sightings)


@pytest.mark.parametrize(("bound", "most"), [("MAX_BYTES", 2000), ("MAX_HELD", 20)])
def test_buffer_releases_messages_early_to_stay_within_its_memory_limits(
    monkeypatch: pytest.MonkeyPatch, bound: str, most: int
) -> None:
    monkeypatch.setattr(reorder_buffer, bound, most)
    sightings, sent = Sightings(["a.pcap", "b.pcap"]), ScriptedGossip().rounds(3)
    held, released = 0, 0
    for message in sent:
        released += len(out := sightings.take(message))
        held += (len(message.data) if bound == "MAX_BYTES" else 1) - sum(
            len(each.data) if bound == "MAX_BYTES" else 1 for each in out
        )
        assert held <= most
    assert 0 < released < len(sent)
    assert len(sightings.finish()) == len(sent) - released


@pytest.mark.parametrize("put_aside", [False, True])
def test_message_released_early_is_not_released_again_when_its_turn_comes(put_aside: bool) -> None:
    gossip = ScriptedGossip()
    gossip.round(A, B)
    gossip.now += 60 * MS
    gossip.round(A, B)
    gossip.now += 60 * MS
    gossip.round(A, B)
    late = {0: 15, 2: 25}
    sightings, out = Sightings(live=True), []
    for message in sorted_by_time(
        [sighting_of(each, delay_ms=late.get(place, 0)) for place, each in enumerate(gossip.sent)]
    ):
        out += sightings.take(message)
        if put_aside:
            sightings = pickle.loads(pickle.dumps(sightings))
    assert endpoints_and_data(out + sightings.finish()) == endpoints_and_data(gossip.sent)
