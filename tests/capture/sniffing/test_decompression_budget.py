# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``without_oversized``, which keeps decompression bombs from starving a live capture of CPU time.

Work is measured in items: the entries of a digest, and the operations of a delta.
"""

from collections import Counter

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture import Counters, Datagram, notes
from scapy_chitchat.capture.sniffing import decompression_budget
from scapy_chitchat.capture.sniffing.decompression_budget import BURST_SECONDS, FREE_GROWTH, RATES, without_oversized
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, Syn
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT
from tests.support import PCAPS
from tests.support.captures import STORY_PCAP
from tests.support.decompression_bombs import dense_ack
from tests.support.packets import EMPTY_ACK

SOCKET_RATE, HOST_RATE, TOTAL_RATE = RATES
ITEMS_PER_BLOCK = 7281
"""The number of operations in each block of a ``dense_ack``."""


def ack_with(*, keys, value):
    node = NodeOp("n", 1, "10.0.0.1:7280", last_gc_version=0, from_version_excluded=0)
    changes = [KeyValueOp(f"key-{version}", value, version, "Set") for version in range(1, keys + 1)]
    return encode(Ack(delta=(node, *changes)))


def syn_with(*, nodes):
    digest = [NodeDigest(f"n{number}", 1, "10.0.0.1:7280", 0, 0, 0) for number in range(nodes)]
    return encode(Syn(version=1, digest=tuple(digest)))


def datagram(data, *, host="10.0.0.1", port=4000, milliseconds=0):
    return Datagram(1, milliseconds, 3, host, port, "10.0.0.2", 7280, data, cut=0)


def read(datagrams):
    return list(without_oversized(datagrams, Counters()))


# --- single messages ---


@pytest.mark.parametrize("blocks", [15, 2500])
def test_decompression_bombs_are_skipped_and_counted(blocks):
    counters = Counters()
    datagrams = [datagram(dense_ack(1, blocks)), datagram(EMPTY_ACK), datagram(dense_ack(2, blocks))]
    assert list(without_oversized(datagrams, counters)) == [datagram(EMPTY_ACK)]
    assert list(notes(counters)) == [
        "2 messages not read: too much decompressed data for a live capture; the last one came from 10.0.0.1:4000"
    ]


@pytest.mark.parametrize(
    "build",
    [
        pytest.param(lambda: ack_with(keys=1, value=" " * 60_000), id="one long value"),
        pytest.param(lambda: ack_with(keys=9000, value="1"), id="many keys"),
        pytest.param(lambda: ack_with(keys=2000, value='{"state":"ready"}' * 5), id="many equal values"),
        pytest.param(lambda: syn_with(nodes=3000), id="many nodes"),
    ],
)
def test_large_messages_that_real_nodes_may_send_are_read(build):
    message = datagram(build())
    assert read([message]) == [message]


def test_datagram_that_is_not_a_message_needs_no_budget():
    full_of_zstd_headers = datagram(b"not gossip" + b"\xb5\x2f\xfd" * 1000)
    assert read([full_of_zstd_headers]) == [full_of_zstd_headers]


def test_no_message_from_a_real_cluster_is_skipped():
    messages = read_messages([STORY_PCAP, PCAPS / "v0-large-fragmented.pcap.gz"])
    datagrams = [datagram(message.data) for message in messages]  # all from one sender at one time, the worst case
    assert read(datagrams) == datagrams


@pytest.mark.parametrize(("extra_bytes", "is_free"), [(0, True), (1, False)])
def test_message_is_free_if_it_grows_by_at_most_free_growth(monkeypatch, extra_bytes, is_free):
    message = datagram(ack_with(keys=1, value="v"))
    allowed_size = MAX_BLOCK_OUTPUT + FREE_GROWTH * len(message.data)
    monkeypatch.setattr(decompression_budget, "unpacked_size", lambda data: allowed_size + extra_bytes)
    monkeypatch.setattr(decompression_budget, "RATES", (0, 0, 0))
    assert read([message]) == ([message] if is_free else [])


# --- floods ---


def count_read_messages(senders, *, seconds):
    """Send each datagram 20 times per second, and count how many are read from each (host, port)."""
    traffic = (sender._replace(time=time) for time in range(0, 1000 * seconds, 50) for sender in senders)
    return Counter((message.source, message.source_port) for message in read(traffic))


def test_one_socket_gets_its_rate_plus_a_burst():
    counts = count_read_messages([datagram(dense_ack(1, blocks=1))], seconds=1)
    burst = SOCKET_RATE * BURST_SECONDS // ITEMS_PER_BLOCK
    assert burst <= counts.total() <= burst + SOCKET_RATE / ITEMS_PER_BLOCK


def test_budget_is_refilled_over_time():
    bomb = dense_ack(1, blocks=8)  # more than half of a socket's burst
    times = [0, 1, 1000 * BURST_SECONDS + 1]
    assert [message.time for message in read(datagram(bomb, milliseconds=time) for time in times)] == times[::2]


def test_one_host_cannot_use_up_the_budget_of_another():
    flood = [datagram(dense_ack(port, blocks=1), host="10.0.0.9", port=port) for port in range(1, 6)]
    highly_compressed = datagram(ack_with(keys=100, value='{"a": 1}' * 220), host="10.0.0.1", port=7280)
    ordinary = datagram(EMPTY_ACK, host="10.0.0.9", port=7280)
    counts = count_read_messages([*flood, highly_compressed, ordinary], seconds=2)
    assert counts.pop(("10.0.0.1", 7280)) == 40
    assert counts.pop(("10.0.0.9", 7280)) == 40
    assert 0 < counts.total() <= HOST_RATE * (2 + BURST_SECONDS) / ITEMS_PER_BLOCK


def test_flood_from_many_hosts_is_capped_but_ordinary_messages_get_through():
    flood = [datagram(dense_ack(number, blocks=1), host=f"10.0.1.{number}") for number in range(20)]
    counts = count_read_messages([*flood, datagram(EMPTY_ACK, port=7280)], seconds=1)
    assert counts.pop(("10.0.0.1", 7280)) == 20
    assert 0 < counts.total() <= TOTAL_RATE * (1 + BURST_SECONDS) / ITEMS_PER_BLOCK


@pytest.mark.parametrize(("max_buckets", "messages_read"), [(3, 1), (2, 2)])
def test_senders_are_forgotten_when_there_are_too_many_buckets(monkeypatch, max_buckets, messages_read):
    """One sender takes three buckets: its socket's, its host's and the shared one."""
    monkeypatch.setattr(decompression_budget, "_MAX_BUCKETS", max_buckets)
    bomb = datagram(dense_ack(1, blocks=8))  # more than half of a socket's burst
    assert len(read([bomb, bomb])) == messages_read
