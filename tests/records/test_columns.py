# SPDX-License-Identifier: GPL-2.0-or-later
"""What is remembered of digests is bounded, whatever names strangers invent."""

from __future__ import annotations

import struct

import msgspec

from scapy_chitchat.records import columns
from scapy_chitchat.records.classes import NodeDigest
from scapy_chitchat.records.codec import item_bytes
from scapy_chitchat.records.columns import MAX_REMEMBERED, DigestReader
from scapy_chitchat.records.parts import WireValue


def test_digest_reader_cache_stays_below_max_remembered() -> None:
    read = DigestReader()
    most = 0
    for number in range(400):  # 20 MB in all
        name = f"{number:050000}"
        data = item_bytes(NodeDigest(name, 1, "[::1]:7280" if number % 2 else "10.0.0.1:7280", 1, 0, 1), 1)
        (layout, values), end = read(data, 0, None, 1)
        assert layout.heads[0].node_id == name
        assert (values[1:], end) == ((1, 0, 1), len(data))
        most = max(most, read.remembered)
    assert MAX_REMEMBERED // 2 < most <= MAX_REMEMBERED


def test_digest_reader_caches_the_layouts_of_two_clusters() -> None:
    read = DigestReader()
    digests = [item_bytes(NodeDigest(name, 1, "10.0.0.1:7280", 1, 0, 1), 0) for name in "ab"]
    first, second = ([read(data, 0, 1, 0)[0][0] for data in digests] for _ in range(2))
    assert first == second


def test_entry_form_handles_strings_and_numbers_in_any_order(monkeypatch) -> None:
    node_id, generation, address, heartbeat, *rest = columns.VALUES["NodeDigest", 0]
    load, zone = WireValue("load", "number", 4), WireValue("zone", "text", 2)
    values = (load, node_id, generation, address, heartbeat, zone, *rest)
    monkeypatch.setitem(columns.VALUES, ("NodeDigest", 9), values)
    record = msgspec.defstruct("NodeDigest", [value.name for value in values])
    monkeypatch.setattr(columns, "NodeDigest", record)
    form = columns.EntryForm(9)
    identity = item_bytes(NodeDigest("a", 1, "10.0.0.1:7280", 0, 0, 0), 0)[:-24]
    data = struct.pack("<I", 5) + identity + struct.pack("<QH2sQQ", 6, 2, b"eu", 7, 8)
    entry_format, end = form.measure(data, 0)
    read = struct.unpack("<" + entry_format * 2, data * 2)
    assert (end, form.first_node(data, 0)) == (len(data), identity)
    assert form.number_columns_of(read) == ((5, 5), (6, 6), (7, 7), (8, 8))
    assert form.fixed_parts_of(read) == ((identity, identity), (b"\x02\0eu", b"\x02\0eu"))
