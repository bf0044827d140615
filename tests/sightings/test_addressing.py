# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how ``Sightings`` finds the real sender and receiver of a message, despite VLANs, NAT and restarts."""

import pytest

from scapy_chitchat.records.classes import Syn
from scapy_chitchat.records.codec import encode
from scapy_chitchat.records.outlines import outline
from scapy_chitchat.sightings import Sightings
from scapy_chitchat.sightings.addressing import NodeEndpoints
from scapy_chitchat.sightings.endpoints import Endpoint, NetworkPlace
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_gossip import (
    A,
    B,
    ScriptedGossip,
    correct_sightings,
    endpoints_and_data,
    sighting_of,
    sorted_by_time,
    trouble_events,
)
from tests.support.scripted_messages import Entry, ScriptedNode, digest_records


def networks_of(messages):
    return {message.datagram.network for message in messages}


# --- VLANs ---


def test_vlan_tag_in_only_one_direction_is_ignored():
    """Some network cards strip the tag from incoming frames, but leave it on outgoing ones."""
    sent = ScriptedGossip().rounds(3)
    captured = [sighting_of(message, network="vlan 7" if message.source == A.address else "") for message in sent]
    corrected, _ = correct_sightings(captured)
    assert networks_of(corrected) == {""}


def test_datagram_routed_between_two_vlans_counts_once():
    sent = ScriptedGossip().rounds(3)
    before_router = [sighting_of(message, network="vlan 7") for message in sent]
    after_router = [sighting_of(message, network="vlan 8", delay_ms=0.02) for message in sent]
    corrected, _ = correct_sightings(sorted_by_time(before_router + after_router))
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)
    assert networks_of(corrected) == {"vlan 7"}


def test_different_nodes_with_the_same_address_on_two_vlans_stay_separate():
    other_nodes = tuple(ScriptedNode(number, generation=2, name=f"other-{number}") for number in (1, 2, 3))
    other_gossip = ScriptedGossip(other_nodes, cluster_id="d")
    first = [sighting_of(message, network="vlan 7") for message in ScriptedGossip().rounds(6)]
    second = [sighting_of(message, network="vlan 8", delay_ms=7) for message in other_gossip.rounds(6)]
    captured = sorted_by_time(first + second)

    corrected, _ = correct_sightings(captured)
    assert networks_of(corrected) == {"vlan 7", "vlan 8"}
    assert endpoints_and_data(corrected) == endpoints_and_data(captured)
    assert trouble_events(corrected) == []


# --- NAT: A sometimes reaches B through a Kubernetes Service ---

SERVICE_IP = "10.96.0.10"


def via_service(message, **changes):
    """Return a message between A and B as A sees it when it uses the Service's address. Others are unchanged."""
    ends = (message.source, message.destination)
    if ends == (A.address, B.address):
        return sighting_of(message, destination=SERVICE_IP, **changes)
    if ends == (B.address, A.address):
        return sighting_of(message, source=SERVICE_IP, **changes)
    return message


def via_service_in_odd_seconds(messages):
    return [via_service(message) if message.nanoseconds // SECOND % 2 else message for message in messages]


@pytest.mark.parametrize("only_host_of_a", [False, True], ids=["whole network", "one host"])
def test_service_address_is_replaced_by_the_node_behind_it_and_reported(only_host_of_a):
    sent = ScriptedGossip(nodes=tuple(map(ScriptedNode, range(1, 10)))).rounds(4)
    if only_host_of_a:
        sent = [message for message in sent if A.address in (message.source, message.destination)]
    captured = via_service_in_odd_seconds(sent)
    assert endpoints_and_data(captured) != endpoints_and_data(sent)

    corrected, corrections = correct_sightings(captured)
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)
    assert corrections == [f"{SERVICE_IP}:7280 is a translated address (NAT) for {B.address}"]


def test_translated_address_is_reported_once_however_many_clients_use_it():
    service, node = NetworkPlace(SERVICE_IP, 7280, ""), NetworkPlace("10.0.0.9", 7280, "")
    clients = [NetworkPlace(f"10.0.0.{number}", 7280, "") for number in (1, 2, 3)]
    endpoints = NodeEndpoints()
    endpoints.translated = {(client, service): node for client in clients}
    (correction,) = endpoints.corrections()
    assert correction.startswith(f"{SERVICE_IP}:7280 ")
    assert correction.endswith(" 10.0.0.9:7280")


def test_single_syn_ack_identifies_the_node_behind_a_service():
    """B's own entry is the only one that is newer in its SynAck than in the Syn."""
    gossip = ScriptedGossip()
    gossip.round(A, B)
    gossip.now += SECOND
    gossip.round(A, B)
    corrected, _ = correct_sightings(via_service_in_odd_seconds(gossip.sent))
    assert endpoints_and_data(corrected) == endpoints_and_data(gossip.sent)


def test_message_captured_both_before_and_after_nat_counts_once():
    sent = ScriptedGossip().rounds(3)
    # On A's side of the NAT, its own messages are seen a little earlier, and B's a little later.
    outgoing = [message for message in sent if (message.source, message.destination) == (A.address, B.address)]
    incoming = [message for message in sent if (message.source, message.destination) == (B.address, A.address)]
    copies = [via_service(message, delay_ms=-0.01) for message in outgoing]
    copies += [via_service(message, delay_ms=0.01) for message in incoming]
    corrected, _ = correct_sightings(sorted_by_time(sent + copies))
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)


def test_syn_from_a_translated_address_is_not_attributed_to_its_receiver():
    gossip = ScriptedGossip(nodes=(A, B))
    gossip.round(A, B)
    gossip.syn(B, A)
    *handshake, syn = gossip.sent
    corrected, _ = correct_sightings([*handshake, via_service(syn)])
    assert endpoints_and_data(corrected) == endpoints_and_data(gossip.sent)


# --- restarts: the digest lists two generations with the sender's address ---


def test_entry_as_sender_prefers_the_newer_generation_until_the_older_advances():
    endpoint = Endpoint(NetworkPlace("127.0.0.1", 7280, ""))
    generations = [A, ScriptedNode(1, generation=2)]

    def sender_if(*, older_heartbeat):
        older, newer = generations
        entries = digest_records({older: Entry(heartbeat=older_heartbeat), newer: Entry(heartbeat=3)})
        digest = outline(encode(Syn(cluster_id="c", digest=entries)), 1 << 20).digest
        return generations[endpoint.entry_as_sender((0, 1), digest)]

    assert sender_if(older_heartbeat=7).generation == 2
    assert sender_if(older_heartbeat=8).generation == 1


def test_sender_is_the_generation_whose_heartbeat_rises_even_if_its_id_is_lower():
    old, new = ScriptedNode(1, generation=9), ScriptedNode(1, generation=3)  # the clock was set back
    before = ScriptedGossip(nodes=(old, B))
    before.rounds(2)
    after = ScriptedGossip(nodes=(new, B), now=before.now + 3 * SECOND)
    after.heartbeats[new] = 1
    after.known[new][old] = 100  # the new generation's digests list the old one too
    after.rounds(2)

    sightings = Sightings(["a.pcap"])
    for message in before.sent + after.sent:
        sightings.take(message)
    sender = sightings._endpoints.direction(before.sent[0].datagram).sender
    assert sender.generation.generation_id == new.generation
