# SPDX-License-Identifier: GPL-2.0-or-later
"""The ways in which people capture a cluster: each makes of a whole recording what such a capture would have.

A way is a pure function of a Recording and gives a Capture. Chance is seeded: a way always gives the same frames.
"""

from __future__ import annotations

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
    """A cluster whose every datagram was captured, when it was sent and, behind a slow link, when it arrived."""

    truth: Truth
    frames: Sequence[Frame]
    hosts: Sequence[bytes]
    """The addresses of its nodes, each a host of its own."""
    faulty: bytes
    """The host that the first fault is about; any where there is none."""
    neighbour: Sequence[Frame] = ()
    """The frames of another, healthy cluster with the same addresses."""


class Capture(NamedTuple):
    """What somebody captured."""

    files: list[list[Frame]]
    options: tuple[str, ...] = ()
    """What they give to the command beside the files."""
    real_times: Callable[[float], Sequence[float]] = lambda shown: (shown,)
    """When something may have happened of which the capture says when; nothing where that cannot be known."""


def sent(recording):
    """Every datagram once, when it was sent."""
    return [frame for frame in recording.frames if not arrived_late(frame)]


def at_hosts(recording, hosts):
    """What tcpdump sees on some of the hosts: what they sent, and what arrived there."""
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
    """The time half-way through a capture, in its own unit."""
    return (frames[0].time + frames[-1].time) // 2


# --- all of it, imperfectly ---


def whole(recording):
    return Capture([sent(recording)])


def written_out_of_order(recording):
    """Several receive queues: the times are right, the order in the file is not."""
    choice = random.Random(1)
    return Capture([sorted(sent(recording), key=lambda frame: frame.time + choice.uniform(0, 300))])


def stamped_out_of_order(recording):
    """Time stamps that are late by up to 0.3 ms, and the file in their order."""
    choice = random.Random(2)
    return Capture([sorted_by_time(delayed(frame, choice.uniform(0, 0.0003)) for frame in sent(recording))])


