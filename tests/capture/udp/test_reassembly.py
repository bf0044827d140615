# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the reassembly of IP fragments: order, copies, overlaps, timeouts and limits.

The first half reads real IPv4 and IPv6 fragments from a capture. The second half feeds small pieces straight to the
``Reassembler``, which makes exact sizes and times easier to see.
"""

import io
import random
import tracemalloc

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6, IPv6ExtHdrFragment

from scapy_chitchat import read_messages
from scapy_chitchat.capture import Counters, DatagramReader, Frame, notes
from scapy_chitchat.capture.udp import reassembly
from scapy_chitchat.capture.udp.reassembly import (
    FRAGMENT_TIMEOUT,
    MAX_REMEMBERED,
    MAX_REMEMBERED_PIECES,
    PACKET_COST,
    PIECE_COST,
    Piece,
    Reassembler,
)
from scapy_chitchat.net.packets import PROTOCOL_UDP
from tests.support.capture_files import RAW_IP, pcap_bytes, timed_pcap_bytes
from tests.support.encapsulations import IPV4_PACKET
from tests.support.packets import LARGE_SYN, SYN
from tests.support.small_captures import ip_fragments, read_capture_bytes

# --- fragments in a capture ---

DATAGRAM = bytes(UDP(sport=7280, dport=7281, chksum=0) / LARGE_SYN)
END = len(DATAGRAM)


def ipv4_fragment(start, end, *, more=True):
    """Return a fragment with these bytes of DATAGRAM. It is padded if ``end`` is beyond the datagram."""
    header = IP(src="10.0.0.1", dst="10.0.0.2", id=7, proto=PROTOCOL_UDP, frag=start // 8, flags="MF" if more else 0)
    return bytes(header / DATAGRAM[start:end].ljust(end - start, b"x"))


def ipv6_fragment(start, end, *, more=True):
    header = IPv6(src="fd00::1", dst="fd00::2") / IPv6ExtHdrFragment(id=7, nh=PROTOCOL_UDP, offset=start // 8, m=more)
    return bytes(header / DATAGRAM[start:end].ljust(end - start, b"x"))


both_ip_versions = pytest.mark.parametrize("fragment", [ipv4_fragment, ipv6_fragment], ids=["IPv4", "IPv6"])


def all_fragments(fragment):
    return [fragment(start, min(start + 1400, END), more=start + 1400 < END) for start in range(0, END, 1400)]


def at(seconds, *frames):
    return [(seconds, frame) for frame in frames]


def read(timed_frames, **options):
    return read_capture_bytes(timed_pcap_bytes(timed_frames), **options)


@both_ip_versions
def test_shuffled_and_duplicated_fragments_are_reassembled(fragment):
    fragments = all_fragments(fragment)
    for seed in range(8):
        rng = random.Random(seed)
        frames = fragments + rng.sample(fragments, 5)
        rng.shuffle(frames)
        messages, counters = read(at(0, *frames))
        assert messages == [LARGE_SYN], f"seed {seed}"
        assert counters.fragments == len(frames)


def test_fragmented_message_has_the_number_of_its_last_frame():
    first, *rest = ip_fragments()
    messages = read_messages(io.BytesIO(pcap_bytes([*rest, IPV4_PACKET, first])))
    assert {message.data: message.frame for message in messages} == {SYN: len(rest) + 1, LARGE_SYN: len(rest) + 2}


def test_late_copy_of_a_fragment_is_not_counted_as_a_loss():
    doubled = [frame for frame in ip_fragments() for _ in range(2)]
    messages, counters = read(at(0, *doubled))
    assert messages == [LARGE_SYN]
    assert counters.incomplete == 0


@both_ip_versions
def test_refragmented_copies_do_not_count_as_overlapping(fragment):
    """This happens when capturing on both sides of a router whose second link has a smaller MTU."""
    frames = [fragment(0, 2400), fragment(0, 1200), fragment(1200, 2400), fragment(0, 2400)]
    messages, counters = read(at(0, *frames, fragment(2400, END, more=False)))
    assert messages == [LARGE_SYN]
    assert (counters.overlapping, counters.incomplete) == (0, 0)


@both_ip_versions
@pytest.mark.parametrize(
    ("start", "end", "more"),
    [
        pytest.param(800, 3200, True, id="overlaps two fragments"),
        pytest.param(2392, END, False, id="starts before the last fragment"),
        pytest.param(2400, END + 100, False, id="claims a later end"),
        pytest.param(2400, 2480, False, id="claims an earlier end"),
    ],
)
def test_overlapping_fragments_drop_their_datagram(fragment, start, end, more):
    """Linux does the same for both IP versions (net/ipv4/inet_fragment.c), and RFC 5722 requires it for IPv6."""
    first, middle, last = fragment(0, 1200), fragment(1200, 2400), fragment(2400, END, more=False)
    messages, counters = read(at(0, first, last, fragment(start, end, more=more), middle))
    assert messages == []
    assert (counters.overlapping, counters.incomplete) == (1, 0)
    assert list(notes(counters)) == ["1 datagram skipped: the fragments overlap, so a node would drop them too"]


@both_ip_versions
def test_ip_id_of_a_dropped_datagram_can_be_reused_after_the_timeout(fragment):
    overlapping = at(0, fragment(0, 1200), fragment(800, 2400))
    messages, _ = read(overlapping + at(60, *all_fragments(fragment)))
    assert messages == [LARGE_SYN]


@both_ip_versions
def test_last_fragment_may_arrive_exactly_at_fragment_timeout(fragment):
    *others, last = all_fragments(fragment)
    messages, counters = read(at(0, *others) + at(FRAGMENT_TIMEOUT, last))
    assert messages == [LARGE_SYN]
    assert (counters.reassembled, counters.incomplete) == (1, 0)


@both_ip_versions
def test_fragments_expire_after_fragment_timeout(fragment):
    *others, last = all_fragments(fragment)
    messages, counters = read(at(0, *others) + at(FRAGMENT_TIMEOUT + 1, last))
    assert messages == []
    assert (counters.reassembled, counters.incomplete) == (0, 2)  # the late fragment starts a packet of its own


def test_unrelated_frame_with_a_future_timestamp_does_not_expire_fragments():
    first, *rest = ip_fragments()
    messages, counters = read(at(0, first) + at(100, IPV4_PACKET) + at(0.001, *rest))
    assert messages == [SYN, LARGE_SYN]
    assert counters.incomplete == 0


def test_one_fragment_with_a_future_timestamp_does_not_expire_its_packet():
    first, second, *rest = ip_fragments()
    messages, _ = read(at(0, first) + at(100, second) + at(0.001, *rest))
    assert messages == [LARGE_SYN]


@pytest.mark.parametrize(
    "new_payload", [LARGE_SYN[::-1], LARGE_SYN[:-1] + b"x"], ids=["different start", "same first fragments"]
)
def test_expired_fragments_are_not_mixed_into_a_new_packet_with_the_same_id(new_payload):
    old, new = ip_fragments(), ip_fragments(payload=new_payload)
    messages, counters = read(at(0, *old[:3]) + at(FRAGMENT_TIMEOUT + 1, *new), ports=[7280])
    assert messages == [new_payload]
    assert counters.incomplete == 1


@pytest.mark.parametrize("was_complete", [True, False], ids=["old packet complete", "old packet incomplete"])
def test_reused_ip_id_is_recognized_when_fragments_arrive_in_reverse(was_complete):
    """The packets only differ in the fragment that arrives last, and no other frame confirms that time has passed."""
    new_payload = LARGE_SYN.replace(b"n0000", b"other")
    old = ip_fragments() if was_complete else ip_fragments()[:1]
    messages, counters = read(at(0, *old) + at(60, *reversed(ip_fragments(payload=new_payload))))
    assert messages == ([LARGE_SYN, new_payload] if was_complete else [new_payload])
    assert counters.incomplete == (0 if was_complete else 1)


@pytest.mark.parametrize(
    ("frames", "expected"),
    [
        pytest.param(ip_fragments()[:1], True, id="first fragment of a message"),
        pytest.param(ip_fragments()[:2], False, id="two fragments"),
        pytest.param(ip_fragments(payload=bytes(2000))[:1], False, id="not a message"),
        pytest.param(ip_fragments() + ip_fragments()[:1], False, id="late copy"),
    ],
)
def test_has_lone_first_fragment_detects_the_effect_of_a_port_filter(frames, expected):
    reader = DatagramReader()
    for number, data in enumerate(frames, 1):
        reader.read(Frame(number, time=10, decimals=0, linktype=RAW_IP, data=data, length=len(data)))
    assert reader.has_lone_first_fragment(before=11) is expected
    assert not reader.has_lone_first_fragment(before=10)


def test_keep_frames_counts_whole_frames_towards_max_waiting_bytes(monkeypatch):
    """Each fragment is tiny, but its frame is padded to 60 kB, so there is only room for three of them."""
    monkeypatch.setattr(reassembly, "MAX_WAITING_BYTES", 200_000)
    counters = Counters()
    reader = DatagramReader(counters, keep_frames=True)
    for ip_id in range(10):
        data = bytes(IP(src="10.0.0.1", dst="10.0.0.2", id=ip_id, flags="MF") / UDP()) + bytes(60_000)
        reader.read(Frame(number=ip_id + 1, time=0, decimals=6, linktype=RAW_IP, data=data, length=len(data)))
    assert (counters.fragments, counters.incomplete) == (10, 7)


# --- the Reassembler ---


class Fragments:
    """Feeds fragments to a Reassembler, and collects the payloads that it completes."""

    def __init__(self):
        self.counters = Counters()
        self.reassembler = Reassembler(self.counters)
        self.payloads = []

    def add(self, offset, data, *, last=False, packet=1, time=0, confirmed_time=0, length=None):
        """``confirmed_time`` is a time that the frame before this one has reached too."""
        piece = Piece(offset, more=not last, length=length or len(data), data=data, frames=(), time=time)
        payload = self.reassembler.add(packet, piece, confirmed_time)
        if payload:
            self.payloads.append(payload.data)

    def add_whole_packet(self, *, packet=1):
        self.add(0, A, packet=packet)
        self.add(8, B, last=True, packet=packet)

    def finish(self):
        """End the capture, and return how many packets were lost."""
        self.reassembler.finish()
        return self.counters.incomplete


A, B, C = b"aaaaaaaa", b"bbbbbbbb", b"cccccccc"
"""Fragment offsets are multiples of eight bytes."""
TOO_LATE = FRAGMENT_TIMEOUT + 1


@pytest.fixture
def fragments():
    return Fragments()


@pytest.mark.parametrize("tail", [b"b", B, B + b"c"])
def test_last_fragment_may_have_any_size(fragments, tail):
    fragments.add(8, tail, last=True)
    fragments.add(0, A)
    assert fragments.payloads == [A + tail]


def test_payload_ends_where_the_capture_truncated_a_fragment(fragments):
    fragments.add(0, A[:5], length=8)
    fragments.add(8, B, last=True)
    assert fragments.payloads == [A[:5]]


def test_copy_of_the_last_fragment_is_not_an_overlap(fragments):
    fragments.add(8, B, last=True)
    fragments.add(8, B, last=True)
    fragments.add(0, A)
    assert fragments.payloads == [A + B]


def test_last_fragment_that_ends_before_known_bytes_drops_the_packet(fragments):
    fragments.add(16, C)
    fragments.add(8, B, last=True)
    assert fragments.counters.overlapping == 1


def test_on_loss_gets_the_first_fragment_and_the_time_of_each_lost_packet(fragments):
    losses = []
    fragments.reassembler.on_loss = lambda first_fragment, time, _: losses.append((first_fragment, time))
    fragments.add(0, A, packet=1, time=5)
    fragments.add(8, B, packet=2, time=6)
    fragments.finish()
    assert losses == [(A, 5), (None, 6)]


@pytest.mark.parametrize(("offsets", "first_only"), [([0], 1), ([8], 0), ([0, 8], 0)])
def test_first_only_counts_lost_packets_that_have_just_their_first_fragment(fragments, offsets, first_only):
    for offset in offsets:
        fragments.add(offset, A)
    assert fragments.finish() == 1
    assert fragments.counters.first_only == first_only


def test_give_up_before_only_drops_packets_that_began_earlier(fragments):
    for time in (1, 2, 3):
        fragments.add(0, A, packet=time, time=time)
    fragments.reassembler.give_up_before(2)
    assert fragments.counters.incomplete == 1


@pytest.mark.parametrize(("confirmed_time", "lost"), [(FRAGMENT_TIMEOUT, 0), (TOO_LATE, 1)])
def test_late_fragment_expires_its_packet_if_the_previous_frame_was_late_too(fragments, confirmed_time, lost):
    fragments.add(0, A)
    fragments.add(8, B, time=TOO_LATE, confirmed_time=confirmed_time)
    assert fragments.counters.incomplete == lost


@pytest.mark.parametrize(
    ("data", "time", "lost"),
    [
        pytest.param(B, TOO_LATE, 1, id="different bytes"),
        pytest.param(A, TOO_LATE, 0, id="same bytes"),
        pytest.param(B, FRAGMENT_TIMEOUT, 0, id="different bytes, but just in time"),
    ],
)
def test_late_fragment_expires_its_packet_if_it_has_different_bytes(fragments, data, time, lost):
    fragments.add(0, A)
    fragments.add(0, data, time=time)
    assert fragments.counters.incomplete == lost


def test_fragments_that_have_not_expired_move_to_the_restarted_packet(fragments):
    fragments.add(0, A, time=0)
    fragments.add(8, B, time=10)
    fragments.add(0, C, time=10 + FRAGMENT_TIMEOUT)
    fragments.add(16, C, last=True, time=10 + FRAGMENT_TIMEOUT)
    assert fragments.payloads == [C + B + C]


@pytest.mark.parametrize(
    ("data", "time", "lost"),
    [
        pytest.param(A, FRAGMENT_TIMEOUT, 0, id="copy"),
        pytest.param(A, TOO_LATE, 1, id="too late to be a copy"),
        pytest.param(C, 0, 1, id="different bytes"),
    ],
)
def test_fragment_after_its_packet_is_complete_is_a_loss_unless_it_is_a_copy(fragments, data, time, lost):
    fragments.add_whole_packet()
    fragments.add(0, data, time=time)
    assert fragments.finish() == lost


def test_new_packet_with_the_same_id_is_not_mixed_with_late_copies(fragments):
    fragments.add_whole_packet()
    fragments.add(0, A)  # a late copy
    fragments.add(8, C, last=True)
    fragments.add(0, C)
    assert fragments.payloads == [A + B, C + C]


@pytest.mark.parametrize(("completed", "lost"), [(MAX_REMEMBERED, 0), (MAX_REMEMBERED + 1, 1)])
def test_late_copies_are_recognized_for_max_remembered_packets(fragments, completed, lost):
    for packet in range(completed):
        fragments.add_whole_packet(packet=packet)
    assert fragments.counters.reassembled == completed
    fragments.add(8, B, last=True, packet=0)
    assert fragments.finish() == lost


@pytest.mark.parametrize(("pieces", "lost"), [(MAX_REMEMBERED_PIECES, 0), (MAX_REMEMBERED_PIECES + 1, 1)])
def test_late_copies_are_recognized_for_packets_of_up_to_max_remembered_pieces(fragments, pieces, lost):
    for index in range(pieces):
        fragments.add(8 * index, A, last=index == pieces - 1)
    fragments.add(0, A)
    assert fragments.finish() == lost


@pytest.mark.parametrize(
    ("limit", "value"), [("MAX_WAITING", 10), ("MAX_WAITING_BYTES", 10 * (PACKET_COST + PIECE_COST + len(A)))]
)
def test_oldest_incomplete_packets_are_dropped_at_the_limits(fragments, monkeypatch, limit, value):
    monkeypatch.setattr(reassembly, limit, value)  # room for ten packets
    for packet in range(12):
        fragments.add(0, b"packet%02d" % packet, packet=packet)
    assert fragments.counters.incomplete == 2

    for packet in (2, 11, 1):
        fragments.add(8, B, last=True, packet=packet)
    assert fragments.payloads == [b"packet02" + B, b"packet11" + B]
    assert fragments.finish() == 10  # packet 1 only counts once


@pytest.mark.parametrize("seed", range(20))
def test_fragments_of_evicted_packets_do_not_evict_others(fragments, monkeypatch, seed):
    monkeypatch.setattr(reassembly, "MAX_WAITING", 10)
    rng = random.Random(seed)
    count = rng.randint(11, 40)
    offsets = [rng.sample([0, 8, 16], 3) for _ in range(count)]
    for turn in range(3):
        for packet in rng.sample(range(count), count):
            offset = offsets[packet][turn]
            fragments.add(offset, A, last=offset == 16, packet=packet)
    assert len(fragments.payloads) == 10
    assert fragments.finish() == count - 10
    assert fragments.counters.first_only == 0


@pytest.mark.parametrize(("offsets", "time"), [((0, 8), 1), ((8, 0), TOO_LATE)], ids=["same start", "much later"])
def test_identification_of_an_evicted_packet_can_be_reused(fragments, monkeypatch, offsets, time):
    monkeypatch.setattr(reassembly, "MAX_WAITING", 1)
    fragments.add(0, A, packet=1)
    fragments.add(0, A, packet=2)
    for offset in offsets:
        fragments.add(offset, B, last=offset == 8, packet=1, time=time)
    assert fragments.payloads == [B + B]


def test_memory_use_stays_near_max_waiting_bytes(fragments, monkeypatch):
    """Tiny fragments are the worst case, because they are almost all overhead."""
    limit = 500_000
    monkeypatch.setattr(reassembly, "MAX_WAITING_BYTES", limit)
    tracemalloc.start()
    try:
        for packet in range(16):
            for index in range(500):
                fragments.add(8 * index, bytes(8), packet=packet)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert fragments.counters.incomplete > 0
    assert peak < 1.5 * limit
