# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads chitchat messages from capture files and network interfaces, and writes captures.

The package only imports Scapy if the caller passes in Scapy packets.

A *frame* is one record in a capture. A *datagram* is the UDP payload and addresses found in one frame, or in several
if IP fragmented it. A *message* is a datagram that looks like chitchat. Reading goes through them in that order:

1. files/ reads the frames of a file, and capture_set.py reads several files as one. sniffing/ yields live frames,
   and inputs.py makes frames from the packets and messages that a program has in memory.
2. datagrams.py turns a frame into a UDP datagram. To do that, udp_finder.py skips link layers and tunnels (headers/)
   and reassembles IP fragments (reassembly.py), gro.py splits datagrams that Linux has coalesced, and duplicates.py
   drops copies.
3. messages.py selects the datagrams that are messages, and decode_cache.py avoids decoding the same bytes twice.

For example, a 4,000-byte SynAck crosses an Ethernet as three frames. ``DatagramReader.read`` returns None for the
first two and a Datagram for the third. That starts with a chitchat header, so it is yielded as a CapturedMessage, which
is decoded when someone first asks for its contents.

A bad frame never raises an error. It is counted (counters.py), so that the user can be told what was lost and why.

Read ``read_messages`` in messages.py first. settings.py configures the steps above, and writing.py writes captures.
"""

from scapy_chitchat.capture.capture_set import CaptureSet
from scapy_chitchat.capture.counters import Counters, notes
from scapy_chitchat.capture.datagrams import Datagram, DatagramReader
from scapy_chitchat.capture.files.frame import Frame
from scapy_chitchat.capture.files.reader import CaptureFile, in_time
from scapy_chitchat.capture.files.sources import CaptureError, Source, expand
from scapy_chitchat.capture.messages import CapturedMessage, MessageFilter, Unwrap, read_datagrams, read_messages

__all__ = [
    "CaptureError",
    "CaptureFile",
    "CaptureSet",
    "CapturedMessage",
    "Counters",
    "Datagram",
    "DatagramReader",
    "Frame",
    "MessageFilter",
    "Source",
    "Unwrap",
    "expand",
    "in_time",
    "notes",
    "read_datagrams",
    "read_messages",
]
