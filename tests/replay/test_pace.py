# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the timing settings, and for the times at which messages are due. All times are in seconds."""

import pytest

from scapy_chitchat.capture import CaptureSet
from scapy_chitchat.replay import Messages, Pace
from scapy_chitchat.replay.pace import check_timing
from tests.support.replaying import write_syns_at


@pytest.fixture
def due_times(tmp_path):
    """A function that takes the times of the messages in a capture, and returns when each one is due."""

    def due_times(captured_times, **options):
        capture = write_syns_at(tmp_path / "syns.pcapng", *captured_times)
        return [message.due for message in Messages([capture], **options)]

    return due_times


def test_speed_divides_the_captured_pauses(due_times):
    assert due_times([100, 101, 105], pace=Pace(speed=2)) == [0, 0.5, 2.5]


def test_each_pass_starts_when_the_previous_one_ends(due_times):
    assert due_times([100, 101, 105], passes=2) == [0, 1, 5, 5, 6, 10]


def test_rate_spaces_messages_evenly_across_passes(due_times):
    assert due_times([0, 90, 90.5], passes=2, pace=Pace(rate=4)) == [0, 0.25, 0.5, 0.75, 1, 1.25]


def test_max_gap_limits_each_pause_after_speed_is_applied(due_times):
    assert due_times([0, 2, 90000, 90000.25], pace=Pace(speed=2, max_gap=0.5)) == [0, 0.5, 1, 1.125]


@pytest.mark.parametrize("out_of_order_time", [100.5, 100], ids=["half a second back", "exactly a second back"])
def test_message_that_is_slightly_out_of_order_adds_no_pause(due_times, out_of_order_time):
    assert due_times([100, 101, out_of_order_time, 102]) == [0, 1, 1, 2]


def test_pauses_continue_from_the_new_time_after_the_clock_is_set_back(due_times):
    assert due_times([5000, 5002, 1000, 1003, 1004, 999]) == [0, 2, 2, 5, 6, 6]


@pytest.mark.parametrize(
    ("second_capture", "as_given", "expected"),
    [
        pytest.param([5000, 5002], False, [0, 10, 10, 12], id="consecutive"),
        pytest.param([4, 12], False, [0, 4, 10, 12], id="overlapping"),
        pytest.param([4, 12], True, [0, 10, 10, 18], id="overlapping but read one after the other"),
    ],
)
def test_pause_between_captures_is_skipped_unless_they_overlap(tmp_path, second_capture, as_given, expected):
    files = [write_syns_at(tmp_path / "first", 0, 10), write_syns_at(tmp_path / "second", *second_capture)]
    assert [message.due for message in Messages(CaptureSet(files, as_given=as_given))] == expected


@pytest.mark.parametrize(
    ("pace", "as_options", "error"),
    [
        (Pace(speed=2, asap=True), False, "choose one of speed, rate and asap"),
        (Pace(speed=2, asap=True), True, "choose one of --speed, --rate and --asap"),
        (Pace(rate=1, max_gap=0), False, "max_gap cannot be used with rate or asap, which"),
        (Pace(rate=1, max_gap=0), True, "--max-gap cannot be used with --rate or --asap, which"),
    ],
)
def test_conflicting_timing_is_reported_with_the_names_that_the_user_typed(pace, as_options, error):
    with pytest.raises(ValueError, match=f"^{error}"):
        check_timing(pace, loop=1, seconds=None, as_options=as_options)
