# SPDX-License-Identifier: GPL-2.0-or-later
"""Uses Hypothesis to check what has to hold for every message, valid or not."""

from itertools import pairwise
from unittest import mock

import pytest

pytest.importorskip("hypothesis")

from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from scapy.config import conf
from scapy.layers.inet import UDP
from scapy.packet import Raw

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)
from scapy_chitchat.net.addresses import address_bytes
from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.fields import measured_by
from scapy_chitchat.wire.lists.blocks_field import BlocksField
from scapy_chitchat.wire.lists.items_field import READERS, ItemsField
from tests.support.packets import EVAL_NAMESPACE, redissect
from tests.wire.samples import ack_with_blocks, unpickled

# Every run tries the same examples, so that no test fails by chance.
thorough = settings(max_examples=120, derandomize=True, deadline=None, suppress_health_check=[HealthCheck.too_slow])
quick = settings(thorough, max_examples=40)

# --- well-formed messages ---

U16, U64 = st.integers(0, 2**16 - 1), st.integers(0, 2**64 - 1)
STRINGS = st.text(max_size=20) | st.binary(max_size=20).map(lambda data: data.decode("utf-8", "surrogateescape"))
LONG_STRINGS = st.sampled_from([300, 16_350, 40_000]).map(lambda length: "v" * length)  # up to several blocks
IDENTITY = {"node_id": STRINGS, "generation_id": U64, "ip": st.ip_addresses().map(str), "port": U16}
ENTRIES = st.builds(NodeDigest, **IDENTITY, heartbeat=U64, last_gc_version=U64, max_version=U64)
OPERATIONS = st.one_of(
    st.builds(NodeOp, **IDENTITY, last_gc_version=U64, from_version_excluded=U64),
    st.builds(KeyValueOp, key=STRINGS, value=STRINGS | LONG_STRINGS, version=U64, status=st.integers(0, 2)),
    st.builds(SetMaxVersionOp, max_version=U64),
)
DIGESTS, DELTAS = st.lists(ENTRIES, max_size=8), st.lists(OPERATIONS, max_size=8)
BODIES = st.one_of(
    st.builds(ChitchatSyn, digest=DIGESTS, cluster_id=STRINGS),
    st.builds(ChitchatSynAck, digest=DIGESTS, delta=DELTAS),
    st.builds(ChitchatAck, delta=DELTAS),
    st.builds(ChitchatBadCluster),
)
MESSAGES = st.builds(lambda version, body: Chitchat(version=version) / body, st.integers(0, 1), BODIES)


def values_of(packet):
    """Return the layers of a packet with their values, leaving out the computed ones."""
    values = {}
    for field in map(inner, packet.fields_desc):
        value = packet.getfieldval(field.name)
        if isinstance(field, ItemsField):
            values[field.name] = [values_of(item) for item in value]
        elif field.name == "ip":
            values[field.name] = address_bytes(value)  # an IPv6 address has several spellings
        elif not measured_by(field):
            values[field.name] = value
    payload = values_of(packet.payload) if packet.payload else None
    return type(packet).__name__, values, payload


@pytest.mark.long
@thorough
@given(MESSAGES)
def test_built_message_dissects_to_the_same_values(message):
    assert values_of(redissect(message)) == values_of(message)


@pytest.mark.long
@thorough
@given(MESSAGES)
def test_dissected_message_can_be_rebuilt_from_its_values_alone(message):
    data = bytes(message)
    dissected = Chitchat(data)
    for name in dissected.payload.fieldtype.keys() & {"digest_blocks", "delta_blocks"}:
        delattr(dissected, name)
    assert bytes(dissected) == data
    assert bytes(eval(Chitchat(data).command(), EVAL_NAMESPACE)) == data


@pytest.mark.long
@thorough
@given(DIGESTS, DELTAS)
def test_generated_writers_agree_with_building_field_by_field(digest, delta):
    dissected = redissect(Chitchat() / ChitchatSynAck(digest=digest, delta=delta))
    for original, item in zip([*digest, *delta], [*dissected.digest, *dissected.delta], strict=True):
        assert item.item_bytes() == item.build() == original.build() == original.item_bytes()


