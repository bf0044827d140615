# SPDX-License-Identifier: GPL-2.0-or-later
"""Imitates the many ways in which people capture a cluster.

Each method takes a complete ``Recording``, and returns the ``Capture`` that a user would have got. Any randomness is
seeded, so a method always gives the same frames.
"""

import random
import socket
from collections import deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

from scapy_chitchat.capture import Frame
from tests.support.trust.frames import (
    ACK,
    SYN,
    SYN_ACK,
    arrived_late,
    as_linux_cooked,
    datagram_key,
    delayed,
    destination,
    epoch_seconds,
    in_vxlan,
    message_type,
    on_vlan,
    sorted_by_time,
    source,
    truncated,
    with_addresses,
)
from tests.support.truth import Truth


class Recording(NamedTuple):
    """All the traffic of a cluster. A datagram on a slow link appears twice: when it was sent, and when it arrived."""

    truth: Truth
    frames: Sequence[Frame]
    hosts: Sequence[bytes]
    """The IP addresses of the nodes. Each node has its own host."""
    faulty: bytes
    """A host that is affected by a fault, or an arbitrary one if the cluster is healthy."""
    neighbour: Sequence[Frame] = ()
    """The frames of a second, healthy cluster that uses the same addresses."""


class Capture(NamedTuple):
    """The frames in each of a user's capture files."""

    files: list[list[Frame]]
    options: tuple[str, ...] = ()
    """The options that the user passes along with the files."""
    real_times: Callable[[float], Sequence[float]] = lambda shown: (shown,)
    """Converts a time in the capture to the real times that it may stand for. The result is empty if they can't be
    known."""


def sent(recording):
    """Return each datagram once, with the time at which it was sent."""
    return [frame for frame in recording.frames if not arrived_late(frame)]


def at_hosts(recording, hosts):
    """Return what tcpdump would see on these hosts: outgoing frames as they leave, and incoming ones as they arrive."""
    late = {datagram_key(frame) for frame in recording.frames if arrived_late(frame)}
    seen = []
    for frame in recording.frames:
        if source(frame) in hosts:
            if not arrived_late(frame):
                seen.append(frame)
        elif destination(frame) in hosts and (arrived_late(frame) or datagram_key(frame) not in late):
            seen.append(frame)
    return seen


def middle(frames):
    """Return the time halfway through a capture, in the unit of its timestamps."""
    return (frames[0].time + frames[-1].time) // 2


# --- all the traffic, with flaws ---


def whole(recording):
    return Capture([sent(recording)])


def written_out_of_order(recording):
    """With several receive queues, the timestamps are right, but the frames are written in the wrong order."""
    rng = random.Random(1)
    return Capture([sorted(sent(recording), key=lambda frame: frame.time + rng.uniform(0, 300))])


def stamped_out_of_order(recording):
    """The timestamps are up to 0.3 ms late, and the frames are sorted by them."""
    rng = random.Random(2)
    return Capture([sorted_by_time(delayed(frame, rng.uniform(0, 0.0003)) for frame in sent(recording))])


