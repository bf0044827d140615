# SPDX-License-Identifier: GPL-2.0-or-later
"""Hostile messages cost about as much as ordinary ones of their size: counted in calls and bytes, not in seconds."""

from __future__ import annotations

import gc
import struct
import sys
import time
import tracemalloc
from collections.abc import Callable
from types import FrameType

import pytest
from scapy.config import conf

from scapy_chitchat import Chitchat, DecodeError, NodeOp, decode
from scapy_chitchat.capture.decode_cache import RECENT
from scapy_chitchat.wire.protocol import STREAM_LIMIT, BlockType
from scapy_chitchat.wire.stream import compress_block

ACK = b"\x53\xb0\0\2"
NODE = bytes(NodeOp(node_id="n"))
OPERATION = b"\2" + struct.pack("<Q", 1)


def block(kind: int, data: bytes) -> bytes:
    return bytes((kind,)) + struct.pack("<H", len(data)) + data


def calls(work: Callable[[], object]) -> int:
    """How many functions of Python and of C are called."""
    count = 0

    def note(frame: FrameType, event: str, argument: object) -> None:
        nonlocal count
        count += event in ("call", "c_call")

    sys.setprofile(note)
    try:
        work()
    finally:
        sys.setprofile(None)
    return count


@pytest.mark.parametrize(
    ("end", "code", "past"),
    [
        (b"\0", "field-short", 0),
        (b"\x09", "bad-block-type", 0),
        (block(1, b"no zstd"), "bad-zstd", 0),
        (b"\1\xff\xff", "block-short", 3),
    ],
)
def test_error_after_thousands_of_tiny_blocks_is_found_in_linear_time(end: bytes, code: str, past: int) -> None:
    tiny = [block(BlockType.Uncompressed, bytes((byte,))) for byte in (NODE + OPERATION * 1700)[:-1]]
    found = []

    def refuse() -> None:
        with pytest.raises(DecodeError) as refused:
            decode(ACK + b"".join(tiny) + end)
        found.append(refused.value)

    assert calls(refuse) < 10 * len(tiny)
    assert found[0].code == code
    assert found[0].offset == (len(tiny) - 7 if code == "field-short" else len(ACK) + 4 * len(tiny) + past)


def test_stream_limit_error_does_not_keep_the_decompressed_data_alive() -> None:
    kind, packed = compress_block(bytes(65535))
    bomb = ACK + block(kind, packed) * (STREAM_LIMIT // 65535 + 1) + b"\0"
    gc.collect()
    gc.disable()
    tracemalloc.start()
    try:
        kept = [RECENT[bomb, STREAM_LIMIT] for _ in range(3)]
        size, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
        gc.enable()
    assert {each.refusal and each.refusal.code for each in kept} == {"stream-limit"}
    assert size < 1_000_000


def test_dissecting_100000_items_stops_at_max_items(monkeypatch: pytest.MonkeyPatch) -> None:
    stream = NODE + OPERATION * 100_000
    pieces = (compress_block(stream[start : start + 65535]) for start in range(0, len(stream), 65535))
    data = ACK + b"".join(block(*each) for each in pieces) + b"\0"
    assert len(data) < 3000
    started = time.process_time()
    message = Chitchat(data)
    text = repr(message), message.show(dump=True), message.copy().summary()
    assert time.process_time() - started < 2, "it was 10 seconds"
    assert max(map(len, text)) < 2_000_000
    assert len(message.delta_blocks) + len(message.delta) == 5001
    assert message.delta[-1].code == message.payload.trouble.code == "stream-limit"
    message.delta[1].max_version = 2
    changed = decode(bytes(message)).delta
    assert (len(changed), changed[1].max_version, changed[-1].max_version) == (100_001, 2, 1), "the rest is kept"
    monkeypatch.setitem(conf.contribs["chitchat"], "max_items", 200_000)
    assert len(Chitchat(data).delta) == 100_001
