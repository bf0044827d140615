# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the address guards of replay and the fuzzer, on messages that we can't fully decode.

A node may still be able to read such a message, for example if it uses an old zstd format. The guards must hold back
every message in which any release would find a remote address, and should let through those that every release drops.
The last two tests check these examples against the decoders of real nodes. Nothing here is sent over the network.
"""

import random
import re
import struct
import sys
from ipaddress import ip_address
from itertools import pairwise

import pytest
import zstandard

from scapy_chitchat import DecodeError, decode
from scapy_chitchat.records.classes import KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp
from scapy_chitchat.records.codec import item_bytes
from scapy_chitchat.replay import Messages, Pace, names_elsewhere
from scapy_chitchat.replay.safety.remote_addresses import LARGEST_DECODED
from scapy_chitchat.wire.encoding.stream import block_bytes
from tests.support.legacy_zstd import END_BLOCK, LEGACY_HEADERS, frame_of_version, raw_block
from tests.support.peers import Oracle
from tests.support.programs import needs_library, needs_peer
from tests.support.releases import RELEASES
from tests.support.replaying import write_messages

REMOTE, LOCAL = "192.0.2.7", "127.0.0.1"
SKIPPABLE_FRAME = struct.pack("<II", 0x184D2A50, 4) + b"skip"
CORRUPT_FRAME = bytes.fromhex("28b52ffd 0000 070000")
"""A zstd frame that the libzstd in nodes rejects, but that other versions might accept."""

compress = zstandard.ZstdCompressor().compress


# --- building messages ---


def node_op(ip, node_id="n"):
    return item_bytes(NodeOp(node_id, 1, f"{ip}:7281", last_gc_version=0, from_version_excluded=0), 1)


def key_value(key, value, *, version):
    return item_bytes(KeyValueOp(key, value, version, "Set"), 1)


def set_max_version(version):
    return item_bytes(SetMaxVersionOp(version), 1)


def section(ip, node_id="n"):
    return node_op(ip, node_id) + key_value("k", "v", version=1)


def entry(ip):
    return item_bytes(NodeDigest("n", 1, f"{ip}:7281", heartbeat=1, last_gc_version=0, max_version=0), 1)


def blocks(*compressed):
    """Return a stream with one compressed block for each argument."""
    return b"".join(block_bytes(1, data) for data in compressed) + b"\0"


def ack(*delta):
    return b"\x53\xb0\0\2" + blocks(*delta)


def syn(*digest):
    return b"\x53\xb0\1\0" + blocks(*digest) + b"\1\0c"


def syn_ack(*delta, digest=None):
    return b"\x53\xb0\1\1" + blocks(digest or compress(entry(LOCAL))) + blocks(*delta)


def unreadable(items):
    """Return a zstd 0.1 frame. Nodes can read it, but we can't."""
    return frame_of_version(1, items)


def bomb(block_count=20):
    """Return blocks that decompress to more than the mebibyte that the fuzzer's guard decodes."""
    return [compress(set_max_version(7) * 7000)] * block_count


# --- the examples ---


def hidden_in_legacy_frames(version):
    """Return messages that nodes accept, and that have a remote address in or next to a frame of zstd 0.``version``."""
    messages = {}
    for message, items in ((ack, section(REMOTE)), (syn_ack, section(REMOTE)), (syn, entry(REMOTE))):
        frame = frame_of_version(version, items)
        start, rest = items[:5], items[5:]
        variants = {
            "alone": message(frame),
            "between skippable frames": message(SKIPPABLE_FRAME + frame + SKIPPABLE_FRAME),
            "after a modern frame": message(compress(start) + frame_of_version(version, rest)),
            "before a modern frame": message(frame_of_version(version, start) + compress(rest)),
            "before a modern block": message(frame_of_version(version, start), compress(rest)),
            "with trailing bytes": message(frame) + b"trailing bytes",
        }
        messages |= {f"{message.__name__}, 0.{version} {name}": data for name, data in variants.items()}
    return messages


