# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which nodes the dissector names as the source and destination of a message.

The rules are in lua/nodes/names.lua.
The nodes a, b and c advertise the addresses A, B and C. An empty name means that the dissector doesn't know.
"""

import struct

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, ChitchatSynAck, Cluster, NodeDigest, read_messages
from scapy_chitchat.records.classes import BadCluster, SynAck
from tests.support import PCAPS
from tests.support.capture_files import timed_pcap_bytes
from tests.support.dissecting import (
    NODE_IPS,
    ScriptedCapture,
    digest_entry,
    field_values,
    ip_of,
    statistics_rows,
    statistics_tables,
    syn_with_heartbeats,
    tags_by_frame,
    write_addressed_messages,
)
from tests.support.tsharks import every_dissector, every_tshark

A, B, C = map(ip_of, "abc")
NAT = "10.0.0.1"
"""An address that no node advertises."""
NAMES = ("chitchat.src_node", "chitchat.dst_node")


def syn_listing_nodes_at_a(**nodes):
    """Return a Syn in which all the nodes advertise the address A. Each node is a dict of further fields."""
    digest = [NodeDigest(node_id=name, ip=A, **fields) for name, fields in nodes.items()]
    return Chitchat() / ChitchatSyn(digest=digest)


def engine_names(capture):
    """Yield each frame's number, and its source and destination as far as the cluster engine knows them by then."""
    cluster = Cluster()
    speakers, ids = cluster._peers, cluster._roster.ids  # the engine doesn't publish names for single messages
    for message in read_messages(capture):
        cluster.feed(message)
        datagram = message.datagram
        source = speakers.at(datagram.source, datagram.source_port)
        destination = speakers.pair(source, speakers.at(datagram.destination, datagram.destination_port)).destination
        generations = source.generation, destination.generation
        yield message.frame, ["" if generation is None else ids[generation].node_id for generation in generations]


@every_dissector
@pytest.mark.parametrize("name", ["v0-bad-cluster.pcap", pytest.param("story.pcap.gz", marks=pytest.mark.long)])
def test_node_names_agree_with_the_cluster_engine(tshark, name):
    rows = field_values(tshark, PCAPS / name, *NAMES)
    compared = 0
    for frame, expected_names in engine_names(PCAPS / name):
        for shown, expected in zip(rows[frame - 1], expected_names, strict=True):
            if expected:
                assert shown == expected, f"frame {frame}"
                compared += 1
    assert compared > len(rows)


# --- behind NAT ---


@pytest.fixture
def a_behind_nat(tmp_path):
    sent = [
        (B, C, syn_with_heartbeats(a=5, b=5, c=5)),
        (NAT, B, syn_with_heartbeats(a=6, b=5, c=5)),  # this could be from any of them
        (NAT, B, syn_with_heartbeats(a=7, b=6, c=5)),  # from a or b, since b might have a second address
        (NAT, B, syn_with_heartbeats(a=8, b=6, c=6)),  # only a's heartbeat has increased every time
        (B, NAT, Chitchat() / ChitchatAck()),
    ]
    return write_addressed_messages(tmp_path / "nat.pcap", sent)


@every_dissector
def test_sender_behind_nat_is_the_only_node_whose_heartbeat_always_increases(tshark, a_behind_nat):
    assert field_values(tshark, a_behind_nat, *NAMES) == [("b", "c"), ("", "b"), ("", "b"), ("a", "b"), ("b", "a")]


@every_dissector
def test_second_pass_names_the_sender_behind_nat_from_its_first_message(sharkd, a_behind_nat):
    assert sharkd.column(a_behind_nat, "chitchat.src_node") == ["b", "a", "a", "a", "b"]


@every_dissector
@pytest.mark.parametrize(
    ("heartbeat_of_a", "sender"),
    [pytest.param(9, "b", id="one behind"), pytest.param(10, "", id="up to date")],
)
def test_node_with_a_stale_heartbeat_is_ruled_out_as_the_sender_behind_nat(sharkd, heartbeat_of_a, sender, tmp_path):
    """Both heartbeats increase behind NAT. But a has already sent 10, so a digest with less than that isn't a's."""
    sent = [
        (A, C, syn_with_heartbeats(a=10, b=1)),
        (NAT, C, syn_with_heartbeats(a=heartbeat_of_a, b=2)),
        (NAT, C, syn_with_heartbeats(a=heartbeat_of_a + 1, b=3)),
    ]
    capture = write_addressed_messages(tmp_path / "nat.pcap", sent)
    assert sharkd.column(capture, "chitchat.src_node") == ["a", sender, sender]


