"""From sightings to messages: each rule with a few messages, and real captures that it leaves as they are."""

from __future__ import annotations

import pickle
import random
from itertools import pairwise

import pytest

from scapy_chitchat import Cluster, read_messages, sent_messages
from scapy_chitchat.sightings import Sightings
from scapy_chitchat.sightings.addressing import NodeEndpoints
from scapy_chitchat.sightings.copies import Copies
from scapy_chitchat.sightings.endpoints import NetworkPlace, Sighting
from tests.support import PCAPS
from tests.support.scripted_gossip import (
    TROUBLES,
    A,
    B,
    C,
    Gossip,
    at_hosts,
    contents,
    end,
    in_time,
    seen,
    swapped,
    through,
)
from tests.support.scripted_messages import MS, START, Who


def troubles(messages):
    """The troubles that the engine finds in messages."""
    cluster = Cluster()
    happened = [event for message in messages for event in cluster.feed(message)] + cluster.finish()
    return [event.event for event in happened if event.event in TROUBLES]


@pytest.mark.parametrize("name", ["v1-five-nodes.pcap", "v0-bad-cluster.pcap", "story.pcap.gz"])
def test_a_whole_capture_in_order_stays_as_it_is(name):
    read = list(read_messages(PCAPS / name))
    assert list(map(id, sent_messages(read))) == list(map(id, read))


# --- order ---


@pytest.mark.parametrize("first", [1, 2, 4, 5])
def test_messages_that_can_only_have_been_sent_in_another_order_are_put_in_order(first):
    gossip = Gossip()
    gossip.round(A, B)
    gossip.round(B, A)
    assert [each.data[3] for each in gossip.sent] == [0, 1, 2, 0, 1, 2]
    found, _ = through(swapped(gossip.sent, first - 1))
    assert contents(found) == contents(gossip.sent)
    assert all(one.datagram.time <= other.datagram.time for one, other in pairwise(found))


def test_what_was_sent_at_one_time_to_several_may_be_in_any_order():
    gossip = Gossip()
    gossip.round(A, B, C)
    turned = swapped(gossip.sent, 0)
    assert contents(through(turned)[0]) == contents(turned)


def test_the_heartbeats_of_a_sender_rise():
    gossip = Gossip()
    gossip.round(A, B)
    gossip.sent.pop()  # the Ack
    gossip.round(B, C)
    assert [(each.source, each.data[3]) for each in gossip.sent[1:3]] == [(B.address, 1), (B.address, 0)]
    assert contents(through(swapped(gossip.sent, 1))[0]) == contents(gossip.sent)


def test_a_node_acknowledges_no_more_than_it_has_read():
    gossip = Gossip()
    gossip.syn(B, A)
    gossip.syn(C, B)
    gossip.syn_ack(A, B)
    gossip.syn_ack(B, C)  # states that it has read one message: the Syn
    gossip.ack(B, A)
    assert contents(through(swapped(gossip.sent, 3))[0]) == contents(gossip.sent)


def test_a_refusal_follows_its_syn():
    gossip = Gossip()
    for _ in range(2):
        gossip.syn(A, B)
        gossip.refuse(B, A)
    assert contents(through(swapped(gossip.sent, 2))[0]) == contents(gossip.sent)


def test_an_ack_follows_its_syn_ack_after_others_were_lost():
    gossip = Gossip()
    gossip.syn(A, B)
    gossip.syn_ack(B, A)  # lost
    gossip.now += 1000 * MS
    gossip.round(A, B)
    assert contents(through(swapped(gossip.sent, 3))[0]) == contents(gossip.sent)


def test_late_datagrams_stay_late():
    gossip = Gossip()
    sent = gossip.rounds(3, 400)
    late = in_time([seen(each, later=300 * (place == 4)) for place, each in enumerate(sent)])
    assert contents(through(late, live=True)[0]) == contents(late)


# --- copies ---


def doubled(messages, number, direction=None):
    """So many copies of each message, or of those of one direction."""
    return in_time(
        seen(each, later=copy / 100)
        for each in messages
        for copy in range(number if direction in (None, (each.source, each.destination)) else 1)
    )


@pytest.mark.parametrize("number", [2, 3, 5])
def test_copies_are_one_message(number):
    sent = Gossip().rounds(4)
    found, corrections = through(doubled(sent, number))
    assert contents(found) == contents(sent)
    assert corrections == [f"skipped {(number - 1) * len(sent)} duplicate messages"]


def test_each_direction_has_its_own_number_of_copies():
    sent = Gossip().rounds(4)
    found, _ = through(doubled(sent, 3, (A.address, B.address)))
    assert contents(found) == contents(sent)


