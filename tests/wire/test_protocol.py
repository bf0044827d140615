# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the rules and limits that protocol.py records about real nodes."""

import pytest

from scapy_chitchat.wire import protocol
from scapy_chitchat.wire.protocol import DeletionStatus, MessageType, ProtocolVersion, first_version


@pytest.mark.parametrize(
    ("status", "is_deleted", "is_collectable"),
    [
        (DeletionStatus.Set, False, False),
        (DeletionStatus.Delete, True, True),
        (DeletionStatus.DeleteAfterTtl, False, True),
    ],
)
def test_delete_after_ttl_is_collectable_but_not_yet_deleted(status, is_deleted, is_collectable):
    assert (status.is_deleted, status.is_collectable) == (is_deleted, is_collectable)


def test_first_version_is_0_unless_first_versions_says_otherwise(monkeypatch):
    monkeypatch.setitem(protocol.FIRST_VERSIONS, "Ack", ProtocolVersion.V1)
    assert first_version(MessageType.Ack) == 1
    assert first_version(MessageType.Syn) == 0


def test_digest_panics_above_leaves_100_bytes_for_the_delta():
    """A node asserts that it has this much room in its SynAck, after the header and the digest."""
    header_size = 4
    assert protocol.MAX_DATAGRAM - header_size - protocol.DIGEST_PANICS_ABOVE == 100
