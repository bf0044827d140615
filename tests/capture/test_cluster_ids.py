# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``with_clusters``, which labels every message with a cluster_id, although only a Syn carries one."""

import pytest

from scapy_chitchat.capture import Datagram, cluster_ids
from scapy_chitchat.capture.cluster_ids import with_clusters
from tests.support.packets import EMPTY_ACK, syn_bytes

A, B, C, D = "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"
BAD_CLUSTER = b"\x53\xb0\0\3"


def datagram(source, destination, data):
    return Datagram(1, 0, 0, source, 7280, destination, 7280, data, cut=0)


def syn(source, destination, cluster_id):
    return datagram(source, destination, syn_bytes(cluster_id))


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
