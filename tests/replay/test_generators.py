# SPDX-License-Identifier: GPL-2.0-or-later
"""``replay_captures`` reads a generator as it goes, and sends the same messages as it would for a list."""

import errno
import os
import time
import warnings
from contextlib import suppress
from itertools import count, islice
from unittest.mock import Mock

import pytest
from scapy.all import IP, UDP

from scapy_chitchat import CaptureError, Chitchat, encode, read_messages, replay_captures
from scapy_chitchat.capture import inputs
from scapy_chitchat.records.classes import Syn
from scapy_chitchat.replay import Choice, Rewriting, player
from scapy_chitchat.replay.channels import ToNode
from tests.support.captures import THREE_NODES_PCAP
from tests.support.packets import syn_layers
from tests.support.replaying import THREE_NODES_CLUSTER_ID, ack_with_keys, mock_node, write_messages
from tests.support.systems import needs_unix


def syn_packet(name, seconds=None):
    packet = IP(src="127.0.0.2", dst="127.0.0.3") / UDP() / syn_layers(str(name))
    if seconds is not None:
        packet.time = seconds
    return packet


@pytest.fixture
def sent(monkeypatch):
    """The messages that replays have sent so far."""
    messages, send = [], ToNode.send

    def record(channel, message):
        messages.append(message.data)
        send(channel, message)

    monkeypatch.setattr(ToNode, "send", record)
    return messages


@pytest.fixture
def replay():
    with mock_node(THREE_NODES_CLUSTER_ID) as (node, _):
        yield lambda captures, **options: replay_captures(captures, node, verify=False, **options)


@pytest.mark.parametrize("options", [{}, {"asap": True}, {"loop": 2, "rewriting": Rewriting(heartbeat_offset=5)}])
@pytest.mark.parametrize("wrap", [iter, read_messages, lambda packets: [packets]])
def test_each_message_is_sent_before_the_next_is_read(replay, sent, options, wrap):
    progress = []

    def packets():
        for number in range(3):
            yield syn_packet(number, 0)
            progress.append(len(sent))

    replay(wrap(packets()), **options)
    assert progress == [1, 2, 3]


@pytest.mark.parametrize("choice", [Choice(), Choice(types=frozenset({"Ack"}))], ids=["sent", "filtered out"])
def test_endless_generator_stops_at_the_time_limit(replay, choice):
    assert replay(map(syn_packet, count()), seconds=0.2, choice=choice).tally.ended_early


@needs_unix("time limits on pipes")
@pytest.mark.parametrize("size", [0, 30, 3000])
@pytest.mark.parametrize("buffering", [-1, 0])
def test_generator_blocked_on_an_idle_pipe_stops_at_the_time_limit(replay, size, buffering):
    def stubborn(pipe):
        while True:
            with suppress(Exception):
                yield from read_messages(pipe)

    reader, writer = os.pipe()
    with open(reader, "rb", buffering=buffering) as pipe, open(writer, "wb", buffering=0) as capture:
        capture.write(THREE_NODES_PCAP.read_bytes()[:size])
        tally = replay(stubborn(pipe), seconds=0.5, asap=True).tally
    assert (tally.ended_early, bool(tally.sent)) == (True, size == 3000)


@pytest.mark.parametrize(
    "options",
    [
        {"loop": 2},
        {"loop": 3, "rewriting": Rewriting(heartbeat_offset=5)},
        {"loop": 2, "fill_gaps": True},
    ],
)
def test_looping_a_generator_sends_the_same_as_looping_its_file(replay, sent, tmp_path, options):
    path = write_messages(
        tmp_path, [next(read_messages(THREE_NODES_PCAP)).data, ack_with_keys(5, 6), ack_with_keys(2, 3)]
    )
    expected = replay(path, cluster_id=THREE_NODES_CLUSTER_ID, **options)
    from_file = sent[:]
    sent.clear()
    result = replay(read_messages(path), cluster_id=THREE_NODES_CLUSTER_ID, **options)
    assert (sent, result.failures, result.warnings) == (from_file, expected.failures, expected.warnings)


