# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how ``Sightings`` corrects clock offsets between captures, and clocks that are set during a capture.

Rounds take a second. With two captures, a.pcap is from A's host, and b.pcap has the traffic of the other nodes.
"""

import re

import pytest

from scapy_chitchat import sent_messages
from scapy_chitchat.sightings.clock_offsets import MAX_DRIFT, _first_after_step
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_gossip import (
    A,
    B,
    ScriptedGossip,
    captures_at_two_hosts,
    correct_sightings,
    endpoints_and_data,
    sighting_of,
    sorted_by_time,
    trouble_events,
    type_of,
)
from tests.support.scripted_messages import MS

TWO_FILES = ("a.pcap", "b.pcap")
HOUR_IN_MS = 3_600_000


def merged_captures(sent, *, offset_ms):
    """Capture the messages twice. ``offset_ms`` returns how far ahead the second clock is for a given message."""
    first, second = captures_at_two_hosts(sent, {A.address}, offset_ms)
    return sorted_by_time(first + second)


# --- two captures ---


@pytest.mark.parametrize(
    ("offset_ms", "description"),
    [
        (2, "2.0 ms ahead"),
        (40, "40.0 ms ahead"),
        (1500, "1.5 s ahead"),
        (8000, "8.0 s ahead"),
        (-700, "700.0 ms behind"),
    ],
)
def test_constant_clock_offset_is_corrected_to_within_1_ms_and_reported(offset_ms, description):
    sent = ScriptedGossip().rounds(20)
    corrected, corrections = correct_sightings(merged_captures(sent, offset_ms=lambda _: offset_ms), TWO_FILES)
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)
    errors = [abs(ours.nanoseconds - real.nanoseconds) for ours, real in zip(corrected, sent, strict=True)]
    assert max(errors) < MS
    assert corrections[0] == f"b.pcap: the clock is {description} (corrected)"
    assert trouble_events(corrected) == []


@pytest.mark.parametrize("offset_ms", [30_000, -30_000, HOUR_IN_MS])
def test_offset_too_large_to_correct_is_reported_and_causes_no_restart_events(offset_ms):
    """The buffer waits 10 s for another capture to begin, so that capture's first messages have to be skipped."""
    captured = merged_captures(ScriptedGossip().rounds(60), offset_ms=lambda _: offset_ms)
    corrected, corrections = correct_sightings(captured, TWO_FILES)
    events = trouble_events(corrected)
    assert "restarted" not in events
    assert events.count("unanswered") < 5
    assert f"{abs(offset_ms) / 1000:,.1f} s ahead" in corrections[0]
    assert "had to be skipped" in corrections[0]


def test_drifting_clock_is_corrected_and_reported_as_a_range():
    sent = ScriptedGossip().rounds(60)

    def from_10_to_13_ms(message):
        return 10 + 3 * (message.nanoseconds - sent[0].nanoseconds) / (60 * SECOND)

    corrected, corrections = correct_sightings(merged_captures(sent, offset_ms=from_10_to_13_ms), TWO_FILES)
    assert sorted(endpoints_and_data(corrected)) == sorted(endpoints_and_data(sent))
    assert trouble_events(corrected) == []
    assert re.match(r"b\.pcap: the clock is between 10\.1 ms ahead and (12\.9|13\.0)", corrections[0])


def test_clock_that_is_set_in_one_of_two_captures_is_corrected():
    sent = ScriptedGossip().rounds(12)
    set_at = sent[0].nanoseconds + 5_050 * MS  # in the middle of a round, and between two comparisons of the clocks
    captured = merged_captures(sent, offset_ms=lambda message: 500 if message.nanoseconds > set_at else 0)
    corrected, corrections = correct_sightings(captured, TWO_FILES)
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)
    assert corrections[0].startswith("b.pcap: the clock is 500.")


