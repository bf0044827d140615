# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the functions that find or replace a part of an encoded message."""

import pytest

from scapy_chitchat import decode, encode
from scapy_chitchat.records.classes import Ack, Syn, SynAck
from scapy_chitchat.records.codec import Decoded, decode_whole
from scapy_chitchat.records.generated import VALUES
from scapy_chitchat.records.places import digest_place, length_fields, with_blocks
from scapy_chitchat.wire.encoding.headers import HEADER_SIZE
from tests.records.samples import END_OF_STREAM, digest, items_bytes, key_op, node_op, uncompressed_block


@pytest.mark.parametrize(("version", "count_size"), [(0, 2), (1, 0)])
def test_digest_place_is_after_the_header_and_only_has_a_count_in_v0(version, count_size):
    data = encode(Syn(version, digest=digest("a")))
    assert digest_place(decode_whole(data), data) == (HEADER_SIZE, count_size)


def test_digest_place_skips_the_fields_before_the_digest(monkeypatch):
    # Invent a protocol version in which the cluster ID comes first.
    digest_field, cluster_id_field = VALUES["Syn", 0]
    monkeypatch.setitem(VALUES, ("Syn", 255), (cluster_id_field, digest_field))
    before_digest = b"\x53\xb0\xff\0" + b"\4\0prod"
    data = before_digest + b"\0\0"

    offset, _count_size = digest_place(Decoded(Syn(version=255), end=len(data), streams=()), data)
    assert offset == len(before_digest)


def test_digest_place_raises_for_a_message_without_a_digest():
    data = encode(Ack())
    with pytest.raises(ValueError, match="no digest"):
        digest_place(decode_whole(data), data)


def test_length_fields_finds_the_string_length_and_the_ip_version():
    operation = node_op("a")
    node_id_len = (1, 2)  # offset and size; it comes after the tag
    ip_version = (12, 1)  # after the name and the 8 bytes of the generation
    assert length_fields(operation, items_bytes(operation), protocol=0) == [node_id_len, ip_version]


def test_length_fields_skips_a_string_of_more_than_255_bytes():
    operation = key_op("k" * 300)
    key_len, value_len = (1, 2), (303, 2)
    assert length_fields(operation, items_bytes(operation), protocol=0) == [key_len, value_len]


def test_with_blocks_replaces_only_the_given_stream():
    message = SynAck(version=1, digest=digest("old"), delta=(node_op("a"),))
    blocks = uncompressed_block(items_bytes(*digest("new"))) + END_OF_STREAM
    assert decode(with_blocks(message, "digest", blocks)) == SynAck(
        version=1, digest=digest("new"), delta=message.delta
    )
