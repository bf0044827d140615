# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the rule that labels every message with a cluster_id, although only a Syn carries one."""

import random
import tracemalloc

import pytest

from scapy_chitchat.capture import Datagram
from scapy_chitchat.capture.origins import cluster_ids
from scapy_chitchat.capture.origins.cluster_ids import with_clusters
from scapy_chitchat.records.classes import SynAck
from scapy_chitchat.records.codec import encode
from tests.support.packets import EMPTY_ACK, syn_bytes

A, B, C, D = "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"
BAD_CLUSTER = b"\x53\xb0\0\3"
SYN_ACK = encode(SynAck())


def datagram(source, destination, data):
    return Datagram(1, 0, 0, source, 7280, destination, 7280, data, cut=0)


def syn(source, destination, cluster_id):
    return datagram(source, destination, syn_bytes(cluster_id))


def syn_ack(source, destination):
    return datagram(source, destination, SYN_ACK)


def on_vlan(number, untagged):
    return untagged._replace(network=f"vlan {number}")


def ack(source, destination):
    return datagram(source, destination, EMPTY_ACK)


def clusters_of(*datagrams):
    labelled = list(with_clusters(datagrams))
    assert [datagram for datagram, _ in labelled] == list(datagrams)
    return [cluster_id for _, cluster_id in labelled]


def test_ack_belongs_to_the_cluster_of_its_senders_last_syn():
    assert clusters_of(syn(A, B, "prod"), syn(B, C, "test"), ack(A, B)) == ["prod", "test", "prod"]


def test_response_belongs_to_the_cluster_of_the_syn_that_it_answers():
    assert clusters_of(syn(B, C, "test"), syn(A, B, "prod"), datagram(B, A, BAD_CLUSTER)) == ["test", "prod", "prod"]


def test_ack_from_an_unknown_sender_belongs_to_its_receivers_cluster():
    assert clusters_of(syn(B, C, "prod"), ack(A, B)) == ["prod", "prod"]


def test_address_changes_cluster_when_its_syns_do():
    assert clusters_of(syn(A, B, "preprod"), syn(A, B, "prod"), ack(A, B)) == ["preprod", "prod", "prod"]


def test_same_addresses_on_two_vlans_can_be_in_different_clusters():
    syns = on_vlan(10, syn(A, B, "prod")), on_vlan(20, syn(A, B, "test"))
    answers = [on_vlan(number, syn_ack(B, A)) for number in (10, 20, 30)]
    assert clusters_of(*syns, *answers) == ["prod", "test", "prod", "test", None]


def test_cluster_that_both_ends_have_moved_to_overrides_their_last_handshake():
    assert clusters_of(syn(A, B, "test"), syn(A, C, "prod"), syn(B, C, "prod"), syn_ack(B, A))[-1] == "prod"


def test_address_can_have_handshakes_with_two_clusters_at_once():
    syns = syn(B, D, "prod"), syn(C, D, "test"), syn(A, B, "prod"), syn(A, C, "test")
    assert clusters_of(*syns, syn_ack(B, A), syn_ack(C, A), ack(A, B))[-3:] == ["prod", "test", "prod"]


@pytest.mark.parametrize("answer", [syn_ack(A, B), syn_ack(B, A), ack(A, B), ack(B, A)])
def test_handshake_without_a_captured_syn_belongs_to_the_end_that_sent_one_last(answer):
    assert clusters_of(syn(A, C, "test"), syn(B, D, "prod"), answer)[-1] == "prod"


def test_bad_cluster_belongs_to_the_rejected_sender_even_if_its_syn_is_missing():
    assert clusters_of(syn(A, C, "test"), syn(B, D, "prod"), datagram(B, A, BAD_CLUSTER))[-1] == "test"


@pytest.mark.parametrize("length", range(4, len(syn_bytes("prod"))))
def test_truncated_syn_keeps_the_cluster_of_its_sender(length):
    truncated = datagram(A, B, syn_bytes("prod")[:length])._replace(cut=True)
    assert clusters_of(syn(A, B, "prod"), truncated, ack(A, B)) == ["prod"] * 3


def test_syn_with_invalid_utf_8_does_not_name_a_cluster():
    invalid = datagram(A, B, syn_bytes("prod")[:-1] + b"\xff")
    assert clusters_of(invalid, ack(A, B)) == [None, None]


def cluster_by_searching(message, earlier_syns):
    """Apply the rule the slow way. ``earlier_syns``: (datagram, cluster_id) for each Syn, with the latest first."""
    client, server = message.source, message.destination
    if message.data in (SYN_ACK, BAD_CLUSTER):
        client, server = server, client

    def last_id(senders, receivers=(A, B, C, D)):
        for sent, cluster_id in earlier_syns:
            if sent.network == message.network and sent.source in senders and sent.destination in receivers:
                return cluster_id
        return None

    if last_id([client]) == last_id([server]):
        return last_id([client])
    if message.data == BAD_CLUSTER:
        return last_id([client]) or last_id([server])
    return last_id([client], [server]) or last_id([client, server])


@pytest.mark.parametrize("seed", range(30))
def test_random_messages_get_the_same_cluster_as_a_search_of_all_earlier_syns(monkeypatch, seed):
    monkeypatch.setattr(cluster_ids, "LOOK_AHEAD", 0)
    rng = random.Random(seed)
    messages, expected, earlier_syns = [], [], []
    for _ in range(200):
        cluster_id = rng.choice(["prod", "preprod", "test"])
        data = rng.choice([syn_bytes(cluster_id), SYN_ACK, EMPTY_ACK, BAD_CLUSTER])
        message = on_vlan(rng.choice([10, 20]), datagram(*rng.choices([A, B, C, D], k=2), data))
        if data == syn_bytes(cluster_id):
            earlier_syns.insert(0, (message, cluster_id))
            expected.append(cluster_id)
        else:
            expected.append(cluster_by_searching(message, earlier_syns))
        messages.append(message)
    assert clusters_of(*messages) == expected


def test_message_has_no_cluster_if_neither_end_sends_a_syn():
    assert clusters_of(ack(A, B), syn(C, D, "prod")) == [None, "prod"]


@pytest.mark.parametrize(("messages_before_syn", "expected"), [(3, "prod"), (4, None)])
def test_message_waits_for_a_syn_for_look_ahead_messages(monkeypatch, messages_before_syn, expected):
    monkeypatch.setattr(cluster_ids, "LOOK_AHEAD", 3)
    clusters = clusters_of(*[ack(A, B)] * messages_before_syn, syn(A, B, "prod"))
    assert clusters[0] == expected


def test_all_senders_are_forgotten_at_max_senders(monkeypatch):
    monkeypatch.setattr(cluster_ids, "MAX_SENDERS", 2)
    clusters = clusters_of(syn(A, D, "a"), syn(B, D, "b"), ack(A, D), syn(C, D, "c"), ack(A, D))
    assert clusters == ["a", "b", "a", "c", None]


def test_sender_with_many_peers_takes_bounded_memory_and_keeps_its_cluster(monkeypatch):
    monkeypatch.setattr(cluster_ids, "MAX_HANDSHAKES", 100)
    first = syn(A, B, "prod")
    assert clusters_of(first) == ["prod"]  # so that loading the decoder isn't measured
    syns = (first._replace(destination_port=port) for port in range(20_000))
    tracemalloc.start()
    try:
        assert {cluster_id for _, cluster_id in with_clusters(syns)} == {"prod"}
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 200_000