def test_offset_is_found_from_handshakes_if_no_datagram_is_in_both_captures():
    sent = ScriptedGossip(nodes=(A, B)).rounds(12)
    sent_by_a = [message for message in sent if message.source == A.address]
    sent_by_b = [sighting_of(message, capture=1, delay_ms=80) for message in sent if message.source == B.address]
    corrected, corrections = correct_sightings(sorted_by_time(sent_by_a + sent_by_b), TWO_FILES)
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)
    assert corrections[0].startswith("b.pcap: the clock is 80.0 ms ahead")


def test_sent_messages_corrects_two_captures_without_knowing_their_names():
    sent = ScriptedGossip().rounds(12)
    corrected = sent_messages(merged_captures(sent, offset_ms=lambda _: 1500))
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)


@pytest.mark.parametrize(
    ("differences", "index"),
    [
        pytest.param([0, 29, 120, 120], 2, id="noise below a quarter of the step"),
        pytest.param([0, 31, 120, 120], 0, id="noise above a quarter of the step"),
    ],
)
def test_first_after_step_finds_a_step_only_between_two_steady_levels(differences, index):
    assert _first_after_step([difference * MAX_DRIFT for difference in differences]) == index


def test_first_after_step_ignores_a_change_below_max_drift():
    assert _first_after_step([0, MAX_DRIFT - 1]) == 0


# --- one capture ---


def with_clock_jump(sent, *, index, jump_ms):
    return sent[:index] + [sighting_of(message, delay_ms=jump_ms) for message in sent[index:]]


def duration_of(messages):
    return messages[-1].nanoseconds - messages[0].nanoseconds


@pytest.mark.parametrize(
    ("jump_ms", "description"), [(HOUR_IN_MS, "forward 3,600.0 s"), (-HOUR_IN_MS, "back 3,600.0 s")]
)
def test_clock_jump_within_a_capture_is_removed_and_reported(jump_ms, description):
    sent = ScriptedGossip().rounds(12)
    middle = len(sent) // 2
    corrected, corrections = correct_sightings(with_clock_jump(sent, index=middle, jump_ms=jump_ms))
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)
    assert duration_of(corrected) < 12 * SECOND
    assert corrections == [f"a.pcap: the clock jumped {description} at frame {sent[middle].frame} (corrected)"]


@pytest.mark.parametrize("jump_ms", [-HOUR_IN_MS, 600_000])
def test_clock_jump_at_an_ack_is_removed_although_acks_have_no_heartbeat(jump_ms):
    sent = ScriptedGossip().rounds(12)
    ack_index = next(index for index in range(len(sent) // 2, len(sent)) if type_of(sent[index]) == "Ack")
    corrected, corrections = correct_sightings(with_clock_jump(sent, index=ack_index, jump_ms=jump_ms))
    assert endpoints_and_data(corrected) == endpoints_and_data(sent)
    assert duration_of(corrected) < 12 * SECOND
    assert len(corrections) == 1


def test_real_gap_in_a_capture_is_not_mistaken_for_a_clock_jump():
    """About 40 s are missing, and the heartbeats have increased accordingly."""
    sent = ScriptedGossip().rounds(60)
    captured = sent[:200] + sent[900:]
    corrected, corrections = correct_sightings(captured)
    assert list(map(id, corrected)) == list(map(id, captured))  # a corrected message would be a new object
    assert corrections == []


def test_file_whose_second_half_is_older_gets_advice_to_use_reordercap():
    sent = ScriptedGossip().rounds(12)
    middle = len(sent) // 2
    _, (correction,) = correct_sightings(sent[middle:] + sent[:middle])
    assert correction.startswith(f"a.pcap: frame {sent[0].frame} is ")
    assert correction.endswith(" s older than the frames before it; sort the file with reordercap")


def test_frames_without_timestamps_keep_their_order():
    captured = [sighting_of(message, time=0) for message in ScriptedGossip().rounds(5)]
    corrected, _ = correct_sightings(captured)
    assert endpoints_and_data(corrected) == endpoints_and_data(captured)
