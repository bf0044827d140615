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
def test_messages_that_can_only_have_been_sent_in_another_order_are_put_in_order(first):
    gossip = ScriptedGossip()
    gossip.round(A, B)
    gossip.round(B, A)
    assert [each.data[3] for each in gossip.sent] == [0, 1, 2, 0, 1, 2]
    found, _ = correct_sightings(swap_with_next(gossip.sent, first - 1))
    assert endpoints_and_data(found) == endpoints_and_data(gossip.sent)
    assert all(one.datagram.time <= other.datagram.time for one, other in pairwise(found))


def test_what_was_sent_at_one_time_to_several_may_be_in_any_order():
    gossip = ScriptedGossip()
    gossip.round(A, B, C)
    turned = swap_with_next(gossip.sent, 0)
    assert endpoints_and_data(correct_sightings(turned)[0]) == endpoints_and_data(turned)


def test_the_heartbeats_of_a_sender_rise():
    gossip = ScriptedGossip()
    gossip.round(A, B)
    gossip.sent.pop()  # the Ack
    gossip.round(B, C)
    assert [(each.source, each.data[3]) for each in gossip.sent[1:3]] == [(B.address, 1), (B.address, 0)]
    assert endpoints_and_data(correct_sightings(swap_with_next(gossip.sent, 1))[0]) == endpoints_and_data(gossip.sent)


def test_a_node_acknowledges_no_more_than_it_has_read():
    gossip = ScriptedGossip()
    gossip.syn(B, A)
    gossip.syn(C, B)
    gossip.syn_ack(A, B)
    gossip.syn_ack(B, C)  # states that it has read one message: the Syn
    gossip.ack(B, A)
    assert endpoints_and_data(correct_sightings(swap_with_next(gossip.sent, 3))[0]) == endpoints_and_data(gossip.sent)


def test_a_refusal_follows_its_syn():
    gossip = ScriptedGossip()
    for _ in range(2):
        gossip.syn(A, B)
        gossip.bad_cluster(B, A)
    assert endpoints_and_data(correct_sightings(swap_with_next(gossip.sent, 2))[0]) == endpoints_and_data(gossip.sent)


def test_an_ack_follows_its_syn_ack_after_others_were_lost():
    gossip = ScriptedGossip()
    gossip.syn(A, B)
    gossip.syn_ack(B, A)  # lost
    gossip.now += 1000 * MS
    gossip.round(A, B)
    assert endpoints_and_data(correct_sightings(swap_with_next(gossip.sent, 3))[0]) == endpoints_and_data(gossip.sent)


def test_late_datagrams_stay_late():
    gossip = ScriptedGossip()
    sent = gossip.rounds(3, 400)
    late = sorted_by_time([sighting_of(each, delay_ms=300 * (place == 4)) for place, each in enumerate(sent)])
    assert endpoints_and_data(correct_sightings(late, live=True)[0]) == endpoints_and_data(late)


@pytest.mark.parametrize("depth", [0, 1])
def test_messages_wait_for_each_other_to_a_bounded_depth(monkeypatch: pytest.MonkeyPatch, depth: int) -> None:
    monkeypatch.setattr(ordering, "MAX_NESTED", depth)
    gossip = ScriptedGossip()
    gossip.round(A, B)
    captured = swap_with_next(gossip.sent, 0)
    assert endpoints_and_data(correct_sightings(captured)[0]) == endpoints_and_data(gossip.sent if depth else captured)
