# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs a story on real nodes in simulated time, and writes captures of the result."""

import json
import socket
import struct
import subprocess
from collections import defaultdict
from itertools import groupby
from math import inf
from typing import NamedTuple

from tests.support.capture_files import RAW_IPV4, pcap_header
from tests.support.peers import peer_program
from tests.support.trust.stories import EPOCH, WARM_UP

_HEAD = struct.Struct(">II4s4sI")
_IP_AND_UDP = struct.Struct(">BBHHHBBH4s4sHHHH")
_MORE_FRAGMENTS = 0x2000
PORT = 7280


class Datagram(NamedTuple):
    """A datagram that a node has sent. Times are seconds from the start of the simulation."""

    sent: float
    arrived: float
    """This is 0 if the datagram was lost."""
    source: bytes
    destination: bytes
    payload: bytes

    @property
    def machines(self):
        """The numbers of the machines that send and receive it."""
        return self.source[2], self.destination[2]


class Simulation:
    """Runs a story, and keeps what its nodes sent and what they thought of each other."""

    def __init__(self, story):
        self.story = story
        program, script = peer_program().with_name("simulate"), json.dumps(story.script()).encode()
        result = subprocess.run([program], input=script, capture_output=True, check=False)
        assert not result.returncode, result.stderr[-500:]
        self.datagrams = list(_datagrams(result.stdout))
        self.views = defaultdict(list)
        """For each address, the changes in the node's ``live`` peers or its ``readiness``, each with its time in
        ``at``."""
        for view in map(json.loads, result.stderr.splitlines()):
            self.views[view["host"]].append(view)

    def captured(self, machine=None):
        """Return (time, datagram) for everything that a machine sent and received, or by default for the whole
        network."""
        seen = []
        for datagram in self.datagrams:
            sender, receiver = datagram.machines
            if machine is None or machine.number == sender:
                seen.append((datagram.sent, datagram))
            elif machine.number == receiver and datagram.arrived:
                seen.append((datagram.arrived - 0.0002, datagram))
        return sorted((pair for pair in seen if WARM_UP <= pair[0] < self.story.end), key=lambda pair: pair[0])

    def times_when(self, machine, holds):
        """Yield the start and end of each period in which ``holds(view)`` is true for one of the machine's pods."""
        for pod in machine.pods:
            end = min(pod.until, self.story.end)
            views = [view for view in self.views[pod.host] if pod.since <= view["at"] <= end]
            for view, following in zip(views, [*views[1:], {"at": end}], strict=False):
                if holds(view):
                    yield view["at"], following["at"]


def _datagrams(data):
    offset = 0
    while offset < len(data):
        sent, arrived, source, destination, size = _HEAD.unpack_from(data, offset)
        offset += _HEAD.size + size
        yield Datagram(sent / 1000, arrived / 1000, source, destination, data[offset - size : offset])


def address_of(packed):
    """Convert an address in a ``Datagram`` to a string."""
    return socket.inet_ntoa(packed)


def write_simulated_capture(path, captured, clock=0.0, snap_length=65535, mtu=65535, cut_until=inf):
    """Write (time, datagram) pairs to a pcap file whose clock is ``clock`` seconds ahead, and return its path.

    Of a packet that is larger than the ``mtu``, the file only gets the first fragment, as with a port filter. Packets
    after ``cut_until`` stay whole.
    """
    with open(path, "wb") as file:
        file.write(pcap_header(RAW_IPV4, snap_length=65535))
        for number, (time, (_, _, source, destination, payload)) in enumerate(captured):
            if time > cut_until:
                snap_length = mtu = 65535
            size = _IP_AND_UDP.size + len(payload)
            udp_header = (PORT, PORT, size - 20, 0)
            ident = flags = 0
            if size > mtu:
                size, ident, flags = 20 + (mtu - 20) // 8 * 8, number % 65536, _MORE_FRAGMENTS
            kept = min(size, snap_length)
            file.write(struct.pack("<IIII", *divmod(round((EPOCH + time + clock) * 1e6), 10**6), kept, size))
            file.write(_IP_AND_UDP.pack(0x45, 0, size, ident, flags, 64, 17, 0, source, destination, *udp_header))
            file.write(payload[: kept - _IP_AND_UDP.size])
    return path


def write_rotated(path, captured, seconds, clock=0.0):
    """Write one file per period of ``seconds``, named as by ``tcpdump -C``, and return their paths."""
    by_file = groupby(captured, lambda pair: int((pair[0] - WARM_UP) // seconds))
    return [
        write_simulated_capture(path.with_name(f"{path.name}{number}"), packets, clock) for number, packets in by_file
    ]
