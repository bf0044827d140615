# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for how a replay reads its input: several passes, pipes, and live captures that contain its own messages."""

import subprocess
from unittest.mock import Mock

import pytest

from scapy_chitchat import decode, encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.replay import Messages, Pace, Rewriting, Tally, ToNode, play
from scapy_chitchat.replay import messages as messages_module
from scapy_chitchat.replay.clock import ReplayClock
from scapy_chitchat.replay.messages import MessageStream
from scapy_chitchat.replay.selection import ECHO
from tests.replay.outgoing import plan_for
from tests.support.commands import run
from tests.support.packets import EMPTY_ACK, SYN
from tests.support.replaying import LOOPBACK_ENDPOINTS, REPLAY_COMMAND, member_syn, mock_node, write_messages
from tests.support.systems import needs_unix
from tests.support.waiting import TIMEOUT


def test_messages_arrive_unchanged_and_in_order(short_capture, udp_receiver):
    messages = Messages([short_capture], pace=Pace(asap=True))
    play(messages, ToNode(udp_receiver.address, messages.tally), patience=0)
    assert udp_receiver.received() == [captured.data for captured in read_messages(short_capture)]


# --- passes ---


def test_heartbeat_offset_is_added_again_on_each_pass(tmp_path):
    capture = write_messages(tmp_path, [member_syn(heartbeat=5)])
    messages = Messages([capture], passes=3, rewriting=Rewriting(heartbeat_offset=1000))
    assert [decode(message.data).digest[0].heartbeat for message in messages] == [1005, 2005, 3005]


@pytest.mark.parametrize(("spare_bytes", "expected_reads"), [(0, 1), (-1, 3)], ids=["fits", "one byte too large"])
def test_later_passes_come_from_a_cache_if_the_first_one_fits(tmp_path, monkeypatch, spare_bytes, expected_reads):
    monkeypatch.setattr(messages_module, "KEPT_BYTES", len(SYN) + messages_module._KEPT_OVERHEAD + spare_bytes)
    messages = Messages([write_messages(tmp_path, [SYN])], passes=3)
    messages.is_echo = Mock(return_value=False)  # this is called once for each message that is read
    assert [message.data for message in messages] == [SYN] * 3
    assert messages.is_echo.call_count == expected_reads


def test_loop_0_stops_after_the_given_seconds(tmp_path):
    capture = write_messages(tmp_path, [SYN])
    with mock_node("c") as (address, received):
        result = run("replay", "--to", address, "--loop", 0, "--rate", 200, "--seconds", 0.5, capture)
    assert result.returncode == 0, result.stderr
    assert 0 < received.count(SYN) <= 100  # a busy machine may send fewer


def test_capture_problems_are_reported_once_when_looping(short_capture, tmp_path):
    truncated = tmp_path / "truncated.pcapng"  # 29 of the 30 messages are complete
    truncated.write_bytes(short_capture.read_bytes()[:-5])
    read_twice = "--loop", 2, "--heartbeat-offset", 9
    result = run("replay", "-w", tmp_path / "out.pcapng", *read_twice, "--dedup", truncated, truncated)
    assert result.stdout.startswith("written     58 ")
    assert result.stderr.count("is cut off") == 1
    assert "29 duplicate messages" in result.stderr


# --- pipes ---


@pytest.fixture
def loop_pipe(short_capture, tmp_path):
    """A function that runs ``replay --loop 3`` with 30 messages on standard input."""
    arguments = "replay", "-w", tmp_path / "out.pcapng", "--loop", 3
    return lambda *options: run(*arguments, *options, "-", stdin=short_capture.read_bytes())


def test_loop_repeats_a_pipe_from_the_cache(loop_pipe):
    assert loop_pipe().stdout.startswith("written     90 ")


def test_looping_a_pipe_with_new_generation_exits_2(loop_pipe):
    result = loop_pipe("--new-generation")
    assert result.returncode == 2
    assert "--loop" in result.stderr


def test_looping_a_pipe_that_is_too_large_for_the_cache_exits_1(loop_pipe, monkeypatch):
    monkeypatch.setattr(messages_module, "KEPT_BYTES", 1000)
    result = loop_pipe()
    assert result.returncode == 1
    assert "cannot be read twice" in result.stderr


def start_replay_of_stdin(receiver, *options):
    command = [*REPLAY_COMMAND, "--to", receiver.endpoint, *options, "-"]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def write_now(writer, endpoints, data):
    writer.datagram(endpoints, data, nanoseconds=0)
    writer.flush()


def test_messages_from_a_pipe_are_sent_as_they_arrive(udp_receiver):
    with start_replay_of_stdin(udp_receiver) as process:
        try:
            writer = CaptureWriter(process.stdin)
            for heartbeat in (1, 2, 3):
                data = encode(member_syn(heartbeat=heartbeat))
                write_now(writer, LOOPBACK_ENDPOINTS, data)
                received = udp_receiver.receive()
                while not decode(received).digest:  # the replay's own Syns don't list any members
                    received = udp_receiver.receive()
                assert received == data
        finally:
            process.kill()


# --- live captures ---


@pytest.mark.long
@needs_unix("time limits on pipes")
def test_replay_skips_its_own_messages_in_a_live_capture(udp_receiver):
    """The pipe stays open, so this also checks that --seconds ends a replay that is waiting for input."""
    with start_replay_of_stdin(udp_receiver, "--seconds", "5", "--asap") as process:
        writer = CaptureWriter(process.stdin)
        replayed = encode(member_syn())
        write_now(writer, LOOPBACK_ENDPOINTS, replayed)
        udp_receiver.socket.settimeout(TIMEOUT)
        data = b""
        while data != replayed:  # the replay's own Syns come first
            data, replay_address = udp_receiver.socket.recvfrom(1000)
        write_now(writer, Endpoints(*replay_address, *udp_receiver.address), SYN)
        write_now(writer, Endpoints(*udp_receiver.address, *replay_address), EMPTY_ACK)
        process.wait(TIMEOUT)
        assert f"skipped     2 {ECHO}" in process.stdout.read().decode()


def replay_with_echo(tmp_path):
    """Replay a Syn and an Ack through a channel that recognizes the Syn as its own, and return the tally."""
    plan = plan_for(write_messages(tmp_path, [member_syn(), EMPTY_ACK]))
    channel = Mock(ToNode, is_echo=lambda datagram: datagram.data == encode(member_syn()))
    messages = MessageStream(
        plan, Tally(), ReplayClock(plan.captures.deadline), destination=None, is_echo=channel.is_echo
    )
    return play(messages, channel, seconds=TIMEOUT)


@pytest.mark.usefixtures("as_if_piped")
def test_echo_in_a_pipe_is_skipped(tmp_path):
    tally = replay_with_echo(tmp_path)
    assert (tally.sent, tally.skipped) == ({"Ack": 1}, {"captured from this replay": 1})


def test_file_is_not_checked_for_echoes(tmp_path):
    tally = replay_with_echo(tmp_path)
    assert (tally.sent, tally.skipped) == ({"Syn": 1, "Ack": 1}, {})


def test_iterating_again_continues_the_rewriting(tmp_path):
    messages = Messages([write_messages(tmp_path, [member_syn(heartbeat=1)])], rewriting=Rewriting(heartbeat_offset=10))
    assert [decode(message.data).digest[0].heartbeat for _ in range(3) for message in messages] == [11, 21, 31]
