# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``AddressOwners``, which names the sender and receiver of each message when nodes share or reuse an address.

OLD and NEW have the same address, and PEER has another. A digest is written as ``{node: heartbeat}``. The docstring of
capture/origins/address_owners.py explains the rules.
"""

from typing import NamedTuple

import pytest

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.capture.origins import address_owners
from scapy_chitchat.capture.origins.address_owners import AddressOwners
from scapy_chitchat.capture.origins.owner_clues import clues_in
from scapy_chitchat.records.classes import Ack, BadCluster, Syn, SynAck
from tests.support.scripted_messages import Entry, ScriptedEngine, ScriptedNode, digest_records

PEER = ScriptedNode(1, name="peer")
OLD, NEW = ScriptedNode(2, name="old"), ScriptedNode(2, name="new")
EITHER = {"old", "new"}
FIRST_ENTRY_ONLY, FIRST_TWO_ENTRIES_ONLY, NO_TRUNCATION = 60, 100, 65535
"""Snap lengths, named after how much of a Syn's digest they leave."""


class Names(NamedTuple):
    sender: str | None
    receiver: str | None


class Gossip:
    """Each method passes one message to ``AddressOwners``, and returns the names that it gives to the two ends."""

    def __init__(self):
        self._owners = AddressOwners()
        self._messages = ScriptedEngine()
        self.snap_length = NO_TRUNCATION

    def wait(self, *, milliseconds):
        self._messages.wait(milliseconds)

    def syn(self, sender, receiver, heartbeats, cluster_id="c"):
        return self._identify(Syn(cluster_id=cluster_id, digest=self._digest(heartbeats)), sender, receiver)

    def syn_ack(self, sender, receiver, heartbeats):
        return self._identify(SynAck(digest=self._digest(heartbeats)), sender, receiver)

    def ack(self, sender, receiver):
        return self._identify(Ack(), sender, receiver)

    def bad_cluster(self, sender, receiver):
        return self._identify(BadCluster(), sender, receiver)

    def _digest(self, heartbeats):
        return digest_records({node: Entry(heartbeat=heartbeat) for node, heartbeat in heartbeats.items()})

    def _identify(self, message, sender, receiver):
        datagram = self._messages.next_message(message, sender.address, receiver.address).datagram
        missing = max(0, len(datagram.data) - self.snap_length)
        captured = CapturedMessage(datagram._replace(data=datagram.data[: self.snap_length], cut=missing))
        return Names(*self._owners.identify(clues_in(captured)))


@pytest.fixture
def gossip():
    return Gossip()


# --- the sender of a digest ---


def test_sender_is_the_node_at_the_source_address_whose_heartbeat_increased(gossip):
    gossip.syn(NEW, PEER, {OLD: 90, NEW: 4})
    assert gossip.syn(NEW, PEER, {OLD: 90, NEW: 5}).sender == "new"


def test_repeated_digest_is_from_the_same_sender(gossip):
    gossip.syn(NEW, PEER, {NEW: 4})
    gossip.syn(NEW, PEER, {OLD: 90, NEW: 5})
    gossip.syn(NEW, PEER, {OLD: 90, NEW: 6})
    assert gossip.syn(NEW, PEER, {OLD: 90, NEW: 6}).sender == "new"


def test_sender_is_recognized_even_if_another_node_has_already_reported_its_heartbeat(gossip):
    gossip.syn(NEW, PEER, {OLD: 90, NEW: 4})
    gossip.syn(PEER, NEW, {PEER: 1, OLD: 90, NEW: 5})
    assert gossip.syn(NEW, PEER, {OLD: 90, NEW: 5}).sender == "new"


def test_newcomer_is_the_sender_if_both_heartbeats_are_new(gossip):
    gossip.syn(OLD, PEER, {OLD: 5})
    assert gossip.syn(NEW, PEER, {OLD: 7, NEW: 1}).sender == "new"


def test_replaced_node_is_the_sender_again_if_its_heartbeat_is_entirely_new(gossip):
    gossip.syn(OLD, PEER, {PEER: 1, OLD: 5})
    gossip.syn(NEW, PEER, {PEER: 1, OLD: 5, NEW: 2})
    assert gossip.syn(OLD, PEER, {PEER: 1, OLD: 6, NEW: 2}).sender == "old"


