# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a read filter (``tshark -2 -R``) on a finding keeps the messages that the display filter shows.

Wireshark applies a read filter during the first pass, and gives the number of each rejected frame to the next one.
"""

import pytest
import zstandard
from scapy.layers.inet import IP, UDP, fragment
from scapy.packet import Raw

from scapy_chitchat import Block, ChitchatAck, KeyValueOp, NodeOp
from scapy_chitchat.records.classes import Ack, BadCluster, Syn, SynAck
from scapy_chitchat.wireshark.experts import EXPERTS
from tests.support import PCAPS
from tests.support.capture_files import START_SECONDS
from tests.support.dissecting import ScriptedCapture, digest_entry, field_values
from tests.support.finding_examples import FINDING_EXAMPLES, message_bytes
from tests.support.tsharks import DISSECT_ALL_DATAGRAMS, both_dissectors

pytestmark = both_dissectors

NEED_LATER_FRAMES = {"no-response", "not-yet-seen", "response-not-captured"}
"""These are about what happens after a request, so a read filter on them keeps nothing."""
FIRST_PASS_ONLY = {"destination-silent"}
"""The second pass replaces this with "no-response"."""

OPTIONS = (*DISSECT_ALL_DATAGRAMS, "-o", "chitchat.tree_items:1000", "-o", "chitchat.stream_limit:64")
MORE_EXAMPLES = [
    message_bytes(ChitchatAck(delta=[NodeOp(node_id="n"), KeyValueOp(key="k", status="Delete")])),
    message_bytes(ChitchatAck(delta=[NodeOp(), *(KeyValueOp(key="k", version=number + 1) for number in range(101))])),
    message_bytes(ChitchatAck(delta_blocks=[Block(type=1, data=b"\x27\xb5\x2f\xfd" + bytes(9)), Block(type=0)])),
    message_bytes(ChitchatAck(delta_blocks=[Block(type=1, data=zstandard.compress(bytes(60_000)))] * 2)),
]
"""A deletion, too many items, a legacy zstd block, and too large a stream."""


def add_single_messages(script, start):
    """Add the messages whose own bytes have a finding. The large ones are fragmented."""
    payloads = [payload for payload, _ in FINDING_EXAMPLES.values()] + MORE_EXAMPLES
    for index, payload in enumerate(payloads):
        datagram = IP(src=f"10.1.0.{index}", dst=f"10.2.0.{index}", id=index) / UDP(sport=7280, dport=7280)
        for frame in fragment(datagram / Raw(payload)):
            frame.time = START_SECONDS + start + index / 100
            script.frames.append(frame)


def add_truncated_syn(script, time):
    script.syn(time, "alice", "bob")
    whole = bytes(script.frames.pop())
    frame = IP(whole[:-3])
    frame.time, frame.wirelen = START_SECONDS + time, len(whole)
    script.frames.append(frame)


def add_overtaken_request(script, start):
    """Add a late Ack that has two SynAcks waiting for it. Only the order of the messages rules out the first one."""
    for time in (start, start + 2):
        script.syn(time, "alice", "bob")
        script.heartbeats["bob"] += 1
        script.send(time + 0.001, "bob", "alice", SynAck(digest=script.digest()))
    script.exchange(start + 1, "carol", "alice")
    script.send(start + 4, "alice", "bob", Ack())


@pytest.fixture(scope="module")
def every_finding(tmp_path_factory):
    script = ScriptedCapture()
    script.syn(0, "alice", "10.0.0.4")  # dave isn't there yet
    script.exchange(1, "alice", "bob")
    script.send(3, "10.0.0.4", "alice", Syn(cluster_id="other", digest=[digest_entry("dave", "10.0.0.4")]))
    script.send(3.001, "alice", "10.0.0.4", BadCluster())
    for second in (4, 5):
        script.generations["carol"] += 1
        script.exchange(second, "alice", "bob")
    for second in range(6, 11):
        script.syn(second, "bob", "carol")
    script.exchange(11, "carol", "bob")
    add_overtaken_request(script, 12)
    twins = Syn(cluster_id="c", digest=[*script.digest(), digest_entry("carol", "10.0.0.9", generation=9)])
    for second, sender in enumerate(["carol", "10.0.0.9", "carol"], 20):
        script.send(second, sender, "alice", twins)
    add_truncated_syn(script, 25)
    script.syn(200, "alice", "bob")
    script.send(200.002, "alice", "bob", Ack())  # the SynAck is missing
    script.exchange(201, "alice", "bob")
    script.syn(201.003, "carol", "bob")
    script.send(201.004, "alice", "bob", Ack())  # a copy of the Ack before that Syn
    add_single_messages(script, 300)
    return script.write(tmp_path_factory.mktemp("findings"))


def messages_with(tshark, capture, finding, *options):
    """Return the times of the messages that have a finding when there is no read filter."""
    rows = field_values(tshark, capture, "frame.time_epoch", "chitchat.finding", options=(*OPTIONS, *options))
    return [time for time, codes in rows if finding in codes.split(",")]


def filtered(tshark, capture, *options):
    return [time for (time,) in field_values(tshark, capture, "frame.time_epoch", options=(*OPTIONS, "-2", *options))]


@pytest.mark.parametrize(
    "finding",
    [code if code in ("restart", "late-response") else pytest.param(code, marks=pytest.mark.long) for code in EXPERTS],
)
def test_read_filter_keeps_every_finding_that_is_known_by_then(tshark, every_finding, finding):
    in_first_pass = messages_with(tshark, every_finding, finding)
    in_second_pass = messages_with(tshark, every_finding, finding, "-2")

    kept = filtered(tshark, every_finding, "-R", f"chitchat.{finding.replace('-', '_')}")

    assert in_first_pass or in_second_pass, "the capture needs an example of this finding"
    assert kept == in_first_pass
    if finding in NEED_LATER_FRAMES:
        assert kept == []
    elif finding == "late-response":
        assert kept == in_second_pass[1:]  # without the request
    elif finding not in FIRST_PASS_ONLY:
        assert kept == in_second_pass


def test_read_filter_keeps_a_copy_without_its_original(tshark, every_finding):
    shown = filtered(tshark, every_finding, "-Y", "chitchat.copy_of")
    assert filtered(tshark, every_finding, "-R", "chitchat.copy_of") == shown != []


@pytest.mark.long
def test_restarts_that_a_read_filter_keeps_still_have_their_tag(tshark):
    capture = PCAPS / "quickwit-rolling-restart.pcap.gz"
    shown = filtered(tshark, capture, "-Y", "chitchat.restart")
    assert filtered(tshark, capture, "-R", 'chitchat.finding == "restart"', "-Y", "chitchat.restart") == shown != []