def hidden_in_unstreamable_frames():
    """Return messages with legacy frames that a node's one-shot decoder reads, but a streaming decoder rejects."""
    items = section(REMOTE)
    one_zero_byte = b"\x80\0\1\0"  # an RLE block, here for the zero that starts a Node operation
    return {
        "block larger than the window": ack(frame_of_version(5, items + key_value("long", "x" * 5000, version=2))),
        "wrong checksum": ack(b"\x27\xb5\x2f\xfd\4\0" + raw_block(items) + END_BLOCK),
        "empty block": ack(LEGACY_HEADERS[7] + raw_block(b"") + raw_block(items) + END_BLOCK),
        "RLE block": ack(LEGACY_HEADERS[7] + one_zero_byte + raw_block(items[1:]) + END_BLOCK),
    }


def hidden_in_bombs():
    local, remote = compress(section(LOCAL)), section(REMOTE, "other")
    return {
        "before the bomb": ack(compress(remote), *bomb()),
        "after the bomb": ack(local, *bomb(), compress(remote)),
        "one byte per block": ack(local, *bomb(), *(compress(bytes([byte])) for byte in remote)),
        "in a legacy frame after the bomb": ack(local, *bomb(), unreadable(remote)),
    }


def only_accepted_by_0_9():
    out_of_order = section(LOCAL, "other") + set_max_version(7) + key_value("older", "v", version=2)
    return {"versions out of order": ack(compress(out_of_order), unreadable(section(REMOTE)))}


def dropped_by_every_node():
    items = section(REMOTE)
    content = raw_block(items) + END_BLOCK
    remote_delta, remote_digest = unreadable(items), unreadable(entry(REMOTE))
    wrong_checksum = zstandard.ZstdCompressor(write_checksum=True).compress(b"data")[:-4] + bytes(4)
    invalid_utf8 = node_op(LOCAL, "?").replace(b"?", b"\xff")
    legacy_frames = {version: frame_of_version(version, items) for version in LEGACY_HEADERS}
    return {
        "not zstd": ack(b"not zstd"),
        "garbage before a frame": ack(b"not zstd " + legacy_frames[7]),
        "magic number of 0.1 reversed": ack(b"\x1e\xb5\x2f\xfd" + content),
        **{f"truncated 0.{version} frame": ack(frame[:-1]) for version, frame in legacy_frames.items()},
        **{f"garbage after a 0.{version} frame": ack(frame + b"garbage") for version, frame in legacy_frames.items()},
        "reserved bits in the header": ack(b"\x25\xb5\x2f\xfd\xf0" + content),
        "RLE block before 0.7": ack(LEGACY_HEADERS[6] + b"\x80\0\1\0" + raw_block(items[1:]) + END_BLOCK),
        "dictionary": ack(b"\x27\xb5\x2f\xfd\1\0\7" + content),
        "window too large": ack(b"\x27\xb5\x2f\xfd\0\x89" + content),
        # The rest have something invalid next to a frame that we can't read.
        "no closing block": ack(remote_delta)[:-1],
        "truncated cluster ID": syn(remote_digest)[:-1],
        "next block is not zstd": ack(remote_delta, b"not zstd"),
        "next frame has a wrong checksum": ack(remote_delta + wrong_checksum),
        "unknown operation": ack(compress(b"\x09"), remote_delta),
        "node ID is not UTF-8": ack(compress(invalid_utf8), remote_delta),
        "no Node operation": ack(compress(set_max_version(0)), remote_delta),
        "two sections for one node": ack(compress(section(LOCAL) * 2), remote_delta),
        "invalid IP version": syn(compress(bytes(100)), remote_digest),
        "delta is not zstd": syn_ack(b"not zstd", digest=remote_digest),
        "truncated delta": syn_ack(compress(section(LOCAL)[:-1]), digest=remote_digest),
    }


def corrupt_legacy_frames():
    """Return messages that every node drops too, although it takes cramjam to find that out."""
    corrupt_block = b"\0\0\x08" + b"\x55" * 8
    return {f"corrupt 0.{version}": ack(LEGACY_HEADERS[version] + corrupt_block + END_BLOCK) for version in (5, 6, 7)}


# --- the guards ---


@pytest.fixture(params=["with cramjam", "without cramjam"])
def optional_cramjam(request, monkeypatch):
    """Run the test with and without the library that reads zstd 0.4 to 0.7."""
    if request.param == "without cramjam":
        monkeypatch.setitem(sys.modules, "cramjam", None)


