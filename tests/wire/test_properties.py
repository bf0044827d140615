# SPDX-License-Identifier: GPL-2.0-or-later
# ruff: noqa: F403, F405  (the names of the package, imported as users do)
"""What holds for every message, tried on many."""

from __future__ import annotations

import pickle
from typing import Any
from unittest import mock

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from scapy.config import conf
from scapy.layers.inet import UDP
from scapy.packet import Packet, Raw

from scapy_chitchat import *
from scapy_chitchat.net.addresses import address_bytes
from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.fields import measured_by
from scapy_chitchat.wire.lists import READERS, BlocksField, ItemsField
from tests.support.packets import EVAL_NAMESPACE

settings.register_profile(  # the same examples in every run: none fails by chance
    "ours", deadline=None, max_examples=150, derandomize=True, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("ours")

U16, U64 = st.integers(0, 2**16 - 1), st.integers(0, 2**64 - 1)
TEXT = st.text(max_size=20) | st.binary(max_size=20).map(lambda data: data.decode("utf-8", "surrogateescape"))
ADDRESS = st.ip_addresses().map(str)
IDENTITY = {"node_id": TEXT, "generation_id": U64, "ip": ADDRESS, "port": U16}
ENTRY = st.builds(NodeDigest, **IDENTITY, heartbeat=U64, last_gc_version=U64, max_version=U64)
OPERATION = st.one_of(
    st.builds(NodeOp, **IDENTITY, last_gc_version=U64, from_version_excluded=U64),
    st.builds(
        KeyValueOp,
        key=TEXT,
        value=TEXT | st.sampled_from([300, 16350, 40000]).map("v".__mul__),
        version=U64,
        status=st.integers(0, 2),
    ),
    st.builds(SetMaxVersionOp, max_version=U64),
)
DIGEST, DELTA = st.lists(ENTRY, max_size=12), st.lists(OPERATION, max_size=12)
BODY = st.one_of(
    st.builds(ChitchatSyn, digest=DIGEST, cluster_id=TEXT),
    st.builds(ChitchatSynAck, digest=DIGEST, delta=DELTA),
    st.builds(ChitchatAck, delta=DELTA),
    st.builds(ChitchatBadCluster),
)
MESSAGE = st.builds(lambda version, body: Chitchat(version=version) / body, st.integers(0, 1), BODY)


def values_of(packet: Packet) -> Any:
    """What a packet says, computed fields aside."""
    values: dict[str, Any] = {}
    for field in packet.fields_desc:
        value = packet.getfieldval(field.name)
        if isinstance(inner(field), ItemsField):
            values[field.name] = [values_of(item) for item in value]
        elif field.name == "ip":
            values[field.name] = address_bytes(value)  # of which there may be several texts
        elif not measured_by(inner(field)):
            values[field.name] = value
    return type(packet).__name__, values, values_of(packet.payload) if packet.payload else None


@st.composite
def broken(draw: st.DrawFn) -> bytes:
    """A message with some of its bytes changed, left out or put in."""
    data = bytearray(bytes(draw(MESSAGE)))
    for _ in range(draw(st.integers(0, 4))):
        at = draw(st.integers(0, len(data)))
        data[at : at + draw(st.integers(0, 5))] = draw(st.binary(max_size=5))
    return bytes(data)


@st.composite
def other_blocks(draw: st.DrawFn) -> bytes:
    """A message whose streams were cut by another writer, or hold anything."""
    whole = b"".join(map(bytes, draw(DELTA)))[:60000]
    stream = draw(st.just(whole) | st.binary(max_size=80))
    cuts = sorted(draw(st.lists(st.integers(0, len(stream)), max_size=4)))
    blocks = [Block(data=stream[start:end]) for start, end in zip([0, *cuts], [*cuts, len(stream)], strict=True)]
    return bytes(Chitchat() / ChitchatAck(delta_blocks=[*blocks, Block(type=0)]))


ANY = st.one_of(
    st.binary(min_size=1, max_size=200),
    st.binary(max_size=100).map(b"\x53\xb0".__add__),
    st.builds(
        lambda version, kind, rest: bytes([0x53, 0xB0, version, kind]) + rest,
        st.integers(0, 2),
        st.integers(0, 4),
        st.binary(max_size=200),
    ),
    broken(),
    other_blocks(),
).filter(lambda data: 0 < len(data) < 65000)  # what a datagram holds; Scapy takes no bytes for a new packet


@pytest.mark.long
@given(MESSAGE)
def test_built_message_dissects_to_the_same_values(message: Packet) -> None:
    read = Chitchat(bytes(message))
    assert values_of(read) == values_of(message)
    assert not read.haslayer(Malformed)
    assert not read.haslayer(Raw)


@pytest.mark.long
@given(MESSAGE)
def test_dissected_message_can_be_rebuilt_from_its_values_alone(message: Packet) -> None:
    data = bytes(message)
    read = Chitchat(data)
    for name in ("digest_blocks", "delta_blocks"):
        if name in read.payload.fieldtype:
            delattr(read.payload, name)
    assert bytes(read) == data
    assert bytes(eval(Chitchat(data).command(), EVAL_NAMESPACE)) == data


@pytest.mark.long
@given(ANY)
def test_any_bytes_can_be_dissected_printed_and_rebuilt(data: bytes) -> None:
    message = Chitchat(data)
    assert bytes(message) == data
    assert bytes(message.copy()) == data
    assert bytes(pickle.loads(pickle.dumps(message))) == data
    assert bytes(eval(message.command(), EVAL_NAMESPACE)) == data
    assert message.summary()
    assert message.show(dump=True)
    assert message.json()


@given(ANY)
def test_any_udp_payload_round_trips_with_debug_dissector(data: bytes) -> None:
    datagram = bytes(UDP(sport=7280, dport=7280) / Raw(data))
    before = conf.debug_dissector
    conf.debug_dissector = True
    try:
        assert bytes(UDP(datagram)) == datagram
    finally:
        conf.debug_dissector = before


@given(ANY)
def test_saved_basis_of_blocks_matches_the_dissected_items(data: bytes) -> None:
    body = Chitchat(data).payload
    for field in map(inner, body.fields_desc):
        if isinstance(field, BlocksField) and field.name in (getattr(body, "as_read", None) or ()):
            assert body.as_read[field.name][1] == field._current_basis(body)


def read_whole(data: bytes) -> Any:
    """All that a message shows, and what a node refuses of it."""
    message = Chitchat(data)
    return message.command(), str(message.trouble), str(getattr(message.payload, "trouble", ""))


@pytest.mark.long
@given(ANY)
def test_generated_readers_agree_with_reading_field_by_field(data: bytes) -> None:
    at_one_go = read_whole(data)
    assert READERS
    with mock.patch.dict(READERS, clear=True):
        assert read_whole(data) == at_one_go


@pytest.mark.long
@given(st.lists(ENTRY | OPERATION, max_size=8))
def test_generated_writers_agree_with_building_field_by_field(items: list[Packet]) -> None:
    for item in items:
        version = 0 if isinstance(item, NodeDigest) else 1
        body = ChitchatSyn(digest=[item]) if version == 0 else ChitchatAck(delta=[item])
        read = Chitchat(bytes(Chitchat() / body)).payload
        (entry,) = read.digest if version == 0 else read.delta
        assert entry.item_bytes() == entry.build() == item.build() == item.item_bytes()


@pytest.mark.long
@given(MESSAGE, st.data())
def test_edit_changes_only_the_edited_field(message: Packet, data: st.DataObject) -> None:
    read = Chitchat(bytes(message))
    lists = [name for name in ("digest", "delta") if read.payload.fieldtype.get(name) and getattr(read.payload, name)]
    if not lists:
        return
    items = getattr(read.payload, data.draw(st.sampled_from(lists)))
    item = items[data.draw(st.integers(0, len(items) - 1))]
    field = data.draw(st.sampled_from([name for name in item.fields if name not in ("ip", "status")]))
    new = data.draw(TEXT if isinstance(item.fields[field], str) else U16)
    setattr(item, field, new)
    wanted = values_of(read)
    assert values_of(Chitchat(bytes(read))) == wanted


@pytest.mark.parametrize("size", [16383, 16384, 16385, 32768, 50000])
def test_item_can_span_a_block_boundary(size: int) -> None:
    delta = [NodeOp(node_id="n"), KeyValueOp(key="k", value="v" * size), SetMaxVersionOp(max_version=1)]
    read = Chitchat(bytes(Chitchat() / ChitchatAck(delta=delta))).payload
    assert len(read.delta_blocks) == -(-len(b"".join(map(bytes, delta))) // 16384) + 1
    assert [values_of(op) for op in read.delta] == [values_of(op) for op in delta]
