# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that ``watch`` stays current after the clock has jumped, or all the nodes have been suspended."""

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster import Settings
from scapy_chitchat.util.units import SECOND
from scapy_chitchat.watch.backend.model import WatchModel
from tests.support.captures import THREE_NODES_PCAP


@pytest.mark.parametrize("seconds", [300, -300])
def test_clock_jump_is_not_shown_as_silence(seconds):
    model = WatchModel(Settings(), ["lo"])
    messages = list(read_messages(THREE_NODES_PCAP))
    position = 0
    for number, message in enumerate(messages):
        time = message.nanoseconds + (seconds * SECOND if number > len(messages) / 2 else 0)
        position = max(position, time)
        model.message_captured(CapturedMessage(message.datagram._replace(time=time, decimals=9)))
    model.capture_ended()
    (cluster,) = model.snapshot(position, states_at=position).clusters
    assert "No messages" not in cluster.verdict.explanation