@every_dissector
def test_heartbeat_that_falls_from_2_to_the_63_does_not_count_as_an_increase(sharkd, tmp_path):
    """As a signed integer, which is all that Lua has, 2**63 would be negative."""
    sent = [(NAT, C, syn_with_heartbeats(a=5, b=2**63)), (NAT, C, syn_with_heartbeats(a=6, b=7))]
    assert sharkd.column(write_addressed_messages(tmp_path / "nat.pcap", sent), "chitchat.src_node")[1] == "a"


@every_dissector
def test_nat_address_that_two_nodes_take_turns_to_use_has_no_name(sharkd, tmp_path):
    sent = [(NAT, C, syn_with_heartbeats(a=1)), (NAT, C, syn_with_heartbeats(b=1)), (NAT, C, syn_with_heartbeats(a=2))]
    assert sharkd.column(write_addressed_messages(tmp_path / "nat.pcap", sent), "chitchat.src_node") == ["", "", ""]


# --- reused addresses ---


@every_dissector
def test_address_that_two_live_nodes_advertise_has_no_name(tshark, sharkd, tmp_path):
    def syn(old, new):
        return syn_listing_nodes_at_a(
            new={"generation_id": 1_800_000_002, "heartbeat": new},
            old={"generation_id": 1_800_000_001, "heartbeat": old},
        )

    sent = [(A, B, syn(old=5, new=1)), (A, B, syn(old=6, new=1)), (A, B, syn(old=6, new=2))]
    capture = write_addressed_messages(tmp_path / "shared.pcap", sent)

    # The first pass only finds out when the sender changes for the second time.
    assert field_values(tshark, capture, "chitchat.src_node") == [("new",), ("old",), ("",)]
    assert sharkd.column(capture, "chitchat.src_node") == ["", "", ""]


@every_dissector
def test_reused_address_is_named_after_its_owner_at_the_time(tshark, sharkd, tmp_path):
    old, new = {"generation_id": 1, "heartbeat": 1}, {"generation_id": 2, "heartbeat": 1}
    sent = [
        (A, B, syn_listing_nodes_at_a(old=old)),
        (B, A, Chitchat() / ChitchatSynAck()),
        (A, B, syn_listing_nodes_at_a(new=new, old=old)),
        (B, A, Chitchat() / ChitchatSynAck()),
    ]
    capture = write_addressed_messages(tmp_path / "reused.pcap", sent)
    expected = [("old", ""), ("", "old"), ("new", ""), ("", "new")]

    assert field_values(tshark, capture, *NAMES) == expected
    assert sharkd.columns(capture, *NAMES) == expected


@pytest.fixture
def takeover(tmp_path):
    """A capture in which bob misses three Syns, a stranger at his address rejects one, and then dave answers there."""
    script = ScriptedCapture(known=["alice", "bob"])
    script.exchange(0, "alice", "bob")
    for second in range(1, 6):
        last_syn = script.syn(second, "alice", "bob")
    script.send(4.001, "bob", "alice", BadCluster())
    script.send(5.001, "bob", "alice", SynAck(digest=[*last_syn.digest, digest_entry("dave", NODE_IPS["bob"])]))
    return script.write(tmp_path)


@every_dissector
def test_address_has_no_name_between_two_owners(sharkd, takeover):
    rows = sharkd.columns(takeover, "chitchat.type", "chitchat.dst_node")
    assert [destination for kind, destination in rows if kind == "Syn"] == ["bob", "bob", "bob", "bob", "", "dave"]
    assert tags_by_frame(sharkd.info(takeover))[8] == "[Refused: alice, cluster c, by 10.0.0.2:7280]"


