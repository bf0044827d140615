# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the boundaries of the warnings and notes that ``findings()`` gives for a message that a node accepts."""

import math

import pytest

from scapy_chitchat import encode, findings, read_messages
from scapy_chitchat.records.classes import Ack, NodeOp, SetMaxVersionOp, Syn, SynAck
from scapy_chitchat.records.places import with_blocks
from scapy_chitchat.wire.encoding.headers import HEADER_SIZE
from scapy_chitchat.wire.protocol import BLOCK_SIZE, MAX_DATAGRAM
from tests.records.samples import (
    ADDRESS,
    END_OF_STREAM,
    digest,
    entry,
    finding_codes,
    items_bytes,
    key_op,
    node_op,
    uncompressed_block,
)
from tests.support import PCAPS

NODE = node_op("n")


def codes_for_delta(*operations):
    return finding_codes(Ack(delta=operations))


# --- the operations of a delta ---


@pytest.mark.parametrize(
    ("key", "expected"),
    [("\x7f", []), ("\x80", ["non-ascii-key"]), ("é", ["non-ascii-key"]), ("aé", []), ("", [])],
)
def test_non_ascii_key_only_depends_on_the_first_character(key, expected):
    assert codes_for_delta(NODE, key_op(key)) == expected


@pytest.mark.parametrize(
    ("last_gc_version", "from_version_excluded", "expected"),
    [(4, 0, ["reset"]), (1, 0, ["reset"]), (4, 1, []), (4, 4, []), (0, 0, []), (0, 4, [])],
)
def test_reset_needs_garbage_collection_and_a_section_from_version_0(last_gc_version, from_version_excluded, expected):
    assert codes_for_delta(NodeOp("n", 1, ADDRESS, last_gc_version, from_version_excluded)) == expected


LOWERED = ["lowered-max-version"]


@pytest.mark.parametrize(
    ("operations", "expected"),
    [
        pytest.param([key_op("k", version=5), SetMaxVersionOp(5)], [], id="same as a key"),
        pytest.param([key_op("k", version=5), SetMaxVersionOp(4)], LOWERED, id="lower than a key"),
        pytest.param([SetMaxVersionOp(9), SetMaxVersionOp(5)], LOWERED, id="lower than another SetMaxVersion"),
        pytest.param(
            [key_op("k", version=3), SetMaxVersionOp(9), SetMaxVersionOp(8), SetMaxVersionOp(8)],
            LOWERED,
            id="only the previous version counts",
        ),
        pytest.param([key_op("k", version=5), node_op("other"), SetMaxVersionOp(3)], [], id="another section"),
    ],
)
def test_lowered_max_version_compares_with_the_previous_version_in_the_section(operations, expected):
    assert codes_for_delta(NODE, *operations) == expected


# --- the order of a digest ---


def test_unsorted_and_duplicate_digest_point_at_the_offending_entry():
    first_entry_offset = HEADER_SIZE + 2  # after the count
    entry_size = len(items_bytes(entry("a")))
    results = findings(Syn(digest=digest("a", "c", "b", "d", "a")))
    assert [(finding.code, finding.offset) for finding in results] == [
        ("unsorted-digest", first_entry_offset + 2 * entry_size),
        ("duplicate-digest", first_entry_offset + 4 * entry_size),
    ]


@pytest.mark.parametrize(
    ("first", "second"),
    [
        pytest.param(entry("a", generation_id=9), entry("a", generation_id=10), id="generation"),
        pytest.param(entry("a", address="10.0.0.9:1"), entry("a", address="10.0.0.10:1"), id="IP as a number"),
        pytest.param(entry("a", address="10.0.0.1:1"), entry("a", address="[::1]:1"), id="IPv4 before IPv6"),
        pytest.param(entry("a", address="10.0.0.1:9"), entry("a", address="10.0.0.1:10"), id="port"),
    ],
)
def test_entries_with_the_same_name_must_be_sorted_by_generation_and_address(first, second):
    assert finding_codes(Syn(digest=(first, second))) == []
    assert finding_codes(Syn(digest=(second, first))) == ["unsorted-digest"]


# --- the size of a digest ---

NINETY_PERCENT = 58_956
"""Nine tenths of the 65,507 bytes that fit in a datagram."""


def entry_of_size(size):
    return entry("x" * (size - len(items_bytes(entry("")))))


def with_v0_digest(message_class, size):
    """Return a V0 message whose digest has ``size`` bytes, including the two of its count."""
    return encode(message_class(version=0, digest=(entry_of_size(size - 2),)))


def with_v1_digest(message_class, size):
    """Return a V1 message whose digest has ``size`` bytes, including the headers of its uncompressed blocks."""
    block_header_size = 3
    block_count = math.ceil(size / (BLOCK_SIZE + block_header_size))
    data = items_bytes(entry_of_size(size - block_count * block_header_size - len(END_OF_STREAM)))
    blocks = [uncompressed_block(data[start : start + BLOCK_SIZE]) for start in range(0, len(data), BLOCK_SIZE)]
    return with_blocks(message_class(version=1), "digest", b"".join(blocks) + END_OF_STREAM)


@pytest.mark.parametrize("with_digest", [with_v0_digest, with_v1_digest])
@pytest.mark.parametrize("message_class", [Syn, SynAck])
def test_digest_near_limit_starts_above_90_percent_of_a_datagram(message_class, with_digest):
    assert "digest-near-limit" not in finding_codes(with_digest(message_class, NINETY_PERCENT))

    results = findings(with_digest(message_class, NINETY_PERCENT + 1))
    details = [finding.detail for finding in results if finding.code == "digest-near-limit"]
    assert details == ["58,957 bytes, entries: 1"]


@pytest.mark.parametrize("version", [0, 1])
def test_large_message_with_a_small_digest_is_not_digest_near_limit(version):
    keys = [key_op("k", value="v" * 16_000, version=key_version) for key_version in range(1, 5)]
    blocks = b"".join(uncompressed_block(items_bytes(op)) for op in [NODE, *keys]) + END_OF_STREAM
    large_delta = with_blocks(SynAck(version, digest=digest("n")), "delta", blocks)
    long_cluster_id = encode(Syn(version, digest=digest("n"), cluster_id="c" * 64_000))
    trailing_bytes = encode(Syn(version, digest=digest("n"))) + bytes(64_000)

    for data in (large_delta, long_cluster_id, trailing_bytes):
        assert NINETY_PERCENT < len(data) < MAX_DATAGRAM
        assert "digest-near-limit" not in finding_codes(data)


def test_real_nodes_that_fill_their_datagrams_have_no_findings():
    messages = list(read_messages(PCAPS / "v0-large-fragmented.pcap.gz"))
    assert len([message for message in messages if len(message.data) > NINETY_PERCENT]) == 10
    assert [finding for message in messages for finding in message.findings] == []
