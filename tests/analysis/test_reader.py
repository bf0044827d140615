# SPDX-License-Identifier: GPL-2.0-or-later
"""The analysis says which messages it couldn't use, and doesn't claim that a capture is empty because of them."""

import re

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, ChitchatSynAck, NodeDigest, NodeOp, analyze_captures
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.engine_runs import cached_messages
from tests.support.scripted_messages import START

# A header has the magic number, the protocol version and the message type.
UNKNOWN_TYPE = b"S\xb0\0\x09"
UNKNOWN_VERSION = b"S\xb0\x09\0"
UNKNOWN_MESSAGE_COUNT = 7


def capture_with_unknown_messages(tmp_path, header, *, port=7280):
    """Write a healthy capture with some messages that have this header, as if a node had been upgraded."""
    path = tmp_path / "a.pcapng"
    with CaptureWriter(path) as writer:
        for index, message in enumerate(cached_messages(THREE_NODES_PCAP)):
            ends = (f"{message.datagram.source}:{port}", f"{message.datagram.destination}:{port}")
            writer.datagram(ends, message.data, message.nanoseconds)
            if index < UNKNOWN_MESSAGE_COUNT:
                writer.datagram(ends, header + bytes([index]), message.nanoseconds + 1000)
        # This DNS query happens to start with the same bytes, and mustn't be counted.
        writer.datagram(("127.0.0.1:40000", "127.0.0.53:53"), header + b"query", message.nanoseconds)
    return path


def reported_unknown_counts(text):
    counts = re.findall(r"(\d+) (?:messages|datagrams in the captures) had an unknown type", text)
    return [int(count) for count in counts]


@pytest.mark.parametrize("port", [7280, 4711], ids=["usual port", "other port"])
@pytest.mark.parametrize("header", [UNKNOWN_TYPE, UNKNOWN_VERSION], ids=["type", "version"])
def test_diagnose_counts_messages_of_unknown_type_or_version_and_still_exits_0(tmp_path, header, port):
    result = run("diagnose", capture_with_unknown_messages(tmp_path, header, port=port))
    assert reported_unknown_counts(result.stderr) == [UNKNOWN_MESSAGE_COUNT]
    assert result.returncode == 0, result.stdout


def test_analyze_captures_warns_about_messages_of_unknown_type(tmp_path):
    analysis = analyze_captures(capture_with_unknown_messages(tmp_path, UNKNOWN_TYPE))
    assert reported_unknown_counts("\n".join(analysis.warnings)) == [UNKNOWN_MESSAGE_COUNT]


def state_of_one_message(tmp_path, message, *options):
    with CaptureWriter(tmp_path / "one.pcapng") as writer:
        writer.datagram(("127.0.0.1:7280", "127.0.0.2:7280"), message, START)
    return run("state", *options, tmp_path / "one.pcapng")


def strangers():
    """Return digest entries for the nodes a and b, neither of which has the sender's address."""
    return [NodeDigest(node_id=name, ip=f"127.0.9.{index}", heartbeat=5) for index, name in enumerate("ab")]


@pytest.mark.parametrize("options", [(), ("--json",), ("--node", "a")], ids=["table", "json", "one node"])
@pytest.mark.parametrize(
    "build_message",
    [
        pytest.param(lambda: bytes(Chitchat() / ChitchatSynAck(digest=strangers())), id="no Syn"),
        pytest.param(lambda: bytes(Chitchat() / ChitchatAck(delta=[NodeOp(node_id="a")])), id="only a delta"),
        pytest.param(lambda: bytes(Chitchat() / ChitchatSyn(digest=strangers())), id="unknown sender"),
        pytest.param(lambda: bytes(Chitchat() / ChitchatSyn(digest=strangers()))[:-1], id="invalid after the digest"),
    ],
)
def test_state_says_unknown_rather_than_no_nodes_if_a_message_lists_one(tmp_path, build_message, options):
    result = state_of_one_message(tmp_path, build_message(), *options)
    output = result.stdout + result.stderr
    assert re.findall("no nodes|no match|no digests|there is no node", output, re.IGNORECASE) == []
    assert "unknown" in output


def test_state_prints_one_line_for_a_cluster_with_only_an_empty_syn(tmp_path):
    result = state_of_one_message(tmp_path, bytes(Chitchat() / ChitchatSyn(cluster_id="other", digest=[])))
    assert result.stdout.strip() == 'No nodes were found in 1 message from cluster "other".'
