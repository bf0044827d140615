# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``ChitchatNode_am``, the Scapy answering machine that answers Syns on behalf of a simulated cluster."""

import json
import logging
import random
import socket
import subprocess
import time
from contextlib import contextmanager
from unittest.mock import Mock

import pytest
import zstandard
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.l2 import CookedLinux, Ether
from scapy.supersocket import SuperSocket

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    Member,
    Membership,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    decode,
)
from scapy_chitchat.integration.gossip_socket import GossipSocket
from scapy_chitchat.net.udp import udp_socket
from scapy_chitchat.node.answering_machine import ChitchatNode_am
from scapy_chitchat.node.members import KeyValue
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, MAX_U64
from tests.support.packets import EMPTY_ACK, syn_bytes, syn_layers
from tests.support.peers import free_port, running_nodes
from tests.support.programs import needs_programs
from tests.support.releases import NEWEST
from tests.support.systems import IS_WINE
from tests.support.waiting import TIMEOUT, wait_until, wait_until_equal


def cluster_of(*members):
    """Return the description of a cluster. Each dict has the fields in which a member differs from the defaults."""
    defaults = {"node_id": "n", "gossip_advertise_addr": "127.0.0.1:7280"}
    return {"cluster_id": "test", "members": [defaults | member for member in members]}


def three_members(address="127.0.0.1:7280", first_value="v"):
    """Return a cluster whose members all have the same address, and the keys "first" and "second"."""
    common = {"gossip_advertise_addr": address, "generation_id": 7}
    return cluster_of(
        *(
            common | {"node_id": f"sim-{number}", "key_values": {"first": first_value, "second": str(number)}}
            for number in range(3)
        )
    )