@pytest.fixture
def let_through(tmp_path):
    """A function that takes a dict of messages by name, and returns the names of those that each guard lets through."""

    def let_through(messages):
        capture = write_messages(tmp_path, messages.values())
        replayed = Messages([capture], pace=Pace(asap=True), ports=[7280], keep_to="127.0.0.1:7280")
        replayed_data = {outgoing.data for outgoing in replayed}
        return {
            "replay": [name for name, data in messages.items() if data in replayed_data],
            "fuzzer": [name for name, data in messages.items() if not names_elsewhere(data)],
        }

    return let_through


def for_both_guards(names):
    return {"replay": list(names), "fuzzer": list(names)}


@pytest.mark.usefixtures("optional_cramjam")
@pytest.mark.parametrize("version", LEGACY_HEADERS)
def test_remote_address_in_a_legacy_frame_is_held_back(let_through, version):
    assert let_through(hidden_in_legacy_frames(version)) == for_both_guards([])


@pytest.mark.usefixtures("optional_cramjam")
def test_remote_address_in_a_frame_that_cannot_be_streamed_is_held_back(let_through):
    assert let_through(hidden_in_unstreamable_frames()) == for_both_guards([])


def test_remote_address_in_a_decompression_bomb_is_held_back(let_through):
    assert let_through(hidden_in_bombs()) == for_both_guards([])


def test_message_that_only_some_releases_drop_is_held_back(let_through):
    assert let_through(only_accepted_by_0_9()) == for_both_guards([])


@pytest.mark.usefixtures("optional_cramjam")
def test_messages_that_every_node_drops_are_let_through(let_through):
    messages = dropped_by_every_node()
    assert let_through(messages) == for_both_guards(messages)


@needs_library("cramjam")
def test_corrupt_legacy_frames_are_let_through(let_through):
    messages = corrupt_legacy_frames()
    assert let_through(messages) == for_both_guards(messages)


@needs_library("cramjam")
def test_harmless_legacy_frames_that_cramjam_reads_are_let_through(let_through):
    messages = {
        f"0.{version}": ack(SKIPPABLE_FRAME + frame_of_version(version, section(LOCAL)) + compress(b""))
        for version in (4, 5, 6, 7)
    }
    assert let_through(messages) == for_both_guards(messages)


def test_fuzzer_holds_back_a_remote_host_in_a_value_after_a_bomb():
    value = key_value("url", f"http://{REMOTE}:80/", version=8)
    assert names_elsewhere(ack(compress(section(LOCAL)), *bomb(), compress(value)))


@pytest.mark.parametrize(
    ("member_ip", "value_ip", "is_held_back"), [(LOCAL, LOCAL, False), (LOCAL, REMOTE, True), (REMOTE, LOCAL, True)]
)
def test_fuzzer_checks_the_addresses_in_a_delta_that_is_too_large_to_print(member_ip, value_ip, is_held_back):
    # The long node ID would be printed for every operation. The invalid tag keeps the guard from skimming the delta.
    items = node_op(member_ip, "n" * 5000) + key_value("url", f"http://{value_ip}:80/", version=1)
    data = ack(compress(items + set_max_version(7) * 1000 + b"\xff"))
    with pytest.raises(DecodeError, match="the rest was left out"):
        decode(data, limit=LARGEST_DECODED)

    assert names_elsewhere(data) is is_held_back


def test_fuzzer_sends_a_full_datagram_of_harmless_bombs():
    assert not names_elsewhere(ack(compress(section(LOCAL)), *bomb(block_count=2000)))


def test_fuzzer_sends_a_corrupt_delta():
    assert not names_elsewhere(ack(CORRUPT_FRAME))
    assert not names_elsewhere(ack(unreadable(section(REMOTE)), CORRUPT_FRAME))


def frame_that_exceeds_its_window(ip):
    """Return a zstd frame with a window of 1 KiB and a raw block of 2 KB, which only libzstd 1.5.7 reads."""
    items = section(ip) + key_value("long", "x" * 2000, version=2)
    last_raw_block = (len(items) << 3 | 1).to_bytes(3, "little") + items
    return bytes.fromhex("28b52ffd 0000") + last_raw_block


