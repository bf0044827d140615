# SPDX-License-Identifier: GPL-2.0-or-later
"""Truncates every kind of message at every byte.

The messages are generated from the layers, so a new field, operation, type or version is covered automatically.
"""

import pytest

from scapy_chitchat import Block, Chitchat, DecodeError, decode, encode
from scapy_chitchat.records.outlines import outline
from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.layers import MESSAGES
from scapy_chitchat.wire.lists.blocks_field import BlocksField
from scapy_chitchat.wire.protocol import STREAM_LIMIT, ProtocolVersion, first_version
from tests.support.layer_versions import filled
from tests.wire.samples import end_block, first_error

CODES_FOR_MISSING_BYTES = {"too-short", "bad-type", "field-short", "string-short", "block-short"}


@pytest.fixture(
    params=[
        pytest.param((version, layer), id=f"{version.name} {message_type.name}")
        for message_type, layer in MESSAGES.items()
        for version in ProtocolVersion
        if version >= first_version(message_type)
    ]
)
def message(request):
    """The bytes of a complete message of each type and version."""
    version, layer = request.param
    return bytes(Chitchat(version=version) / filled(layer, version))


def with_truncated_items(message):
    """Yield variants of the message whose blocks are intact, but whose decompressed data ends inside an item."""
    for field in map(inner, Chitchat(message).payload.fields_desc):
        packet = Chitchat(message)
        if not isinstance(field, BlocksField) or not packet.getfieldval(field.name):
            continue
        items = [bytes(item) for item in packet.getfieldval(field.holds)]
        packet.setfieldval(field.holds, [])  # they won't be sent, and the packet builds faster without them
        for index, item in enumerate(items):
            for size in range(1, len(item)):
                packet.setfieldval(field.name, [Block(data=b"".join(items[:index]) + item[:size]), end_block()])
                yield bytes(packet)


def assert_rejected_for_missing_bytes(data):
    """Assert that the records, the outlines and the layers all reject the message, and agree on why."""
    with pytest.raises(DecodeError) as raised:
        decode(data)
    assert raised.value.code in CODES_FOR_MISSING_BYTES, data.hex()

    with pytest.raises(ValueError):  # noqa: PT011  (its message is unspecified)
        outline(data, STREAM_LIMIT)

    error = first_error(Chitchat(data))
    assert error is not None, data.hex()
    assert error.code == raised.value.code, data.hex()


def test_complete_message_keeps_every_field_through_decode_and_encode(message):
    assert encode(decode(message)) == message
    assert first_error(Chitchat(message)) is None


def test_every_truncation_of_the_datagram_is_rejected(message):
    for size in range(1, len(message)):
        assert_rejected_for_missing_bytes(message[:size])


def test_every_truncation_of_an_item_inside_intact_blocks_is_rejected(message):
    for data in with_truncated_items(message):
        assert_rejected_for_missing_bytes(data)
