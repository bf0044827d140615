# SPDX-License-Identifier: GPL-2.0-or-later
"""Our own limits: what just fits is read, one more is not, and it is told where."""

from __future__ import annotations

import struct
import sys

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, DecodeError, KeyValueOp, NodeOp, decode
from scapy_chitchat.records import classes
from scapy_chitchat.wire.protocol import MAX_ITEMS
from scapy_chitchat.wire.stream import split_stream
from tests.support.legacy_zstd import legacy_frame
from tests.support.typed_messages import decode_as

NODE = bytes(NodeOp(node_id="n"))


def ack_of(stream: bytes) -> bytes:
    """An Ack whose delta is this stream. Written here by hand: a quarter of a million packets would take long."""
    blocks = b"".join(bytes((kind,)) + struct.pack("<H", len(data)) + data for kind, data in split_stream(stream))
    return b"\x53\xb0\0\2" + blocks + b"\0"


def operations(count: int) -> bytes:
    """A Node operation and as many more as make ``count``."""
    return NODE + b"".join(b"\2" + struct.pack("<Q", version) for version in range(1, count))


def test_decode_accepts_exactly_max_items() -> None:
    assert len(decode_as(classes.Ack, ack_of(operations(MAX_ITEMS))).delta) == MAX_ITEMS


def test_one_more_than_max_items_raises_stream_limit() -> None:
    with pytest.raises(DecodeError) as refused:
        decode(ack_of(operations(MAX_ITEMS + 1)))
    assert (refused.value.code, refused.value.stream) == ("stream-limit", "delta")
    assert refused.value.offset == len(operations(MAX_ITEMS))


def test_invalid_last_item_is_reported_instead_of_the_item_limit() -> None:
    with pytest.raises(DecodeError) as refused:
        decode(ack_of(operations(MAX_ITEMS - 1) + b"\x09"))
    assert (refused.value.code, refused.value.offset) == ("bad-tag", len(operations(MAX_ITEMS - 1)))


def test_decode_accepts_a_stream_of_exactly_limit_bytes() -> None:
    delta = [NodeOp(node_id="n"), KeyValueOp(key="k", value="v" * 5000)]
    data = bytes(Chitchat() / ChitchatAck(delta=delta))
    size = sum(len(bytes(op)) for op in delta)
    assert len(decode_as(classes.Ack, data, limit=size).delta) == 2
    with pytest.raises(DecodeError) as refused:
        decode(data, limit=size - 1)
    assert refused.value.code == "stream-limit"


def test_legacy_zstd_without_cramjam_raises_stream_limit_with_an_install_hint(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    frame = legacy_frame(NODE)
    data = b"\x53\xb0\0\2\1" + struct.pack("<H", len(frame)) + frame + b"\0"
    assert decode_as(classes.Ack, data).delta[0].node_id == "n"
    monkeypatch.setitem(sys.modules, "cramjam", None)
    with pytest.raises(DecodeError, match=r"pip install .*cramjam") as refused:
        decode(data)
    assert refused.value.code == "stream-limit"