def random_text(length):
    return random.Random(length).randbytes(length // 2).hex()


def request(message=None, *, src="127.0.0.9", dst="127.0.0.1", sport=4000):
    return IP(src=src, dst=dst) / UDP(sport=sport, dport=7280) / (message or syn_layers("test"))


def syn_ack_from(machine, *digest):
    return machine.make_reply(request(syn_layers("test", digest)))[ChitchatSynAck]


@pytest.fixture
def machine():
    return ChitchatNode_am(cluster=three_members(), verbose=False)


@contextmanager
def answering(machine):
    sniffer = machine.bg()
    wait_until(lambda: getattr(sniffer, "stop_cb", None))  # until then, Scapy can't stop it
    try:
        yield
    finally:
        sniffer.stop()


# --- describing the cluster ---


def test_cluster_can_be_loaded_from_a_json_file(tmp_path):
    path = tmp_path / "cluster.json"
    path.write_text(json.dumps(three_members()), "utf-8")
    assert ChitchatNode_am(cluster=path).cluster == ChitchatNode_am(cluster=three_members()).cluster


def test_cluster_can_be_a_string_with_a_path_or_with_json(tmp_path):
    description = '{"cluster_id": "c", "members": []}'
    path = tmp_path / "cluster.json"
    path.write_text(description)
    assert ChitchatNode_am(cluster=str(path)).cluster.cluster_id == "c"
    assert ChitchatNode_am(cluster=description).cluster.cluster_id == "c"


def test_missing_cluster_file_raises_file_not_found_error():
    with pytest.raises(FileNotFoundError):
        ChitchatNode_am(cluster="typo.json")


def test_changes_to_a_membership_show_in_the_next_reply():
    cluster = Membership("test")
    machine = ChitchatNode_am(cluster=cluster)
    cluster.members.append(Member("added later", "127.0.0.1:7280"))
    assert [entry.node_id for entry in syn_ack_from(machine).digest] == ["added later"]


def test_cluster_without_a_cluster_id_raises_value_error():
    with pytest.raises(ValueError, match="cluster_id"):
        ChitchatNode_am(cluster="{}")


def test_members_with_remote_addresses_need_allow_remote():
    """The description could come from probing a real cluster. A node that heard about its members would join it."""
    cluster = three_members("192.0.2.1:7280")
    with pytest.raises(ValueError, match="'sim-0' has a non-loopback address"):
        ChitchatNode_am(cluster=cluster)
    assert len(ChitchatNode_am(cluster=cluster, allow_remote=True).cluster.members) == 3


@pytest.mark.parametrize("allow_remote", [False, True])
def test_remote_member_that_is_added_later_needs_allow_remote(allow_remote, scapy_log):
    local = Member("local", "127.0.0.1:7280", key_values={"k": "old"})
    machine = ChitchatNode_am(cluster=Membership("test", [local]), allow_remote=allow_remote)
    syn_ack_from(machine)
    machine.cluster.members.insert(0, Member("remote", "192.0.2.1:7280", key_values={"k": "v"}))
    local.keys[0].value = "new"

    expected = {"local", "remote"} if allow_remote else {"local"}
    for _ in range(2):
        answer = syn_ack_from(machine)
        assert {entry.node_id for entry in answer.digest} == expected
        assert {op.node_id for op in answer.delta if isinstance(op, NodeOp)} == expected
        assert (answer.delta[-1].value, answer.delta[-1].version) == ("new", 2)
    assert machine.is_request(request(dst="192.0.2.1")) is allow_remote
    assert scapy_log.text.count("192.0.2.1:7280") == (0 if allow_remote else 1)


# --- which packets are answered ---


def test_is_request_accepts_a_local_syn_to_a_member(machine):
    assert machine.is_request(request())


def test_is_request_ignores_a_syn_to_another_address(machine):
    assert not machine.is_request(request(dst="127.0.0.5"))


def test_is_request_ignores_other_message_types(machine):
    assert not machine.is_request(request(EMPTY_ACK))


@pytest.mark.parametrize("allow_remote", [False, True])
def test_is_request_accepts_a_syn_from_another_machine_only_with_allow_remote(allow_remote):
    machine = ChitchatNode_am(cluster=three_members(), allow_remote=allow_remote)
    assert machine.is_request(request(src="192.0.2.1")) is allow_remote


# --- replies ---


def test_reply_goes_back_to_the_senders_address_and_port(machine):
    reply = machine.make_reply(request(src="127.0.0.9", sport=4000))
    assert (reply[IP].dst, reply[UDP].dport) == ("127.0.0.9", 4000)


def test_reply_has_only_the_keys_that_the_sender_is_missing(machine):
    digest = [NodeDigest(node_id=f"sim-{version}", generation_id=7, max_version=version) for version in (0, 1, 2)]
    delta = syn_ack_from(machine, *digest).delta
    starts = {op.node_id: op.from_version_excluded for op in delta if isinstance(op, NodeOp)}
    assert starts == {"sim-0": 0, "sim-1": 1}
    assert [op.key for op in delta if isinstance(op, KeyValueOp)] == ["first", "second", "second"]


def test_each_syn_increments_all_heartbeats_up_to_the_maximum():
    cluster = cluster_of({"node_id": "a", "heartbeat": 5}, {"node_id": "b", "heartbeat": MAX_U64})
    machine = ChitchatNode_am(cluster=cluster)
    assert [entry.heartbeat for entry in syn_ack_from(machine).digest] == [6, MAX_U64]
    assert [entry.heartbeat for entry in syn_ack_from(machine).digest] == [7, MAX_U64]


def test_sender_that_missed_garbage_collection_gets_a_reset():
    cluster = cluster_of({"last_gc_version": 5, "key_values": [{"key": "k", "value": "v", "version": 9}]})
    entry = NodeDigest(node_id="n", generation_id=1, max_version=3)
    node_op, key_value = syn_ack_from(ChitchatNode_am(cluster=cluster), entry).delta
    assert (node_op.last_gc_version, node_op.from_version_excluded, key_value.version) == (5, 0, 9)


def test_member_without_keys_is_sent_with_set_max_version():
    machine = ChitchatNode_am(cluster=cluster_of({"max_version": 7}))
    _node_op, op = syn_ack_from(machine, NodeDigest(node_id="n", generation_id=1, max_version=3)).delta
    assert (type(op), op.max_version) == (SetMaxVersionOp, 7)


def test_reply_has_only_as_many_keys_as_fit_in_a_datagram():
    members = [{"node_id": f"n{number}", "key_values": {"k": random_text(8000)}} for number in range(20)]
    reply = ChitchatNode_am(cluster=cluster_of(*members)).make_reply(request())
    assert len(bytes(reply[Chitchat])) <= MAX_DATAGRAM
    assert len(reply[ChitchatSynAck].digest) == 20
    assert sum(isinstance(op, KeyValueOp) for op in reply[ChitchatSynAck].delta) == 8


def test_syn_from_another_cluster_gets_bad_cluster(machine):
    assert ChitchatBadCluster in machine.make_reply(request(syn_layers("other")))


# --- hostile input ---


@pytest.mark.skipif(IS_WINE, reason="Wine doesn't refuse to send to port 0")
def test_reply_that_cannot_be_sent_is_logged_instead_of_raised(caplog):
    caplog.set_level(logging.WARNING, logger="scapy")
    with GossipSocket("127.0.0.1:0") as sock:
        machine = ChitchatNode_am(cluster=three_members(), opened_socket=sock, verbose=False)
        machine.reply(request(src="127.0.0.1", sport=0))
    assert "no answer to 127.0.0.1:0" in caplog.text


def syn_with_huge_digest(entry_count):
    """Return a Syn that fits in a datagram, because its digest repeats the same entry."""
    entry = bytes(NodeDigest(node_id="", ip="127.0.0.1", port=9))
    entries_per_block = 65535 // len(entry)
    block = Block(type=1, data=zstandard.ZstdCompressor().compress(entry * entries_per_block))
    blocks = [block] * (entry_count // entries_per_block) + [Block(type=0)]
    return bytes(Chitchat(version=1) / ChitchatSyn(cluster_id="test", digest_blocks=blocks))


def test_machine_keeps_answering_after_hostile_datagrams():
    hostile = [syn_with_huge_digest(400_000), b"\x53\xb0", b""]
    with GossipSocket("127.0.0.1:0") as sock, udp_socket(socket.AF_INET) as client:
        client.connect(sock.ins.getsockname())
        client.settimeout(TIMEOUT)
        with answering(ChitchatNode_am(cluster=three_members(), opened_socket=sock, verbose=False)):
            for data in (*hostile, syn_bytes("test")):
                client.send(data)
            answer = decode(client.recv(65536))
    assert (answer.type, answer.version, len(answer.digest)) == ("SynAck", 0, 3)  # the huge Syn uses V1


def new_session():
    return ChitchatNode_am.sniff_options["session"]()


def test_datagrams_from_a_gossip_socket_are_not_dissected():
    """Dissecting a hostile datagram into layers could keep the machine busy for many seconds."""
    with GossipSocket("127.0.0.1:0") as sock, socket.socket(type=socket.SOCK_DGRAM) as client:
        client.sendto(syn_bytes("test"), sock.ins.getsockname())
        (processed,) = new_session().recv(sock)
    assert Chitchat not in processed
    assert bytes(processed[UDP].payload) == syn_bytes("test")


class FakeInterface(SuperSocket):
    """A Scapy socket that receives the given packets, one at a time."""

    def __init__(self, packets):
        self._packets = iter(packets)

    def recv_raw(self, x=65535):
        packet = next(self._packets)
        return type(packet), bytes(packet), None


def test_frames_from_an_interface_are_not_dissected(monkeypatch):
    syn = syn_bytes("test")
    packet = request(syn)
    ether = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
    frames = [ether / packet, CookedLinux() / packet, packet, *fragment(packet, 16)]
    interface, session, dissect = FakeInterface(frames), new_session(), Mock()
    monkeypatch.setattr(Chitchat, "do_dissect", dissect)

    messages = [message for _ in frames for message in session.recv(interface)]

    dissect.assert_not_called()
    assert [bytes(message[UDP].payload) for message in messages] == [syn] * 4
    assert [message.time for message in messages] == [pytest.approx(time.time(), abs=TIMEOUT)] * 4


# --- real nodes ---


def assert_real_node_learns_the_members(machine, address, **settings):
    """Start a real node with the machine as its seed. It must come to consider the members live, and get their keys."""
    host, _, _ = address.rpartition(":")
    node = {"version": NEWEST, "node_id": "real", "listen": f"{host}:0", "seeds": [address], **settings}
    with running_nodes(node) as nodes, answering(machine):

        def live_members():
            return {member["node_id"] for member in nodes.ask("real", "state")["live"]}

        wait_until_equal(live_members, {"real", "sim-0", "sim-1", "sim-2"})
        member = nodes.members_known_to("real")["sim-2"]
    assert member["generation_id"] == 7
    assert {pair["key"]: pair["value"] for pair in member["key_values"]}["second"] == "2"


@pytest.mark.usefixtures("peer")
@pytest.mark.parametrize(
    ("release", "protocol", "host"),
    [(NEWEST, 1, "127.0.0.1"), (NEWEST, 0, "127.0.0.1"), ("0.10", 0, "127.0.0.1"), (NEWEST, 1, "[::1]")],
)
def test_real_node_learns_the_members_through_a_gossip_socket(release, protocol, host):
    with GossipSocket(f"{host}:0") as sock:
        address = f"{host}:{sock.ins.getsockname()[1]}"
        cluster = json.dumps(three_members(address, first_value=random_text(1000)))
        machine = ChitchatNode_am(cluster=cluster, opened_socket=sock, verbose=False)
        assert_real_node_learns_the_members(machine, address, version=release, protocol=protocol)


@pytest.mark.usefixtures("peer", "private_network")
@pytest.mark.parametrize("host", ["127.0.0.1", "[::1]"])
def test_real_node_learns_the_members_through_raw_packets(host):
    address = f"{host}:{free_port()}"
    cluster = three_members(address, first_value=random_text(6000))  # this makes the reply need IP fragments
    assert_real_node_learns_the_members(ChitchatNode_am(cluster=cluster, iface="lo", verbose=False), address)


@needs_programs("ip")
@pytest.mark.usefixtures("peer", "private_network")
@pytest.mark.parametrize(("host", "mtu"), [("127.0.0.1", 1420), ("[::1]", 1280)])
def test_real_node_learns_the_members_over_a_narrow_link(host, mtu):
    subprocess.run(["ip", "link", "set", "lo", "mtu", str(mtu)], check=True)
    address = f"{host}:{free_port()}"
    cluster = three_members(address, first_value=random_text(6000))
    assert_real_node_learns_the_members(ChitchatNode_am(cluster=cluster, iface="lo", verbose=False), address)


def test_machine_without_a_cluster_says_what_to_pass():
    with pytest.raises(ValueError, match="pass cluster="):
        ChitchatNode_am().parse_options()


@pytest.mark.usefixtures("peer")
def test_real_node_gets_every_kind_of_edit_to_a_running_machine():
    with GossipSocket("127.0.0.1:0") as sock:
        address = f"127.0.0.1:{sock.ins.getsockname()[1]}"
        member = Member("sim", address, key_values={"a": "1"})
        machine = ChitchatNode_am(cluster=Membership("test", [member]), opened_socket=sock, verbose=False)
        node = {"version": NEWEST, "node_id": "real", "listen": "127.0.0.1:0", "seeds": [address]}
        with running_nodes(node) as nodes, answering(machine):

            def values():
                pairs = nodes.members_known_to("real").get("sim", {}).get("key_values", [])
                return {pair["key"]: pair["value"] for pair in pairs}

            wait_until_equal(values, {"a": "1"})
            member.keys[0].value = "edited"
            wait_until_equal(values, {"a": "edited"})
            member.keys.append(KeyValue("b", "added"))
            wait_until_equal(values, {"a": "edited", "b": "added"})
            del member.keys[0]
            wait_until_equal(values, {"b": "added"})
            member.key_values = {"c": "assigned"}
            wait_until_equal(values, {"c": "assigned"})
            machine.cluster.members[0] = Member("sim", address, key_values={"c": "replaced"})
            wait_until_equal(values, {"c": "replaced"})
