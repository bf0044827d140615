# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the ``Outgoing`` messages that channels take, without reading a capture."""

from scapy_chitchat.capture import Datagram
from scapy_chitchat.replay import Outgoing
from scapy_chitchat.replay.tally import kind_of

SOURCE_PORT, DESTINATION_PORT = 1001, 1002


def outgoing(data, *, ip="127.0.0.1", link=b"", nanoseconds=0):
    """Return a message that was captured at the given time, on its way between two ports of ``ip``."""
    datagram = Datagram(
        frame=1,
        time=nanoseconds,
        decimals=9,
        source=ip,
        source_port=SOURCE_PORT,
        destination=ip,
        destination_port=DESTINATION_PORT,
        data=data,
        cut=0,
    )
    return Outgoing(due=0, data=data, kind=kind_of(data), datagram=datagram, link=link)
