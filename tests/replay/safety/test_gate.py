# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests each decision of the gate on its own. Nothing is sent here.

test_remote_addresses.py checks unusual compressed blocks against real nodes, and test_every_route.py checks what
arrives at a socket.
"""

from functools import partial

import pytest
from msgspec import structs

from scapy_chitchat import Block, Chitchat, ChitchatAck, ChitchatSyn, encode, read_messages
from scapy_chitchat.capture.decode_cache import RECENT
from scapy_chitchat.capture.generated_cases import ENDS, EPOCH
from scapy_chitchat.net.addresses import split_address
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeOp, SetMaxVersionOp, Syn, SynAck
from scapy_chitchat.records.codec import item_bytes
from scapy_chitchat.replay import Rewriting
from scapy_chitchat.replay.rewrite import UNCHANGED, endpoints, with_loopback
from scapy_chitchat.replay.rewrite.rewriter import Rewriter
from scapy_chitchat.replay.safety import gate, remote_addresses
from scapy_chitchat.replay.safety.gate import (
    NAMES_ELSEWHERE,
    REMOTE_VALUES,
    UNREAD_BLOCK,
    UNREADABLE,
    Gate,
    Saving,
    Sending,
)
from scapy_chitchat.wire.encoding.stream import compress_block
from scapy_chitchat.wire.protocol import STREAM_LIMIT
from tests.support import PCAPS
from tests.support.replaying import member_entry, member_syn

LOCAL, REMOTE, OWN = "127.0.0.9:7280", "192.0.2.7:7280", "198.51.100.1:7280"
LOOPBACK = Endpoints("127.0.0.1", 7000, "127.0.0.2", 7280)
NETWORK = Endpoints("192.0.2.1", 7280, "192.0.2.2", 7280)
MAP_ENDS = {"192.0.2.1": "127.0.0.1", "192.0.2.2": "127.0.0.2"}
MAP_MEMBER = Rewriting(addresses={"192.0.2.7": "127.0.0.7"})
CORRUPT_BLOCK = Block(type=1, data=bytes.fromhex("28b52ffd 0000 070000"))
"""A zstd frame that the libzstd in nodes rejects, but that other versions might accept."""
TEMPLATE = next(iter(read_messages(PCAPS / "guide.pcapng.gz"))).datagram


def syn(address=LOCAL):
    return encode(member_syn(gossip_advertise_addr=address))


def section(address=LOCAL, key="k", value="v"):
    return NodeOp("a", 1, address, last_gc_version=0, from_version_excluded=0), KeyValueOp(key, value, 1, "Set")


def ack(address=LOCAL, key="k", value="v"):
    return encode(Ack(delta=section(address, key, value)))


def ack_of_blocks(*blocks):
    return bytes(Chitchat(version=1) / ChitchatAck(delta_blocks=[*blocks, Block(type=0)]))


def block_of(*operations, then=b""):
    return Block(type=2, data=b"".join(item_bytes(op, 1) for op in operations) + then)


def damaged_ack(address=LOCAL, key="k", value="v"):
    """Return an Ack that has an unknown operation after its first section."""
    return ack_of_blocks(block_of(*section(address, key, value), then=b"\x77"))


NEWER = syn(REMOTE)[:2] + b"\x09" + syn(REMOTE)[3:]
ENCRYPTED = bytes(byte ^ 0x5A for byte in syn(REMOTE))
INVALID = [
    pytest.param(NEWER, id="newer"),
    pytest.param(ENCRYPTED, id="encrypted"),
    pytest.param(damaged_ack(), id="damaged"),
    pytest.param(b"", id="empty"),
]


def datagram(data, ends, nanoseconds=0):
    return TEMPLATE._replace(data=data, time=nanoseconds, decimals=9, **ends._asdict())


def to_loopback(**addresses):
    return with_loopback(Rewriting(**addresses), None)


def decision(destination, data, ends, rewriting=UNCHANGED, *, moved=None, nanoseconds=0):
    """Return the gate's skip reason. ``moved``: the message after the hosts in its values have been moved."""
    rewriter = Rewriter(rewriting)
    message = moved or RECENT[data, STREAM_LIMIT].message
    members = [rewriter.new_id(member) for member in remote_addresses.named_nodes(message)]
    return Gate(destination, rewriter).why_held_back(datagram(data, ends, nanoseconds), message, members)