def test_syn_ack_to_the_previous_owner_does_not_decide_who_sends_a_later_ack(gossip):
    gossip.syn(OLD, PEER, {OLD: 5})
    gossip.syn_ack(PEER, OLD, {PEER: 1, OLD: 5})
    gossip.syn(NEW, PEER, {NEW: 1})
    assert gossip.ack(NEW, PEER) == ("new", "peer")


def test_digest_without_the_owner_is_not_from_the_owner(gossip):
    advertises_another_address = ScriptedNode(2, name="new", advertised="0.0.0.0:7280")
    assert gossip.syn(OLD, PEER, {OLD: 5}).sender == "old"
    assert gossip.syn(NEW, PEER, {advertises_another_address: 1}).sender is None
    assert gossip.syn(OLD, PEER, {OLD: 6}).sender == "old"


def test_node_that_restarts_with_a_wrong_advertised_address_keeps_its_messages(gossip):
    restarted = ScriptedNode(2, generation=2, name="old", advertised="0.0.0.0:7280")
    gossip.syn(OLD, PEER, {OLD: 5})
    assert gossip.syn(OLD, PEER, {restarted: 1}).sender == "old"


def test_late_news_of_the_previous_owner_does_not_bring_it_back(gossip):
    gossip.syn(OLD, PEER, {OLD: 5})
    gossip.syn(NEW, PEER, {NEW: 1})
    assert gossip.syn(PEER, NEW, {PEER: 9, OLD: 7, NEW: 1}) == ("peer", "new")
    assert gossip.syn_ack(NEW, PEER, {PEER: 9, OLD: 8, NEW: 2}) == ("new", "peer")


def test_node_that_advertises_anothers_address_does_not_get_its_messages(gossip):
    impostor = ScriptedNode(3, name="impostor", advertised=OLD.address)
    gossip.syn(OLD, PEER, {OLD: 5})
    assert gossip.syn_ack(PEER, OLD, {PEER: 1, OLD: 5, impostor: 1}) == ("peer", "old")
    assert gossip.ack(OLD, PEER) == ("old", "peer")
    assert gossip.syn(OLD, PEER, {PEER: 1, OLD: 7, impostor: 1}) == ("old", "peer")


# --- an address that hasn't sent a digest ---


def test_ack_is_from_the_node_that_others_list_at_its_source_address(gossip):
    gossip.syn_ack(PEER, OLD, {PEER: 1, OLD: 5})
    assert gossip.ack(OLD, PEER) == ("old", "peer")


def test_heartbeats_show_who_has_an_address_that_never_sends(gossip):
    assert gossip.syn(PEER, NEW, {PEER: 1, OLD: 7, NEW: 1}).receiver == EITHER
    assert gossip.syn(PEER, NEW, {PEER: 2, OLD: 7, NEW: 2}).receiver == "new"
    assert gossip.syn(PEER, NEW, {PEER: 3, NEW: 2, OLD: 7}).receiver == "new"


@pytest.mark.parametrize(
    ("old_id", "new_id", "expected"),
    [
        pytest.param(1_700_000_000, 1_700_000_001, "new", id="seconds"),
        pytest.param(1_700_000_000 * 10**9, 1_700_000_001_000, "new", id="nanoseconds and milliseconds"),
        pytest.param(1_700_000_000, 1_700_000_000, EITHER, id="same time"),
        pytest.param(1, 1_700_000_000, EITHER, id="not both times"),
    ],
)
def test_address_belongs_to_the_later_node_if_generation_ids_are_timestamps(gossip, old_id, new_id, expected):
    old, new = ScriptedNode(2, old_id, "old"), ScriptedNode(2, new_id, "new")
    assert gossip.syn(PEER, new, {PEER: 1, new: 1, old: 7}).receiver == expected


def test_address_keeps_its_name_when_the_same_node_restarts(gossip):
    restarted = ScriptedNode(2, generation=2, name="old")
    assert gossip.syn(PEER, OLD, {PEER: 1, OLD: 7, restarted: 1}).receiver == "old"


# --- BadCluster ---


@pytest.mark.parametrize("cluster_id", ["c", "other"])
def test_bad_cluster_is_from_the_owner_which_may_have_restarted_in_another_cluster(gossip, cluster_id):
    gossip.syn(OLD, PEER, {OLD: 5}, cluster_id="c")
    gossip.syn(PEER, OLD, {PEER: 5}, cluster_id=cluster_id)
    assert gossip.bad_cluster(OLD, PEER) == ("old", "peer")


