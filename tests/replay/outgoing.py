# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the ``Outgoing`` messages that channels take, and the plans that replays take."""

from scapy_chitchat.capture import CaptureSet, Datagram
from scapy_chitchat.capture.settings import ReadingSettings
from scapy_chitchat.replay import Choice, Outgoing, Pace, Rewriting
from scapy_chitchat.replay.messages import ReplayPlan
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


def plan_for(capture, *, asap=False):
    """Return a plan to send all the messages in a capture once, unchanged."""
    return ReplayPlan(
        captures=CaptureSet([capture]),
        reading=ReadingSettings(),
        choice=Choice(),
        rewriting=Rewriting(),
        pace=Pace(asap=asap),
        passes=1,
        skip_refused=False,
    )