@pytest.mark.parametrize("number", [1, 3])
def test_nodes_send_equal_syns_and_acks_in_a_round(number):
    gossip = Gossip()
    gossip.rounds(2)
    gossip.round(A, B, B)
    assert contents(gossip.sent[-6:-5]) == contents(gossip.sent[-5:-4])
    found, _ = through(doubled(gossip.sent, number))
    assert contents(found) == contents(gossip.sent)


@pytest.mark.parametrize("number", [2, 3])
def test_a_node_that_wakes_sends_many_equal_acks(number):
    gossip = Gossip()
    gossip.rounds(2)
    gossip.round(A, *[B] * 20)
    assert len({bytes(each.data) for each in gossip.sent[-39::2]}) == 1
    found, _ = through(doubled(gossip.sent, number))
    assert contents(found) == contents(gossip.sent)


def test_what_the_network_doubles_was_received_twice():
    sent = Gossip().rounds(4)
    place = next(place for place, each in enumerate(sent) if place > 20 and each.data[3] == 1)
    twice = in_time([*sent, seen(sent[place], later=3)])
    assert len(through(twice)[0]) == len(sent) + 1
    copied = in_time([*doubled(sent, 2), *doubled([seen(sent[place], later=3)], 2)])
    assert len(through(copied)[0]) == len(sent) + 1


def test_what_the_network_doubles_shows_no_copies():
    gossip = Gossip()
    gossip.rounds(3)
    doubled_one = next(each for each in gossip.sent if (each.source, each.data[3]) == (A.address, 1))
    assert doubled_one.destination == B.address
    gossip.round(A, B, B)
    # copies of something else make the stage look for copies everywhere
    sightings = in_time([*doubled(gossip.sent, 2, (C.address, A.address)), seen(doubled_one, later=3)])
    assert len(through(sightings)[0]) == len(gossip.sent) + 1


def test_copies_of_what_goes_first_are_copies():
    gossip = Gossip()
    gossip.rounds(4)
    sent = list(gossip.sent)
    place = next(place for place, each in enumerate(sent) if place > 40 and each.data[3] == 1)
    sent[place] = seen(sent[place], later=5)
    found, _ = through(in_time(doubled(sent, 2)))
    assert len(found) == len(sent)


def test_a_node_whose_clock_was_set_back_is_the_run_whose_heartbeat_rises():
    old, new = Who(1, 9), Who(1, 3)
    gossip = Gossip((old, B))
    gossip.rounds(2)
    after = Gossip((new, B), now=gossip.now + 3000 * MS)
    after.heartbeats[new] = 1
    after.known[new][old] = 100
    after.rounds(2)
    stage = Sightings(["a.pcap"])
    for message in gossip.sent + after.sent:
        stage.take(message)
    speaker = stage._endpoints.direction(gossip.sent[2].datagram).sender
    assert speaker.generation.generation_id == 3


def test_what_was_expected_and_never_came_hides_nothing_later():
    gossip = Gossip()
    gossip.round(A, B)
    direction = NodeEndpoints().direction(gossip.sent[2].datagram)
    direction.burst_lengths[0] = [2]

    def sighting(later):
        return Sighting(START + later * MS, later, gossip.sent[2], direction, kind=2, heartbeat=0, answered_heartbeat=0)

    copies = Copies()
    assert not copies.detect(sighting(0))
    assert not copies.detect(sighting(1000))


# --- clocks ---


@pytest.mark.parametrize("ahead", [2, 40, 1500, 8000, -700])
def test_two_captures_are_put_on_one_clock(ahead):
    sent = Gossip().rounds(20)
    captures = at_hosts(sent, {A.address}, lambda _: ahead)
    found, corrections = through(in_time([*captures[0], *captures[1]]), ("a.pcap", "b.pcap"))
    assert contents(found) == contents(sent)
    assert all(abs(one.datagram.time - other.datagram.time) < MS for one, other in zip(found, sent, strict=True))
    shown = {2: "2.0 ms ahead", 40: "40.0 ms ahead", 1500: "1.5 s ahead", 8000: "8.0 s ahead", -700: "700.0 ms behind"}[
        ahead
    ]
    assert corrections[0] == f"b.pcap: the clock is {shown} (corrected)"
    assert not troubles(found)


@pytest.mark.parametrize("ahead", [30_000, -30_000, 3_600_000])
def test_a_clock_that_is_far_off_accuses_nobody_and_is_named(ahead):
    captures = at_hosts(Gossip().rounds(60), {A.address}, lambda _: ahead)
    found, corrections = through(in_time([*captures[0], *captures[1]]), ("a.pcap", "b.pcap"))
    assert "restarted" not in troubles(found)
    assert troubles(found).count("unanswered") < 5
    assert f"clock is {abs(ahead) / 1000:,.1f} s ahead" in corrections[0]
    assert "had to be skipped" in corrections[0]


