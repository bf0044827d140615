# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests a ``Datagram`` whose ``cut`` is ``True`` rather than a number of bytes, as older code still passes it."""

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CapturedMessage
from tests.support.captures import THREE_NODES_PCAP


def test_datagram_with_cut_set_to_true_reports_only_its_captured_length():
    datagram = next(read_messages(THREE_NODES_PCAP)).datagram
    message = CapturedMessage(datagram._replace(data=datagram.data[:20], cut=True))
    assert message.wire_length == 20
    assert message.error is None
    assert message.findings[0].detail == "20 bytes were captured"
    assert b"wire_length" not in message.as_json()