@pytest.mark.long
@thorough
@given(MESSAGES, st.data())
def test_edit_changes_only_the_edited_field(message, choices):
    dissected = redissect(message)
    items = [*getattr(dissected, "digest", []), *getattr(dissected, "delta", [])]
    if not items:
        return
    item = items[choices.draw(st.integers(0, len(items) - 1))]
    field = choices.draw(st.sampled_from([name for name in item.fields if name not in ("ip", "status")]))
    new_value = choices.draw(STRINGS if isinstance(item.fields[field], str) else U16)

    setattr(item, field, new_value)
    assert values_of(redissect(dissected)) == values_of(dissected)


# --- arbitrary bytes ---


@st.composite
def damaged_messages(draw):
    """Generate a message in which a few runs of bytes have been changed, deleted or inserted."""
    data = bytearray(bytes(draw(MESSAGES)))
    for _ in range(draw(st.integers(0, 4))):
        start = draw(st.integers(0, len(data)))
        data[start : start + draw(st.integers(0, 5))] = draw(st.binary(max_size=5))
    return bytes(data)


@st.composite
def acks_with_unusual_blocks(draw):
    """Generate an Ack whose delta, which may be garbage, is split into blocks at random places."""
    valid_delta = b"".join(map(bytes, draw(DELTAS)))[:60_000]
    delta = draw(st.just(valid_delta) | st.binary(max_size=80))
    cuts = sorted(draw(st.lists(st.integers(0, len(delta)), max_size=4)))
    return ack_with_blocks(*(delta[start:end] for start, end in pairwise([0, *cuts, len(delta)])))


def with_header(version, message_type, body):
    return b"\x53\xb0" + bytes([version, message_type]) + body


# An empty payload is left out, because Scapy would take it as a request for a new packet.
UDP_PAYLOADS = st.one_of(
    st.binary(min_size=1, max_size=200),
    st.binary(max_size=100).map(lambda rest: b"\x53\xb0" + rest),
    st.builds(with_header, st.integers(0, 2), st.integers(0, 4), st.binary(max_size=200)),
    damaged_messages(),
    acks_with_unusual_blocks(),
).filter(lambda data: 0 < len(data) < 65_000)


@quick
@given(UDP_PAYLOADS)
def test_any_udp_payload_round_trips_with_debug_dissector(payload):
    datagram = bytes(UDP(sport=7280, dport=7280, chksum=0) / Raw(payload))
    with mock.patch.object(conf, "debug_dissector", True):  # otherwise, Scapy would swallow any exception
        assert bytes(UDP(datagram)) == datagram


@quick
@given(UDP_PAYLOADS)
def test_saved_basis_of_blocks_matches_the_dissected_items(payload):
    """If it didn't, an unedited message would count as edited, and its blocks would be replaced."""
    body = Chitchat(payload).payload
    for name, (_saved_value, saved_basis) in (getattr(body, "as_read", None) or {}).items():
        field = inner(body.get_field(name))
        if isinstance(field, BlocksField):
            assert saved_basis == field._current_basis(body)


@pytest.mark.long
@thorough
@given(UDP_PAYLOADS)
def test_any_bytes_can_be_dissected_printed_and_rebuilt(payload):
    message = Chitchat(payload)
    for same in (message, message.copy(), unpickled(message), eval(message.command(), EVAL_NAMESPACE)):
        assert bytes(same) == payload
    assert message.summary()
    assert message.show(dump=True)
    assert message.json()


@pytest.mark.long
@thorough
@given(UDP_PAYLOADS)
def test_generated_readers_agree_with_reading_field_by_field(payload):
    def dissect():
        message = Chitchat(payload)
        return message.command(), str(message.trouble), str(getattr(message.payload, "trouble", ""))

    assert READERS != {}
    expected = dissect()
    with mock.patch.dict(READERS, clear=True):
        assert dissect() == expected
