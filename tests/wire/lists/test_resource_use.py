# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that the work and the memory for a large or hostile message stay within bounds."""

import tracemalloc

import pytest
import zstandard

from scapy_chitchat import Chitchat, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp, encode
from scapy_chitchat.records import classes
from scapy_chitchat.wire.encoding.stream import block_bytes
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT, MAX_DATAGRAM, BlockType
from tests.support.call_counts import count_calls
from tests.wire.samples import ACK_HEADER, ack_with_blocks, max_items

MB = 1_000_000


def compressed_block(data):
    return block_bytes(BlockType.Compressed, zstandard.compress(data))


# --- work ---


def syn_with_entries(count):
    header, empty_cluster_id = b"\x53\xb0\0\0", b"\0\0"
    return header + count.to_bytes(2, "little") + bytes(NodeDigest()) * count + empty_cluster_id


@pytest.mark.parametrize(
    "work",
    [
        pytest.param(Chitchat, id="dissect"),
        pytest.param(lambda data: Chitchat(data[:-9]), id="dissect a truncated message"),
        pytest.param(lambda data: bytes(Chitchat(data)), id="build"),
        pytest.param(lambda data: Chitchat(data).copy(), id="copy"),
    ],
)
def test_work_grows_linearly_with_the_number_of_entries(work):
    assert count_calls(work, syn_with_entries(300)) < 11 * count_calls(work, syn_with_entries(30))


def ack_with_empty_blocks(count):
    return ack_with_blocks(*[b""] * count)


def ack_with_operations(count):
    return ACK_HEADER + compressed_block(bytes(NodeOp()) + bytes(SetMaxVersionOp()) * count) + b"\0"


@pytest.mark.parametrize("make_ack", [ack_with_empty_blocks, ack_with_operations])
def test_work_of_dissecting_and_displaying_stops_growing_at_max_items(make_ack):
    def dissect_and_display(data):
        message = Chitchat(data)
        return repr(message), message.show(dump=True), message.copy().summary()

    large, much_larger = make_ack(500), make_ack(7000)
    with max_items(20):
        assert count_calls(dissect_and_display, much_larger) < 1.01 * count_calls(dissect_and_display, large)
        assert max(map(len, dissect_and_display(much_larger))) < 10_000


# --- memory ---


def dissect_and_measure(data):
    """Return the dissected message, the bytes of memory that it keeps alive, and the peak during dissection."""
    tracemalloc.start()
    try:
        message = Chitchat(data)
        return message, *tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()


def test_largest_digest_keeps_less_than_10_mb_alive():
    # Python can't share any of the addresses or generations, because they all differ.
    addresses = [f"10.0.{index // 256}.{index % 256}:7280" for index in range(1597)]
    digest = [classes.NodeDigest("", 2**63 + index, address, 0, 0, 0) for index, address in enumerate(addresses)]
    data = encode(classes.Syn(digest=digest))
    assert MAX_DATAGRAM - len(NodeDigest()) < len(data) <= MAX_DATAGRAM

    message, bytes_alive, _peak = dissect_and_measure(data)
    assert len(message.digest) == len(digest)
    assert bytes_alive < 10 * MB


@pytest.mark.long
@pytest.mark.parametrize(
    "make_item",
    [
        pytest.param(lambda: b"\0", id="zeros"),
        pytest.param(NodeOp, id="NodeOp"),
        pytest.param(KeyValueOp, id="KeyValueOp"),
        pytest.param(lambda: KeyValueOp(key=b"\xff"), id="invalid UTF-8"),
        pytest.param(SetMaxVersionOp, id="SetMaxVersionOp"),
    ],
)
def test_decompression_bomb_stops_at_stream_limit_within_200_mb(make_item):
    item = bytes(make_item())
    full_block = compressed_block(item * (MAX_BLOCK_OUTPUT // len(item)))
    half_a_datagram = full_block * (30_000 // len(full_block)) + b"\0"
    v1_syn_ack = b"\x53\xb0\1\1" + half_a_datagram * 2

    message, _bytes_alive, peak = dissect_and_measure(v1_syn_ack)
    assert message.payload.trouble.code == "stream-limit"
    assert peak < 200 * MB
    assert bytes(message) == v1_syn_ack
