# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the fields for one node's key and heartbeat: ``full_key``, ``change`` and ``src_heartbeat``."""

import json
from urllib.parse import quote

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, KeyValueOp, KeyValueOpRecord, NodeOp, read_messages
from scapy_chitchat.records.classes import Syn, SynAck
from scapy_chitchat.records.sections import delta_of, digest_of
from tests.support import PCAPS
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import ScriptedCapture, digest_entry, field_values, matching_frames
from tests.support.tsharks import every_dissector, every_dissector_with_captures

FULL_KEY, CHANGE = "chitchat.key_value_op.full_key", "chitchat.key_value_op.change"
HEARTBEAT = "chitchat.src_heartbeat"
WITHOUT_ANALYSIS = ("-o", "chitchat.analyze_conversations:FALSE")


def values_by_frame(tshark, capture, field, *options):
    output = tshark.run(capture, "-Y", field, "-T", "json", "-e", "frame.number", "-e", field, *options)
    frames = [packet["_source"]["layers"] for packet in json.loads(output)]
    return {int(frame["frame.number"][0]): frame[field] for frame in frames}


def write_acks(folder, *deltas):
    return write_datagrams(folder / "acks.pcap", [bytes(Chitchat() / ChitchatAck(delta=delta)) for delta in deltas])


def escaped(text, reserved):
    return "".join(quote(character, safe="") if character in reserved else character for character in text)


def change_of(op):
    full_key = f"{escaped(op.node_id, '%/')}/{escaped(op.key, '%=')}"
    return f"{full_key} [deleted]" if op.status == "Delete" else f"{full_key}={op.value}"


@every_dissector_with_captures
def test_each_key_in_a_capture_has_its_change(tshark, capture):
    expected = {}
    for message in read_messages(capture):
        if changes := [change_of(op) for op in delta_of(message.message) if isinstance(op, KeyValueOpRecord)]:
            expected[message.frame] = changes

    assert values_by_frame(tshark, capture, CHANGE) == expected


@every_dissector
@pytest.mark.parametrize("options", [(), ("-2",), WITHOUT_ANALYSIS])
def test_filter_tells_the_keys_of_one_message_apart(tshark, tmp_path, options):
    carol, bob = NodeOp(node_id="carol"), NodeOp(node_id="bob")
    capture = write_acks(
        tmp_path,
        [carol, KeyValueOp(key="jobs", value="2"), bob, KeyValueOp(key="epoch", value="2")],
        [carol, KeyValueOp(key="epoch", value="1")],
        *[[bob, KeyValueOp(key="epoch", value="1"), carol, KeyValueOp(key="epoch", value="2")]] * 2,
    )

    assert matching_frames(tshark, capture, f'{FULL_KEY} == "carol/epoch"', *options) == [2, 3, 4]
    assert matching_frames(tshark, capture, f'{CHANGE} == "carol/epoch=2"', *options) == [3, 4]


@every_dissector
def test_separators_and_nul_are_escaped_and_values_are_whole(tshark, tmp_path):
    long_value = "é" * 5000
    delta = [
        NodeOp(node_id="a/%=\0z"),
        KeyValueOp(key="k/%=\0z", value="v/%=\0z", version=1),
        KeyValueOp(key="gone", value="ignored", version=2, status="Delete"),
        KeyValueOp(key="leaving", value=long_value, version=3, status="DeleteAfterTtl"),
        KeyValueOp(key="", value="", version=4),
    ]
    owner = "a%2F%25=%00z/"

    changes = values_by_frame(tshark, write_acks(tmp_path, delta), CHANGE)[1]

    ends = ["k/%25%3D%00z=v/%=%00z", "gone [deleted]", f"leaving={long_value}", "="]
    assert changes == [owner + end for end in ends]


@every_dissector
def test_key_has_no_full_key_without_a_valid_node_id_of_up_to_256_bytes(tshark, tmp_path):
    key, alice = KeyValueOp(key="k"), NodeOp(node_id="alice")
    capture = write_acks(
        tmp_path,
        [key, alice, key],
        [alice, key, NodeOp(node_id=b"\xff"), key],
        [alice, key, NodeOp(node_id="n" * 257), key],
        [alice, KeyValueOp(key=b"\xff"), KeyValueOp(key="v", value=b"\xff"), KeyValueOp(key="s", status=9), key],
        [NodeOp(node_id="/" * 256), key],
    )

    full_keys = values_by_frame(tshark, capture, FULL_KEY)

    assert full_keys == dict.fromkeys([1, 2, 3, 4], ["alice/k"]) | {5: ["%2F" * 256 + "/k"]}  # noqa: RUF024


@every_dissector
def test_new_lines_follow_the_status_and_the_source_node(tshark):
    lines = [line.strip() for line in tshark.run(PCAPS / "guide.pcapng.gz", "-c", "3", "-O", "chitchat").splitlines()]
    at = next(index for index, line in enumerate(lines) if line.startswith("[Full Key: "))

    assert [line.partition(":")[0] for line in lines[at - 1 : at + 2]] == ["Status", "[Full Key", "[Change"]
    assert lines[lines.index("[Source Node: alice]") + 1] == "[Source Heartbeat: 39]"


@every_dissector
@pytest.mark.parametrize("options", [(), ("-2",)])
@pytest.mark.parametrize("name", ["guide.pcapng.gz", pytest.param("story.pcap.gz", marks=pytest.mark.long)])
def test_heartbeat_is_that_of_the_senders_newest_generation(tshark, name, options):
    expected = {}
    for message in read_messages(PCAPS / name):
        if own := [entry for entry in digest_of(message.message) if entry.gossip_advertise_addr == message.source]:
            expected[message.frame] = [str(max(own, key=lambda entry: entry.generation_id).heartbeat)]

    assert values_by_frame(tshark, PCAPS / name, HEARTBEAT, *options) == expected


@every_dissector
def test_heartbeat_has_64_bits_and_needs_a_known_sender(tshark, tmp_path):
    script = ScriptedCapture()
    digest = [digest_entry("alice", "10.0.0.1", heartbeat=2**64 - 1), digest_entry("bob", "10.0.0.2")]
    script.send(0, "alice", "bob", Syn(cluster_id="c", digest=digest))
    script.send(1, "10.9.9.9", "bob", SynAck(digest=digest))
    capture = script.write(tmp_path)

    assert field_values(tshark, capture, HEARTBEAT) == [(str(2**64 - 1),), ("",)]
    assert matching_frames(tshark, capture, HEARTBEAT, *WITHOUT_ANALYSIS) == []
