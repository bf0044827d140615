# SPDX-License-Identifier: GPL-2.0-or-later
"""Messages are released in an order in which they could have been sent."""

from __future__ import annotations

from itertools import pairwise

import pytest

from scapy_chitchat.sightings import ordering
from tests.support.scripted_gossip import (
    A,
    B,
    C,
    ScriptedGossip,
    correct_sightings,
    endpoints_and_data,
    sighting_of,
    sorted_by_time,
    swap_with_next,
)
from tests.support.scripted_messages import MS


@pytest.mark.parametrize("first", [1, 2, 4, 5])
def test_answer_captured_before_its_request_is_moved_behind_it(first):
    gossip = ScriptedGossip()
    gossip.round(A, B)
    gossip.round(B, A)
    assert [each.data[3] for each in gossip.sent] == [0, 1, 2, 0, 1, 2]
    found, _ = correct_sightings(swap_with_next(gossip.sent, first - 1))
    assert endpoints_and_data(found) == endpoints_and_data(gossip.sent)
    assert all(one.datagram.time <= other.datagram.time for one, other in pairwise(found))


def test_syns_from_the_same_round_stay_in_the_captured_order():
    gossip = ScriptedGossip()
    gossip.round(A, B, C)
    turned = swap_with_next(gossip.sent, 0)
    assert endpoints_and_data(correct_sightings(turned)[0]) == endpoints_and_data(turned)


def test_messages_from_one_sender_are_ordered_by_its_heartbeat():
    gossip = ScriptedGossip()
    gossip.round(A, B)
    gossip.sent.pop()  # the Ack
    gossip.round(B, C)
    assert [(each.source, each.data[3]) for each in gossip.sent[1:3]] == [(B.address, 1), (B.address, 0)]
    assert endpoints_and_data(correct_sightings(swap_with_next(gossip.sent, 1))[0]) == endpoints_and_data(gossip.sent)


def test_ack_is_moved_behind_a_syn_ack_whose_heartbeat_leaves_no_room_for_it():
    gossip = ScriptedGossip()
    gossip.syn(B, A)
    gossip.syn(C, B)
    gossip.syn_ack(A, B)
    gossip.syn_ack(B, C)  # states that it has read one message: the Syn
    gossip.ack(B, A)
    assert endpoints_and_data(correct_sightings(swap_with_next(gossip.sent, 3))[0]) == endpoints_and_data(gossip.sent)


def test_bad_cluster_captured_before_its_syn_is_moved_behind_it():
    gossip = ScriptedGossip()
    for _ in range(2):
        gossip.syn(A, B)
        gossip.bad_cluster(B, A)
    assert endpoints_and_data(correct_sightings(swap_with_next(gossip.sent, 2))[0]) == endpoints_and_data(gossip.sent)


def test_ack_is_moved_behind_its_syn_ack_even_if_an_older_one_is_unanswered():
    gossip = ScriptedGossip()
    gossip.syn(A, B)
    gossip.syn_ack(B, A)  # lost
    gossip.now += 1000 * MS
    gossip.round(A, B)
    assert endpoints_and_data(correct_sightings(swap_with_next(gossip.sent, 3))[0]) == endpoints_and_data(gossip.sent)


def test_datagram_that_is_300_ms_late_is_not_moved():
    gossip = ScriptedGossip()
    sent = gossip.rounds(3, 400)
    late = sorted_by_time([sighting_of(each, delay_ms=300 * (place == 4)) for place, each in enumerate(sent)])
    assert endpoints_and_data(correct_sightings(late, live=True)[0]) == endpoints_and_data(late)


@pytest.mark.parametrize("depth", [0, 1])
def test_max_nested_limits_how_many_messages_are_released_early(monkeypatch: pytest.MonkeyPatch, depth: int) -> None:
    monkeypatch.setattr(ordering, "MAX_NESTED", depth)
    gossip = ScriptedGossip()
    gossip.round(A, B)
    captured = swap_with_next(gossip.sent, 0)
    assert endpoints_and_data(correct_sightings(captured)[0]) == endpoints_and_data(gossip.sent if depth else captured)
