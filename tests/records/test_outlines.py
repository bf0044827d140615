# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the functions that only decode a part of a message, for code that has to read a lot of traffic."""

import pytest

from scapy_chitchat import encode
from scapy_chitchat.records.classes import Ack, BadCluster, Syn, SynAck
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.outlines import count_items, digest_columns, heartbeats, outline, subject
from scapy_chitchat.wire.protocol import STREAM_LIMIT
from tests.records.samples import (
    UNKNOWN,
    ack_with_blocks,
    digest,
    entry,
    items_bytes,
    key_op,
    node_op,
    uncompressed_block,
)

ENTRY_A, ENTRY_B = entry("a", heartbeat=5), entry("b", heartbeat=6)
SECTION_A, SECTION_B = (node_op("a"), key_op("k")), (node_op("b"),)


def test_outline_has_the_digest_as_columns_and_the_bytes_of_each_section():
    data = encode(SynAck(digest=(ENTRY_A, ENTRY_B), delta=SECTION_A + SECTION_B))
    parts = outline(data, STREAM_LIMIT)
    assert (parts.type, parts.end) == ("SynAck", len(data))
    assert heartbeats(parts.digest) == {id_of(ENTRY_A): 5, id_of(ENTRY_B): 6}
    assert parts.delta == [items_bytes(*SECTION_A), items_bytes(*SECTION_B)]


def test_outline_of_bad_cluster_has_no_digest_and_no_sections():
    parts = outline(encode(BadCluster()), STREAM_LIMIT)
    assert (parts.type, parts.digest, parts.delta) == ("BadCluster", None, ())


@pytest.mark.parametrize(
    ("first_operation", "rest"), [(key_op("k"), b""), (node_op("a"), UNKNOWN)], ids=["no NodeOp", "unknown tag"]
)
def test_outline_raises_value_error_if_the_delta_cannot_be_split_into_sections(first_operation, rest):
    with pytest.raises(ValueError):  # noqa: PT011  (it has no message)
        outline(ack_with_blocks(uncompressed_block(items_bytes(first_operation) + rest)), STREAM_LIMIT)


def test_digest_columns_returns_the_nodes_heartbeats_and_cluster_id():
    data = encode(Syn(cluster_id="prod", digest=(ENTRY_A, ENTRY_B)))
    assert digest_columns(data, STREAM_LIMIT) == ((id_of(ENTRY_A), id_of(ENTRY_B)), (5, 6), "prod")


def test_digest_columns_is_empty_for_an_ack():
    assert digest_columns(encode(Ack(delta=SECTION_A)), STREAM_LIMIT) == ((), (), None)


@pytest.mark.parametrize("function", [outline, digest_columns])
def test_outline_and_digest_columns_raise_value_error_for_a_truncated_message(function):
    with pytest.raises(ValueError, match="buffer"):
        function(encode(Syn(cluster_id="prod"))[:-1], STREAM_LIMIT)


def test_subject_returns_the_node_of_a_section():
    assert subject(items_bytes(*SECTION_A), protocol=0) == id_of(node_op("a"))


def test_subject_raises_value_error_for_a_truncated_node_op():
    with pytest.raises(ValueError):  # noqa: PT011  (the message is only an offset)
        subject(items_bytes(node_op("a"))[:-1], protocol=0)


def test_count_items_adds_up_the_digest_and_the_delta():
    assert count_items(encode(SynAck(digest=digest("a", "b", "c"), delta=SECTION_A)), most=9) == 5
    assert count_items(encode(Ack()), most=9) == 0


def test_count_items_returns_none_above_the_limit():
    assert count_items(encode(Syn(digest=digest("a", "b", "c"))), most=2) is None


@pytest.mark.parametrize("size", [2, 20], ids=["in the header", "in the digest"])
def test_count_items_returns_the_limit_for_a_truncated_message(size):
    assert count_items(encode(Syn(digest=digest("a")))[:size], most=9) == 9