def coarse_times(recording):
    """The clock only ticks every 10 ms."""
    return Capture([[frame._replace(time=frame.time // 10_000 * 10_000) for frame in sent(recording)]])


def copies(number, *options):
    """Each frame appears several times, as with ``-i any`` on a Kubernetes host: at the pod, the bridge and the
    card."""

    def method(recording):
        rng = random.Random(3)
        seen = []
        for frame in sent(recording):
            at = 0.0
            for copy in range(number):
                seen.append(delayed(as_linux_cooked(frame, 2 + copy, hops=copy // 2), at))
                at += rng.uniform(2e-6, 40e-6)
        return Capture([sorted_by_time(seen)], options)

    return method


def copies_by_direction(recording):
    """A host's outgoing frames appear once, and its incoming frames three times."""
    host, rng = recording.faulty, random.Random(4)
    seen = []
    for frame in at_hosts(recording, [host]):
        for copy in range(3 if destination(frame) == host else 1):
            seen.append(delayed(as_linux_cooked(frame, 2 + copy), copy * rng.uniform(2e-6, 40e-6)))
    return Capture([sorted_by_time(seen)])


def mirrored(recording):
    """A switch mirrors both ports, so each frame appears twice with identical bytes."""
    rng = random.Random(5)
    return Capture(
        [sorted_by_time(delayed(frame, at) for frame in sent(recording) for at in (0, rng.uniform(1e-6, 2e-4)))]
    )


def overlay(recording):
    """On an overlay network, each datagram appears both on its own and inside its VXLAN tunnel."""
    outer = [socket.inet_aton("192.0.2.1"), socket.inet_aton("192.0.2.2")]
    seen = []
    for frame in sent(recording):
        seen += [frame, delayed(in_vxlan(frame, 42, outer), 15e-6)]
    return Capture([sorted_by_time(seen)])


def two_hosts(ahead, *options):
    """There are two captures, each from half of the hosts.

    ``ahead`` takes the fraction of the capture that has passed, and returns how many seconds the second clock is ahead.
    """

    def method(recording):
        half = len(recording.hosts) // 2
        second_half = recording.hosts[half:]
        one, other = at_hosts(recording, recording.hosts[:half]), at_hosts(recording, second_half)
        # Frames from the first half take a moment to get here.
        arrived = sorted_by_time(frame if source(frame) in second_half else delayed(frame, 80e-6) for frame in other)
        first, length = epoch_seconds(arrived[0]), epoch_seconds(arrived[-1]) - epoch_seconds(arrived[0])
        moved = [delayed(frame, ahead((epoch_seconds(frame) - first) / length)) for frame in arrived]
        return Capture([one, moved], options, lambda shown: (shown, *(shown - ahead(progress) for progress in (0, 1))))

    return method


def twice_the_same(recording):
    """The same capture is passed twice, as when ``*.pcap`` also matches a copy."""
    return Capture([sent(recording), sent(recording)])


def tagged_one_way(recording):
    """The network cards strip the VLAN tag from incoming frames, but leave it on outgoing ones."""
    first = recording.hosts[: len(recording.hosts) // 2]
    return Capture([[on_vlan(frame, 10) if source(frame) in first else frame for frame in sent(recording)]])


# --- clocks ---


def clock_jumps(jump):
    """The capturing host's clock jumps by this many seconds halfway through. The commands should correct that."""

    def method(recording):
        frames = sent(recording)
        changeover = middle(frames)
        return Capture([[delayed(frame, jump) if frame.time >= changeover else frame for frame in frames]])

    return method


def without_times(recording):
    return Capture([[frame._replace(time=0) for frame in sent(recording)]], (), lambda shown: ())


# --- part of the traffic ---


def with_random_loss(share):
    """This fraction of the frames is missing at random."""

    def method(recording):
        rng = random.Random(6)
        return Capture([[frame for frame in sent(recording) if rng.random() >= share]])

    return method


def losing_a_burst(length):
    """All frames are missing for some seconds, as when the disk is slow or tcpdump is restarted."""

    def method(recording):
        frames = sent(recording)
        start = middle(frames)
        end = start + length * 10 ** frames[0].decimals
        return Capture([[frame for frame in frames if not start <= frame.time < end]])

    return method


def sent_by_one(recording):
    return Capture([[frame for frame in sent(recording) if source(frame) == recording.faulty]])


def received_by_one(recording):
    seen = at_hosts(recording, [recording.faulty])
    return Capture([[frame for frame in seen if destination(frame) == recording.faulty]])


def at_faulty_host(recording):
    """tcpdump runs on the host that has the fault."""
    return Capture([at_hosts(recording, [recording.faulty])])


def at_other_host(recording):
    """tcpdump runs on a host that doesn't have the fault."""
    return Capture([at_hosts(recording, [next(host for host in recording.hosts if host != recording.faulty)])])


def at_half(recording):
    """tcpdump runs on every other host, and their clocks agree."""
    return Capture([at_hosts(recording, recording.hosts[::2])])


def from_the_middle(recording):
    frames = sent(recording)
    changeover = frames[0].time + (frames[-1].time - frames[0].time) // 4
    return Capture([[frame for frame in frames if frame.time >= changeover]])


def snapped(recording):
    """``tcpdump -s 128`` truncates the longer messages."""
    return Capture([[truncated(frame, 128) for frame in sent(recording)]])


# --- other networks ---


def two_vlans(recording):
    """Two clusters use the same addresses on different VLANs. The second is already running when the capture begins."""
    ours = sent(recording)
    started = epoch_seconds(recording.neighbour[0]) + 2
    shift = epoch_seconds(ours[0]) - started
    running = [
        packet for packet in recording.neighbour if epoch_seconds(packet) >= started and not arrived_late(packet)
    ]
    theirs = [delayed(frame, shift) for frame in running]
    last = ours[-1].time
    return Capture(
        [
            sorted_by_time(
                [on_vlan(packet, 10) for packet in ours]
                + [on_vlan(packet, 20) for packet in theirs if packet.time <= last]
            )
        ]
    )


def behind_nat(recording):
    """One node's address is translated in the handshakes that it starts. Others reach it at its advertised address."""
    node, outside = recording.hosts[-1], socket.inet_aton("192.0.2.9")
    seen, was_translated = [], {}
    for frame in sent(recording):
        ends, kind = (source(frame), destination(frame)), message_type(frame)
        if kind is not None:
            was_translated[ends] = kind == SYN_ACK if ends[1] == node else kind in (SYN, ACK)
        translated = node in ends and was_translated.get(ends, False)
        seen.append(
            with_addresses(frame, *(outside if host == node else host for host in ends)) if translated else frame
        )
    return Capture([seen])


SERVICE = socket.inet_aton("10.96.0.10")
"""The virtual address of a Kubernetes Service."""


def with_service(frames, pod, seed):
    """Yield each frame along with its translated form as the pod sees it, or None if it isn't translated.

    Every other handshake that the pod starts with its seed goes through the Service.
    """
    was_translated, waiting, acknowledged, syns = {}, deque(), False, 0
    for frame in frames:
        ends, kind = (source(frame), destination(frame)), message_type(frame)
        translated = kind is None and was_translated.get(ends, False)
        if ends == (pod, seed) and kind == SYN:
            syns += 1
            translated = syns % 2 == 1
            waiting.append(translated)
        elif ends == (seed, pod) and kind == SYN_ACK and waiting:
            translated = acknowledged = waiting.popleft()
        elif ends == (pod, seed) and kind == ACK:
            translated = acknowledged
        was_translated[ends] = translated
        yield (
            frame,
            with_addresses(frame, *(SERVICE if host == seed else host for host in ends)) if translated else None,
        )


def service_address(recording):
    """The capture is made inside a pod that reaches its seed through a Service."""
    seed, pod = recording.hosts[0], recording.hosts[-1]
    frames = with_service(at_hosts(recording, [pod]), pod, seed)
    return Capture([[inside or frame for frame, inside in frames]])


def service_on_any(recording):
    """Like ``service_address``, but with ``-i any`` on the pod's host, which sees frames before and after
    translation."""
    seed, pod = recording.hosts[0], recording.hosts[-1]
    seen = []
    for frame, inside in with_service(at_hosts(recording, [pod]), pod, seed):
        first, second = (inside or frame, frame) if source(frame) == pod else (frame, inside or frame)
        seen += [as_linux_cooked(first, 2), delayed(as_linux_cooked(second, 3, hops=1), 12e-6)]
    return Capture([sorted_by_time(seen)])


CAPTURE_METHODS = {
    "whole": whole,
    "written out of order": written_out_of_order,
    "stamped out of order": stamped_out_of_order,
    "times of 10 ms": coarse_times,
    "each frame twice": copies(2),
    "each frame three times": copies(3),
    "three times, --dedup": copies(3, "--dedup"),
    "one copy sent, three received": copies_by_direction,
    "mirrored twice": mirrored,
    "overlay and inside": overlay,
    "two hosts, 2 ms apart": two_hosts(lambda progress: 0.002),
    "two hosts, 40 ms apart": two_hosts(lambda progress: 0.04),
    "two hosts, 1.5 s apart": two_hosts(lambda progress: 1.5),
    "two hosts, one clock drifts": two_hosts(lambda progress: 0.05 * progress),
    "two hosts, one clock is set": two_hosts(lambda progress: 0.5 * (progress > 0.5)),
    "two hosts, --dedup": two_hosts(lambda progress: 0, "--dedup"),
    "two hosts, 40 ms, --dedup": two_hosts(lambda progress: -0.04, "--dedup"),
    "the same file twice": twice_the_same,
    "VLAN tags one way": tagged_one_way,
    "clock an hour ahead": clock_jumps(3600),
    "clock 5 s back": clock_jumps(-5),
    "all times 0": without_times,
    "5 % missing": with_random_loss(0.05),
    "half missing": with_random_loss(0.5),
    "2 s missing": losing_a_burst(2),
    "begun late": from_the_middle,
    "-s 128": snapped,
    "sent by one": sent_by_one,
    "received by one": received_by_one,
    "the faulty host": at_faulty_host,
    "another host": at_other_host,
    "every second host": at_half,
    "two VLANs": two_vlans,
    "a node behind NAT": behind_nat,
    "a Service address": service_address,
    "a Service, -i any": service_on_any,
}
"""The methods, by the names that are used in test IDs and reports."""
