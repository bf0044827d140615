# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that the replicas in a snapshot are independent, unless that would take too much memory."""

from scapy_chitchat.cluster.results import state
from tests.support.diagnosing import GossipingCluster
from tests.support.scripted_messages import A, B, C, Section, kv

KEY_COUNT = 1200


def keys_of_three_large_replicas():
    gossip = GossipingCluster(A, B, C)
    gossip.run(seconds=2)
    gossip.versions[A] = KEY_COUNT
    gossip.ack(A, B, Section(A, [kv(f"k{number}", version=number + 1) for number in range(KEY_COUNT)]))
    gossip.ack(A, C, Section(A, [kv(f"k{number}", version=number + 1) for number in range(KEY_COUNT)]))
    gossip.run(seconds=2)
    (snapshot,) = gossip.cluster.at()
    return [observer.replicas[0].key_values for observer in snapshot.observers]


def test_editing_a_large_replica_does_not_change_the_others():
    first, second, third = keys_of_three_large_replicas()
    third.clear()
    assert len(first) == len(second) == KEY_COUNT


def test_equal_replicas_share_their_keys_once_the_limit_is_reached(monkeypatch):
    monkeypatch.setattr(state, "_MAX_COPIED_KEYS", KEY_COUNT)
    _, second, third = keys_of_three_large_replicas()
    assert second is third
