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
def test_copies_are_one_message(number):
    sent = ScriptedGossip().rounds(4)
    found, corrections = correct_sightings(doubled(sent, number))
    assert endpoints_and_data(found) == endpoints_and_data(sent)
    assert corrections == [f"skipped {(number - 1) * len(sent)} duplicate messages"]


def test_each_direction_has_its_own_number_of_copies():
    sent = ScriptedGossip().rounds(4)
    found, _ = correct_sightings(doubled(sent, 3, (A.address, B.address)))
    assert endpoints_and_data(found) == endpoints_and_data(sent)


@pytest.mark.parametrize("number", [1, 3])
def test_nodes_send_equal_syns_and_acks_in_a_round(number):
    gossip = ScriptedGossip()
    gossip.rounds(2)
    gossip.round(A, B, B)
    assert endpoints_and_data(gossip.sent[-6:-5]) == endpoints_and_data(gossip.sent[-5:-4])
    found, _ = correct_sightings(doubled(gossip.sent, number))
    assert endpoints_and_data(found) == endpoints_and_data(gossip.sent)


@pytest.mark.parametrize("number", [2, 3])
def test_a_node_that_wakes_sends_many_equal_acks(number):
    gossip = ScriptedGossip()
    gossip.rounds(2)
    gossip.round(A, *[B] * 20)
    assert len({bytes(each.data) for each in gossip.sent[-39::2]}) == 1
    found, _ = correct_sightings(doubled(gossip.sent, number))
    assert endpoints_and_data(found) == endpoints_and_data(gossip.sent)


def test_what_the_network_doubles_was_received_twice():
    sent = ScriptedGossip().rounds(4)
    place = next(place for place, each in enumerate(sent) if place > 20 and each.data[3] == 1)
    twice = sorted_by_time([*sent, sighting_of(sent[place], delay_ms=3)])
    assert len(correct_sightings(twice)[0]) == len(sent) + 1
    copied = sorted_by_time([*doubled(sent, 2), *doubled([sighting_of(sent[place], delay_ms=3)], 2)])
    assert len(correct_sightings(copied)[0]) == len(sent) + 1


def test_what_the_network_doubles_shows_no_copies():
    gossip = ScriptedGossip()
    gossip.rounds(3)
    doubled_one = next(each for each in gossip.sent if (each.source, each.data[3]) == (A.address, 1))
    assert doubled_one.destination == B.address
    gossip.round(A, B, B)
    # copies of something else make the stage look for copies everywhere
    sightings = sorted_by_time([*doubled(gossip.sent, 2, (C.address, A.address)), sighting_of(doubled_one, delay_ms=3)])
    assert len(correct_sightings(sightings)[0]) == len(gossip.sent) + 1


def test_copies_of_what_goes_first_are_copies():
    gossip = ScriptedGossip()
    gossip.rounds(4)
    sent = list(gossip.sent)
    place = next(place for place, each in enumerate(sent) if place > 40 and each.data[3] == 1)
    sent[place] = sighting_of(sent[place], delay_ms=5)
    found, _ = correct_sightings(sorted_by_time(doubled(sent, 2)))
    assert len(found) == len(sent)


def test_a_node_whose_clock_was_set_back_is_the_run_whose_heartbeat_rises():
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


def test_what_was_expected_and_never_came_hides_nothing_later():
    gossip = ScriptedGossip()
    gossip.round(A, B)
    direction = NodeEndpoints().direction(gossip.sent[2].datagram)
    direction.burst_lengths[0] = [2]

    def sighting(later):
        return Sighting(START + later * MS, later, gossip.sent[2], direction, kind=2, heartbeat=0, answered_heartbeat=0)

    copies = Copies()
    assert not copies.detect(sighting(0))
    assert not copies.detect(sighting(1000))
