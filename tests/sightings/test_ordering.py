# SPDX-License-Identifier: GPL-2.0-or-later
"""``Sightings`` puts messages back into an order in which they could have been sent.

The docstring of sightings/ordering.py has the rules. Most tests here swap two neighbouring messages, along with their
timestamps, and check that the swap is undone.
"""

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


def order_after_correction(captured, **options):
    corrected, _ = correct_sightings(captured, **options)
    return endpoints_and_data(corrected)


def swap_last_two(messages):
    return swap_with_next(messages, len(messages) - 2)


@pytest.mark.parametrize(
    "index",
    [
        pytest.param(0, id="first Syn and SynAck"),
        pytest.param(1, id="first SynAck and Ack"),
        pytest.param(3, id="second Syn and SynAck"),
        pytest.param(4, id="second SynAck and Ack"),
    ],
)
def test_answer_captured_before_its_request_is_moved_behind_it(index):
    gossip = ScriptedGossip()
    gossip.round(A, B)
    gossip.round(B, A)
    corrected, _ = correct_sightings(swap_with_next(gossip.sent, index))
    assert endpoints_and_data(corrected) == endpoints_and_data(gossip.sent)
    times = [message.nanoseconds for message in corrected]
    assert times == sorted(times)


def test_syns_from_the_same_round_stay_in_the_captured_order():
    gossip = ScriptedGossip()
    gossip.round(A, B, C)
    captured = swap_with_next(gossip.sent, 0)
    assert order_after_correction(captured) == endpoints_and_data(captured)


def test_messages_from_one_sender_are_ordered_by_its_heartbeat():
    gossip = ScriptedGossip()
    gossip.syn(A, B)
    gossip.syn_ack(B, A)  # swapped with B's Syn, which has a higher heartbeat
    gossip.round(B, C)
    assert order_after_correction(swap_with_next(gossip.sent, 1)) == endpoints_and_data(gossip.sent)


def test_ack_is_moved_behind_a_syn_ack_whose_heartbeat_leaves_no_room_for_it():
    gossip = ScriptedGossip()
    gossip.syn(B, A)
    gossip.syn(C, B)
    gossip.syn_ack(A, B)
    gossip.syn_ack(B, C)  # B's heartbeat shows that it has only read C's Syn, and not yet A's SynAck
    gossip.ack(B, A)
    assert order_after_correction(swap_last_two(gossip.sent)) == endpoints_and_data(gossip.sent)


def test_bad_cluster_captured_before_its_syn_is_moved_behind_it():
    gossip = ScriptedGossip()
    for _ in range(2):
        gossip.syn(A, B)
        gossip.bad_cluster(B, A)
    assert order_after_correction(swap_last_two(gossip.sent)) == endpoints_and_data(gossip.sent)


def test_ack_is_moved_behind_its_syn_ack_even_if_an_older_one_is_unanswered():
    gossip = ScriptedGossip()
    gossip.syn(A, B)
    gossip.syn_ack(B, A)  # this is lost, so it gets no Ack
    gossip.now += 1000 * MS
    gossip.round(A, B)
    assert order_after_correction(swap_last_two(gossip.sent)) == endpoints_and_data(gossip.sent)


def test_datagram_that_is_300_ms_late_is_not_moved():
    captured = ScriptedGossip().rounds(3, interval=400)
    captured[4] = sighting_of(captured[4], delay_ms=300)  # a SynAck from the first round
    captured = sorted_by_time(captured)
    assert order_after_correction(captured, live=True) == endpoints_and_data(captured)


@pytest.mark.parametrize(("max_nested", "is_corrected"), [(0, False), (1, True)])
def test_max_nested_limits_how_many_messages_are_released_early(monkeypatch, max_nested, is_corrected):
    monkeypatch.setattr(ordering, "MAX_NESTED", max_nested)
    gossip = ScriptedGossip()
    gossip.round(A, B)
    captured = swap_with_next(gossip.sent, 0)
    assert order_after_correction(captured) == endpoints_and_data(gossip.sent if is_corrected else captured)
