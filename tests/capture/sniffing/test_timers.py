# SPDX-License-Identifier: GPL-2.0-or-later
"""The timers of a live capture, without an interface."""

import time

from scapy_chitchat.capture.sniffing.deadline import CaptureDeadline
from scapy_chitchat.capture.sniffing.timers import LOSSES_EVERY, ChoreTimer, LossReports


def test_deadline_only_rejects_frames_from_after_expire() -> None:
    deadline = CaptureDeadline(0)
    earlier, later = time.time_ns() - 10**11, time.time_ns() + 10**11
    assert not deadline.is_late(later)
    deadline.expire()
    assert [deadline.is_late(earlier), deadline.is_late(later)] == [False, True]


def test_counts_request_makes_the_chores_due_at_once() -> None:
    timer = ChoreTimer()
    assert [timer.start_if_due(1), timer.start_if_due(1)] == [True, False]
    timer.counts_requested()
    assert timer.start_if_due(1)
    assert [timer.take_counts_request(), timer.take_counts_request()] == [True, False]


def test_only_changed_losses_are_reported() -> None:
    reports = LossReports()
    assert reports.update(["1 dropped"], 0) == ["1 dropped"]
    assert [reports.is_due(1), reports.is_due(LOSSES_EVERY)] == [False, True]
    assert reports.update(["1 dropped", "2 cut"], LOSSES_EVERY) == ["2 cut"]
