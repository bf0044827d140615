# SPDX-License-Identifier: GPL-2.0-or-later
"""The address guards of replay and the fuzzer, on messages that we can't fully decode. Nothing here is sent."""

from __future__ import annotations

import random
import re
import struct
import sys
from ipaddress import ip_address

import pytest
import zstandard

from scapy_chitchat import DecodeError, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp, decode
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.replay import Messages, Pace, names_elsewhere
from scapy_chitchat.wire import stream
from scapy_chitchat.wire.stream import block_bytes
from tests.support.legacy_zstd import END_BLOCK, LEGACY_HEADERS, frame_of_version, raw_block
from tests.support.peers import Oracle
from tests.support.programs import needs_peer

REMOTE, LOCAL = "192.0.2.7", "127.0.0.1"
SKIPPABLE = struct.pack("<II", 0x184D2A50, 4) + b"skip"
compress = zstandard.ZstdCompressor().compress


def section(ip, name="n"):
    return bytes(NodeOp(node_id=name, ip=ip, port=7281)) + bytes(KeyValueOp(key="k", value="v", version=1))


def entry(ip):
    return bytes(NodeDigest(node_id="n", ip=ip, port=7281))


def blocks(*compressed):
    return b"".join(block_bytes(1, data) for data in compressed) + b"\0"


def ack(*compressed):
    return b"\x53\xb0\0\2" + blocks(*compressed)


def syn_with_blocks(*compressed):
    return b"\x53\xb0\1\0" + blocks(*compressed) + b"\1\0c"


def syn_ack(*compressed):
    return b"\x53\xb0\1\1" + blocks(compress(entry(LOCAL))) + blocks(*compressed)


@pytest.fixture(params=["with cramjam", "without cramjam"])
def legacy_extra(request, monkeypatch):
    if request.param == "without cramjam":
        monkeypatch.setitem(sys.modules, "cramjam", None)


@pytest.fixture
def let_through(tmp_path):
    """Return a function that filters messages through the guard of replay, and through that of the fuzzer."""

    def run(messages):
        with CaptureWriter(tmp_path / "in.pcapng") as writer:
            for number, data in enumerate(messages):
                writer.datagram(("127.0.0.1:7281", "127.0.0.1:7280"), data, number)
        replayed = Messages([tmp_path / "in.pcapng"], pace=Pace(asap=True), ports=[7280], keep_to="127.0.0.1:7280")
        return {
            "replay": [outgoing.data for outgoing in replayed],
            "fuzzer": [data for data in messages if not names_elsewhere(data)],
        }

    return run


def hidden_in_legacy_frames(version):
    """Yield messages that nodes accept, and that have a remote address in or next to a legacy frame."""
    for message, items in ((ack, section(REMOTE)), (syn_ack, section(REMOTE)), (syn_with_blocks, entry(REMOTE))):
        whole = frame_of_version(version, items)
        start, rest = items[:5], items[5:]
        yield message(whole)
        yield message(SKIPPABLE + whole + SKIPPABLE)
        yield message(compress(start) + frame_of_version(version, rest))
        yield message(frame_of_version(version, start) + compress(rest))
        yield message(frame_of_version(version, start), compress(rest))
        yield message(whole) + b"trailing bytes"


def long_key(size):
    return bytes(KeyValueOp(key="long", value="x" * size, version=2))


NOT_STREAMABLE = [
    # a block that is larger than the window
    ack(frame_of_version(5, section(REMOTE) + long_key(5000))),
    # a wrong checksum
    ack(b"\x27\xb5\x2f\xfd\4\0" + raw_block(section(REMOTE)) + END_BLOCK),
    # an empty block
    ack(LEGACY_HEADERS[7] + raw_block(b"") + raw_block(section(REMOTE)) + END_BLOCK),
    # a block that repeats one byte, here the zero that starts a Node operation
    ack(LEGACY_HEADERS[7] + b"\x80\0\1\0" + raw_block(section(REMOTE)[1:]) + END_BLOCK),
]

PADDING = [compress(bytes(SetMaxVersionOp(max_version=7)) * 7000)] * 20
"""Blocks that decompress to more than the fuzzer decodes."""

HIDDEN_IN_BOMBS = [
    ack(compress(section(REMOTE)), *PADDING),
    ack(compress(section(LOCAL)), *PADDING, compress(section(REMOTE, "other"))),
    ack(compress(section(LOCAL)), *PADDING, *(compress(bytes([byte])) for byte in section(REMOTE, "other"))),
    ack(compress(section(LOCAL)), *PADDING, frame_of_version(1, section(REMOTE, "other"))),
]