def test_bad_cluster_to_an_unknown_address_is_from_the_owner(gossip):
    gossip.syn(OLD, PEER, {OLD: 5})
    assert gossip.bad_cluster(OLD, PEER) == ("old", None)


# --- two nodes that use one address at the same time ---


@pytest.fixture
def shared_address(gossip):
    """OLD and NEW have taken turns to send from their address."""
    gossip.syn(OLD, PEER, {PEER: 1, OLD: 5})
    gossip.syn(NEW, PEER, {PEER: 1, NEW: 1})
    gossip.syn(OLD, PEER, {PEER: 1, OLD: 6})


@pytest.mark.usefixtures("shared_address")
def test_receiver_at_a_shared_address_is_the_one_that_the_digest_lists(gossip):
    assert gossip.syn(PEER, NEW, {PEER: 2, NEW: 1}).receiver == "new"
    assert gossip.syn(PEER, OLD, {PEER: 3, OLD: 6}).receiver == "old"


@pytest.mark.usefixtures("shared_address")
def test_receiver_at_a_shared_address_is_its_last_sender_if_the_digest_lists_neither(gossip):
    assert gossip.syn(PEER, OLD, {PEER: 2}).receiver == "old"


@pytest.mark.usefixtures("shared_address")
def test_receiver_at_a_shared_address_is_either_node_until_one_node_has_sent_30_digests_in_a_row(gossip):
    receivers = []
    for heartbeat in range(7, 37):
        receivers.append(gossip.syn(PEER, OLD, {PEER: heartbeat, OLD: 6, NEW: 1}).receiver)
        gossip.syn(OLD, PEER, {PEER: heartbeat, OLD: heartbeat})
    assert receivers == [EITHER] * 29 + ["old"]


@pytest.mark.usefixtures("shared_address")
def test_ack_from_a_shared_address_is_from_the_node_that_got_the_syn_ack(gossip):
    assert gossip.syn_ack(PEER, NEW, {PEER: 2, NEW: 1}) == ("peer", "new")
    assert gossip.ack(NEW, PEER) == ("new", "peer")


@pytest.mark.usefixtures("shared_address")
def test_ack_to_a_shared_address_goes_to_the_node_that_sent_the_syn_ack(gossip):
    gossip.syn_ack(NEW, PEER, {PEER: 1, NEW: 2})
    gossip.syn(OLD, PEER, {PEER: 1, OLD: 7})
    assert gossip.ack(PEER, NEW) == ("peer", "new")


@pytest.mark.usefixtures("shared_address")
def test_bad_cluster_from_a_shared_address_does_not_rule_out_its_owner(gossip):
    gossip.syn(PEER, OLD, {PEER: 2})
    gossip.bad_cluster(NEW, PEER)
    assert gossip.syn(PEER, OLD, {PEER: 3}).receiver == "old"


@pytest.mark.usefixtures("shared_address")
def test_third_node_that_takes_over_a_shared_address_gets_all_its_messages(gossip):
    third = ScriptedNode(2, name="third")
    gossip.syn(third, PEER, {third: 1})
    assert gossip.syn(PEER, third, {PEER: 2, NEW: 1, third: 1}).receiver == "third"


def test_successor_keeps_the_address_when_an_old_message_turns_up_late(gossip):
    """NEW has heard of OLD, but OLD never heard of NEW, so they can't have been running together."""
    gossip.syn(OLD, PEER, {PEER: 1, OLD: 5})
    gossip.syn(NEW, PEER, {PEER: 9, OLD: 5, NEW: 2})
    gossip.syn(OLD, PEER, {PEER: 1, OLD: 4})
    assert gossip.syn(PEER, NEW, {PEER: 10, OLD: 5, NEW: 2}).receiver == "new"


@pytest.mark.parametrize(
    ("old_digest", "snap_length"),
    [
        pytest.param({OLD: 5}, NO_TRUNCATION, id="it knew no other node"),
        pytest.param({PEER: 1, OLD: 5, ScriptedNode(3): 1}, FIRST_TWO_ENTRIES_ONLY, id="its digest was truncated"),
    ],
)
def test_no_successor_is_assumed_without_proof_that_the_other_node_never_heard_of_it(gossip, old_digest, snap_length):
    gossip.snap_length = snap_length
    gossip.syn(OLD, PEER, old_digest)
    gossip.snap_length = NO_TRUNCATION
    gossip.syn(NEW, PEER, {PEER: 9, OLD: 5, NEW: 2})
    gossip.syn(OLD, PEER, {OLD: 4})
    assert gossip.syn(PEER, NEW, {PEER: 10, OLD: 5, NEW: 2}).receiver == EITHER


