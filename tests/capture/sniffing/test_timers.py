# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the timers that decide when a live capture does its periodic chores and reports its losses."""

from scapy_chitchat.capture.sniffing.timers import CHORES_EVERY, LOSSES_EVERY, ChoreTimer, LossReports


def test_chores_are_due_at_the_start_and_then_every_chores_every_seconds():
    timer = ChoreTimer()
    assert timer.start_if_due(clock=0)
    assert not timer.start_if_due(clock=CHORES_EVERY / 2)
    assert timer.start_if_due(clock=CHORES_EVERY)


def test_flush_request_makes_the_chores_due_at_once():
    timer = ChoreTimer()
    timer.start_if_due(clock=1)
    timer.flush_requested()
    assert timer.start_if_due(clock=1)
    assert not timer.take_counts_request()


def test_counts_request_makes_the_chores_due_at_once():
    timer = ChoreTimer()
    timer.start_if_due(clock=1)
    timer.counts_requested()
    assert timer.start_if_due(clock=1)


def test_counts_request_is_only_taken_once():
    timer = ChoreTimer()
    timer.counts_requested()
    assert timer.take_counts_request()
    assert not timer.take_counts_request()


def test_only_changed_losses_are_reported():
    reports = LossReports()
    assert reports.update(["1 dropped"], clock=0) == ["1 dropped"]
    assert reports.update(["1 dropped", "2 cut"], clock=LOSSES_EVERY) == ["2 cut"]


def test_next_loss_report_is_due_after_losses_every_seconds():
    reports = LossReports()
    reports.update(["1 dropped"], clock=0)
    assert not reports.is_due(clock=LOSSES_EVERY - 1)
    assert reports.is_due(clock=LOSSES_EVERY)


def test_check_that_finds_no_losses_does_not_delay_the_next_report():
    reports = LossReports()
    reports.update([], clock=0)
    assert reports.is_due(clock=1)