UNREADABLE = frame_of_version(1, section(REMOTE))
CORRUPT = bytes.fromhex("28b52ffd 0000 070000")

DROPPED = [
    ack(b"not zstd"),
    ack(b"not zstd " + frame_of_version(7, section(REMOTE))),
    ack(b"\x1e\xb5\x2f\xfd" + raw_block(section(REMOTE)) + END_BLOCK),  # the magic number of zstd 0.1, reversed
    *(ack(frame_of_version(version, section(REMOTE))[:-1]) for version in LEGACY_HEADERS),
    *(ack(frame_of_version(version, section(REMOTE)) + b"garbage") for version in LEGACY_HEADERS),
    ack(b"\x25\xb5\x2f\xfd\xf0" + raw_block(section(REMOTE)) + END_BLOCK),  # reserved bits in the header
    ack(LEGACY_HEADERS[6] + b"\x80\0\1\0" + raw_block(section(REMOTE)[1:]) + END_BLOCK),  # only 0.7 can repeat a byte
    ack(frame_of_version(1, section(REMOTE)))[:-1],  # no closing block
    syn_with_blocks(frame_of_version(1, entry(REMOTE)))[:-1],  # a truncated cluster ID
    # something invalid next to a frame that we can't read
    ack(UNREADABLE, b"not zstd"),
    ack(UNREADABLE + zstandard.ZstdCompressor(write_checksum=True).compress(b"wrong checksum")[:-4] + bytes(4)),
    ack(compress(b"\x09"), UNREADABLE),  # an unknown operation
    ack(compress(bytes(NodeOp(node_id=b"\xff"))), UNREADABLE),
    ack(compress(bytes(SetMaxVersionOp())), UNREADABLE),  # no Node operation before it
    ack(compress(section(LOCAL) * 2), UNREADABLE),
    syn_with_blocks(compress(bytes(100)), frame_of_version(1, entry(REMOTE))),  # an invalid IP version
    b"\x53\xb0\1\1" + blocks(frame_of_version(1, entry(REMOTE))) + blocks(b"not zstd"),
    b"\x53\xb0\1\1" + blocks(frame_of_version(1, entry(REMOTE))) + blocks(compress(section(LOCAL)[:-1])),
    # a dictionary, and a window that is too large
    *(ack(b"\x27\xb5\x2f\xfd" + header + raw_block(section(REMOTE)) + END_BLOCK) for header in (b"\1\0\7", b"\0\x89")),
]

OUT_OF_ORDER = ack(compress(section(LOCAL, "other") + bytes(SetMaxVersionOp(max_version=7)) + long_key(1)), UNREADABLE)
"""Only chitchat 0.9 accepts this one."""

CORRUPT_LEGACY = [ack(LEGACY_HEADERS[version] + b"\0\0\x08" + b"\x55" * 8 + END_BLOCK) for version in (5, 6, 7)]
"""Every node drops these too, but it takes cramjam to find that out."""


@pytest.mark.usefixtures("legacy_extra")
@pytest.mark.parametrize("version", LEGACY_HEADERS)
def test_remote_address_in_a_legacy_frame_is_held_back(let_through, version):
    assert let_through([*hidden_in_legacy_frames(version)]) == {"replay": [], "fuzzer": []}


@pytest.mark.usefixtures("legacy_extra")
def test_remote_address_in_a_frame_that_cannot_be_streamed_is_held_back(let_through):
    assert let_through(NOT_STREAMABLE) == {"replay": [], "fuzzer": []}


def test_remote_address_in_a_decompression_bomb_is_held_back(let_through):
    assert let_through(HIDDEN_IN_BOMBS) == {"replay": [], "fuzzer": []}


def test_fuzzer_holds_back_a_remote_host_in_a_value_after_a_bomb():
    value = bytes(KeyValueOp(key="url", value=f"http://{REMOTE}:80/", version=8))
    assert names_elsewhere(ack(compress(section(LOCAL)), *PADDING, compress(value)))


def test_fuzzer_sends_a_full_datagram_of_harmless_bombs():
    assert not names_elsewhere(ack(compress(section(LOCAL)), *PADDING[:1] * 2000))