@pytest.mark.parametrize("open_generators", [0, 1, 2])
@pytest.mark.parametrize("outer", [list, iter])
def test_several_generators_are_merged_by_time(replay, sent, monkeypatch, outer, open_generators):
    monkeypatch.setattr(inputs, "MAX_OPEN_GENERATORS", open_generators)
    replay(outer([(syn_packet(second, second) for second in seconds) for seconds in ([2, 3], [1, 4])]), asap=True)
    assert sent == [encode(Syn(cluster_id=name)) for name in "1234"]


def test_generator_may_yield_packets_paths_and_lists(replay, sent, tmp_path):
    path = write_messages(tmp_path, [Syn(cluster_id="2")])
    expected = [encode(Syn(cluster_id=name)) for name in "1234"]
    items = [syn_packet(1, 0), path, [syn_packet(3, 3)], syn_packet(4, 4)]
    assert [message.data for message in read_messages(iter(items))] == expected
    items[1] = tmp_path
    replay(iter(items), asap=True, loop=2)
    assert sent == expected * 2


def test_missing_file_in_a_generator_raises_before_anything_is_sent(replay, sent, tmp_path):
    missing = tmp_path / "missing"
    for captures in (iter([THREE_NODES_PCAP, missing]), [THREE_NODES_PCAP, read_messages(missing)]):
        with pytest.raises(CaptureError, match="missing"):
            replay(captures)
    with pytest.raises(ValueError, match="empty"):
        replay(iter([]))
    assert not sent


@pytest.mark.parametrize("error", [KeyError("a"), OSError(errno.ENETDOWN, "b"), CaptureError("c"), TimeoutError()])
@pytest.mark.parametrize("wrap", [iter, lambda packets: read_messages(packets, on_error=print)])
def test_exception_from_the_generator_reaches_the_caller(replay, sent, error, wrap):
    def packets():
        yield syn_packet(1)
        raise error

    with pytest.raises(type(error)) as raised:
        replay(wrap(packets()), seconds=60)
    assert (raised.value, len(sent)) == (error, 1)


def test_unusable_item_raises_an_error_with_its_position(replay):
    with pytest.raises(ValueError, match="captures: packet 2: it starts with Chitchat"):
        replay(iter([syn_packet(1), Chitchat()]))


def test_generator_may_yield_the_same_packet_with_new_values():
    def packets(packet):
        for name in count():
            packet.cluster_id = str(name)
            yield packet

    assert [found.message.cluster_id for found in islice(read_messages(packets(syn_packet(""))), 3)] == ["0", "1", "2"]


def test_time_spent_sending_is_not_repeated_as_a_pause(replay, monkeypatch):
    now, waits = [1e9], []

    def send_slowly(*_):
        now[0] += 10

    def wait(_, seconds):
        waits.append(seconds)
        now[0] += seconds

    monkeypatch.setattr(player, "time", Mock(time=lambda: now[0], perf_counter=lambda: now[0]))
    monkeypatch.setattr(ToNode, "send", send_slowly)
    monkeypatch.setattr(ToNode, "wait", wait)
    assert replay((syn_packet(number, now[0]) for number in range(4)), speed=0.5).tally.sent.total() == 4
    assert max(waits) < 1  # it only waits briefly for the last responses


@pytest.mark.parametrize("wrap", [list, iter])
def test_long_pause_raises_a_warning_before_it_starts(replay, sent, wrap):
    with warnings.catch_warnings():
        warnings.simplefilter("error", UserWarning)
        with pytest.raises(UserWarning, match=r"due in [01]:\d\d:\d\d; use max_gap"):
            replay(wrap([syn_packet(1, time.time() - 3600), syn_packet(2)]))
    assert len(sent) == 1
