# SPDX-License-Identifier: GPL-2.0-or-later
"""``Sightings`` drops extra copies of a captured datagram, but keeps identical messages that were really sent.

Nodes do send identical Syns and Acks, but never the same SynAck twice, so SynAcks show how many copies a capture makes.
Copies are less than a millisecond apart.
"""

import pytest

from scapy_chitchat.sightings.addressing import NodeEndpoints
from scapy_chitchat.sightings.copies import Copies
from scapy_chitchat.sightings.endpoints import ACK, Sighting
from tests.support.scripted_gossip import (
    A,
    B,
    C,
    ScriptedGossip,
    correct_sightings,
    endpoints_and_data,
    sighting_of,
    sorted_by_time,
    type_of,
)
from tests.support.scripted_messages import MS, START


def with_copies(messages, *, count, only_between=None):
    """Return ``count`` sightings of each message, 10 µs apart. ``only_between`` limits that to one direction."""
    sightings = []
    for message in messages:
        is_copied = only_between is None or (message.source, message.destination) == only_between
        sightings += [sighting_of(message, delay_ms=copy / 100) for copy in range(count if is_copied else 1)]
    return sorted_by_time(sightings)


def index_of_next_syn_ack(messages, *, after):
    return next(index for index, message in enumerate(messages) if index > after and type_of(message) == "SynAck")


@pytest.mark.parametrize("count", [2, 3, 5])
def test_copies_of_every_message_are_dropped_and_counted(count):
    sent = ScriptedGossip().rounds(4)
    corrected, corrections = correct_sightings(with_copies(sent, count=count))
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)
    assert corrections == [f"skipped {(count - 1) * len(sent)} duplicate messages"]


def test_copies_in_only_one_direction_are_dropped():
    sent = ScriptedGossip().rounds(4)
    corrected, _ = correct_sightings(with_copies(sent, count=3, only_between=(A.address, B.address)))
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)


@pytest.mark.parametrize("count", [1, 3])
def test_two_identical_syns_in_one_round_are_both_kept(count):
    gossip = ScriptedGossip()
    gossip.rounds(2)
    gossip.round(A, B, B)  # as when B is both a peer and a seed
    *_, first_syn, second_syn = [message for message in gossip.sent if type_of(message) == "Syn"]
    assert first_syn.data == second_syn.data

    corrected, _ = correct_sightings(with_copies(gossip.sent, count=count))
    assert endpoints_and_data(corrected) == endpoints_and_data(gossip.sent)


@pytest.mark.parametrize("count", [2, 3])
def test_burst_of_20_identical_acks_is_kept(count):
    """A node sends such a burst when it catches up after a pause."""
    gossip = ScriptedGossip()
    gossip.rounds(2)
    gossip.round(A, *[B] * 20)
    acks = [message for message in gossip.sent if type_of(message) == "Ack"]
    assert len({bytes(ack.data) for ack in acks[-20:]}) == 1

    corrected, _ = correct_sightings(with_copies(gossip.sent, count=count))
    assert endpoints_and_data(corrected) == endpoints_and_data(gossip.sent)


@pytest.mark.parametrize("count", [1, 2])
def test_syn_ack_that_the_network_duplicates_after_3_ms_is_kept_twice(count):
    sent = ScriptedGossip().rounds(4)
    duplicate = sighting_of(sent[index_of_next_syn_ack(sent, after=20)], delay_ms=3)
    corrected, _ = correct_sightings(with_copies([*sent, duplicate], count=count))
    assert len(corrected) == len(sent) + 1


def test_network_duplicate_does_not_make_later_identical_syns_look_like_copies():
    gossip = ScriptedGossip()
    gossip.rounds(3)
    syn_ack = next(message for message in gossip.sent if message.source == A.address and type_of(message) == "SynAck")
    assert syn_ack.destination == B.address
    gossip.round(A, B, B)

    # The filter only runs once it has seen some real copies, so add those on another link.
    captured = with_copies(gossip.sent, count=2, only_between=(C.address, A.address))
    corrected, _ = correct_sightings(sorted_by_time([*captured, sighting_of(syn_ack, delay_ms=3)]))
    assert len(corrected) == len(gossip.sent) + 1


def test_copy_of_a_message_that_had_to_be_reordered_is_still_dropped():
    sent = ScriptedGossip().rounds(4)
    index = index_of_next_syn_ack(sent, after=40)
    sent[index] = sighting_of(sent[index], delay_ms=5)  # this puts it behind its own Ack
    corrected, _ = correct_sightings(with_copies(sent, count=2))
    assert len(corrected) == len(sent)


def test_identical_ack_a_second_later_is_not_taken_for_a_missing_copy():
    gossip = ScriptedGossip()
    gossip.round(A, B)
    _, _, ack = gossip.sent
    direction = NodeEndpoints().direction(ack.datagram)
    direction.burst_lengths[0] = [2]  # capture 0 normally has two sightings of each datagram

    def sighting_at(*, ms):
        return Sighting(START + ms * MS, ms, ack, direction, kind=ACK, heartbeat=0, answered_heartbeat=0)

    copies = Copies()
    assert copies.detect(sighting_at(ms=0)) is False
    assert copies.detect(sighting_at(ms=1000)) is False


# --- Syns that are in two captures ---


def test_syns_in_two_captures_count_once_even_without_a_shared_syn_ack():
    sent = ScriptedGossip().rounds(4)
    syns = [sighting_of(message, delay_ms=0.01, capture=1) for message in sent if type_of(message) == "Syn"]
    corrected, _ = correct_sightings(sorted_by_time(sent + syns), ("whole.pcap", "syns.pcap"))
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)


@pytest.mark.parametrize(
    ("rounds", "moved_types", "are_copies"),
    [
        pytest.param(1, {"Syn"}, False, id="one round, as where a capture is cut"),
        pytest.param(2, {"Syn"}, True, id="two rounds"),
        pytest.param(2, {"Syn", "SynAck"}, False, id="both captures have SynAcks, as with the links of a bond"),
    ],
)
def test_identical_syns_in_two_captures_are_only_copies_if_nothing_else_explains_them(rounds, moved_types, are_copies):
    gossip = ScriptedGossip()
    gossip.round(A, C)
    sightings = [sighting_of(message, capture=index % 2) for index, message in enumerate(gossip.sent)]
    for _ in range(rounds):
        gossip.now += 100 * MS
        gossip.round(A, B, B)
        # A round has two Syns, and then a SynAck and an Ack for each of them.
        for message, is_second in zip(gossip.sent[-6:], [False, True, False, False, True, True], strict=True):
            sightings.append(sighting_of(message, capture=int(is_second and type_of(message) in moved_types)))
    corrected, _ = correct_sightings(sightings, ("one.pcap", "other.pcap"))
    assert (len(corrected) < len(sightings)) == are_copies