@pytest.mark.parametrize("corrupt", [ack(CORRUPT), ack(UNREADABLE, CORRUPT)])
def test_fuzzer_only_sends_a_corrupt_delta_if_it_has_the_libzstd_of_nodes(monkeypatch, corrupt):
    monkeypatch.setattr(stream.zstd, "ZSTD_VERSION", (1, 5, 7))
    assert not names_elsewhere(corrupt)
    monkeypatch.setattr(stream.zstd, "ZSTD_VERSION", (1, 6, 0))
    assert names_elsewhere(corrupt)


@pytest.mark.usefixtures("legacy_extra")
def test_messages_that_every_node_drops_are_let_through(let_through):
    assert let_through(DROPPED) == {"replay": DROPPED, "fuzzer": DROPPED}


def test_message_that_only_some_releases_drop_is_held_back(let_through):
    assert let_through([OUT_OF_ORDER]) == {"replay": [], "fuzzer": []}


def test_corrupt_legacy_frames_are_let_through(let_through):
    assert let_through(CORRUPT_LEGACY) == {"replay": CORRUPT_LEGACY, "fuzzer": CORRUPT_LEGACY}


def test_harmless_legacy_frames_that_cramjam_reads_are_let_through(let_through):
    harmless = [ack(SKIPPABLE + frame_of_version(version, section(LOCAL)) + compress(b"")) for version in (4, 5, 6, 7)]
    assert let_through(harmless) == {"replay": harmless, "fuzzer": harmless}


@pytest.mark.parametrize("version", [1, 2, 3])
def test_legacy_frame_that_we_cannot_read_is_not_called_corrupt(version):
    with pytest.raises(DecodeError) as raised:
        decode(ack(frame_of_version(version, section(LOCAL))))
    assert raised.value.code == "stream-limit"


# --- against the decoders of real nodes ---

MEMBER_IP = re.compile(r":([0-9.]+|\[[0-9a-f:.]+\]):\d+(?:, from_version_excluded|: NodeDigest)")


def remote_addresses_read(messages):
    """Return, for each message, the remote IP addresses that any release finds in it, or None if all drop it."""
    found = dict.fromkeys(messages)
    for version in ("0.9", "0.10", "0.11", "0.12", "0.13"):
        with Oracle(version) as oracle:
            for data, answer in zip(messages, oracle.ask(messages), strict=True):
                if answer["ok"]:
                    ips = [ip.strip("[]") for ip in MEMBER_IP.findall(answer["debug"])]
                    found[data] = (found[data] or set()) | {ip for ip in ips if not ip_address(ip).is_loopback}
    return found


@needs_peer
def test_real_nodes_agree_with_the_examples():
    hidden = [data for version in LEGACY_HEADERS for data in hidden_in_legacy_frames(version)]
    hidden += [*NOT_STREAMABLE, *HIDDEN_IN_BOMBS, OUT_OF_ORDER]
    dropped = [*DROPPED, *CORRUPT_LEGACY, ack(UNREADABLE, CORRUPT)]
    assert remote_addresses_read(hidden + dropped) == {data: {REMOTE} for data in hidden} | dict.fromkeys(dropped)


def mutated_message(rng):
    """Return a message whose items are spread over frames of random formats, with a few random bytes changed."""
    message, make_items = rng.choice([(ack, section), (syn_ack, section), (syn_with_blocks, entry)])
    items = make_items(rng.choice([REMOTE, LOCAL]))
    cuts = sorted(rng.sample(range(1, len(items)), rng.randrange(3)))
    frames = [b""]
    for start, end in zip([0, *cuts], [*cuts, len(items)], strict=True):
        version = rng.choice([None, *LEGACY_HEADERS])
        frames[-1] += frame_of_version(version, items[start:end]) if version else compress(items[start:end])
        frames[-1] += rng.choice([b"", b"", SKIPPABLE])
        if rng.random() < 0.5:
            frames.append(b"")  # start a new block
    data = bytearray(message(*frames))
    for _ in range(rng.randrange(3)):
        data[rng.randrange(len(data))] = rng.choice([0, 1, 4, 0x20, 0x40, 0x80, 0xC0, rng.randrange(256)])
    return bytes(data)


@needs_peer
@pytest.mark.usefixtures("legacy_extra")
def test_no_node_finds_a_remote_address_in_mutated_frames_that_are_let_through(let_through):
    rng = random.Random(1)
    messages = [mutated_message(rng) for _ in range(2000)]
    remote = remote_addresses_read(messages)
    assert sum(map(bool, remote.values())) > 300

    for guard, passed in let_through(messages).items():
        assert {data.hex(): remote[data] for data in passed if remote[data]} == {}, guard
        assert len(passed) > 300, guard