sending = partial(decision, Sending())


def saving(data, ends, rewriting):
    return decision(Saving(partial(endpoints, rewriting=rewriting)), data, ends, rewriting)


@pytest.fixture
def own_address(monkeypatch):
    """Pretend that this machine has the address OWN."""
    monkeypatch.setattr("scapy_chitchat.net.targets.is_here", lambda address: OWN.startswith(f"{address[0]}:"))
    gate.stays_here.cache_clear()
    yield OWN
    gate.stays_here.cache_clear()


# --- where a packet is from ---


@pytest.mark.parametrize(
    ("source", "destination", "expected"),
    [
        ("127.0.0.1", "127.9.9.9", False),
        ("::1", "::1", False),
        ("::ffff:127.0.0.1", "::ffff:127.0.0.1", False),
        ("0.0.0.0", "127.0.0.1", False),
        ("::", "::1", False),
        ("127.0.0.1", "0.0.0.0", True),
        ("0.0.0.0", "192.0.2.1", True),
        ("127.0.0.1", "192.0.2.1", True),
        ("192.0.2.1", "127.0.0.1", True),
        ("fe80::1", "::1", True),
    ],
)
def test_packet_is_from_the_network_unless_both_ends_are_loopback(source, destination, expected):
    assert gate.is_from_network(Endpoints(source, 1, destination, 2)) is expected


# --- members ---


@pytest.mark.parametrize("ends", [LOOPBACK, NETWORK])
@pytest.mark.parametrize("make", [syn, ack])
def test_only_members_on_loopback_are_sent(make, ends):
    assert sending(make(LOCAL), ends) == ""
    assert sending(make(REMOTE), ends) == NAMES_ELSEWHERE


def test_members_are_checked_after_rewriting():
    assert sending(syn(REMOTE), NETWORK, MAP_MEMBER) == ""
    assert sending(syn(LOCAL), LOOPBACK, Rewriting(addresses={LOCAL: REMOTE})) == NAMES_ELSEWHERE


def test_remote_member_in_front_of_the_damage_holds_a_message_back():
    assert sending(damaged_ack(REMOTE), LOOPBACK) == NAMES_ELSEWHERE
    assert sending(encode(Syn(0, cluster_id="c", digest=(entry(REMOTE),)))[:-1], LOOPBACK) == NAMES_ELSEWHERE


@pytest.mark.parametrize("ends", [LOOPBACK, NETWORK])
def test_block_that_only_a_node_might_read_holds_a_message_back(ends):
    assert sending(ack_of_blocks(CORRUPT_BLOCK), ends) == UNREAD_BLOCK


@pytest.mark.parametrize("make", [syn, damaged_ack, lambda address: syn(address) + b"signature"])
def test_receiver_is_the_only_member_that_may_have_this_machines_network_address(own_address, make):
    assert decision(Sending(own_address), make(own_address), LOOPBACK) == ""
    assert decision(Sending(own_address), make("198.51.100.1:7281"), LOOPBACK) == NAMES_ELSEWHERE
    assert decision(Sending(REMOTE), make(REMOTE), LOOPBACK) == NAMES_ELSEWHERE


# --- messages that may come from production ---


@pytest.mark.parametrize("data", INVALID)
def test_invalid_message_is_only_sent_if_it_is_local(data):
    assert sending(data, LOOPBACK) == ""
    assert sending(data, LOOPBACK, MAP_MEMBER) == ""
    assert sending(data, NETWORK) == UNREADABLE
    assert sending(data, LOOPBACK, to_loopback()) == UNREADABLE


@pytest.mark.parametrize("data", INVALID)
def test_generated_case_survives_to_loopback_unless_it_is_from_the_network(data):
    assert sending(data, ENDS, to_loopback(), nanoseconds=EPOCH) == ""
    assert sending(data, ENDS._replace(source="192.0.2.1"), to_loopback(), nanoseconds=EPOCH) == UNREADABLE


