# SPDX-License-Identifier: GPL-2.0-or-later
"""The analysis says which messages it couldn't use, and doesn't deny what they contain."""

import re

import pytest

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    NodeDigest,
    NodeOp,
    analyze_captures,
    read_messages,
)
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run

UNKNOWN_TYPE = b"S\xb0\0\x09"
UNKNOWN_VERSION = b"S\xb0\x09\0"
START = 1_790_000_000 * 10**9


def half_upgraded(path, header, port):
    """Write a healthy capture on ``port``, plus seven messages with this header and a DNS query that resembles them."""
    with CaptureWriter(path) as writer:
        for number, message in enumerate(read_messages(THREE_NODES_PCAP)):
            ends = (f"{message.datagram.source}:{port}", f"{message.datagram.destination}:{port}")
            writer.datagram(ends, message.data, message.nanoseconds)
            if number < 7:
                writer.datagram(ends, header + bytes([number]), message.nanoseconds + 1000)
        writer.datagram(("127.0.0.1:40000", "127.0.0.53:53"), header + b"query", message.nanoseconds)
    return path


def unknown_counts(text):
    return re.findall(r"(\d+) (?:messages|datagrams in the captures) had an unknown type", text)


@pytest.mark.parametrize("port", [7280, 4711], ids=["usual port", "other port"])
@pytest.mark.parametrize("header", [UNKNOWN_TYPE, UNKNOWN_VERSION], ids=["type", "version"])
def test_diagnose_counts_messages_of_unknown_type_or_version_and_still_exits_0(tmp_path, header, port):
    result = run("diagnose", half_upgraded(tmp_path / "a.pcapng", header, port))
    assert unknown_counts(result.stderr) == ["7"]
    assert result.returncode == 0, result.stdout


def test_analyze_captures_warns_about_messages_of_unknown_type(tmp_path):
    analysis = analyze_captures(half_upgraded(tmp_path / "a.pcapng", UNKNOWN_TYPE, 7280))
    assert unknown_counts("\n".join(analysis.warnings)) == ["7"]


TWO_STRANGERS = [NodeDigest(node_id=name, ip=f"127.0.9.{index}", heartbeat=5) for index, name in enumerate("ab")]
"""Neither of them has the sender's address."""


@pytest.mark.parametrize("options", [(), ("--json",), ("--node", "a")], ids=["table", "json", "one node"])
@pytest.mark.parametrize(
    "message",
    [
        pytest.param(lambda: bytes(Chitchat() / ChitchatSynAck(digest=TWO_STRANGERS)), id="no Syn"),
        pytest.param(lambda: bytes(Chitchat() / ChitchatAck(delta=[NodeOp(node_id="a")])), id="only a delta"),
        pytest.param(lambda: bytes(Chitchat() / ChitchatSyn(digest=TWO_STRANGERS)), id="unknown sender"),
        pytest.param(lambda: bytes(Chitchat() / ChitchatSyn(digest=TWO_STRANGERS))[:-1], id="invalid after the digest"),
    ],
)
def test_state_says_unknown_rather_than_no_nodes_if_a_message_lists_one(tmp_path, message, options):
    with CaptureWriter(tmp_path / "one.pcapng") as writer:
        writer.datagram(("127.0.0.1:7280", "127.0.0.2:7280"), message(), START)
    result = run("state", *options, tmp_path / "one.pcapng")
    output = result.stdout + result.stderr
    assert re.findall("no nodes|no match|no digests|there is no node", output, re.IGNORECASE) == []
    assert "unknown" in output
