# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that objects pickled by an earlier release still work. README.md says what is in each pickle."""

import pickle
from dataclasses import asdict

import pytest
from scapy.layers.inet import IP, UDP

from scapy_chitchat import Member, Membership, SynRecord, read_messages
from scapy_chitchat.capture import Counters
from tests.support.captures import THREE_NODES_PCAP
from tests.support.released import RELEASED_FOLDER


def unpickle(name):
    return pickle.loads((RELEASED_FOLDER / "pickles" / f"{name}.pickle").read_bytes())


def test_unpickled_counters_equal_freshly_computed_ones():
    fresh = Counters()
    list(read_messages(THREE_NODES_PCAP, counters=fresh))
    assert asdict(unpickle("counters")) == asdict(fresh)


def test_unpickled_counters_gain_fields_added_since_their_release():
    counters = unpickle("counters")
    wireguard = IP(src="127.0.0.1", dst="127.0.0.2") / UDP(sport=51871, dport=51871) / (b"\x04" + bytes(63))
    list(read_messages([wireguard], counters=counters))
    assert sum(counters.on_tunnel_ports.values()) == 1
    assert unpickle("counters").on_tunnel_ports == {}, "instances must not share the new field's default"


def test_unpickled_rewriting_keeps_its_loopback_addresses():
    rewriting = unpickle("rewriting")
    # The new address comes first, so it would get 127.1.0.2 if the pickle had lost the mapping of 10.0.0.1.
    assert rewriting.address("10.0.0.2:7280") == "127.1.0.3:7280"
    assert rewriting.address("10.0.0.1:7280") == "127.1.0.2:7280"


@pytest.mark.parametrize("release", ["1.3.0", "1.4.0", "1.5.0"])
def test_unpickled_membership_is_complete_and_delivers_edits(release):
    cluster = unpickle(f"membership-{release}")
    assert cluster == Membership("c", [Member("n", "127.0.0.1:7280", key_values={"a": "1", "b": "2"})])
    caught_up = cluster.answer(SynRecord(cluster_id="c")).digest
    cluster.members[0].keys[0].value = "edited"
    _, op = cluster.answer(SynRecord(cluster_id="c", digest=caught_up)).delta
    assert (op.key, op.value, op.version) == ("a", "edited", 3)