def test_trailing_bytes_only_hold_back_a_production_message_that_keeps_them():
    signed = syn() + b"signature"
    assert sending(signed, NETWORK) == UNREADABLE
    assert sending(signed, NETWORK, Rewriting(cluster_id="c")) == UNREADABLE
    assert sending(signed, NETWORK, Rewriting(cluster_id="other")) == ""
    assert sending(syn(REMOTE) + b"signature", NETWORK, to_loopback()) == ""
    assert sending(signed, LOOPBACK) == ""
    assert sending(signed, LOOPBACK, to_loopback()) == ""


def test_message_whose_value_has_moved_loses_its_trailing_bytes():
    moved = Ack(delta=section(value="127.1.0.1:7281"))
    assert sending(ack(value=REMOTE) + b"signature", NETWORK, to_loopback(), moved=moved) == ""


@pytest.mark.parametrize(
    ("key", "value"),
    [("grpc", REMOTE), ("store", "postgres://db.example.com/x"), ("host", "db"), (f"peer/{REMOTE}", "up")],
)
def test_host_in_a_key_or_value_holds_back_production_but_not_local_traffic(key, value):
    assert sending(ack(LOCAL, key, value), NETWORK) == REMOTE_VALUES
    assert sending(ack(REMOTE, key, value), LOOPBACK, MAP_MEMBER) == REMOTE_VALUES
    assert sending(ack(LOCAL, key, value), LOOPBACK) == ""


def test_every_value_is_checked():
    data = encode(Ack(delta=(*section(), KeyValueOp("grpc", REMOTE, 2, "Set"), KeyValueOp("z", "v", 3, "Set"))))
    assert sending(data, NETWORK) == REMOTE_VALUES


def test_to_loopback_does_not_send_a_host_that_map_addr_has_put_into_a_value():
    rewriting = to_loopback(addresses={"192.0.2.7": "203.0.113.1"})
    moved = Ack(delta=section(value="203.0.113.1:7280"))
    assert sending(ack(value=REMOTE), LOOPBACK, rewriting, moved=moved) == REMOTE_VALUES


def test_to_loopback_checks_the_values_of_a_local_message_whose_member_moves():
    rewriting = to_loopback(addresses={LOCAL: "127.0.0.8", "192.0.2.7": "192.0.2.7"})
    assert sending(ack(value=REMOTE), LOOPBACK, rewriting) == REMOTE_VALUES


# --- saving ---


@pytest.mark.parametrize(
    ("data", "reason"),
    [(NEWER, UNREADABLE), (syn() + b"signature", UNREADABLE), (ack(value=REMOTE), REMOTE_VALUES), (syn(), "")],
    ids=["newer", "signed", "remote value", "clean"],
)
def test_production_is_only_checked_if_the_saved_packet_would_look_local(data, reason):
    assert saving(data, NETWORK, Rewriting(addresses=MAP_ENDS)) == reason
    assert saving(data, NETWORK, Rewriting(addresses={"192.0.2.1": "127.0.0.1"})) == ""
    assert saving(data, LOOPBACK, Rewriting(addresses=MAP_ENDS)) == ""


def test_saved_message_that_keeps_a_remote_member_is_not_checked():
    assert saving(ack(REMOTE, value="192.0.2.99:7281"), NETWORK, Rewriting(addresses=MAP_ENDS)) == ""
    assert saving(ack(REMOTE, value="192.0.2.99:7281"), LOOPBACK, MAP_MEMBER) == REMOTE_VALUES
    assert saving(damaged_ack(REMOTE), LOOPBACK, MAP_MEMBER) == ""


def test_mapping_one_end_to_another_ip_version_makes_both_ends_loopback():
    assert saving(NEWER, NETWORK, Rewriting(addresses={"192.0.2.2": "::1"})) == UNREADABLE


