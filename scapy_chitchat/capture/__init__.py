# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads chitchat messages from capture files and network interfaces, and writes captures.

The package only imports Scapy if the caller passes in Scapy packets.

A *frame* is one record in a capture. A *datagram* is the UDP payload and addresses found in one frame, or in several
if IP fragmented it. A *message* is a datagram that looks like chitchat. Reading goes through them in that order:

1. files/ reads the frames of a file, and capture_set.py reads several files as one. sniffing/ yields live frames,
   and in_memory/ makes frames from a program's packets and messages.
2. datagrams.py turns a frame into a UDP datagram, with the help of udp/. The link layers and tunnels are in headers/.
3. messages.py selects the datagrams that are messages, and decode_cache.py avoids decoding the same bytes twice.

Other traffic, such as TCP, is dropped in one of two places. sieve.py recognizes most of it at a glance, before step 2.
``_read_ip`` and ``_packet_in_ip_tunnel`` in udp/finder.py drop the rest.

For example, a 4,000-byte SynAck crosses an Ethernet as three frames. ``DatagramReader.read`` returns None for the
first two and a Datagram for the third. That starts with a chitchat header, so it is yielded as a CapturedMessage, which
is decoded when someone first asks for its contents.

A bad frame never raises an error. It is counted (counters.py), so that the user can be told what was lost and why.

Read ``read_messages`` in messages.py first. settings.py configures the steps above, and writing.py writes captures.
origins/ works out who sent a message, and anonymize/ replaces the names in it.
"""

from scapy_chitchat.capture.capture_set import CaptureSet as CaptureSet
from scapy_chitchat.capture.counters import Counters, notes
from scapy_chitchat.capture.datagrams import Datagram
from scapy_chitchat.capture.datagrams import DatagramReader as DatagramReader
from scapy_chitchat.capture.files.frame import Frame as Frame
from scapy_chitchat.capture.files.listing import expand
from scapy_chitchat.capture.files.reader import CaptureFile as CaptureFile
from scapy_chitchat.capture.files.sources import CaptureError
from scapy_chitchat.capture.files.sources import Source as Source
from scapy_chitchat.capture.messages import CapturedMessage, read_messages
from scapy_chitchat.capture.messages import MessageFilter as MessageFilter
from scapy_chitchat.capture.messages import Unwrap as Unwrap
from scapy_chitchat.capture.messages import read_datagrams as read_datagrams

# The names that are imported with "as" are for the rest of scapy_chitchat, and aren't public.
__all__ = [
    "CaptureError",
    "CapturedMessage",
    "Counters",
    "Datagram",
    "expand",
    "notes",
    "read_messages",
]