def test_a_clock_that_runs_faster_is_followed():
    sent = Gossip().rounds(60)
    began = sent[0].datagram.time
    captures = at_hosts(sent, {A.address}, lambda each: 10 + (each.datagram.time - began) / MS / 20_000)
    found, corrections = through(in_time([*captures[0], *captures[1]]), ("a.pcap", "b.pcap"))
    assert sorted(contents(found)) == sorted(contents(sent))
    assert not troubles(found)
    assert corrections[0].startswith(
        ("b.pcap: the clock is between 10.1 ms ahead and 12.9", "b.pcap: the clock is between 10.1 ms ahead and 13.0")
    )


def test_a_clock_that_is_set_while_two_captures_run_is_followed():
    sent = Gossip().rounds(12)
    turn = sent[0].datagram.time + 5_050 * MS  # in the middle of what is compared at a time
    captures = at_hosts(sent, {A.address}, lambda each: 500 * (each.datagram.time > turn))
    found, corrections = through(in_time([*captures[0], *captures[1]]), ("a.pcap", "b.pcap"))
    assert contents(found) == contents(sent)
    assert corrections[0].startswith("b.pcap: the clock is 500.")


def test_questions_and_answers_tell_where_no_datagram_is_in_both_captures():
    sent = Gossip((A, B)).rounds(12)
    captures = [
        seen(each, later=80 * (each.source == B.address), capture=int(each.source == B.address)) for each in sent
    ]
    found, corrections = through(in_time(captures), ("a.pcap", "b.pcap"))
    assert contents(found) == contents(sent)
    assert corrections[0] == "b.pcap: the clock is 80.0 ms ahead (corrected)"


def test_without_names_several_captures_are_found_out():
    sent = Gossip().rounds(12)
    captures = at_hosts(sent, {A.address}, lambda _: 1500)
    found = list(sent_messages(in_time([*captures[0], *captures[1]])))
    assert contents(found) == contents(sent)


@pytest.mark.parametrize(("by", "shown"), [(3600_000, "forward 3,600.0 s"), (-3600_000, "back 3,600.0 s")])
def test_a_clock_that_is_set_during_the_capture_goes_on(by, shown):
    sent = Gossip().rounds(12)
    turn = len(sent) // 2
    found, corrections = through([seen(each, later=by * (place >= turn)) for place, each in enumerate(sent)])
    assert contents(found) == contents(sent)
    assert found[-1].datagram.time - found[0].datagram.time < 12_000 * MS
    assert corrections == [f"a.pcap: the clock jumped {shown} at frame {turn + 1} (corrected)"]


def test_a_capture_that_stood_still_keeps_its_times():
    sent = Gossip().rounds(60)
    gone = [each for place, each in enumerate(sent) if not 200 <= place < 900]
    found, corrections = through(gone)
    assert list(map(id, found)) == list(map(id, gone))
    assert not corrections


def test_frames_without_times_keep_their_order():
    sent = [seen(each, time=0) for each in Gossip().rounds(5)]
    assert contents(through(sent)[0]) == contents(sent)


# --- endpoints ---


def test_a_tag_that_only_one_direction_has_makes_no_other_nodes():
    sent = Gossip().rounds(3)
    tagged = [seen(each, network="vlan 7" if each.source == A.address else "") for each in sent]
    found, _ = through(tagged)
    assert {each.datagram.network for each in found} == {""}


def test_a_routed_datagram_is_one_on_two_vlans():
    sent = Gossip().rounds(3)
    found, _ = through(
        in_time(seen(each, later=at, network=vlan) for each in sent for at, vlan in ((0, "vlan 7"), (0.02, "vlan 8")))
    )
    assert contents(found) == contents(sent)
    assert {each.datagram.network for each in found} == {"vlan 7"}


def test_equal_addresses_on_two_vlans_are_other_nodes():
    ours = [seen(each, network="vlan 7") for each in Gossip().rounds(6)]
    others = Gossip(tuple(Who(number, generation=2, name=f"other-{number}") for number in (1, 2, 3)), "d")
    theirs = [seen(each, network="vlan 8", later=7) for each in others.rounds(6)]
    found, _ = through(in_time([*ours, *theirs]))
    assert {each.datagram.network for each in found} == {"vlan 7", "vlan 8"}
    assert contents(found) == contents(in_time([*ours, *theirs]))
    assert not troubles(found)


def test_a_file_whose_second_half_is_older_is_named():
    sent = Gossip().rounds(12)
    half = len(sent) // 2
    _, corrections = through([*sent[half:], *sent[:half]])
    (said,) = corrections
    assert said.startswith(f"a.pcap: frame {sent[0].frame} is ")
    assert said.endswith(" s older than the frames before it; sort the file with reordercap")