@pytest.mark.parametrize(
    ("chosen", "value", "reason"),
    [
        ("203.0.113.1", "203.0.113.1:7281", ""),
        ("203.0.113.1:9", "http://203.0.113.1/", ""),
        ("2001:db8::1", "[2001:db8::1]:7281", ""),
        ("203.0.113.1", "203.0.113.10:7281", REMOTE_VALUES),
        ("3.0.113.1", "203.0.113.1:7281", REMOTE_VALUES),
        ("203.0.113.1", "http://203.0.113.1.example.com/", REMOTE_VALUES),
        ("2001:db8::1", "[2001:db8::1:5]:7281", REMOTE_VALUES),
        ("2001:db8::1", "[2001:2001:db8::1]:7281", REMOTE_VALUES),
        ("203.0.113.1", f"203.0.113.1:7281,{REMOTE}", REMOTE_VALUES),
    ],
)
def test_address_that_the_user_chose_may_be_saved_but_not_sent(chosen, value, reason):
    rewriting = Rewriting(addresses=MAP_ENDS | {"192.0.2.50": chosen})
    assert saving(ack(value=value), NETWORK, rewriting) == reason
    assert sending(ack(value=value), NETWORK, rewriting) == REMOTE_VALUES


# --- seeds ---


@pytest.mark.parametrize("data", INVALID)
def test_invalid_message_is_only_a_seed_if_it_is_local(data):
    assert gate.readable_part(datagram(data, LOOPBACK)) == data
    assert gate.readable_part(datagram(data, NETWORK)) is None


def test_seed_from_production_loses_what_we_cannot_read():
    assert gate.readable_part(datagram(syn() + b"signature", NETWORK)) == syn()
    assert gate.readable_part(datagram(syn(REMOTE) + b"signature", LOOPBACK)) == syn(REMOTE)
    assert gate.readable_part(datagram(syn() + b"signature", LOOPBACK)) == syn() + b"signature"
    assert gate.readable_part(datagram(damaged_ack(REMOTE), LOOPBACK)) is None


# --- the receiving node ---


def entry(address, node_id="a"):
    return member_entry(node_id=node_id, gossip_advertise_addr=address)


def remote_peer(addresses, active=(), joined=()):
    """Return the gate's decision about a node whose members at the ``active`` indexes have rising heartbeats."""
    first = [entry(address, f"n{index}") for index, address in enumerate(addresses)]
    later = [structs.replace(item, heartbeat=2) if index in active else item for index, item in enumerate(first)]
    return gate.remote_peer(first, lambda: [*later, *map(entry, joined)])


@pytest.mark.parametrize("addresses", [[], [REMOTE], [LOCAL, "[::1]:7280"], [OWN, "198.51.100.1:7281", LOCAL]])
def test_node_without_remote_peers_is_not_asked_again(own_address, addresses):
    assert gate.remote_peer([entry(address) for address in addresses], ask_again=pytest.fail) == ""


@pytest.mark.parametrize(
    ("addresses", "active", "expected"),
    [
        pytest.param([LOCAL, REMOTE], [0], REMOTE, id="remote peer"),
        pytest.param([LOCAL, "0.0.0.0:7280"], [0], "0.0.0.0:7280", id="unspecified peer"),
        pytest.param([LOCAL, REMOTE], [1], "", id="node in a container"),
        pytest.param([REMOTE, REMOTE, LOCAL], [1], "", id="its earlier generation"),
        pytest.param([REMOTE, "192.0.2.7:7281"], [0], "192.0.2.7:7281", id="its neighbor"),
        pytest.param([REMOTE, LOCAL], [0, 1], REMOTE, id="two heartbeats rise"),
        pytest.param([REMOTE, LOCAL], [], REMOTE, id="no heartbeat rises"),
    ],
)
def test_only_the_member_whose_heartbeat_rises_is_the_node_itself(addresses, active, expected):
    assert remote_peer(addresses, active) == expected


def test_peers_in_either_answer_count():
    assert remote_peer([LOCAL, REMOTE], active=[1], joined=["192.0.2.8:7280"]) == "192.0.2.8:7280"
    assert gate.remote_peer([entry(LOCAL), entry(REMOTE)], ask_again=list) == REMOTE


