# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests DigestReader, which caches the layout of a digest so that later ones with the same nodes are read quickly."""

import struct

import msgspec

from scapy_chitchat.records import columns
from scapy_chitchat.records.columns import DigestReader, EntryForm, heartbeat_of, heartbeats, read_entries
from scapy_chitchat.records.identity import id_of
from scapy_chitchat.records.parts import WireValue
from tests.records.samples import digest, entry, items_bytes
from tests.support.call_counts import count_calls


def read(reader, entries):
    """Encode the entries, and return the layout and the values that ``reader`` reads from them."""
    data = items_bytes(*entries)
    (layout, values), end = reader(data, pos=0, count=len(entries), protocol=0)
    assert end == len(data)
    assert list(layout.heads) == [id_of(item) for item in entries]
    return layout, values


def layout_of(reader, entries):
    return read(reader, entries)[0]


def test_read_entries_returns_the_records_and_the_offset_after_them():
    entries = (entry("a", heartbeat=5), entry("bb", address="[::1]:7280", heartbeat=6))
    data = b"before" + items_bytes(*entries)
    assert read_entries(data + b"after", pos=len(b"before"), count=2, protocol=0) == (entries, len(data))


def test_heartbeats_can_be_looked_up_by_index_and_by_node():
    a, b = entry("a", heartbeat=5), entry("b", heartbeat=6)
    result = read(DigestReader(), [a, b])
    assert heartbeat_of(result, 1) == 6
    assert heartbeats(result) == {id_of(a): 5, id_of(b): 6}


def test_digest_with_the_same_nodes_reuses_the_layout_but_has_its_own_numbers():
    reader = DigestReader()
    first_layout = layout_of(reader, [entry("a", heartbeat=1)])
    layout, values = read(reader, [entry("a", heartbeat=2)])
    assert layout is first_layout
    assert heartbeat_of((layout, values), 0) == 2


def test_digest_reader_caches_the_layouts_of_two_clusters_of_the_same_size():
    reader = DigestReader()
    first_layouts = [layout_of(reader, digest("a")), layout_of(reader, digest("b"))]
    assert [layout_of(reader, digest("a")), layout_of(reader, digest("b"))] == first_layouts


def test_cached_layout_is_not_used_if_a_later_node_differs():
    reader = DigestReader()
    layouts = [layout_of(reader, digest("a", second_node)) for second_node in ("long", "lung", "b")]
    assert [layout.heads[1].node_id for layout in layouts] == ["long", "lung", "b"]


def test_digest_that_ends_its_buffer_is_read_as_quickly_as_any_other():
    """A V1 digest always does, because it is alone in its stream."""
    reader, data = DigestReader(), items_bytes(entry("a"))

    def read_one_entry(buffer):
        reader(buffer, pos=0, count=1, protocol=0)

    assert count_calls(read_one_entry, data) == count_calls(read_one_entry, data + b"more")


def test_digest_reader_empties_its_cache_above_max_remembered(monkeypatch):
    digest_size = len(items_bytes(entry("a")))
    monkeypatch.setattr(columns, "MAX_REMEMBERED", 2 * digest_size)
    reader = DigestReader()
    layout_of_a = layout_of(reader, digest("a"))
    layout_of(reader, digest("b"))
    assert layout_of(reader, digest("a")) is layout_of_a

    layout_of(reader, digest("c"))
    assert reader.remembered == digest_size
    assert layout_of(reader, digest("a")) is not layout_of_a


def test_entry_form_handles_strings_and_numbers_in_any_order(monkeypatch):
    # Invent a protocol version whose entries start with a number, and have a string between the other numbers.
    node_id, generation_id, address, heartbeat, *versions = columns.VALUES["NodeDigest", 0]
    load, zone = WireValue("load", "number", size=4), WireValue("zone", "text", size=2)
    fields = (load, node_id, generation_id, address, heartbeat, zone, *versions)
    monkeypatch.setitem(columns.VALUES, ("NodeDigest", 255), fields)
    monkeypatch.setattr(columns, "NodeDigest", msgspec.defstruct("NodeDigest", [field.name for field in fields]))

    identity = items_bytes(entry("a"))[: -struct.calcsize("<QQQ")]
    zone_bytes = b"\2\0eu"
    data = struct.pack("<I", 5) + identity + struct.pack("<Q", 6) + zone_bytes + struct.pack("<QQ", 7, 8)

    form = EntryForm(protocol=255)
    entry_format, end = form.measure(data, pos=0)
    assert end == len(data)
    assert form.first_node(data, pos=0) == identity

    values_of_two_entries = struct.unpack("<" + entry_format * 2, data * 2)
    assert form.number_columns_of(values_of_two_entries) == ((5, 5), (6, 6), (7, 7), (8, 8))
    assert form.fixed_parts_of(values_of_two_entries) == ((identity, identity), (zone_bytes, zone_bytes))
