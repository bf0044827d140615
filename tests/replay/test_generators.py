# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for passing generators to ``replay_captures``, which reads them lazily but otherwise treats them like lists."""

import errno
import os
import time
import warnings
from contextlib import suppress
from itertools import count

import pytest
from scapy.layers.inet import IP, UDP

from scapy_chitchat import CaptureError, Chitchat, read_messages, replay_captures
from scapy_chitchat.capture.in_memory import inputs
from scapy_chitchat.replay import Choice, Rewriting, ToNode
from tests.support.captures import THREE_NODES_PCAP
from tests.support.packets import syn_bytes, syn_layers
from tests.support.replaying import ack_with_keys, member_syn, write_messages
from tests.support.systems import needs_unix


def syn_packet(label, seconds=None):
    """Return a Syn with ``label`` as its cluster ID. Without ``seconds``, Scapy stamps it with the current time."""
    packet = IP(src="127.0.0.2", dst="127.0.0.3") / UDP() / syn_layers(str(label))
    if seconds is not None:
        packet.time = seconds
    return packet


def in_a_list(generator):
    return [generator]


def read_messages_with_on_error(generator):
    return read_messages(generator, on_error=print)


@pytest.fixture
def sent(monkeypatch):
    """The messages that replays have passed to their channel so far. They aren't really sent, so none is answered."""
    messages = []
    monkeypatch.setattr(ToNode, "send", lambda _, message: messages.append(message.data))
    finish = ToNode.finish
    monkeypatch.setattr(ToNode, "finish", lambda channel, _: finish(channel, patience=0))
    return messages


@pytest.fixture
def replay(mock_address, sent):
    return lambda captures, **options: replay_captures(captures, mock_address, verify=False, **options)


# --- reading lazily ---


@pytest.mark.parametrize(
    ("wrap", "options"),
    [
        pytest.param(iter, {}, id="plain"),
        pytest.param(iter, {"asap": True}, id="asap"),
        pytest.param(iter, {"loop": 2, "rewriting": Rewriting(heartbeat_offset=5)}, id="loop"),
        pytest.param(read_messages, {}, id="through read_messages"),
        pytest.param(in_a_list, {}, id="in a list"),
    ],
)
def test_each_message_is_sent_before_the_next_is_read(replay, sent, wrap, options):
    sent_so_far = []

    def packets():
        for number in range(3):
            yield syn_packet(number, seconds=0)
            sent_so_far.append(len(sent))

    replay(wrap(packets()), **options)
    assert sent_so_far == [1, 2, 3]


@pytest.mark.parametrize("choice", [Choice(), Choice(types=frozenset({"Ack"}))], ids=["sent", "filtered out"])
def test_endless_generator_stops_at_the_time_limit(replay, choice):
    assert replay(map(syn_packet, count()), seconds=0.1, choice=choice).tally.ended_early


@pytest.fixture
def replay_idle_pipe(replay):
    """A function that replays a generator that reads the start of a capture from a pipe, and then blocks."""

    def retry_forever(pipe):
        while True:
            with suppress(Exception):  # the time limit must get through this
                yield from read_messages(pipe)

    def replay_idle_pipe(*, size, buffering, seconds):
        read_end, write_end = os.pipe()
        with open(read_end, "rb", buffering=buffering) as pipe, open(write_end, "wb", buffering=0) as writer:
            writer.write(THREE_NODES_PCAP.read_bytes()[:size])
            return replay(retry_forever(pipe), seconds=seconds, asap=True)

    return replay_idle_pipe


@needs_unix("time limits on pipes")
@pytest.mark.parametrize("buffering", [-1, 0], ids=["buffered", "unbuffered"])
@pytest.mark.parametrize("size", [0, 30], ids=["empty", "part of a frame"])
def test_time_limit_before_the_first_packet_of_a_generator_is_a_failure(replay_idle_pipe, size, buffering):
    result = replay_idle_pipe(size=size, buffering=buffering, seconds=0.1)
    assert result.tally.ended_early
    (failure,) = result.failures
    assert "before the first packet arrived" in failure


@needs_unix("time limits on pipes")
@pytest.mark.parametrize("buffering", [-1, 0], ids=["buffered", "unbuffered"])
def test_generator_blocked_on_an_idle_pipe_stops_at_the_time_limit(replay_idle_pipe, sent, buffering):
    result = replay_idle_pipe(size=3000, buffering=buffering, seconds=1)
    assert result.tally.ended_early
    assert sent != []


# --- the same messages as for lists and files ---


