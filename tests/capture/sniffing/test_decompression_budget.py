# SPDX-License-Identifier: GPL-2.0-or-later
"""Which messages are too large to be read live."""

from __future__ import annotations

from collections import Counter

import pytest

from scapy_chitchat import KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp, read_messages
from scapy_chitchat.capture import Counters, Datagram, notes
from scapy_chitchat.capture.sniffing.decompression_budget import BURST_SECONDS, RATES, without_oversized
from scapy_chitchat.wire.stream import block_bytes, stream_bytes, unpacked_size
from tests.support import PCAPS
from tests.support.captures import STORY_PCAP
from tests.support.decompression_bombs import ACK_HEADER, dense_ack
from tests.support.legacy_zstd import legacy_frame

NODE = bytes(NodeOp(node_id="n"))


def ack(*operations: bytes) -> bytes:
    return ACK_HEADER + stream_bytes(NODE + b"".join(operations))


def apply_budget(*messages: bytes) -> tuple[list[bytes], Counters]:
    counters = Counters()
    datagrams = (Datagram(1, 1, 9, "10.0.0.1", 4000, "10.0.0.2", 7280, data, False) for data in messages)
    return [each.data for each in without_oversized(datagrams, counters)], counters


@pytest.mark.parametrize("blocks", [15, 65507])
def test_decompression_bombs_are_skipped_and_counted(blocks: int) -> None:
    found, counters = apply_budget(dense_ack(1, blocks), ack(), dense_ack(2, blocks))
    assert found == [ack()]
    assert list(notes(counters)) == [
        "2 messages not read: too much decompressed data for a live capture; the last one came from 10.0.0.1:4000"
    ]


@pytest.mark.parametrize(
    "message",
    [
        ack(bytes(KeyValueOp(key="k", value=" " * 60_000, version=1))),
        ack(*(bytes(KeyValueOp(key=f"key-{n}", value="1", version=n)) for n in range(1, 9000))),
        ack(*(bytes(KeyValueOp(key=f"key-{n}", value='{"state":"ready"}' * 5, version=n)) for n in range(1, 2000))),
        b"\x53\xb0\1\0" + stream_bytes(b"".join(bytes(NodeDigest(node_id=f"n{n}")) for n in range(3000))) + bytes(2),
        b"no message" + b"\xb5\x2f\xfd" * 1000,
    ],
    ids=["one long value", "many keys", "equal values", "many nodes", "no message"],
)
def test_large_messages_that_real_nodes_may_send_are_read(message: bytes) -> None:
    assert apply_budget(message)[0] == [message]


def count_read_messages(*senders: tuple[str, int, bytes], seconds: int = 10) -> Counter[tuple[str, int]]:
    """How many messages of each sender are read, if each sends 20 per second."""
    datagrams = (
        Datagram(1, tick * 50, 3, host, port, "10.0.0.2", 7280, data, False)
        for tick in range(20 * seconds)
        for host, port, data in senders
    )
    return Counter((each.source, each.source_port) for each in without_oversized(datagrams, Counters()))


GROWING = ack(*(bytes(KeyValueOp(key=f"task:{n}", value='{"a": 1}' * 220, version=n)) for n in range(1, 101)))


def test_one_host_cannot_use_up_the_budget_of_another() -> None:
    flood = [("10.0.0.9", port, dense_ack(port, 1)) for port in range(1, 6)]
    read = count_read_messages(*flood, ("10.0.0.1", 7280, GROWING), ("10.0.0.9", 1, ack()), seconds=3)
    assert read.pop(("10.0.0.1", 7280)) == 60
    assert 60 < read.total() <= 60 + RATES[1] * (3 + BURST_SECONDS) / 7281


def test_flood_from_many_hosts_is_capped_but_ordinary_messages_get_through() -> None:
    flood = [(f"10.0.1.{host}", 1, dense_ack(host, 1)) for host in range(20)]
    read = count_read_messages(*flood, ("10.0.0.1", 7280, ack()), seconds=2)
    assert read.pop(("10.0.0.1", 7280)) == 40
    assert 0 < read.total() <= RATES[2] * (2 + BURST_SECONDS) / 7281


def test_no_message_from_a_real_cluster_is_skipped() -> None:
    messages = [each.data for each in read_messages([STORY_PCAP, PCAPS / "v0-large-fragmented.pcap.gz"])]
    assert apply_budget(*messages)[0] == messages


@pytest.mark.parametrize("size", [1, 255, 256, 16384, 40000])
def test_unpacked_size_is_read_from_the_zstd_headers(size: int) -> None:
    assert unpacked_size(stream_bytes(bytes(SetMaxVersionOp()) * 5000)[:300]) == 45000
    assert unpacked_size(ACK_HEADER + stream_bytes(bytes(size))) == (size if size > 16 else 0)


def test_unpacked_size_assumes_the_maximum_if_a_frame_does_not_state_it() -> None:
    assert unpacked_size(block_bytes(1, b"\x28\xb5\x2f\xfd\x00")) == 65535
    assert unpacked_size(legacy_frame(b"five!")) == 5