@pytest.mark.parametrize("before", [b"", bytes.fromhex("502a4d18 00000000")], ids=["alone", "after a skippable frame"])
@pytest.mark.parametrize(("ip", "is_held_back"), [(LOCAL, False), (REMOTE, True)])
def test_fuzzer_checks_the_addresses_in_a_block_that_only_libzstd_1_5_7_reads(ask_oracle, before, ip, is_held_back):
    message = ack(before + frame_that_exceeds_its_window(ip))
    assert ask_oracle([message])[0]["ok"]
    assert names_elsewhere(message) is is_held_back


@pytest.mark.parametrize("version", [1, 2, 3])
def test_legacy_frame_that_we_cannot_read_is_a_stream_limit_rather_than_corrupt(version):
    with pytest.raises(DecodeError) as raised:
        decode(ack(frame_of_version(version, section(LOCAL))))
    assert raised.value.code == "stream-limit"


# --- against the decoders of real nodes ---

MEMBER_IP = re.compile(r":([0-9.]+|\[[0-9a-f:.]+\]):\d+(?:, from_version_excluded|: NodeDigest)")
"""Finds the members' IP addresses in a node's debug output."""


def remote_ips_read_by_nodes(messages):
    """Return, for each message's name, the remote IP addresses that any release finds in it, or None if all drop it."""
    remote_ips = dict.fromkeys(messages)
    for version in RELEASES:
        with Oracle(version) as oracle:
            verdicts = oracle.ask(list(messages.values()))
        for name, verdict in zip(messages, verdicts, strict=True):
            if verdict["ok"]:
                ips = {ip.strip("[]") for ip in MEMBER_IP.findall(verdict["debug"])}
                remote_ips[name] = (remote_ips[name] or set()) | {ip for ip in ips if not ip_address(ip).is_loopback}
    return remote_ips


@needs_peer
def test_real_nodes_read_the_hidden_addresses_and_drop_the_other_examples():
    hidden = hidden_in_unstreamable_frames() | hidden_in_bombs() | only_accepted_by_0_9()
    for version in LEGACY_HEADERS:
        hidden |= hidden_in_legacy_frames(version)
    dropped = dropped_by_every_node() | corrupt_legacy_frames()
    dropped["corrupt frame after an unreadable one"] = ack(unreadable(section(REMOTE)), CORRUPT_FRAME)

    expected = {name: {REMOTE} for name in hidden} | dict.fromkeys(dropped, None)
    assert remote_ips_read_by_nodes(hidden | dropped) == expected


def mutated_message(rng):
    """Return a message whose items are spread over frames of random formats, with a few random bytes changed."""
    message, make_items = rng.choice([(ack, section), (syn_ack, section), (syn, entry)])
    items = make_items(rng.choice([REMOTE, LOCAL]))
    cuts = sorted(rng.sample(range(1, len(items)), rng.randrange(3)))
    block_data = [b""]
    for start, end in pairwise([0, *cuts, len(items)]):
        version = rng.choice([None, *LEGACY_HEADERS])
        block_data[-1] += frame_of_version(version, items[start:end]) if version else compress(items[start:end])
        block_data[-1] += rng.choice([b"", b"", SKIPPABLE_FRAME])
        if rng.random() < 0.5:
            block_data.append(b"")
    data = bytearray(message(*block_data))
    for _ in range(rng.randrange(3)):
        data[rng.randrange(len(data))] = rng.choice([0, 1, 4, 0x20, 0x40, 0x80, 0xC0, rng.randrange(256)])
    return bytes(data)


@pytest.fixture(scope="module")
def mutated_messages(peer):
    """Random messages by their hex dumps, and the hex dumps of those in which a real node finds a remote address."""
    rng = random.Random(1)
    messages = {data.hex(): data for data in (mutated_message(rng) for _ in range(1000))}
    return messages, {name for name, ips in remote_ips_read_by_nodes(messages).items() if ips}


@pytest.mark.usefixtures("optional_cramjam")
def test_no_node_finds_a_remote_address_in_mutated_frames_that_are_let_through(let_through, mutated_messages):
    messages, with_remote_address = mutated_messages
    assert len(with_remote_address) > 150, "too few of the messages are dangerous"
    for guard, passed in let_through(messages).items():
        assert with_remote_address.intersection(passed) == set(), guard
        assert len(passed) > 150, f"the guard of {guard} holds back almost everything"
