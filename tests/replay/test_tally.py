# SPDX-License-Identifier: GPL-2.0-or-later
"""A replay accounts for every datagram, and calls nothing verified that it has not sent."""

import errno
import random
from itertools import islice

import pytest

from scapy_chitchat import Chitchat, ChitchatSyn, NodeDigest, read_messages, replay_captures
from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.replay import Choice, LoopbackAddresses, Messages, Rewriting, ToFile, ToNode, play
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.replaying import LOOPBACK_ENDPOINTS, THREE_NODES_CLUSTER_ID, mock_node

ROLLOUT = PCAPS / "quickwit-rolling-restart.pcap.gz"
REAL = [each.datagram for each in islice(read_messages(ROLLOUT), 1500)]


def mixed_capture(path, draw):
    """Write a part of a real capture with losses, copies, damage and other traffic. Return its number of datagrams."""
    start = draw.choice([number for number, each in enumerate(REAL) if each.data[3] == 2 and len(each.data) > 5])
    with CaptureWriter(path) as out:
        for each in REAL[start : start + 60]:
            data = draw.choice([*[each.data] * 6, each.data[:-3], each.data[:3] + b"\x09", b"other"])
            for _ in range(draw.choice([0, 1, 1, 1, 2])):
                out.datagram(Endpoints(*each[3:7]), data, each.nanoseconds)
    return out.packets


def some_of(draw, **options):
    return {name: value for name, value in options.items() if draw.random() < 0.4}


@pytest.mark.parametrize("seed", range(40))
def test_tally_accounts_for_every_datagram_with_any_options(seed, tmp_path):
    draw, capture = random.Random(seed), tmp_path / "in.pcapng"
    datagrams = mixed_capture(capture, draw)
    types = frozenset(draw.sample(["Syn", "SynAck", "Ack", "refused"], 2))
    choice = Choice(**some_of(draw, types=types, sender="*indexer*", in_time=lambda time: time % 7 > 0))
    options = some_of(draw, passes=3, skip_refused=True, drop_duplicates=True, ports=[7282])

    def replayed(**more):
        messages = Messages([capture], choice=choice, **options, **more)
        tally = play(messages, ToFile(str(tmp_path / "out.pcapng"), messages.rewriter.rewriting))
        passes = options.get("passes", 1) if tally.sent else 1
        assert (tally.sent + tally.skipped + tally.not_selected).total() == datagrams * passes + tally.added
        if tally.sent:
            assert len(list(read_messages(tmp_path / "out.pcapng", [7282]))) == tally.sent.total()
        return tally

    plain = replayed()
    for _ in range(3):
        names = some_of(draw, cluster_id="c", nodes={"quickwit-indexer-0": "a"}, loopback=LoopbackAddresses())
        numbers = some_of(draw, new_generation=True, heartbeat_offset=5, version=1, fill_gaps=True)
        rewriting = Rewriting(**names, **numbers)
        tally = replayed(rewriting=rewriting)
        assert (tally.skipped, tally.not_selected) == (plain.skipped, plain.not_selected)
        assert (tally.sent - plain.sent).total() == tally.added
        replayed(rewriting=rewriting, keep_to="127.0.0.1:7280")


def test_summary_counts_messages_that_were_filtered_out(tmp_path):
    lines = run("replay", "-w", tmp_path / "a.pcapng", "--type", "Syn", THREE_NODES_PCAP).stdout
    others = sum(each.message.type != "Syn" for each in read_messages(THREE_NODES_PCAP))
    assert f"unselected  {others} filtered out" in lines
    assert "stopped" not in lines
    assert (
        "stopped" in run("replay", "-w", tmp_path / "b.pcapng", "--rate", 1, "--seconds", 30, THREE_NODES_PCAP).stdout
    )


def test_replay_w_keeps_fuzz_cases_that_are_too_short_for_a_header(tmp_path):
    cases, again = tmp_path / "cases.pcapng", tmp_path / "again.pcapng"
    run("fuzz", "generate", "--seed", 1, "--count", 60, "--strategy", "truncation", "-w", cases)
    run("replay", "-w", again, cases)
    with CaptureFile(cases) as frames:
        written = [frame.data[28:] for frame in frames]
    assert any(len(data) < 2 for data in written)
    assert [each.data for each in read_messages(again)] == written


def syns(path, *addresses):
    """Write a Syn without members, and one with a member for each address."""
    with CaptureWriter(path) as out:
        for digest in ([], *([NodeDigest(node_id="m", ip=ip, heartbeat=1)] for ip in addresses)):
            out.datagram(LOOPBACK_ENDPOINTS, bytes(Chitchat() / ChitchatSyn(cluster_id="laptop", digest=digest)), 1)
    return path


def test_replay_without_members_is_ok_but_not_verified(tmp_path):
    with mock_node("laptop") as (node, _):
        held_back = replay_captures(syns(tmp_path / "a.pcapng", "192.0.2.1"), node)
        empty = replay_captures(syns(tmp_path / "b.pcapng"), node)
    assert (held_back.ok, held_back.verified) == (False, False)
    assert (empty.ok, empty.verified) == (True, False)
    assert "nothing was verified" in empty.warnings[0]


def test_verified_line_mentions_what_the_address_guard_held_back(tmp_path):
    with mock_node("laptop", stores_state=True) as (
        node,
        _,
    ):  # if the guard broke, a real node would gossip to that address
        done = run("replay", "--to", node, "--verify", syns(tmp_path / "a.pcapng", "192.0.2.1", "127.0.0.9"))
    assert done.returncode == 0
    assert "1 member, 0 keys; the safety checks held back 1 message and 1 other member" in done.stdout


def test_real_node_with_a_member_at_two_addresses_causes_a_warning(node):
    def warnings(**addresses):
        rewriting = Rewriting(addresses=addresses)
        return replay_captures(
            THREE_NODES_PCAP, node.address, cluster_id="laptop", asap=True, rewriting=rewriting
        ).warnings

    assert warnings() == warnings() == []
    (warning,) = warnings(**{"127.0.0.2": "127.0.0.9"})
    assert "duplicates of 1 member" in warning
    assert len(node.stored_keys()) == 4


def test_send_error_is_a_failure_that_keeps_the_counts_so_far(monkeypatch):
    def send(channel, message):
        if channel.tally.sent.total() == 7:
            raise OSError(errno.EPERM, "Operation not permitted")

    monkeypatch.setattr(ToNode, "send", send)
    with mock_node(THREE_NODES_CLUSTER_ID) as (node, _):
        result = replay_captures(THREE_NODES_PCAP, node, asap=True)
    assert (result.verified, result.tally.sent.total(), result.tally.ended_early) == (False, 7, True)
    assert "after 7 messages: Operation not permitted" in result.failures[0]
