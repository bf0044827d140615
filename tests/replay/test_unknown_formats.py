# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests what the address guard does with a message that we can't decode, but that a newer chitchat might read.

Everything goes to files, or to mock nodes, which never contact anyone.
"""

import tracemalloc
from itertools import islice

import pytest
import zstandard

from scapy_chitchat import encode, read_messages, replay_captures
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.addresses import address_on_wire
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.replay import Messages, names_elsewhere
from scapy_chitchat.replay.guards import UNKNOWN_FORMAT, UNREAD_BLOCK
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT, MAX_DATAGRAM, BlockType
from scapy_chitchat.wire.stream import TOO_LARGE_ERROR, UnpackError, block_bytes, decompress_block, stream_bytes
from tests.support import PCAPS
from tests.support.call_counts import count_calls
from tests.support.captures import STORY_PCAP
from tests.support.commands import output_of, run
from tests.support.replaying import ack_with, member_syn, mock_node, write_messages

UNKNOWN_VERSION = b"\x53\xb0\x63\x00"
UNKNOWN_TYPE = b"\x53\xb0\x01\x63"
REMOTE = address_on_wire("192.0.2.7:7280")
PADDING = b"compressible " * 20


def in_unknown_version(data):
    return UNKNOWN_VERSION[:3] + data[3:]


def compressed(data):
    return block_bytes(BlockType.Compressed, zstandard.compress(data))


def uncompressed(data):
    return block_bytes(BlockType.Uncompressed, data)


def write_from_production(path, *payloads, port=7280):
    with CaptureWriter(path) as writer:
        for index, data in enumerate(payloads):
            writer.datagram(("192.0.2.1:7281", f"192.0.2.2:{port}"), data, 10**18 + index)
    return path


@pytest.fixture
def skip_reasons(tmp_path):
    """A function that returns why the address guard skips a message. The list is empty if it lets the message pass."""

    def skip_reasons(data):
        messages = Messages([write_from_production(tmp_path / "in.pcapng", data)], keep_to="127.0.0.1:7280")
        passed = [message.data for message in messages]
        assert passed == ([] if messages.tally.skipped else [data])
        return list(messages.tally.skipped)

    return skip_reasons


# --- what is held back ---


@pytest.mark.parametrize("port", [7280, 7281])
@pytest.mark.parametrize("ip", ["192.0.2.7", "0.0.0.0", "[2001:db8::7]", "[::]", "[::ffff:192.0.2.7]", "[64:ff9b::7]"])
@pytest.mark.parametrize("header", [UNKNOWN_VERSION, UNKNOWN_TYPE], ids=["version", "type"])
def test_unknown_header_with_a_remote_address_is_held_back(skip_reasons, header, ip, port):
    assert skip_reasons(header + address_on_wire(f"{ip}:{port}")) == [UNKNOWN_FORMAT]


def test_remote_address_after_an_unknown_operation_is_held_back(skip_reasons):
    ack = b"\x53\xb0\x01\x02" + stream_bytes(b"\x63" + PADDING + REMOTE)
    assert skip_reasons(ack) == [UNKNOWN_FORMAT]


@pytest.mark.parametrize("cut", range(len(REMOTE) + 1))
@pytest.mark.parametrize(
    ("first", "second"), [(compressed, compressed), (compressed, uncompressed), (uncompressed, compressed)]
)
def test_remote_address_that_spans_two_blocks_is_held_back(skip_reasons, first, second, cut):
    blocks = first(PADDING + REMOTE[:cut]) + second(REMOTE[cut:] + PADDING)
    assert skip_reasons(UNKNOWN_VERSION + blocks + b"\0") == [UNKNOWN_FORMAT]


@pytest.mark.parametrize("damaged", [b"\x28\xb5\x2f\xfd", bytes.fromhex("28b52ffd 2005 0d0000 ff")])
def test_damaged_block_does_not_hide_a_later_address(skip_reasons, damaged):
    blocks = block_bytes(BlockType.Compressed, damaged) + compressed(PADDING + REMOTE)
    assert skip_reasons(UNKNOWN_VERSION + blocks) == [UNKNOWN_FORMAT]


@pytest.mark.parametrize("name", ["healthy", "metastore-killed", "rolling-restart"])
def test_quickwit_in_a_newer_version_names_no_other_machine_after_to_loopback(tmp_path, name):
    original = [captured.data for captured in islice(read_messages(PCAPS / f"quickwit-{name}.pcap.gz"), 300)]
    capture = write_from_production(tmp_path / "in.pcapng", *map(in_unknown_version, original), port=7282)
    with mock_node("c") as (address, received):
        result = run("replay", "--to", address, "--to-loopback", "--rate", 3000, capture)
    remote = {in_unknown_version(data) for data in original if names_elsewhere(data)}
    assert len(remote) > 100
    assert remote.isdisjoint(received)
    assert "a newer chitchat might read them" in result.stderr


@pytest.mark.parametrize("allow_remote", [False, True])
def test_replay_captures_only_sends_a_newer_remote_member_with_allow_remote(tmp_path, allow_remote):
    syn = in_unknown_version(encode(member_syn(gossip_advertise_addr="192.0.2.7:7280")))
    with mock_node("c") as (address, received):
        result = replay_captures(write_messages(tmp_path, [syn]), address, verify=False, allow_remote=allow_remote)
    assert (syn in received, result.ok) == (allow_remote, allow_remote)
    assert any("network namespace" in failure for failure in result.failures) != allow_remote


# --- what is still sent ---


@pytest.mark.parametrize(
    "body",
    [
        pytest.param(b"", id="nothing"),
        pytest.param(b"A" * 500, id="text"),
        pytest.param(address_on_wire("127.0.0.9:7280"), id="loopback"),
        pytest.param(address_on_wire("[::1]:7280"), id="IPv6 loopback"),
        pytest.param(address_on_wire("[::ffff:127.0.0.9]:7280"), id="mapped loopback"),
        pytest.param(compressed(PADDING)[:-1], id="truncated block"),
        pytest.param(block_bytes(BlockType.Compressed, bytes.fromhex("28b52ffd 2005 0d0000 ff")), id="corrupt block"),
    ],
)
def test_unknown_version_without_a_remote_address_is_sent(skip_reasons, body):
    assert skip_reasons(UNKNOWN_VERSION + body) == []


def test_small_block_that_exceeds_its_declared_size_counts_as_damaged_and_is_sent(skip_reasons):
    frame = bytearray(zstandard.compress(b"a" * 200))
    frame[5] = 100  # the size of the contents
    with pytest.raises(UnpackError, match=TOO_LARGE_ERROR):
        decompress_block(bytes(frame))
    assert skip_reasons(UNKNOWN_VERSION + block_bytes(BlockType.Compressed, bytes(frame))) == []


@pytest.mark.parametrize(
    ("key", "value", "version"),
    [("state", "stop", 28), ("temp", "v" * 28, 1), ("status", "running", 7280), ("backup", "v" * 28, 6)],
)
def test_length_of_a_string_is_not_taken_for_an_ip_version(skip_reasons, key, value, version):
    ack = ack_with(KeyValueOp("first", "", version, "Set"), KeyValueOp(key, value, version, "Set"))
    assert skip_reasons(in_unknown_version(encode(ack))) == []


def test_number_is_not_taken_for_an_address_with_port_0(tmp_path):
    ends = Endpoints("192.0.2.1", 0, "192.0.2.2", 7280)
    with CaptureWriter(tmp_path / "in.pcapng") as writer:
        writer.datagram(ends, UNKNOWN_VERSION + (4).to_bytes(8, "little"), 10**18)
    assert len(list(Messages([tmp_path / "in.pcapng"], keep_to=""))) == 1


def test_local_cluster_in_a_newer_version_is_sent(tmp_path):
    newer = [in_unknown_version(captured.data) for captured in islice(read_messages(STORY_PCAP), 400)]
    messages = Messages([write_from_production(tmp_path / "in.pcapng", *newer)], keep_to="")
    assert [message.data for message in messages] == newer


def test_generated_case_is_sent_even_if_its_bytes_look_like_a_remote_address(tmp_path):
    output_of("fuzz", "generate", "--count", 1, "-w", tmp_path / "case.pcapng")
    case = next(iter(read_messages(tmp_path / "case.pcapng")))
    with CaptureWriter(tmp_path / "in.pcapng") as writer:
        writer.datagram((case.source, case.destination), UNKNOWN_VERSION + REMOTE, case.nanoseconds)
    assert len(list(Messages([tmp_path / "in.pcapng"], keep_to=""))) == 1


# --- hostile messages ---


def full_of(block):
    return UNKNOWN_VERSION + block * ((MAX_DATAGRAM - len(UNKNOWN_VERSION)) // len(block))


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(full_of(compressed(bytes(MAX_BLOCK_OUTPUT))), id="many blocks"),
        pytest.param(UNKNOWN_VERSION + compressed(bytes(10**7)), id="one huge block"),
        pytest.param(full_of(b"\x28\xb5\x2f\xfd"), id="many damaged blocks"),
    ],
)
def test_message_that_is_too_large_to_search_is_held_back_with_little_memory(skip_reasons, data):
    tracemalloc.start()
    try:
        assert skip_reasons(data) == [UNREAD_BLOCK]
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 16 * 2**20


@pytest.mark.parametrize("address", ["127.0.0.9:7280", "[::1]:7280", "[::ffff:127.0.0.9]:7280"])
def test_loopback_addresses_are_not_checked_one_by_one(skip_reasons, address):
    data = UNKNOWN_VERSION + compressed(address_on_wire(address) * 3000) * 10
    assert skip_reasons(data) == []
    assert count_calls(skip_reasons, data) < 3000