@pytest.mark.parametrize(
    "options",
    [
        pytest.param({"loop": 2}, id="cached"),
        pytest.param({"loop": 3, "rewriting": Rewriting(heartbeat_offset=5)}, id="heartbeat_offset"),
        pytest.param({"loop": 2, "fill_gaps": True}, id="fill_gaps"),
    ],
)
def test_looping_a_generator_sends_the_same_as_looping_its_file(replay, sent, tmp_path, options):
    path = write_messages(tmp_path, [member_syn(), ack_with_keys(6, after=5), ack_with_keys(3, after=2)])
    file_result = replay(path, cluster_id="c", **options)
    sent_from_file = sent.copy()
    sent.clear()

    generator_result = replay(read_messages(path), cluster_id="c", **options)

    assert sent == sent_from_file
    assert (generator_result.failures, generator_result.warnings) == (file_result.failures, file_result.warnings)


@pytest.mark.parametrize("max_open", [0, 1, 2])
@pytest.mark.parametrize("container", [list, iter])
def test_several_generators_are_merged_by_time(replay, sent, monkeypatch, container, max_open):
    monkeypatch.setattr(inputs, "MAX_OPEN_GENERATORS", max_open)
    inner = (syn_packet(second, seconds=second) for second in (2, 3))
    outer = (syn_packet(second, seconds=second) for second in (1, 4))
    replay(container([inner, outer]), asap=True)
    assert sent == list(map(syn_bytes, "1234"))


def test_loop_repeats_a_folder_that_a_generator_yielded_between_packets(replay, sent, tmp_path):
    write_messages(tmp_path, [syn_bytes("2")])
    items = [syn_packet(1, seconds=0), tmp_path, [syn_packet(3, seconds=3)], syn_packet(4, seconds=4)]
    replay(iter(items), asap=True, loop=2)
    assert sent == list(map(syn_bytes, "12341234"))


# --- errors ---


def test_missing_file_in_a_generator_raises_before_anything_is_sent(replay, sent, tmp_path):
    missing = tmp_path / "missing.pcap"
    with pytest.raises(CaptureError, match=r"missing\.pcap"):
        replay(iter([THREE_NODES_PCAP, missing]))
    with pytest.raises(CaptureError, match=r"missing\.pcap"):
        replay([THREE_NODES_PCAP, read_messages(missing)])
    assert sent == []


def test_empty_generator_raises_value_error(replay):
    with pytest.raises(ValueError, match="empty"):
        replay(iter([]))


@pytest.mark.parametrize("wrap", [iter, read_messages_with_on_error])
@pytest.mark.parametrize(
    "error", [KeyError("a"), OSError(errno.ENETDOWN, "b"), CaptureError("c"), TimeoutError()], ids=repr
)
def test_exception_from_the_generator_reaches_the_caller(replay, sent, error, wrap):
    """The replay handles most of these exceptions when they come from its own sockets, files or time limit."""

    def packets():
        yield syn_packet(1)
        raise error

    with pytest.raises(type(error)) as raised:
        replay(wrap(packets()), seconds=60)
    assert raised.value is error
    assert sent == [syn_bytes("1")]


def test_unusable_item_raises_an_error_with_its_position(replay):
    with pytest.raises(ValueError, match="packet 2: it starts with Chitchat"):
        replay(iter([syn_packet(1), Chitchat()]))


# --- timing ---


def send_times(replay, clock, monkeypatch, *, send_seconds, **pace):
    """Replay four packets that are each created when the replay asks for them. Return when they were sent."""
    times = []

    def send(*_):
        times.append(clock.now)
        clock.sleep(send_seconds)

    monkeypatch.setattr(ToNode, "send", send)
    monkeypatch.setattr(ToNode, "wait", lambda _, seconds: clock.sleep(seconds))
    replay((syn_packet(number, seconds=clock.now) for number in range(4)), **pace)
    return times


def test_time_spent_sending_is_not_repeated_as_a_pause(replay, clock, monkeypatch):
    """The packets' timestamps are 10 seconds apart, which at half speed would call for 20 seconds between them."""
    assert send_times(replay, clock, monkeypatch, send_seconds=10, speed=0.5) == [0, 10, 20, 30]


def test_rate_also_applies_to_packets_that_are_created_on_demand(replay, clock, monkeypatch):
    assert send_times(replay, clock, monkeypatch, send_seconds=0, rate=0.5) == [0, 2, 4, 6]


@pytest.mark.parametrize("container", [list, iter])
def test_long_pause_raises_a_warning_before_it_starts(replay, sent, container):
    an_hour_ago = time.time() - 3600
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)  # stops the replay at the warning
        with pytest.raises(UserWarning, match=r"due in [01]:\d\d:\d\d; use max_gap"):
            replay(container([syn_packet(1, seconds=an_hour_ago), syn_packet(2)]))
    assert sent == [syn_bytes("1")]
