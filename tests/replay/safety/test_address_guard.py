# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the guard that keeps a replay from telling a node about members on other machines.

Everything goes to mock nodes, which never contact anyone, even if the guard is broken. test_remote_addresses.py covers
addresses that are hidden in messages that we can't fully decode.
"""

import re
from itertools import islice

import pytest

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    decode,
    encode,
    read_messages,
    replay_captures,
)
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import Ack, KeyValueOp
from scapy_chitchat.records.classes import NodeOp as NodeOpRecord
from scapy_chitchat.records.sections import named_nodes
from scapy_chitchat.replay import Rewriting, names_elsewhere
from scapy_chitchat.replay.safety.gate import NAMES_ELSEWHERE, REMOTE_VALUES, UNREAD_BLOCK, UNREADABLE
from scapy_chitchat.wire.encoding.stream import compress_block
from tests.support import PCAPS
from tests.support.commands import run
from tests.support.replaying import MEMBER_ID, member_syn, mock_node, write_captured, write_messages

REMOTE_IP = "192.0.2.7"
LOCAL_SYN = member_syn()
REMOTE_SYN = member_syn(node_id="remote", gossip_advertise_addr=f"{REMOTE_IP}:7280")


@pytest.fixture
def run_replay(tmp_path):
    """A function that replays messages to a mock node. It returns the result, and the addresses that the node saw."""

    def run_replay(messages, *options):
        with mock_node("c", stores_state=True) as (address, received):
            result = run("replay", "--to", address, *options, write_messages(tmp_path, messages))
        return result, {member.gossip_advertise_addr for data in received for member in named_nodes(decode(data))}

    return run_replay


@pytest.fixture(scope="module")
def production_capture(tmp_path_factory):
    """The start of a capture of Quickwit in Kubernetes. Its members and some of its values have private addresses."""
    messages = islice(read_messages(PCAPS / "quickwit-rolling-restart.pcap.gz"), 400)
    return write_captured(tmp_path_factory.mktemp("production") / "start.pcapng", messages)


# --- members with remote addresses ---


def test_message_with_a_remote_member_is_skipped_with_a_warning(run_replay):
    result, addresses = run_replay([LOCAL_SYN, REMOTE_SYN])
    assert addresses == {MEMBER_ID.gossip_advertise_addr}
    assert result.returncode == 0
    assert "skipped 1 message with non-loopback addresses" in result.stderr


def test_allow_remote_sends_remote_members_unchanged(run_replay):
    result, addresses = run_replay([LOCAL_SYN, REMOTE_SYN], "--allow-remote")
    assert addresses == {MEMBER_ID.gossip_advertise_addr, f"{REMOTE_IP}:7280"}
    assert (result.returncode, result.stderr) == (0, "")


def test_to_loopback_replaces_remote_addresses_so_nothing_is_skipped(run_replay):
    result, addresses = run_replay([LOCAL_SYN, REMOTE_SYN], "--to-loopback")
    assert addresses == {MEMBER_ID.gossip_advertise_addr, "127.149.2.7:7280"}
    assert (result.returncode, result.stderr) == (0, "")


def test_address_guard_checks_addresses_after_map_addr(run_replay):
    result, addresses = run_replay([LOCAL_SYN], "--map-addr", f"127.0.0.9={REMOTE_IP}")
    assert "all messages were skipped" in result.stderr
    assert addresses == set()


def test_replay_exits_1_and_suggests_to_loopback_if_everything_is_skipped(run_replay):
    result, _ = run_replay([REMOTE_SYN], "--map-node", "unused=x")
    assert result.returncode == 1
    (line,) = result.stderr.splitlines()  # the warnings about skipped messages and unused mappings would be noise
    assert "--to-loopback" in line
    assert "skipped" not in result.stdout


@pytest.mark.parametrize("verify", [False, True])
def test_replay_fails_if_the_address_guard_holds_back_every_member(replay, verify):
    result = replay(REMOTE_SYN, Ack(), verify=verify)
    assert result.failures == ["no member was sent, because the address check held back the messages about 1 member"]
    assert not result.verified


def test_verified_line_mentions_what_the_address_guard_held_back(run_replay):
    result, _ = run_replay([REMOTE_SYN, LOCAL_SYN], "--verify")
    assert result.returncode == 0
    assert "held back 1 message and 1 other member" in result.stdout


def test_replay_w_with_to_applies_the_address_guard(tmp_path, udp_receiver):
    output = tmp_path / "out.pcapng"
    run("replay", "--to", udp_receiver.endpoint, "-w", output, write_messages(tmp_path, [REMOTE_SYN, LOCAL_SYN]))
    assert [captured.data for captured in read_messages(output)] == [encode(LOCAL_SYN)]


def test_replay_captures_applies_the_address_and_cluster_guards(production_capture):
    with mock_node("other") as (address, received):
        result = replay_captures(production_capture, address, asap=True)
    assert result.tally.skipped[NAMES_ELSEWHERE] > 200
    assert "not in cluster 'logs-quickwit'" in result.failures[-1]
    assert list(filter(names_elsewhere, received)) == []


def test_to_loopback_keeps_the_callers_own_loopback_addresses(tmp_path):
    class OneAddress:
        def instead_of(self, address):
            return "127.5.5.5:7280"

    with mock_node("c") as (address, received):
        capture = write_messages(tmp_path, [REMOTE_SYN])
        replay_captures(capture, address, to_loopback=True, rewriting=Rewriting(loopback=OneAddress()), verify=False)
    addresses = [member.gossip_advertise_addr for data in received for member in named_nodes(decode(data))]
    assert addresses == ["127.5.5.5:7280"]


# --- values with remote addresses ---


def test_map_addr_skips_a_message_whose_value_still_names_another_machine(run_replay):
    member = NodeOpRecord("remote", 1, f"{REMOTE_IP}:7280", last_gc_version=0, from_version_excluded=0)
    ack = Ack(delta=(member, KeyValueOp("store", "postgres://192.0.2.99/index", 1, "Set")))
    result, addresses = run_replay([LOCAL_SYN, ack], "--cluster-id", "c", "--map-addr", f"{REMOTE_IP}=127.0.0.2")
    assert f"skipped 1 message {REMOTE_VALUES}" in result.stderr
    assert "--to-loopback" in result.stderr
    assert addresses == {MEMBER_ID.gossip_advertise_addr}


def test_saving_with_to_loopback_skips_what_cannot_be_read_and_says_what_to_do(production_capture, tmp_path):
    first = next(iter(read_messages(production_capture)))
    capture, output = tmp_path / "newer.pcapng", tmp_path / "out.pcapng"
    with CaptureWriter(capture) as writer:
        for data in (first.data, first.data[:2] + b"\x09" + first.data[3:]):
            writer.datagram(Endpoints("192.0.2.1", 7280, "192.0.2.2", 7280), data, 0)
    result = run("replay", "-w", output, "--to-loopback", capture)
    assert f"skipped 1 message {UNREADABLE}: they may be damaged, newer, signed or encrypted" in result.stderr
    assert "--allow-remote" in result.stderr
    assert [captured.error for captured in read_messages(output)] == [None]


def test_saving_local_traffic_with_to_loopback_skips_nothing(short_capture, tmp_path):
    result = run("replay", "-w", tmp_path / "out.pcapng", "--to-loopback", short_capture)
    assert "30 messages" in result.stdout
    assert result.stderr == ""


# --- compressed blocks that can't be checked ---


def compressed(data):
    _, frame = compress_block(data)
    return Block(type=1, data=frame)


def syn_and_ack_with(digest_blocks, delta_blocks):
    end = Block(type=0)
    syn = Chitchat(version=1) / ChitchatSyn(digest_blocks=[*digest_blocks, end])
    ack = Chitchat(version=1) / ChitchatAck(delta_blocks=[*delta_blocks, end])
    return bytes(syn), bytes(ack)


def messages_over_one_mebibyte():
    entries = compressed(bytes(NodeDigest(ip=REMOTE_IP)) * 390)
    operations = compressed(bytes(SetMaxVersionOp(max_version=1)) * 1800)
    return syn_and_ack_with([entries] * 80, [Block(data=bytes(NodeOp(ip=REMOTE_IP))), *[operations] * 80])


def messages_with_a_corrupt_frame():
    """Return messages with a zstd frame that we reject, but that another version of libzstd might accept."""
    corrupt = Block(type=1, data=bytes.fromhex("28b52ffd 0000 070000"))
    return syn_and_ack_with([corrupt], [corrupt])


@pytest.mark.parametrize("options", [[], ["--to-loopback"]], ids=["plain", "to-loopback"])
@pytest.mark.parametrize("make_messages", [messages_over_one_mebibyte, messages_with_a_corrupt_frame])
def test_message_with_an_unreadable_compressed_block_is_not_sent(tmp_path, make_messages, options):
    syn, ack = make_messages()
    # Every node drops this one, so it's safe to send.
    not_zstd = bytes(Chitchat(version=1) / ChitchatSyn(digest_blocks=[Block(type=1, data=b"not zstd at all")]))
    with mock_node("c") as (address, received):
        capture = write_messages(tmp_path, [syn, ack, not_zstd])
        result = run("replay", "--to", address, "--stream-limit", 1, *options, capture)
    assert re.search(f"2 (messages )?{UNREAD_BLOCK}", result.stderr)
    # With --to-loopback, the capture may come from production, so no invalid message is sent.
    assert (not_zstd in received) == (not options)
    assert syn not in received
    assert ack not in received


@pytest.mark.parametrize("make_messages", [messages_over_one_mebibyte, messages_with_a_corrupt_frame])
def test_names_elsewhere_is_true_for_a_digest_that_cannot_be_read(make_messages):
    syn, _ = make_messages()
    assert names_elsewhere(syn)


# --- holding back a part of a capture ---


@pytest.mark.parametrize(
    ("held_back", "loop", "is_failure"),
    [
        pytest.param([encode(REMOTE_SYN)], 1, True, id="one readable message"),
        pytest.param([encode(LOCAL_SYN)[:-1]], 3, False, id="one damaged message in a loop"),
        pytest.param([encode(LOCAL_SYN)[:-1]] * 2, 1, False, id="1% damaged"),
        pytest.param([encode(LOCAL_SYN)[:-1]] * 3, 1, True, id="more than 1% damaged"),
    ],
)
def test_replay_fails_if_the_gate_holds_back_a_part_of_a_capture(tmp_path, held_back, loop, is_failure):
    with CaptureWriter(tmp_path / "in.pcapng") as writer:
        for index, data in enumerate([encode(LOCAL_SYN)] * 200 + held_back):
            writer.datagram(("192.0.2.1:7280", "192.0.2.2:7280"), data, 10**18 + index)
    with mock_node(LOCAL_SYN.cluster_id) as (address, _):
        result = replay_captures(tmp_path / "in.pcapng", address, asap=True, loop=loop, verify=False)
    assert result.tally.skipped.total() == len(held_back) * loop
    assert any("the replay is incomplete" in failure for failure in result.failures) == is_failure
    assert result.ok != is_failure
