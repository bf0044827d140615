# SPDX-License-Identifier: GPL-2.0-or-later
"""Sends messages of every declared version through tshark.

No capture has a version that was only just declared, so the messages are generated from the layers.
"""

import random

from scapy.packet import fuzz

from scapy_chitchat import Chitchat, ChitchatAck, KeyValueOp, NodeOp
from scapy_chitchat.wire.layers import MESSAGES
from scapy_chitchat.wire.protocol import DeletionStatus, ProtocolVersion
from tests.support.agreement import disagreements
from tests.support.layer_versions import filled
from tests.support.tsharks import both_dissectors


def generated_messages(version):
    """Yield every type and status, even if the version doesn't have it, and some truncated and random messages."""
    for body in MESSAGES.values():
        complete = bytes(Chitchat(version=version) / filled(body, version))
        yield from (complete[:size] for size in range(len(complete), 3, -5))
        fuzzed = Chitchat(version=version) / fuzz(body())
        yield from (bytes(fuzzed) for _ in range(20))
    for status in DeletionStatus:
        yield bytes(Chitchat(version=version) / ChitchatAck(delta=[NodeOp(), KeyValueOp(status=status)]))


@both_dissectors
def test_dissector_agrees_with_the_layers_and_the_records_in_every_version(tshark, tmp_path):
    random.seed(1)
    messages = [data for version in ProtocolVersion for data in generated_messages(version)]
    assert disagreements(tshark, messages, tmp_path) == []
