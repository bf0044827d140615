# SPDX-License-Identifier: GPL-2.0-or-later
"""Finding the real sender and receiver despite VLANs, NAT and restarts."""

from __future__ import annotations

import pytest

from scapy_chitchat.records.classes import Syn
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.outlines import outline
from scapy_chitchat.sightings.addressing import NodeEndpoints
from scapy_chitchat.sightings.endpoints import Endpoint, NetworkPlace
from tests.sightings.engine_events import troubles
from tests.support.scripted_gossip import (
    A,
    B,
    ScriptedGossip,
    correct_sightings,
    endpoints_and_data,
    sighting_of,
    sorted_by_time,
    split_address,
)
from tests.support.scripted_messages import Entry, ScriptedNode, digest_records


def test_vlan_tag_in_only_one_direction_is_ignored():
    sent = ScriptedGossip().rounds(3)
    tagged = [sighting_of(each, network="vlan 7" if each.source == A.address else "") for each in sent]
    found, _ = correct_sightings(tagged)
    assert {each.datagram.network for each in found} == {""}


def test_datagram_routed_between_two_vlans_counts_once():
    sent = ScriptedGossip().rounds(3)
    found, _ = correct_sightings(
        sorted_by_time(
            sighting_of(each, delay_ms=at, network=vlan)
            for each in sent
            for at, vlan in ((0, "vlan 7"), (0.02, "vlan 8"))
        )
    )
    assert endpoints_and_data(found) == endpoints_and_data(sent)
    assert {each.datagram.network for each in found} == {"vlan 7"}


def test_different_nodes_with_the_same_address_on_two_vlans_stay_separate():
    ours = [sighting_of(each, network="vlan 7") for each in ScriptedGossip().rounds(6)]
    others = ScriptedGossip(
        tuple(ScriptedNode(number, generation=2, name=f"other-{number}") for number in (1, 2, 3)), "d"
    )
    theirs = [sighting_of(each, network="vlan 8", delay_ms=7) for each in others.rounds(6)]
    found, _ = correct_sightings(sorted_by_time([*ours, *theirs]))
    assert {each.datagram.network for each in found} == {"vlan 7", "vlan 8"}
    assert endpoints_and_data(found) == endpoints_and_data(sorted_by_time([*ours, *theirs]))
    assert not troubles(found)


def test_file_whose_second_half_is_older_gets_advice_to_use_reordercap():
    sent = ScriptedGossip().rounds(12)
    half = len(sent) // 2
    _, corrections = correct_sightings([*sent[half:], *sent[:half]])
    (said,) = corrections
    assert said.startswith(f"a.pcap: frame {sent[0].frame} is ")
    assert said.endswith(" s older than the frames before it; sort the file with reordercap")


def through_a_service(sent):
    """The same, but in every other second A reaches B at the address of a service."""
    service, port = split_address("10.96.0.10:7280")
    for each in sent:
        translated = each.datagram.time // 10**9 % 2
        if translated and (each.source, each.destination) == (A.address, B.address):
            each = sighting_of(each, destination=service, destination_port=port)
        elif translated and (each.source, each.destination) == (B.address, A.address):
            each = sighting_of(each, source=service, source_port=port)
        yield each


@pytest.mark.parametrize("at_one_host", [False, True])
def test_service_address_is_replaced_by_the_node_behind_it_and_reported(at_one_host):
    sent = ScriptedGossip(tuple(map(ScriptedNode, range(1, 10)))).rounds(4)
    if at_one_host:
        sent = [each for each in sent if A.address in (each.source, each.destination)]
    translated = list(through_a_service(sent))
    assert endpoints_and_data(translated) != endpoints_and_data(sent)
    found, corrections = correct_sightings(translated)
    assert endpoints_and_data(found) == endpoints_and_data(sent)
    assert corrections == [f"10.96.0.10:7280 is a translated address (NAT) for {B.address}"]


def test_translated_address_is_reported_once_however_many_clients_use_it():
    endpoints = NodeEndpoints()
    service, node = NetworkPlace("10.96.0.10", 7280, ""), NetworkPlace("10.0.0.9", 7280, "")
    endpoints.translated = {(NetworkPlace(f"10.0.0.{number}", 7280, ""), service): node for number in (1, 2, 3)}
    assert list(endpoints.corrections()) == ["10.96.0.10:7280 is a translated address (NAT) for 10.0.0.9:7280"]


def test_single_syn_ack_identifies_the_node_behind_a_service():
    gossip = ScriptedGossip()
    gossip.round(A, B)
    gossip.now = gossip.now // 10**9 * 10**9 + 10**9
    gossip.round(A, B)
    assert endpoints_and_data(correct_sightings(through_a_service(gossip.sent))[0]) == endpoints_and_data(gossip.sent)


def test_message_captured_both_before_and_after_nat_counts_once():
    sent = ScriptedGossip().rounds(3)
    service, port = split_address("10.96.0.10:7280")
    captured = []
    for each in sent:
        captured.append(each)
        if each.source == A.address and each.destination == B.address:
            captured.append(sighting_of(each, delay_ms=-0.01, destination=service, destination_port=port))
        elif each.source == B.address and each.destination == A.address:
            captured.append(sighting_of(each, delay_ms=0.01, source=service, source_port=port))
    found, _ = correct_sightings(sorted_by_time(captured))
    assert endpoints_and_data(found) == endpoints_and_data(sent)


def test_syn_from_a_translated_address_is_not_attributed_to_its_receiver() -> None:
    gossip = ScriptedGossip((A, B))
    gossip.round(A, B)
    gossip.syn(B, A)
    service, port = split_address("10.96.0.10:7280")
    captured = [*gossip.sent[:-1], sighting_of(gossip.sent[-1], source=service, source_port=port)]
    assert endpoints_and_data(correct_sightings(captured)[0]) == endpoints_and_data(gossip.sent)


def test_entry_as_sender_prefers_the_newer_generation_until_the_older_advances() -> None:
    endpoint, again = Endpoint(NetworkPlace("127.0.0.1", 7280, "")), ScriptedNode(1, generation=2)
    peers = []
    for heartbeat in (7, 8):
        said = digest_records({A: Entry(heartbeat=heartbeat), again: Entry(heartbeat=3)})
        read = outline(encode(Syn(cluster_id="c", digest=said)), 1 << 20).digest
        assert read is not None
        peers.append(endpoint.entry_as_sender((0, 1), read))
    assert peers == [1, 0]