def test_refusal_names_the_node_the_peer_and_the_way_out():
    refusal = gate.why_node_is_unsafe(split_address(LOCAL), encode(Syn(digest=(entry(LOCAL), entry(REMOTE)))))
    assert refusal.startswith(f"the node at {LOCAL} has a peer on another machine ({REMOTE})")
    assert "--allow-remote" in refusal


# --- test cases ---


@pytest.fixture(params=["valid", "damaged", "too large to decode"])
def case(request, monkeypatch):
    """A function that builds a test case like ``ack`` does, for each of the ways in which the gate reads one."""
    if request.param != "too large to decode":
        return ack if request.param == "valid" else damaged_ack
    monkeypatch.setattr(remote_addresses, "LARGEST_DECODED", 1)
    return compressed_ack


def compressed_ack(address=LOCAL, key="k", value="v"):
    padding = KeyValueOp("padding", "p" * 1000, 2, "Set"), SetMaxVersionOp(3)
    return encode(Ack(delta=(*section(address, key, value), *padding)))


def test_case_is_held_back_for_a_remote_member_or_an_evident_host(case):
    assert not gate.names_elsewhere(case())
    assert not gate.names_elsewhere(case(value=LOCAL))
    assert not gate.names_elsewhere(case(key="api_addr", value="garbage"))
    assert gate.names_elsewhere(case(REMOTE))
    assert gate.names_elsewhere(case(REMOTE, value=LOCAL))
    assert gate.names_elsewhere(case(value=REMOTE))
    assert gate.names_elsewhere(case(key=f"peer/{REMOTE}"))


def test_case_may_list_its_receiver(case, own_address):
    assert not gate.names_elsewhere(case(own_address), own_address)
    assert gate.names_elsewhere(case(own_address))


def test_case_with_an_unreadable_digest_is_held_back():
    assert gate.names_elsewhere(bytes(Chitchat(version=1) / ChitchatSyn(digest_blocks=[CORRUPT_BLOCK, Block(type=0)])))


def test_corrupt_delta_is_sent():
    assert not gate.names_elsewhere(ack_of_blocks(CORRUPT_BLOCK))


@pytest.mark.parametrize("limit", [1, 100, 1000])
def test_digest_that_is_too_large_to_decode_holds_a_case_back_even_after_local_members(monkeypatch, limit):
    monkeypatch.setattr(remote_addresses, "LARGEST_DECODED", limit)
    digest = (*(entry(LOCAL, f"a{index}") for index in range(1000)), entry(REMOTE, "z"))
    assert gate.names_elsewhere(encode(Syn(1, cluster_id="c", digest=digest)))
    assert gate.names_elsewhere(encode(SynAck(1, digest=digest, delta=section())))


def test_case_with_a_digest_that_was_read_is_judged_by_its_large_delta(monkeypatch):
    monkeypatch.setattr(remote_addresses, "LARGEST_DECODED", 500)
    padding = KeyValueOp("padding", "p" * 1000, 2, "Set")
    for address in (LOCAL, REMOTE):
        data = encode(SynAck(1, digest=(entry(LOCAL),), delta=(*section(address), padding)))
        assert gate.names_elsewhere(data) is (address == REMOTE)


def test_block_that_every_node_rejects_does_not_hold_a_local_message_back():
    assert sending(ack_of_blocks(Block(type=1, data=b"not zstd at all")), LOOPBACK) == ""


def test_digest_with_more_entries_than_we_decode_holds_a_case_back(monkeypatch):
    monkeypatch.setattr(remote_addresses, "LARGEST_DECODED", STREAM_LIMIT)
    entries = item_bytes(entry(LOCAL, ""), 1) * 1500
    blocks = [Block(type=1, data=compress_block(entries)[1])] * 170 + [block_of(entry(REMOTE)), Block(type=0)]
    data = bytes(Chitchat(version=1) / ChitchatSyn(digest_blocks=blocks))
    assert gate.names_elsewhere(data)
