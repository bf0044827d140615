# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the table of slots is complete, and that copies, draws and pickles follow it."""

import pickle

import pytest
from scapy.packet import Packet

from scapy_chitchat import Chitchat
from scapy_chitchat.wire.packet.wire_packet import WirePacket
from scapy_chitchat.wire.slots import SLOTS, KeptBy

DUPLICATES = {
    KeptBy.COPY: Chitchat.copy,
    KeptBy.DRAW: lambda packet: next(iter(packet)),
    KeptBy.PICKLE: lambda packet: pickle.loads(pickle.dumps(packet)),
}


def test_table_has_every_slot_that_we_add():
    assert set(SLOTS) == WirePacket.__all_slots__ - Packet.__all_slots__


@pytest.mark.parametrize("kind", DUPLICATES)
@pytest.mark.parametrize("slot", sorted(SLOTS.keys() - {"guards"}))  # guards are converted, and have their own tests
def test_duplicate_has_the_value_or_the_initial_one_as_the_table_says(slot, kind):
    initial, kept_by = SLOTS[slot]
    original = Chitchat()
    object.__setattr__(original, slot, {})
    assert getattr(DUPLICATES[kind](original), slot) == ({} if kind in kept_by else initial)