@pytest.mark.long
@every_tshark
def test_statistics_count_each_frame_under_the_owner_at_the_time(tshark, takeover):
    requests, _times = statistics_tables(tshark, takeover, "answers")
    assert {row["Request"]: (row["Sent"], row["Unanswered"]) for row in requests if row["Source"] == "alice"} == {
        "Syn to bob": ("4", "3"),
        "Syn to 10.0.0.2:7280": ("1", "0"),
        "Syn to dave": ("1", "0"),
    }
    findings = statistics_rows(tshark, takeover, "findings")
    assert {row["Node"]: row["Count"] for row in findings} == {"alice": "1", "bob": "3"}
    messages = statistics_rows(tshark, takeover, "messages")
    assert {row["Source"] for row in messages} == {"alice", "bob", "10.0.0.2:7280", "dave"}


# --- what a name doesn't depend on ---


@every_dissector
def test_message_with_an_invalid_header_still_names_both_nodes(sharkd, tmp_path):
    script = ScriptedCapture()
    script.exchange(0, "alice", "carol")
    script.frames[-1].load = b"\x53\xb0\x09\x00"  # version 9
    rows = sharkd.columns(script.write(tmp_path), "chitchat.malformed", "chitchat.src", "chitchat.dst")
    assert rows[-1] == ("bad-version", "alice", "carol")


@every_dissector
def test_names_are_forgotten_when_another_capture_is_opened(sharkd, tmp_path):
    with_digest = write_addressed_messages(tmp_path / "first.pcap", [(A, B, syn_with_heartbeats(a=1))])
    without_digest = write_addressed_messages(tmp_path / "second.pcap", [(A, B, Chitchat() / ChitchatSynAck())])

    assert sharkd.column(with_digest, "chitchat.src_node") == ["a"]
    assert sharkd.column(without_digest, "chitchat.src_node") == [""]
    assert sharkd.column(with_digest, "chitchat.src_node") == ["a"]


# --- frames without addresses ---

EXPORTED_PDU = 252
ONE_MACHINE = PCAPS / "v0-ipv6.pcap"


def datagrams_in(capture):
    return [message.datagram for message in read_messages(capture)]


def write_without_addresses(path, datagrams, *, keep_ports):
    """Save datagrams as exported PDUs, which is also what ``text2pcap -P chitchat`` writes."""
    frames = []
    for datagram in datagrams:
        seconds = (datagram.nanoseconds - datagrams[0].nanoseconds) / 1e9
        protocol = struct.pack(">HH8s", 12, 8, b"chitchat")
        ports = struct.pack(">HHIHHIHHI", 24, 4, 3, 25, 4, datagram.source_port, 26, 4, datagram.destination_port)
        frames.append((seconds, protocol + (ports if keep_ports else b"") + bytes(4) + datagram.data))
    path.write_bytes(timed_pcap_bytes(frames, EXPORTED_PDU))
    return path


@every_dissector
@pytest.mark.parametrize("options", [(), ("-2",)], ids=["one pass", "two passes"])
def test_frames_without_addresses_or_ports_get_a_cluster_but_no_names(tshark, options, tmp_path):
    capture = write_without_addresses(tmp_path / "bare.pcap", datagrams_in(ONE_MACHINE), keep_ports=False)
    rows = field_values(tshark, capture, *NAMES, "chitchat.cluster", options=options)
    assert {row[:2] for row in rows} == {("", "")}
    assert rows[-1][2] == field_values(tshark, ONE_MACHINE, "chitchat.cluster")[-1][0] != ""


@every_dissector
def test_hidden_name_still_keeps_a_nodes_own_messages_from_being_paired(tshark, tmp_path):
    from_alice = [datagram for datagram in datagrams_in(PCAPS / "guide.pcapng.gz") if datagram.source == "127.0.0.1"]
    capture = write_without_addresses(tmp_path / "alice.pcap", from_alice, keep_ports=False)
    rows = field_values(tshark, capture, "chitchat.response_to", *NAMES, "chitchat.finding.node")
    assert [row[0] for row in rows[10:12]] == ["", ""]  # if their sender were unknown, they would answer frames 7 and 8
    assert [row for row in rows if "alice" in row] == []


@every_dissector
def test_frames_with_only_their_ports_keep_their_names(tshark, tmp_path):
    capture = write_without_addresses(tmp_path / "ports.pcap", datagrams_in(ONE_MACHINE), keep_ports=True)
    names = field_values(tshark, capture, *NAMES, options=["-2"])
    assert names == field_values(tshark, ONE_MACHINE, *NAMES, options=["-2"])
    assert all(names[-1])
