# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads chitchat messages from capture files and network interfaces, and writes captures. No Scapy packet is made.

Read messages.py first. A message takes this way:

1. files/ reads the frames of a file, and capture_set.py reads several files as one. sniffing/ yields live frames,
   and inputs.py those of the packets and messages that a program has in memory.
2. datagrams.py finds the UDP datagram in a frame. For that, headers/ skips link layers and tunnels, reassembly.py
   reassembles IP fragments, duplicates.py drops copies, and gro.py splits what Linux has coalesced.
3. messages.py selects the datagrams that are messages, and decode_cache.py decodes each different one once.

settings.py configures these steps, and counters.py counts what they lose. writing.py writes captures.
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
