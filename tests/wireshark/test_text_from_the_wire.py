# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that node IDs, cluster IDs, keys and values can't control the terminal through tshark's output."""

import re

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatBadCluster, ChitchatSyn, KeyValueOp, NodeDigest, NodeOp
from tests.support.dissecting import ip_of, statistics_tables, write_addressed_messages
from tests.support.tsharks import both_dissectors, current_lua_dissector, every_tshark

HOSTILE = "\x1b[2J\x07\r\nforged\x9b\u202e\u2066\u061c"
INVALID_UTF_8 = b"\x9b\xff\x1b\nforged"
RAW = re.compile("[\0-\x09\x0b-\x1f\x7f-\x9f\u202e\u2066\u061c]|^forged", re.MULTILINE)

A, B, C, NEW_IP = map(ip_of, "abcd")


def syn(heartbeat, cluster_id=f"c{HOSTILE}", generation_of_b=1, ip_of_b=B):
    digest = [
        NodeDigest(node_id=f"a{HOSTILE}", ip=A, heartbeat=heartbeat),
        NodeDigest(node_id=f"b{HOSTILE}", ip=ip_of_b, heartbeat=heartbeat, generation_id=generation_of_b),
    ]
    return Chitchat() / ChitchatSyn(cluster_id=cluster_id, digest=digest)


def ack(text):
    section = NodeOp(node_id=text, last_gc_version=1)
    keys = [KeyValueOp(key=text, value=text, version=2), KeyValueOp(key=text * 2, version=3, status="Delete")]
    return Chitchat() / ChitchatAck(delta=[section, *keys])


@pytest.fixture(scope="module")
def hostile_capture(tmp_path_factory):
    """A capture with a row in every table, and with findings that quote each kind of string."""
    sent = [
        (A, B, syn(1)),
        (A, B, ack(HOSTILE)),
        (A, B, ack(INVALID_UTF_8)),
        (A, B, syn(2)),
        (NEW_IP, A, syn(3, generation_of_b=2, ip_of_b=NEW_IP)),
        (C, A, syn(4, cluster_id=f"other{HOSTILE}")),
        (A, C, Chitchat() / ChitchatBadCluster()),
        (A, NEW_IP, syn(5, cluster_id=INVALID_UTF_8)),
    ]
    return write_addressed_messages(tmp_path_factory.mktemp("hostile") / "hostile.pcap", sent)


@every_tshark
def test_every_table_escapes_text_from_the_wire(tshark, hostile_capture):
    names = re.findall(r'\bname = "(\w+)", title = ', current_lua_dissector().read_text("utf-8"))
    options = [word for name in names for word in ("-z", f"chitchat,{name}")]

    tables = tshark.run(hostile_capture, "-q", *options).strip().split("\n\n")

    assert len(tables) >= len(names) > 0
    assert [table for table in tables if RAW.search(table)] == []
    assert [table for table in tables if "\\x1b" not in table and "by type" not in table] == []


@every_tshark
@pytest.mark.long
def test_answers_table_selects_a_node_by_its_raw_or_its_escaped_name(tshark, tmp_path):
    message = Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id="a\x1b", ip=A)])
    capture = write_addressed_messages(tmp_path / "one.pcap", [(A, B, message)])
    for name in ("a\x1b", "a\\x1b"):
        requests, _times = statistics_tables(tshark, capture, f"answers={name}")
        assert [row["Source"] for row in requests] == ["a\\x1b"]


def without_bidi_in_field_values(line):
    """Wireshark escapes the value of a field itself, and 4.6 leaves bidi controls alone. Its hex is in upper case."""
    is_escaped_by_wireshark = "\\x1B" in line
    return re.sub("[\u202e\u2066\u061c]", "", line) if is_escaped_by_wireshark else line


@both_dissectors
@pytest.mark.parametrize(
    "options",
    [
        pytest.param(("-V", "-P", "-z", "expert"), id="packet list, details and expert information"),
        pytest.param(("-o", 'gui.column.format:"From","%Cus:chitchat.src"'), id="column", marks=pytest.mark.long),
    ],
)
def test_packet_list_and_details_escape_text_from_the_wire(tshark, hostile_capture, options):
    output = tshark.run(hostile_capture, "-2", *options)
    assert "forged" in output
    lines = [without_bidi_in_field_values(line) for line in output.split("\n")]
    assert [line for line in lines if RAW.search(line)] == []


@every_tshark
@pytest.mark.parametrize("names", [("n" * 200 + "a", "n" * 200 + "b"), ("a\x01", "a\\x01")], ids=["long", "escaped"])
def test_table_tells_apart_nodes_whose_names_look_the_same(tshark, tmp_path, names):
    sent = [
        (ip, C, Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=name, ip=ip)]))
        for name, ip in zip(names, (A, B), strict=True)
    ]
    _by_type, by_pair = statistics_tables(tshark, write_addressed_messages(tmp_path / "two.pcap", sent), "messages")
    assert len({row["Source"] for row in by_pair}) == 2
