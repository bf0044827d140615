# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that Scapy's ``post_transform`` takes effect on the items of a list, which are built on a fast path."""

import pickle

import pytest

from scapy_chitchat import Block, ChitchatAck, KeyValueOp
from scapy_chitchat.wire.errors import UnbuildableError


def ack(**options):
    return ChitchatAck(delta=[KeyValueOp(key="jobs", value="3", version=1, status=0, **options)])


def test_transform_of_a_new_item_is_applied_even_after_copying_or_pickling():
    packet = ack(post_transform=bytes.upper)
    for duplicate in (packet, packet.copy(), pickle.loads(pickle.dumps(packet))):
        assert b"JOBS" in bytes(duplicate)


def test_transform_of_a_dissected_item_is_applied():
    packet = ChitchatAck(bytes(ack()))
    packet.delta[0].post_transforms.append(bytes.upper)
    assert b"JOBS" in bytes(packet)


def test_transform_that_set_blocks_would_hide_raises():
    packet = ack()
    packet.delta_blocks = [Block(type=0)]
    packet.delta[0].post_transforms.append(bytes.upper)
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(packet)