def coarse_times(recording):
    """A clock that ticks every 10 ms."""
    return Capture([[frame._replace(time=frame.time // 10_000 * 10_000) for frame in sent(recording)]])


def copies(number, *options):
    """Each frame so many times, as ``-i any`` on a Kubernetes node sees it: at the pod, the bridge and the card."""

    def way(recording):
        choice = random.Random(3)
        seen = []
        for frame in sent(recording):
            at = 0.0
            for copy in range(number):
                seen.append(delayed(as_linux_cooked(frame, 2 + copy, hops=copy // 2), at))
                at += choice.uniform(2e-6, 40e-6)
        return Capture([sorted_by_time(seen)], options)

    return way


def copies_by_direction(recording):
    """What one host sends is seen once, what arrives there three times."""
    host, choice = recording.faulty, random.Random(4)
    seen = []
    for frame in at_hosts(recording, [host]):
        for copy in range(3 if destination(frame) == host else 1):
            seen.append(delayed(as_linux_cooked(frame, 2 + copy), copy * choice.uniform(2e-6, 40e-6)))
    return Capture([sorted_by_time(seen)])


def mirrored(recording):
    """A switch that mirrors two ports: what is sent from one to the other comes twice, with equal bytes."""
    choice = random.Random(5)
    return Capture(
        [sorted_by_time(delayed(frame, at) for frame in sent(recording) for at in (0, choice.uniform(1e-6, 2e-4)))]
    )


def overlay(recording):
    """Captured on the hosts of an overlay network: each datagram by itself and in its VXLAN tunnel."""
    outer = [socket.inet_aton("192.0.2.1"), socket.inet_aton("192.0.2.2")]
    seen = []
    for frame in sent(recording):
        seen += [frame, delayed(in_vxlan(frame, 42, outer), 15e-6)]
    return Capture([sorted_by_time(seen)])


def two_hosts(ahead, *options):
    """Two captures, one of each half of the hosts.

    ``ahead``: by how much the second clock is ahead, given the share of the capture that is over.
    """

    def way(recording):
        half = len(recording.hosts) // 2
        there = recording.hosts[half:]
        one, other = at_hosts(recording, recording.hosts[:half]), at_hosts(recording, there)
        # what comes from the first half arrives a little later than it was sent
        arrived = sorted_by_time(frame if source(frame) in there else delayed(frame, 80e-6) for frame in other)
        first, length = epoch_seconds(arrived[0]), epoch_seconds(arrived[-1]) - epoch_seconds(arrived[0])
        moved = [delayed(frame, ahead((epoch_seconds(frame) - first) / length)) for frame in arrived]
        return Capture([one, moved], options, lambda shown: (shown, *(shown - ahead(over) for over in (0, 1))))

    return way


def twice_the_same(recording):
    """A file and a copy of it, as ``*.pcap`` may find them."""
    return Capture([sent(recording), sent(recording)])


def tagged_one_way(recording):
    """Network cards that take the VLAN tag off what arrives, and leave it on what is sent."""
    first = recording.hosts[: len(recording.hosts) // 2]
    return Capture([[on_vlan(frame, 10) if source(frame) in first else frame for frame in sent(recording)]])


# --- clocks ---


def clock_jumps(jump):
    """The capturing host's clock is set in the middle of the capture. The commands correct that."""

    def way(recording):
        frames = sent(recording)
        turn = middle(frames)
        return Capture([[delayed(frame, jump) if frame.time >= turn else frame for frame in frames]])

    return way


def without_times(recording):
    return Capture([[frame._replace(time=0) for frame in sent(recording)]], (), lambda shown: ())


# --- a part of it ---


def with_random_loss(share):
    """Frames missing at random."""

    def way(recording):
        choice = random.Random(6)
        return Capture([[frame for frame in sent(recording) if choice.random() >= share]])

    return way


def losing_a_burst(length):
    """All frames missing for some seconds: the disk was slow, or tcpdump was started anew."""

    def way(recording):
        frames = sent(recording)
        start = middle(frames)
        end = start + length * 10 ** frames[0].decimals
        return Capture([[frame for frame in frames if not start <= frame.time < end]])

    return way


def sent_by_one(recording):
    return Capture([[frame for frame in sent(recording) if source(frame) == recording.faulty]])


def received_by_one(recording):
    seen = at_hosts(recording, [recording.faulty])
    return Capture([[frame for frame in seen if destination(frame) == recording.faulty]])


def at_faulty_host(recording):
    """tcpdump on the host that the fault is about."""
    return Capture([at_hosts(recording, [recording.faulty])])


def at_other_host(recording):
    """tcpdump on the first host that the fault is not about."""
    return Capture([at_hosts(recording, [next(host for host in recording.hosts if host != recording.faulty)])])


def at_half(recording):
    """tcpdump on half of the hosts, all on one clock."""
    return Capture([at_hosts(recording, recording.hosts[::2])])


def from_the_middle(recording):
    frames = sent(recording)
    turn = frames[0].time + (frames[-1].time - frames[0].time) // 4
    return Capture([[frame for frame in frames if frame.time >= turn]])


def snapped(recording):
    """``tcpdump -s 128``: long messages are cut short."""
    return Capture([[truncated(frame, 128) for frame in sent(recording)]])


# --- other networks ---


def two_vlans(recording):
    """Two clusters with equal addresses, each on a VLAN of its own. All nodes of the other one run already."""
    ours = sent(recording)
    started = epoch_seconds(recording.neighbour[0]) + 2
    shift = epoch_seconds(ours[0]) - started
    running = [each for each in recording.neighbour if epoch_seconds(each) >= started and not arrived_late(each)]
    theirs = [delayed(frame, shift) for frame in running]
    last = ours[-1].time
    return Capture(
        [
            sorted_by_time(
                [on_vlan(each, 10) for each in ours] + [on_vlan(each, 20) for each in theirs if each.time <= last]
            )
        ]
    )


def behind_nat(recording):
    """One node's address is translated when it speaks first; others reach it where it advertises."""
    node, outside = recording.hosts[-1], socket.inet_aton("192.0.2.9")
    seen, before = [], {}
    for frame in sent(recording):
        ends, kind = (source(frame), destination(frame)), message_type(frame)
        if kind is not None:
            before[ends] = kind == SYN_ACK if ends[1] == node else kind in (SYN, ACK)
        translated = node in ends and before.get(ends, False)
        seen.append(
            with_addresses(frame, *(outside if host == node else host for host in ends)) if translated else frame
        )
    return Capture([seen])


SERVICE = socket.inet_aton("10.96.0.10")
"""The virtual address of a Kubernetes Service."""


def with_service(frames, pod, seed):
    """Each frame of a pod, and the same between the addresses that the pod sees; None if it is the frame itself.

    Every other handshake that the pod begins with its seed goes through the Service.
    """
    before, waiting, acknowledged, syns = {}, deque(), False, 0
    for frame in frames:
        ends, kind = (source(frame), destination(frame)), message_type(frame)
        translated = kind is None and before.get(ends, False)
        if ends == (pod, seed) and kind == SYN:
            syns += 1
            translated = syns % 2 == 1
            waiting.append(translated)
        elif ends == (seed, pod) and kind == SYN_ACK and waiting:
            translated = acknowledged = waiting.popleft()
        elif ends == (pod, seed) and kind == ACK:
            translated = acknowledged
        before[ends] = translated
        yield (
            frame,
            with_addresses(frame, *(SERVICE if host == seed else host for host in ends)) if translated else None,
        )


def service_address(recording):
    """Captured in a pod that reaches its seed through a Service."""
    seed, pod = recording.hosts[0], recording.hosts[-1]
    frames = with_service(at_hosts(recording, [pod]), pod, seed)
    return Capture([[inside or frame for frame, inside in frames]])


def service_on_any(recording):
    """The same with ``-i any`` on the pod's host: each datagram before and after its address is translated."""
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
    "two hosts, 2 ms apart": two_hosts(lambda over: 0.002),
    "two hosts, 40 ms apart": two_hosts(lambda over: 0.04),
    "two hosts, 1.5 s apart": two_hosts(lambda over: 1.5),
    "two hosts, one clock drifts": two_hosts(lambda over: 0.05 * over),
    "two hosts, one clock is set": two_hosts(lambda over: 0.5 * (over > 0.5)),
    "two hosts, --dedup": two_hosts(lambda over: 0, "--dedup"),
    "two hosts, 40 ms, --dedup": two_hosts(lambda over: -0.04, "--dedup"),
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
"""By name, as the scoreboard prints them."""
