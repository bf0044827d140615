# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``Playback``, which decides when each frame of a file is due.

It reads no clock, so the tests pass one in. ``advance_towards(frame_time, clock)`` returns whether that frame is due.
"""

from scapy_chitchat.util.units import SECOND
from scapy_chitchat.watch.backend.playback import Playback


def playback_at_14_seconds(can_rewind=True):
    """Return a playback at double speed that started at a capture time of 10 s, and has been running for 2 s."""
    playback = Playback(speed=2, can_rewind=can_rewind)
    playback.advance_towards(10 * SECOND, clock=0)
    playback.advance_towards(20 * SECOND, clock=2)
    return playback


def test_first_frame_is_due_at_once_and_later_ones_follow_the_speed():
    playback = Playback(speed=2)
    assert playback.advance_towards(10 * SECOND, clock=0)
    assert not playback.advance_towards(20 * SECOND, clock=2)
    assert playback.position == 14 * SECOND
    assert playback.advance_towards(20 * SECOND, clock=5)


def test_time_spent_paused_does_not_advance_the_position():
    playback = playback_at_14_seconds()
    playback.play(False)
    assert not playback.advance_towards(20 * SECOND, clock=50)

    playback.play(True)
    assert not playback.advance_towards(20 * SECOND, clock=100)
    assert playback.advance_towards(20 * SECOND, clock=103)  # the remaining 6 s take 3 s at double speed


def test_seeking_back_rewinds_and_skips_ahead_without_waiting():
    playback = playback_at_14_seconds()
    playback.seek(12 * SECOND)
    assert playback.must_rewind

    playback.rewound()
    assert playback.advance_towards(11 * SECOND, clock=2)
    assert not playback.advance_towards(13 * SECOND, clock=2)
    assert playback.position == 12 * SECOND
    assert not playback.is_seeking


def test_seeking_back_in_a_pipe_does_not_rewind():
    playback = playback_at_14_seconds(can_rewind=False)
    playback.seek(12 * SECOND)
    assert not playback.must_rewind


def test_seeking_forward_at_the_end_does_not_start_an_endless_seek():
    playback = playback_at_14_seconds()
    playback.capture_ended()
    playback.seek(19 * SECOND)
    assert not playback.is_seeking


def test_destination_is_the_goal_of_an_unfinished_seek():
    playback = playback_at_14_seconds()
    playback.seek(12 * SECOND)
    playback.rewound()
    assert playback.destination == 12 * SECOND
