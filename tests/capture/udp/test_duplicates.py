# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``drop_duplicates``, which drops datagrams that were captured twice but keeps those that were sent twice.

A node often sends the same Syn or Ack twice, but never the same SynAck. So a repeated SynAck must be a copy, and shows
what other copies in the same capture look like.
"""

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import CookedLinuxV2

from scapy_chitchat.capture import notes
from scapy_chitchat.capture.udp import duplicates
from scapy_chitchat.capture.udp.duplicates import DUPLICATE_WITHIN, Duplicates, FrameSighting
from tests.support.capture_files import pcap_bytes
from tests.support.packets import EMPTY_ACK, SYN
from tests.support.small_captures import read_capture_bytes

SYN_ACK = b"\x53\xb0\0\1" + bytes(3)
"""A SynAck with an empty digest and an empty delta."""
LINUX_COOKED_V2 = 276
INCOMING, OUTGOING = 0, 4


# --- in a capture file ---


def ipv6_packet(payload):
    """Return a packet without an IP identification, which would give its copies away."""
    return IPv6(src="fd00::1", dst="fd00::2") / UDP(sport=7280, dport=7280) / payload


def read_without_duplicates(packets, **file_options):
    return read_capture_bytes(pcap_bytes(map(bytes, packets), **file_options), drop_duplicates=True)


def test_packet_with_the_same_ip_id_is_only_dropped_with_drop_duplicates():
    original = IP(src="10.0.0.1", dst="10.0.0.2", id=7, ttl=64) / UDP(sport=7280, dport=7280) / SYN
    forwarded = IP(src="10.0.0.1", dst="10.0.0.2", id=7, ttl=63) / UDP(sport=7280, dport=7280) / SYN
    other_payload = IP(src="10.0.0.1", dst="10.0.0.2", id=7) / UDP(sport=7280, dport=7280) / EMPTY_ACK
    packets = [original, forwarded, other_payload]

    messages, _ = read_capture_bytes(pcap_bytes(map(bytes, packets)))
    assert messages == [SYN, SYN, EMPTY_ACK]

    messages, counters = read_without_duplicates(packets)
    assert messages == [SYN, EMPTY_ACK]
    assert counters.duplicates == 1


def test_drop_duplicates_keeps_identical_syns_and_acks_without_other_evidence():
    sent = [SYN, SYN, EMPTY_ACK, EMPTY_ACK]
    messages, counters = read_without_duplicates(map(ipv6_packet, sent))
    assert messages == sent
    assert counters.duplicates == 0


def test_repeated_syn_ack_teaches_that_copies_differ_in_their_link_header():
    sent = [SYN_ACK, SYN, SYN, EMPTY_ACK]
    frames = [
        CookedLinuxV2(proto=0x86DD, pkttype=direction) / ipv6_packet(message)
        for message in sent
        for direction in (OUTGOING, INCOMING)
    ]
    messages, counters = read_without_duplicates(frames, linktype=LINUX_COOKED_V2)
    assert messages == sent
    assert list(notes(counters)) == ["4 duplicate messages skipped"]


def test_repeated_syn_ack_teaches_how_many_frames_apart_copies_are():
    sent = [SYN_ACK, SYN, SYN, EMPTY_ACK]
    doubled = [ipv6_packet(message) for message in sent for _ in range(2)]
    messages, _ = read_without_duplicates(doubled)
    assert messages == sent


def test_packet_seen_inside_and_outside_a_tunnel_is_a_duplicate():
    plain = ipv6_packet(SYN)
    tunnelled = IP(src="10.0.0.1", dst="10.0.0.2") / plain
    messages, counters = read_without_duplicates([tunnelled, plain], step=1000)
    assert messages == [SYN]
    assert counters.duplicates == 1


# --- exact times, distances and limits ---


class Sightings:
    """Feeds datagrams between the same two sockets to ``Duplicates``. Times are in seconds."""

    def __init__(self):
        self._duplicates = Duplicates()

    def see(self, data, *, frame=1, time=0.0, interface=0, ip_id=0, capture=0):
        sighting = FrameSighting(time, frame, link=(interface, b""), ident=ip_id, tunnel=(), capture=capture)
        is_copy = self._duplicates.check_and_remember((b"from", 7280, b"to", 7280), data, sighting)
        return "copy" if is_copy else "original"


@pytest.fixture
def sightings():
    return Sightings()


@pytest.mark.parametrize(("gap", "expected"), [(DUPLICATE_WITHIN, "copy"), (DUPLICATE_WITHIN + 0.001, "original")])
def test_copy_must_arrive_within_duplicate_within(sightings, gap, expected):
    sightings.see(SYN, ip_id=7, time=0)
    assert sightings.see(SYN, ip_id=7, time=gap) == expected


def test_every_further_sighting_with_the_same_ip_id_is_a_copy(sightings):
    assert [sightings.see(SYN, ip_id=7) for _ in range(3)] == ["original", "copy", "copy"]


def test_syn_on_two_interfaces_is_not_a_copy_without_other_evidence(sightings):
    sightings.see(SYN, interface=0)
    assert sightings.see(SYN, interface=1) == "original"


def test_copies_across_interfaces_do_not_make_repeats_on_one_interface_copies(sightings):
    sightings.see(SYN_ACK, frame=1, interface=0)
    sightings.see(SYN_ACK, frame=2, interface=1)
    sightings.see(SYN, frame=3)
    assert sightings.see(SYN, frame=4) == "original"


@pytest.mark.parametrize(("gap", "expected"), [(0.002, "copy"), (0.003, "original")])
def test_copy_may_take_twice_as_long_as_that_of_a_syn_ack(sightings, gap, expected):
    sightings.see(SYN_ACK, frame=1, time=0)
    sightings.see(SYN, frame=2, time=0)
    sightings.see(SYN_ACK, frame=3, time=0.001)
    assert sightings.see(SYN, frame=4, time=gap) == expected


def test_repeat_at_another_distance_than_the_syn_acks_is_not_a_copy(sightings):
    sightings.see(SYN_ACK, frame=1)
    sightings.see(SYN_ACK, frame=2)
    sightings.see(SYN, frame=3)
    assert sightings.see(SYN, frame=5) == "original"


def test_distance_between_copies_is_measured_across_rotated_files(sightings):
    sightings.see(SYN_ACK, capture=0, frame=1, time=0)
    sightings.see(SYN_ACK, capture=0, frame=2, time=0.001)
    sightings.see(SYN, capture=0, frame=3, time=0.002)
    assert sightings.see(SYN, capture=1, frame=1, time=0.003) == "copy"


@pytest.mark.parametrize(("distance", "expected"), [(2, "copy"), (3, "original")])
def test_only_a_limited_number_of_distances_is_learned(sightings, monkeypatch, distance, expected):
    monkeypatch.setattr(duplicates, "_MAX_DISTANCES", 2)
    for syn_ack_distance in (1, 2, 3):
        sightings.see(SYN_ACK, frame=10 * syn_ack_distance)
        sightings.see(SYN_ACK, frame=10 * syn_ack_distance + syn_ack_distance)
    sightings.see(SYN, frame=100)
    assert sightings.see(SYN, frame=100 + distance) == expected


@pytest.mark.parametrize(("others", "expected"), [(2, "copy"), (3, "original")])
def test_only_max_remembered_datagrams_are_compared(sightings, monkeypatch, others, expected):
    monkeypatch.setattr(duplicates, "MAX_REMEMBERED", 3)
    sightings.see(SYN, ip_id=1)
    for number in range(others):
        sightings.see(SYN, ip_id=100 + number)
    assert sightings.see(SYN, ip_id=1) == expected


# --- several captures ---


def test_datagram_in_two_captures_that_run_together_is_a_copy(sightings):
    sightings.see(EMPTY_ACK, capture=1, time=0)
    sightings.see(SYN, capture=0, time=0.001)
    assert sightings.see(SYN, capture=1, time=0.002) == "copy"


def test_repeat_in_the_next_rotated_file_is_not_a_copy(sightings):
    sightings.see(SYN, capture=0, time=0)
    assert sightings.see(SYN, capture=1, time=0.001) == "original"


def test_repeat_is_not_a_copy_if_the_next_file_starts_just_as_the_first_one_ends(sightings):
    sightings.see(SYN, capture=0, time=0)
    sightings.see(EMPTY_ACK, capture=1, time=0)
    assert sightings.see(SYN, capture=1, time=0.001) == "original"


def test_repeat_is_a_copy_if_the_first_capture_continues_after_the_second_one_starts(sightings):
    sightings.see(SYN, capture=0, time=0)
    sightings.see(EMPTY_ACK, capture=1, time=0)
    sightings.see(SYN_ACK, capture=0, time=0.001)
    assert sightings.see(SYN, capture=1, time=0.002) == "copy"


def test_datagram_with_the_same_timestamp_in_two_captures_is_a_copy(sightings):
    sightings.see(SYN, capture=0, time=0)
    assert sightings.see(SYN, capture=1, time=0) == "copy"
