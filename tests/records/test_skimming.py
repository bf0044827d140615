# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``skim_streams()``, which works out what a node might read from a message that we can't decode.

It returns None if every node would drop the message, and otherwise an outcome for each compressed list.
"""

import pytest
import zstandard

from scapy_chitchat import encode
from scapy_chitchat.records import skimming
from scapy_chitchat.records.classes import Ack, SetMaxVersionOp, Syn, SynAck
from scapy_chitchat.records.skimming import SkimOutcome, skim_streams
from scapy_chitchat.wire.encoding.stream import frame_start
from tests.records.samples import (
    UNKNOWN,
    ack_with_blocks,
    compressed_block,
    digest,
    items_bytes,
    key_op,
    node_op,
    uncompressed_block,
)
from tests.support.legacy_zstd import frame_of_version

NODE = node_op("a")


def block_of(*items):
    return compressed_block(zstandard.compress(items_bytes(*items)))


def unreadable_block():
    """Return a block in the format of zstd 0.1, which nodes can read but we can't."""
    return compressed_block(frame_of_version(1, b"data"))


def skim_delta(*blocks):
    return skim_streams(ack_with_blocks(*blocks))["delta"]


def test_skim_streams_reads_both_streams_of_a_v1_syn_ack():
    skimmed = skim_streams(encode(SynAck(version=1, digest=digest("a", "b"), delta=(NODE,))))
    assert skimmed == {"digest": (SkimOutcome.READ, list(digest("a", "b"))), "delta": (SkimOutcome.READ, [NODE])}


def test_skim_streams_skips_the_uncompressed_digest_of_v0():
    skimmed = skim_streams(encode(SynAck(version=0, digest=digest("a"), delta=(NODE,))))
    assert skimmed == {"delta": (SkimOutcome.READ, [NODE])}


def test_item_that_spans_two_blocks_is_read():
    data = items_bytes(NODE)
    skimmed = skim_delta(uncompressed_block(data[:5]), compressed_block(zstandard.compress(data[5:])))
    assert skimmed == (SkimOutcome.READ, [NODE])


def test_repeated_block_is_only_read_once():
    operation = SetMaxVersionOp(max_version=7)
    assert skim_delta(block_of(NODE), *[block_of(operation)] * 100) == (SkimOutcome.READ, [NODE, operation])


def test_versions_out_of_order_are_read_because_chitchat_0_9_accepts_them():
    skimmed = skim_delta(block_of(NODE, key_op("k", version=2), key_op("l", version=1)))
    assert (skimmed.outcome, len(skimmed.items)) == (SkimOutcome.READ, 3)


def test_block_that_only_nodes_can_decompress_makes_the_outcome_unknown():
    assert skim_delta(block_of(NODE), unreadable_block()).outcome is SkimOutcome.UNKNOWN


def test_disputed_block_stays_disputed_if_lenient_decompression_fails_differently():
    frame_without_last_block = bytes.fromhex("28b52ffd 2000 040000")
    assert skim_delta(compressed_block(frame_without_last_block)).outcome is SkimOutcome.DISPUTED


def test_corrupt_block_that_another_libzstd_might_accept_is_disputed():
    valid_headers = frame_start(size=100, packed=30)
    corrupt_block = compressed_block(valid_headers.ljust(30, b"\x02"))
    assert skim_delta(corrupt_block).outcome is SkimOutcome.DISPUTED


@pytest.mark.parametrize(("excess", "expected"), [(0, SkimOutcome.READ), (1, SkimOutcome.UNKNOWN)])
def test_stream_beyond_stream_limit_makes_the_outcome_unknown(monkeypatch, excess, expected):
    monkeypatch.setattr(skimming, "STREAM_LIMIT", len(items_bytes(NODE)) - excess)
    assert skim_delta(block_of(NODE)).outcome is expected


@pytest.mark.parametrize(
    "build",
    [
        pytest.param(lambda: b"not gossip", id="bad header"),
        pytest.param(lambda: encode(Syn(version=1, cluster_id="prod"))[:-1], id="truncated cluster ID"),
        pytest.param(lambda: encode(Ack(delta=(NODE,)))[:-1], id="no end of stream"),
        pytest.param(lambda: ack_with_blocks(UNKNOWN), id="unknown block type"),
        pytest.param(lambda: ack_with_blocks(uncompressed_block(items_bytes(NODE)[:-1])), id="truncated item"),
    ],
)
def test_skim_streams_returns_none_if_every_node_drops_the_message(build):
    assert skim_streams(build()) is None


@pytest.mark.parametrize(
    "build_block",
    [
        pytest.param(lambda: compressed_block(b"not zstd"), id="not zstd"),
        pytest.param(lambda: uncompressed_block(UNKNOWN), id="unknown tag"),
        pytest.param(lambda: block_of(key_op("k")), id="no NodeOp"),
        pytest.param(lambda: block_of(NODE, NODE), id="duplicate NodeOp"),
    ],
)
def test_invalid_block_gives_none_even_if_a_later_block_is_unreadable(build_block):
    assert skim_streams(ack_with_blocks(build_block(), unreadable_block())) is None


def test_block_that_is_not_zstd_gives_none_even_after_an_unreadable_block():
    assert skim_streams(ack_with_blocks(unreadable_block(), compressed_block(b"not zstd"))) is None
