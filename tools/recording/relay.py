# SPDX-License-Identifier: GPL-2.0-or-later
"""A slow link: a process that takes the datagrams of one node off an interface and puts them back later.

    python -m tools.recording.relay INTERFACE HOST DELAY JITTER DOUBLED FRAGMENTS

On a loopback these are all that the node sends and receives, on another interface what arrives there. FRAGMENTS is 1
to take only those of large datagrams.

It runs in the network namespace of the nodes. A datagram that it has put back has a lower TTL, as if a router had
forwarded it: so the firewall can drop the original, and a capture, which has both, shows when it was sent and when it
arrived.
"""

from __future__ import annotations

import heapq
import itertools
import random
import socket
import subprocess
import sys
import time

from tests.support import ROOT

SENT, RELAYED = 64, 63
"""The TTL of a datagram that a node has sent, and of one that the relay has put back."""

_ALL_IP = 0x0800
_OWN = 4
"""Each frame passes a loopback's packet sockets twice: first as one that leaves."""


def relaying(within, *arguments):
    """Start the relay with its arguments; gives its process, which works when this returns."""
    command = [*within, sys.executable, "-m", "tools.recording.relay", *map(str, arguments)]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, cwd=ROOT)
    assert process.stdout.readline(), "the relay has ended"
    return process


def put_back(packet):
    """The IP packet as it is sent on: a lower TTL, and no UDP checksum, since the loopback has not filled it in."""
    changed = bytearray(packet)
    changed[8] = RELAYED
    head = (packet[0] & 15) * 4
    if not int.from_bytes(packet[6:8], "big") & 0x1FFF:
        changed[head + 6 : head + 8] = b"\0\0"
    return bytes(changed)


def main():
    interface, host, (delay, jitter, doubled, fragments) = *sys.argv[1:3], map(float, sys.argv[3:])
    address, choice = socket.inet_aton(host), random.Random(host)
    arriving = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ALL_IP))
    arriving.bind((interface, _ALL_IP))
    leaving = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
    waiting, order = [], itertools.count()
    print("ready", flush=True)
    while True:
        if waiting and waiting[0][0] <= time.monotonic():
            packet = heapq.heappop(waiting)[2]
            leaving.sendto(put_back(packet), (socket.inet_ntoa(packet[16:20]), 0))
            continue
        arriving.settimeout(max(waiting[0][0] - time.monotonic(), 1e-4) if waiting else None)
        try:
            packet, about = arriving.recvfrom(65536)
        except TimeoutError:
            continue
        is_sent = about[2] != _OWN and packet[8] == SENT and packet[9] == socket.IPPROTO_UDP
        is_wanted = not fragments or int.from_bytes(packet[6:8], "big") & 0x3FFF
        if is_sent and is_wanted and address in (packet[12:16], packet[16:20]):
            for _ in range(2 if choice.random() < doubled else 1):
                due = time.monotonic() + delay + jitter * choice.random()
                heapq.heappush(waiting, (due, next(order), packet))


if __name__ == "__main__":
    main()
