# SPDX-License-Identifier: GPL-2.0-or-later
"""What the stage holds at most, and clocks that are set between two messages that state nothing."""

from __future__ import annotations

import pickle

import pytest

from scapy_chitchat.records.classes import Syn
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.outlines import outline
from scapy_chitchat.sightings import Sightings, ordering, reorder_buffer
from scapy_chitchat.sightings.clock_offsets import MAX_DRIFT, _first_after_step
from scapy_chitchat.sightings.endpoints import ACK, Endpoint, NetworkPlace
from tests.support.scripted_gossip import A, B, Gossip, contents, end, in_time, seen, swapped, through
from tests.support.scripted_messages import MS, Who, digest


@pytest.mark.parametrize("by", [-3_600_000, 600_000])
def test_a_clock_that_is_set_before_an_ack_is_noticed_with_the_next_heartbeat(by: int) -> None:
    sent = Gossip().rounds(12)
    turn = next(place for place, each in enumerate(sent) if place > len(sent) // 2 and each.data[3] == ACK)
    found, corrections = through([seen(each, later=by * (place >= turn)) for place, each in enumerate(sent)])
    assert contents(found) == contents(sent)
    assert found[-1].datagram.time - found[0].datagram.time < 12_000 * MS
    assert len(corrections) == 1


@pytest.mark.parametrize(("bound", "most"), [("MAX_BYTES", 2000), ("MAX_HELD", 20)])
def test_no_more_is_held_than_may_be(monkeypatch: pytest.MonkeyPatch, bound: str, most: int) -> None:
    monkeypatch.setattr(reorder_buffer, bound, most)
    sightings, sent = Sightings(["a.pcap", "b.pcap"]), Gossip().rounds(3)
    held, released = 0, 0
    for message in sent:
        released += len(out := sightings.take(message))
        held += (len(message.data) if bound == "MAX_BYTES" else 1) - sum(
            len(each.data) if bound == "MAX_BYTES" else 1 for each in out
        )
        assert held <= most
    assert 0 < released < len(sent)
    assert len(sightings.finish()) == len(sent) - released


@pytest.mark.parametrize(("late", "place"), [(29, 2), (31, 0)])
def test_a_clock_was_set_where_all_datagrams_differ_from_then_on(late: int, place: int) -> None:
    assert _first_after_step([each * MAX_DRIFT for each in (0, late, 120, 120)]) == place
    assert _first_after_step([0, MAX_DRIFT - 1]) == 0


@pytest.mark.parametrize("depth", [0, 1])
def test_messages_wait_for_each_other_to_a_bounded_depth(monkeypatch: pytest.MonkeyPatch, depth: int) -> None:
    monkeypatch.setattr(ordering, "MAX_NESTED", depth)
    gossip = Gossip()
    gossip.round(A, B)
    captured = swapped(gossip.sent, 0)
    assert contents(through(captured)[0]) == contents(gossip.sent if depth else captured)


@pytest.mark.parametrize("put_aside", [False, True])
def test_what_went_before_its_turn_is_not_released_again_after_a_pause(put_aside: bool) -> None:
    gossip = Gossip()
    gossip.round(A, B)
    gossip.now += 60 * MS
    gossip.round(A, B)
    gossip.now += 60 * MS
    gossip.round(A, B)
    late = {0: 15, 2: 25}
    sightings, out = Sightings(live=True), []
    for message in in_time([seen(each, later=late.get(place, 0)) for place, each in enumerate(gossip.sent)]):
        out += sightings.take(message)
        if put_aside:
            sightings = pickle.loads(pickle.dumps(sightings))
    assert contents(out + sightings.finish()) == contents(gossip.sent)


def test_who_is_spoken_to_is_not_the_one_who_speaks() -> None:
    gossip = Gossip((A, B))
    gossip.round(A, B)
    gossip.syn(B, A)
    service, port = end("10.96.0.10:7280")
    captured = [*gossip.sent[:-1], seen(gossip.sent[-1], source=service, source_port=port)]
    assert contents(through(captured)[0]) == contents(gossip.sent)


def test_of_two_runs_at_one_address_the_younger_speaks_until_the_other_one_rises() -> None:
    endpoint, again = Endpoint(NetworkPlace("127.0.0.1", 7280, "")), Who(1, generation=2)
    peers = []
    for heartbeat in (7, 8):
        said = digest({A: (heartbeat, 0, 0), again: (3, 0, 0)})
        read = outline(encode(Syn(cluster_id="c", digest=said)), 1 << 20).digest
        assert read is not None
        peers.append(endpoint.entry_as_sender((0, 1), read))
    assert peers == [1, 0]