# --- truncated digests ---


def test_truncated_digests_that_only_show_an_earlier_generation_keep_its_name(gossip):
    restarted = ScriptedNode(2, generation=2, name="old")
    gossip.snap_length = FIRST_ENTRY_ONLY
    for heartbeat in range(1, 10):
        assert gossip.syn(restarted, PEER, {OLD: 7, restarted: heartbeat}).sender == "old"
        gossip.wait(milliseconds=5000)


def test_earlier_owner_may_be_back_if_truncated_digests_only_quote_its_successor(gossip):
    back = ScriptedNode(2, generation=2, name="old")
    gossip.syn(OLD, PEER, {OLD: 5})
    gossip.syn(NEW, PEER, {NEW: 3})
    gossip.snap_length = FIRST_ENTRY_ONLY
    senders = [gossip.syn(back, PEER, {NEW: 3, OLD: 5, back: heartbeat}).sender for heartbeat in range(1, 9)]
    assert senders == ["new"] * 5 + [EITHER] * 3


def test_truncated_digest_that_shows_neither_candidate_may_be_from_either(gossip):
    gossip.syn(OLD, PEER, {OLD: 5})
    gossip.syn(PEER, NEW, {PEER: 1, OLD: 5, NEW: 3})
    gossip.snap_length = FIRST_ENTRY_ONLY
    assert gossip.syn(NEW, PEER, {PEER: 1, OLD: 5, NEW: 4}).sender == EITHER


def test_truncated_digests_with_an_increasing_heartbeat_are_from_that_node(gossip):
    gossip.snap_length = FIRST_ENTRY_ONLY
    gossip.syn(OLD, PEER, {OLD: 5, PEER: 1})
    gossip.wait(milliseconds=5000)
    assert gossip.syn(OLD, PEER, {OLD: 6, PEER: 1}).sender == "old"


def test_truncated_digest_that_ends_before_the_owners_entry_keeps_the_owner(gossip):
    gossip.snap_length = FIRST_ENTRY_ONLY
    gossip.syn(OLD, PEER, {OLD: 5})
    gossip.wait(milliseconds=5000)
    assert gossip.syn(OLD, PEER, {PEER: 1, OLD: 6}) == ("old", "peer")


def test_first_truncated_digest_from_an_address_is_from_the_node_that_others_list_there(gossip):
    gossip.syn(PEER, OLD, {PEER: 1, OLD: 5})
    gossip.snap_length = FIRST_ENTRY_ONLY
    assert gossip.syn(OLD, PEER, {PEER: 1, OLD: 6}).sender == "old"


@pytest.mark.parametrize(("heartbeat", "expected"), [(3, EITHER), (4, "new")], ids=["known heartbeat", "new heartbeat"])
def test_truncated_digest_is_only_from_a_rival_if_its_heartbeat_is_new(gossip, heartbeat, expected):
    gossip.syn(OLD, PEER, {OLD: 5})
    gossip.syn(PEER, OLD, {PEER: 1, OLD: 5, NEW: 3})
    gossip.snap_length = FIRST_ENTRY_ONLY
    assert gossip.syn(OLD, PEER, {NEW: heartbeat, OLD: 5}).sender == expected


def test_truncated_digest_is_not_from_a_rival_that_the_owner_has_quoted_before(gossip):
    gossip.syn(PEER, OLD, {PEER: 1, OLD: 5, NEW: 3})
    gossip.syn(OLD, PEER, {NEW: 3, OLD: 6})
    gossip.snap_length = FIRST_ENTRY_ONLY
    assert gossip.syn(OLD, PEER, {NEW: 4, OLD: 7}).sender == "old"


# --- limits ---


@pytest.mark.parametrize(("generations", "expected"), [(10, "old"), (11, None)])
def test_owners_are_forgotten_after_max_remembered_generations(gossip, monkeypatch, generations, expected):
    monkeypatch.setattr(address_owners, "MAX_REMEMBERED", 10)
    others = {ScriptedNode(number): 1 for number in range(10, 10 + generations - 1)}
    gossip.syn(OLD, PEER, {OLD: 5, **others})
    assert gossip.syn(PEER, OLD, {PEER: 1}) == ("peer", expected)
    assert gossip.syn_ack(OLD, PEER, {PEER: 1, OLD: 6}) == ("old", "peer")
