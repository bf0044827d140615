# SPDX-License-Identifier: GPL-2.0-or-later
"""Copies are dropped, and identical messages that were really sent are kept."""

from __future__ import annotations

import pytest

from scapy_chitchat.sightings import Sightings
from scapy_chitchat.sightings.addressing import NodeEndpoints
from scapy_chitchat.sightings.copies import Copies
from scapy_chitchat.sightings.endpoints import Sighting
from tests.support.scripted_gossip import (
    A,
    B,
    C,
    ScriptedGossip,
    correct_sightings,
    endpoints_and_data,
    sighting_of,
    sorted_by_time,
)
from tests.support.scripted_messages import MS, START, ScriptedNode


def doubled(messages, number, direction=None):
    """So many copies of each message, or of those of one direction."""
    return sorted_by_time(
        sighting_of(each, delay_ms=copy / 100)
        for each in messages
        for copy in range(number if direction in (None, (each.source, each.destination)) else 1)
    )


@pytest.mark.parametrize("number", [2, 3, 5])
def test_copies_of_every_message_are_dropped_and_counted(number):
    sent = ScriptedGossip().rounds(4)
    found, corrections = correct_sightings(doubled(sent, number))
    assert endpoints_and_data(found) == endpoints_and_data(sent)
    assert corrections == [f"skipped {(number - 1) * len(sent)} duplicate messages"]


def test_copies_in_only_one_direction_are_dropped():
    sent = ScriptedGossip().rounds(4)
    found, _ = correct_sightings(doubled(sent, 3, (A.address, B.address)))
    assert endpoints_and_data(found) == endpoints_and_data(sent)


@pytest.mark.parametrize("number", [1, 3])
def test_two_identical_syns_in_one_round_are_both_kept(number):
    gossip = ScriptedGossip()
    gossip.rounds(2)
    gossip.round(A, B, B)
    assert endpoints_and_data(gossip.sent[-6:-5]) == endpoints_and_data(gossip.sent[-5:-4])
    found, _ = correct_sightings(doubled(gossip.sent, number))
    assert endpoints_and_data(found) == endpoints_and_data(gossip.sent)


@pytest.mark.parametrize("number", [2, 3])
def test_burst_of_20_identical_acks_is_kept(number):
    gossip = ScriptedGossip()
    gossip.rounds(2)
    gossip.round(A, *[B] * 20)
    assert len({bytes(each.data) for each in gossip.sent[-39::2]}) == 1
    found, _ = correct_sightings(doubled(gossip.sent, number))
    assert endpoints_and_data(found) == endpoints_and_data(gossip.sent)


def test_syn_ack_that_the_network_duplicates_after_3_ms_is_kept_twice():
    sent = ScriptedGossip().rounds(4)
    place = next(place for place, each in enumerate(sent) if place > 20 and each.data[3] == 1)
    twice = sorted_by_time([*sent, sighting_of(sent[place], delay_ms=3)])
    assert len(correct_sightings(twice)[0]) == len(sent) + 1
    copied = sorted_by_time([*doubled(sent, 2), *doubled([sighting_of(sent[place], delay_ms=3)], 2)])
    assert len(correct_sightings(copied)[0]) == len(sent) + 1


def test_network_duplicate_does_not_make_later_identical_syns_look_like_copies():
    gossip = ScriptedGossip()
    gossip.rounds(3)
    doubled_one = next(each for each in gossip.sent if (each.source, each.data[3]) == (A.address, 1))
    assert doubled_one.destination == B.address
    gossip.round(A, B, B)
    # copies of something else make the stage look for copies everywhere
    sightings = sorted_by_time([*doubled(gossip.sent, 2, (C.address, A.address)), sighting_of(doubled_one, delay_ms=3)])
    assert len(correct_sightings(sightings)[0]) == len(gossip.sent) + 1


def test_copy_of_a_message_that_had_to_be_reordered_is_still_dropped():
    gossip = ScriptedGossip()
    gossip.rounds(4)
    sent = list(gossip.sent)
    place = next(place for place, each in enumerate(sent) if place > 40 and each.data[3] == 1)
    sent[place] = sighting_of(sent[place], delay_ms=5)
    found, _ = correct_sightings(sorted_by_time(doubled(sent, 2)))
    assert len(found) == len(sent)


def test_sender_is_the_generation_whose_heartbeat_rises_even_if_its_id_is_lower():
    old, new = ScriptedNode(1, 9), ScriptedNode(1, 3)
    gossip = ScriptedGossip((old, B))
    gossip.rounds(2)
    after = ScriptedGossip((new, B), now=gossip.now + 3000 * MS)
    after.heartbeats[new] = 1
    after.known[new][old] = 100
    after.rounds(2)
    stage = Sightings(["a.pcap"])
    for message in gossip.sent + after.sent:
        stage.take(message)
    speaker = stage._endpoints.direction(gossip.sent[2].datagram).sender
    assert speaker.generation.generation_id == 3


def test_identical_ack_a_second_later_is_not_taken_for_a_missing_copy():
    gossip = ScriptedGossip()
    gossip.round(A, B)
    direction = NodeEndpoints().direction(gossip.sent[2].datagram)
    direction.burst_lengths[0] = [2]

    def sighting(later):
        return Sighting(START + later * MS, later, gossip.sent[2], direction, kind=2, heartbeat=0, answered_heartbeat=0)

    copies = Copies()
    assert not copies.detect(sighting(0))
    assert not copies.detect(sighting(1000))
