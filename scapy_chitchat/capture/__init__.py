# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads chitchat messages from capture files and network interfaces, and writes captures. No Scapy packet is made.

A message passes these modules on its way: sources.py and compression.py open a file; pcap.py and pcapng.py read its
frames, which frames.py merges; links.py, steps.py and tunnels.py find the IP packets in frames; reassembly.py
reassembles fragments; datagrams.py returns UDP datagrams, without the copies that duplicates.py finds, and divides
those that Linux joined (joined.py); messages.py selects the messages; decode_cache.py decodes each different one once.

together.py reads the captures of a command as one, counters.py counts what was lost, attribution.py finds the cluster
of each message, live.py is the source of live frames, and writing.py writes captures.
"""

from scapy_chitchat.capture.counters import Counters, notes
from scapy_chitchat.capture.datagrams import Datagram, DatagramReader
from scapy_chitchat.capture.frame import Frame
from scapy_chitchat.capture.frames import CaptureFile, in_time
from scapy_chitchat.capture.messages import CapturedMessage, MessageFilter, Unwrap, read_datagrams, read_messages
from scapy_chitchat.capture.sources import CaptureError, Source, expand
from scapy_chitchat.capture.together import CaptureSet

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
