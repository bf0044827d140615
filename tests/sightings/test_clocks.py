# SPDX-License-Identifier: GPL-2.0-or-later
"""Clock offsets between captures, and clocks that are set during a capture."""

from __future__ import annotations

import pytest

from scapy_chitchat import sent_messages
from scapy_chitchat.sightings.clock_offsets import MAX_DRIFT, _first_after_step
from scapy_chitchat.sightings.endpoints import ACK
from tests.sightings.engine_events import troubles
from tests.support.scripted_gossip import (
    A,
    B,
    ScriptedGossip,
    captures_at_two_hosts,
    correct_sightings,
    endpoints_and_data,
    sighting_of,
    sorted_by_time,
)
from tests.support.scripted_messages import MS


@pytest.mark.parametrize("ahead", [2, 40, 1500, 8000, -700])
def test_constant_clock_offset_is_corrected_to_within_1_ms_and_reported(ahead):
    sent = ScriptedGossip().rounds(20)
    captures = captures_at_two_hosts(sent, {A.address}, lambda _: ahead)
    found, corrections = correct_sightings(sorted_by_time([*captures[0], *captures[1]]), ("a.pcap", "b.pcap"))
    assert endpoints_and_data(found) == endpoints_and_data(sent)
    assert all(abs(one.datagram.time - other.datagram.time) < MS for one, other in zip(found, sent, strict=True))
    shown = {2: "2.0 ms ahead", 40: "40.0 ms ahead", 1500: "1.5 s ahead", 8000: "8.0 s ahead", -700: "700.0 ms behind"}[
        ahead
    ]
    assert corrections[0] == f"b.pcap: the clock is {shown} (corrected)"
    assert not troubles(found)


@pytest.mark.parametrize("ahead", [30_000, -30_000, 3_600_000])
def test_offset_too_large_to_correct_is_reported_and_causes_no_restart_events(ahead):
    captures = captures_at_two_hosts(ScriptedGossip().rounds(60), {A.address}, lambda _: ahead)
    found, corrections = correct_sightings(sorted_by_time([*captures[0], *captures[1]]), ("a.pcap", "b.pcap"))
    assert "restarted" not in troubles(found)
    assert troubles(found).count("unanswered") < 5
    assert f"clock is {abs(ahead) / 1000:,.1f} s ahead" in corrections[0]
    assert "had to be skipped" in corrections[0]


def test_drifting_clock_is_corrected_and_reported_as_a_range():
    sent = ScriptedGossip().rounds(60)
    began = sent[0].datagram.time
    captures = captures_at_two_hosts(sent, {A.address}, lambda each: 10 + (each.datagram.time - began) / MS / 20_000)
    found, corrections = correct_sightings(sorted_by_time([*captures[0], *captures[1]]), ("a.pcap", "b.pcap"))
    assert sorted(endpoints_and_data(found)) == sorted(endpoints_and_data(sent))
    assert not troubles(found)
    assert corrections[0].startswith(
        ("b.pcap: the clock is between 10.1 ms ahead and 12.9", "b.pcap: the clock is between 10.1 ms ahead and 13.0")
    )


def test_clock_that_is_set_in_one_of_two_captures_is_corrected():
    sent = ScriptedGossip().rounds(12)
    turn = sent[0].datagram.time + 5_050 * MS  # in the middle of what is compared at a time
    captures = captures_at_two_hosts(sent, {A.address}, lambda each: 500 * (each.datagram.time > turn))
    found, corrections = correct_sightings(sorted_by_time([*captures[0], *captures[1]]), ("a.pcap", "b.pcap"))
    assert endpoints_and_data(found) == endpoints_and_data(sent)
    assert corrections[0].startswith("b.pcap: the clock is 500.")


def test_offset_is_found_from_handshakes_if_no_datagram_is_in_both_captures():
    sent = ScriptedGossip((A, B)).rounds(12)
    captures = [
        sighting_of(each, delay_ms=80 * (each.source == B.address), capture=int(each.source == B.address))
        for each in sent
    ]
    found, corrections = correct_sightings(sorted_by_time(captures), ("a.pcap", "b.pcap"))
    assert endpoints_and_data(found) == endpoints_and_data(sent)
    assert corrections[0] == "b.pcap: the clock is 80.0 ms ahead (corrected)"


def test_sent_messages_corrects_two_captures_without_knowing_their_names():
    sent = ScriptedGossip().rounds(12)
    captures = captures_at_two_hosts(sent, {A.address}, lambda _: 1500)
    found = list(sent_messages(sorted_by_time([*captures[0], *captures[1]])))
    assert endpoints_and_data(found) == endpoints_and_data(sent)


@pytest.mark.parametrize(("by", "shown"), [(3600_000, "forward 3,600.0 s"), (-3600_000, "back 3,600.0 s")])
def test_clock_jump_within_a_capture_is_removed_and_reported(by, shown):
    sent = ScriptedGossip().rounds(12)
    turn = len(sent) // 2
    found, corrections = correct_sightings(
        [sighting_of(each, delay_ms=by * (place >= turn)) for place, each in enumerate(sent)]
    )
    assert endpoints_and_data(found) == endpoints_and_data(sent)
    assert found[-1].datagram.time - found[0].datagram.time < 12_000 * MS
    assert corrections == [f"a.pcap: the clock jumped {shown} at frame {turn + 1} (corrected)"]


def test_real_gap_in_a_capture_is_not_mistaken_for_a_clock_jump():
    sent = ScriptedGossip().rounds(60)
    gone = [each for place, each in enumerate(sent) if not 200 <= place < 900]
    found, corrections = correct_sightings(gone)
    assert list(map(id, found)) == list(map(id, gone))
    assert not corrections


def test_frames_without_timestamps_keep_their_order():
    sent = [sighting_of(each, time=0) for each in ScriptedGossip().rounds(5)]
    assert endpoints_and_data(correct_sightings(sent)[0]) == endpoints_and_data(sent)


@pytest.mark.parametrize("by", [-3_600_000, 600_000])
def test_clock_jump_at_an_ack_is_removed_although_acks_have_no_heartbeat(by: int) -> None:
    sent = ScriptedGossip().rounds(12)
    turn = next(place for place, each in enumerate(sent) if place > len(sent) // 2 and each.data[3] == ACK)
    found, corrections = correct_sightings(
        [sighting_of(each, delay_ms=by * (place >= turn)) for place, each in enumerate(sent)]
    )
    assert endpoints_and_data(found) == endpoints_and_data(sent)
    assert found[-1].datagram.time - found[0].datagram.time < 12_000 * MS
    assert len(corrections) == 1


@pytest.mark.parametrize(("late", "place"), [(29, 2), (31, 0)])
def test_first_after_step_finds_a_step_only_between_two_steady_levels(late: int, place: int) -> None:
    assert _first_after_step([each * MAX_DRIFT for each in (0, late, 120, 120)]) == place
    assert _first_after_step([0, MAX_DRIFT - 1]) == 0
