# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which addresses and hosts ``names_elsewhere`` takes to be on another machine. Nothing is sent here.

test_remote_addresses.py covers messages that we can't fully decode.
"""

import pytest

from scapy_chitchat import encode
from scapy_chitchat.records.classes import Ack, NodeOp, SynAck
from scapy_chitchat.replay import names_elsewhere
from scapy_chitchat.replay.rewrite import canonical_address
from tests.support.replaying import MEMBER_ID, ack_with_keys, joined_acks, member_entry

# --- the addresses of members ---

NOT_LOOPBACK = {
    "unicast": ["10.0.0.1:1", "8.8.8.8:1", "[2001:db8::1]:1"],
    "IPv4 inside IPv6": ["[::ffff:8.8.8.8]:1", "[::10.0.0.1]:1", "[64:ff9b::a00:1]:1"],
    "link-local": ["169.254.1.1:1", "[fe80::1]:1"],
    "unspecified": ["0.0.0.0:0", "0.0.0.0:7280", "[::]:7280", "[::ffff:0.0.0.0]:7280"],
    "broadcast": ["255.255.255.255:1"],
    "IPv4 multicast": ["224.0.0.1:1", "224.0.1.1:1", "224.1.0.1:1", "239.1.1.1:1"],
    "IPv6 multicast": ["[ff01::1]:1", "[ff02::1]:1", "[ff03::1]:1", "[ff05::2]:1", "[ff0e::1]:1", "[ff15::1]:1"],
}


def in_digest_and_in_delta(address):
    member = MEMBER_ID._replace(gossip_advertise_addr=canonical_address(address))
    syn_ack = SynAck(digest=(member_entry(**member._asdict()),))
    ack = Ack(delta=(NodeOp(*member, last_gc_version=0, from_version_excluded=0),))
    return encode(syn_ack), encode(ack)


@pytest.mark.parametrize("kind", NOT_LOOPBACK)
def test_names_elsewhere_flags_every_address_except_loopback(kind):
    for address in NOT_LOOPBACK[kind]:
        in_digest, in_delta = in_digest_and_in_delta(address)
        assert names_elsewhere(in_digest), address
        assert names_elsewhere(in_delta), address


@pytest.mark.parametrize("address", ["127.3.2.1:1", "[::1]:1", "[::ffff:127.0.0.1]:1"])
def test_names_elsewhere_allows_loopback_addresses(address):
    in_digest, in_delta = in_digest_and_in_delta(address)
    assert not names_elsewhere(in_digest)
    assert not names_elsewhere(in_delta)


# --- hosts in values ---

VALUES_WITH_HOSTS = [
    ("10.42.3.12:7281,10.42.3.13:7281", "127.66.3.12:7281,127.66.3.13:7281"),
    ("[2001:db8::7]:80", "[::1]:80"),
    ("2001:db8:1:2:3:4:5:6", "::1"),
    ("64:ff9b::a00:1", "::1"),
    ("redis:6379", "localhost:6379"),
    ("peer=alice:4000", "peer=localhost:4000"),
    ("db-0.prod:5432", "localhost:5432"),
    ("postgres://me:secret@db/x", "postgres://me:secret@localhost/x"),
    ('{"host":"db","url":"https://example.org/a"}', '{"host":"localhost","url":"https://localhost/a"}'),
]
"""A value with a remote host, and the same value with a loopback host."""


@pytest.mark.parametrize(("remote", "on_loopback"), VALUES_WITH_HOSTS)
def test_names_elsewhere_flags_a_host_in_a_value_unless_it_is_on_loopback(remote, on_loopback):
    assert names_elsewhere(encode(ack_with_keys(1, value=remote)))
    assert not names_elsewhere(encode(ack_with_keys(1, value=on_loopback)))


@pytest.mark.parametrize("remote", [remote for remote, _ in VALUES_WITH_HOSTS])
def test_names_elsewhere_flags_a_remote_host_in_a_message_with_a_duplicate_section(remote):
    """Our decoder rejects such a message, so the guard has to find the host without it."""
    ack = ack_with_keys(1, value=remote)
    assert names_elsewhere(encode(joined_acks(ack, ack)))