def through_a_service(sent):
    """The same, but in every other second A reaches B at the address of a service."""
    service, port = end("10.96.0.10:7280")
    for each in sent:
        translated = each.datagram.time // 10**9 % 2
        if translated and (each.source, each.destination) == (A.address, B.address):
            each = seen(each, destination=service, destination_port=port)
        elif translated and (each.source, each.destination) == (B.address, A.address):
            each = seen(each, source=service, source_port=port)
        yield each


@pytest.mark.parametrize("at_one_host", [False, True])
def test_an_address_that_leads_to_a_node_is_that_node(at_one_host):
    sent = Gossip(tuple(map(Who, range(1, 10)))).rounds(4)
    if at_one_host:
        sent = [each for each in sent if A.address in (each.source, each.destination)]
    translated = list(through_a_service(sent))
    assert contents(translated) != contents(sent)
    found, corrections = through(translated)
    assert contents(found) == contents(sent)
    assert corrections == [f"10.96.0.10:7280 is a translated address (NAT) for {B.address}"]


def test_a_translated_address_is_reported_once_however_many_clients_use_it():
    endpoints = NodeEndpoints()
    service, node = NetworkPlace("10.96.0.10", 7280, ""), NetworkPlace("10.0.0.9", 7280, "")
    endpoints.translated = {(NetworkPlace(f"10.0.0.{number}", 7280, ""), service): node for number in (1, 2, 3)}
    assert list(endpoints.corrections()) == ["10.96.0.10:7280 is a translated address (NAT) for 10.0.0.9:7280"]


def test_one_answer_tells_who_answers_if_it_knows_more_of_one_node_than_it_was_told():
    gossip = Gossip()
    gossip.round(A, B)
    gossip.now = gossip.now // 10**9 * 10**9 + 10**9
    gossip.round(A, B)
    assert contents(through(through_a_service(gossip.sent))[0]) == contents(gossip.sent)


def test_a_message_before_and_after_its_address_is_translated_is_one():
    sent = Gossip().rounds(3)
    service, port = end("10.96.0.10:7280")
    captured = []
    for each in sent:
        captured.append(each)
        if each.source == A.address and each.destination == B.address:
            captured.append(seen(each, later=-0.01, destination=service, destination_port=port))
        elif each.source == B.address and each.destination == A.address:
            captured.append(seen(each, later=0.01, source=service, source_port=port))
    found, _ = through(in_time(captured))
    assert contents(found) == contents(sent)


# --- live, and in parts ---


def test_live_nothing_waits_for_the_next_message():
    gossip = Gossip()
    gossip.round(A, B)
    stage = Sightings(live=True)
    assert [message for each in gossip.sent for message in stage.take(each)] == []
    assert stage.release(gossip.now + 10 * MS) == []
    assert contents(stage.release(gossip.now + 25 * MS)) == contents(gossip.sent)


@pytest.mark.parametrize("after", [7, 40, 90])
def test_it_goes_on_in_another_process(after):
    sent = Gossip().rounds(12)
    captures = at_hosts(sent, {A.address}, lambda _: 40)
    sightings = in_time([*captures[0], *captures[1]])
    stage = Sightings(("a.pcap", "b.pcap"))
    out = []
    for place, each in enumerate(sightings):
        out += stage.take(each)
        if place % after == 0:
            stage = pickle.loads(pickle.dumps(stage))
    out += stage.finish()
    whole, corrections = through(sightings, ("a.pcap", "b.pcap"))
    assert [each.datagram for each in out] == [each.datagram for each in whole]
    assert stage.corrections() == corrections


def test_a_message_can_be_pickled():
    (message,) = Gossip().sent[:1] or [next(read_messages(PCAPS / "v1-five-nodes.pcap"))]
    assert pickle.loads(pickle.dumps(message)).datagram == message.datagram


@pytest.mark.parametrize("seed", range(20))
def test_whatever_is_captured_each_sighting_is_released_or_a_copy(seed):
    choice = random.Random(seed)
    sightings = []
    for each in Gossip().rounds(choice.randint(1, 12)):
        data = each.data[: choice.choice([3, 30, 1000, 1000, 1000])]
        changed = seen(
            each,
            data=data,
            later=choice.choice([0, 0, 0, 0, 1, -40, 3_600_000, -3_600_000]),
            capture=choice.choice([0, 0, 0, 1]),
            network=choice.choice(["", "", "", "vlan 7", "vlan 8"]),
            source=choice.choice([each.datagram.source] * 9 + ["10.96.0.10"]),
        )
        sightings += [changed] * choice.choice([0, 1, 1, 1, 2, 3])
    stage = Sightings(("a", "b")[: choice.randint(0, 2)], live=choice.random() < 0.3)
    released = sum(len(stage.take(each)) for each in sightings) + len(stage.finish())
    assert released + stage.copies() == len(sightings)
