# SPDX-License-Identifier: GPL-2.0-or-later
"""The parts of the watcher, each without a thread or a terminal."""

from scapy_chitchat import read_messages
from scapy_chitchat.analysis.formatting.times import SECOND
from scapy_chitchat.cluster import Settings
from scapy_chitchat.watch.model import RingBuffer, WatchModel
from scapy_chitchat.watch.playback import Playback
from scapy_chitchat.watch.snapshot import SnapshotRequests
from tests.support.captures import THREE_NODES_PCAP


def played_to_second_14(*, can_rewind: bool = True) -> Playback:
    playback = Playback(speed=2, can_rewind=can_rewind)
    assert playback.advance_towards(10 * SECOND, clock=0)
    assert not playback.advance_towards(20 * SECOND, clock=2)
    assert playback.position == 14 * SECOND
    return playback


def test_time_spent_paused_does_not_advance_the_position() -> None:
    playback = played_to_second_14()
    playback.play(False)
    assert not playback.advance_towards(20 * SECOND, clock=50)
    playback.play(True)
    assert not playback.advance_towards(20 * SECOND, clock=100)
    assert playback.advance_towards(20 * SECOND, clock=103)


def test_seeking_back_rewinds_and_skips_ahead_without_waiting() -> None:
    playback = played_to_second_14()
    playback.seek(12 * SECOND)
    assert playback.must_rewind
    playback.rewound()
    assert playback.advance_towards(11 * SECOND, clock=2)
    assert not playback.advance_towards(13 * SECOND, clock=2)
    assert (playback.position, playback.is_seeking) == (12 * SECOND, False)


def test_seeking_back_in_a_pipe_does_not_rewind() -> None:
    playback = played_to_second_14(can_rewind=False)
    playback.seek(12 * SECOND)
    assert not playback.must_rewind


def test_ring_buffer_drops_the_oldest_items_at_either_limit() -> None:
    ring: RingBuffer[str] = RingBuffer(max_bytes=10, max_items=2)
    for item in "abc":
        ring.add(item, 1)
    assert ring.items() == ("b", "c")
    ring.add("d", 10)
    assert ring.items() == ("d",)


def test_snapshot_request_is_only_served_once() -> None:
    requests = SnapshotRequests()
    requests.asked(with_steps=False)
    assert [requests.take(), requests.take()] == [True, False]


def test_snapshot_at_the_end_of_a_capture_includes_every_message() -> None:
    messages = list(read_messages(THREE_NODES_PCAP))
    model = WatchModel(Settings(), ["capture"])
    for message in messages:
        model.message_captured(message)
    model.capture_ended()
    snapshot = model.snapshot(messages[-1].datagram.nanoseconds)
    assert snapshot.messages == len(snapshot.recent) == len(messages)
    assert snapshot.events
