# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``CaptureDeadline``, which decides whether a frame came after the end of a live capture."""

from scapy_chitchat.capture.sniffing.deadline import CaptureDeadline

SECOND = 10**9


def test_deadline_passes_after_exactly_the_given_seconds(clock):
    deadline = CaptureDeadline(seconds=5)
    clock.advance(4.5)
    assert not deadline.has_passed
    clock.advance(0.5)
    assert deadline.has_passed


def test_deadline_of_zero_seconds_never_passes(clock):
    deadline = CaptureDeadline(seconds=0)
    clock.advance(10**6)
    assert not deadline.has_passed
    assert not deadline.is_late(clock.time_ns())


def test_deadline_only_rejects_frames_from_after_expire(clock):
    deadline = CaptureDeadline(seconds=0)
    deadline.expire()
    assert not deadline.is_late(clock.time_ns() - 1)
    assert deadline.is_late(clock.time_ns())


def test_expire_does_not_postpone_a_deadline_that_has_passed(clock):
    deadline = CaptureDeadline(seconds=5)
    clock.advance(10)
    deadline.expire()
    assert deadline.is_late(clock.time_ns() - 5 * SECOND)


def test_frame_is_not_late_just_because_the_system_clock_jumped_forward(clock):
    deadline = CaptureDeadline(seconds=5)
    clock.shift_system_time(3600)
    assert not deadline.is_late(clock.time_ns())


def test_synchronize_follows_a_system_clock_that_was_set_back(clock):
    deadline = CaptureDeadline(seconds=5)
    clock.shift_system_time(-3600)
    deadline.synchronize()
    assert deadline.frame_time == clock.time_ns() + 5 * SECOND
