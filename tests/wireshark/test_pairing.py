# SPDX-License-Identifier: GPL-2.0-or-later
"""The rules at the top of pairing.lua, as stories for the dissectors in Lua and in C.

A line is a frame: its time, its ends, the message, and after the bar what two passes must say of it. Times are in units
of the limits: T (BURST_WINDOW), C (COPIED_WITHIN) and L (LATE_AFTER). ``b2`` is an address that b doesn't advertise.
The number of a Syn or a SynAck is the heartbeat of a, and ``again 1`` has the bytes of frame 1. ``to 1`` is a link.
Of ``Ack...``, the capture has only the first fragment.
"""

from __future__ import annotations

from pathlib import Path

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.packet import Raw
from scapy.utils import wrpcap

from scapy_chitchat import encode
from scapy_chitchat.records.classes import Ack, BadCluster, NodeDigest, Syn, SynAck
from scapy_chitchat.wireshark.shared_constants import LIMITS
from tests.support.dissecting import field_values
from tests.support.tsharks import Tshark, every_dissector

SECONDS_PER_UNIT = {"T": LIMITS["BURST_WINDOW"], "C": LIMITS["COPIED_WITHIN"], "L": LIMITS["LATE_AFTER"] / 1000}

STORIES = {
    "1: a far node": """
        0        a b Syn 1
        4T       a b Syn 2
        6T       b a SynAck 1  | to 1
        6.1T     a b Ack       | to 3
        10T      b a SynAck 2  | to 2
        10.1T    a b Ack       | to 5""",
    "1: a far initiator": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | to 1
        6T       a b Ack       | to 2""",
    "1: a paused node has lost the first Syn": """
        0        a b Syn 1     | no-response
        1L       a b Syn 2     | late-response
        2L       a b Syn 3
        2.5L     b a SynAck 2  | to 2, late-response
        2.5L     a b Ack       | to 4
        2.5L     b a SynAck 3  | to 3
        2.5L     a b Ack       | to 6""",
    "1: the limit of a late answer": """
        0        a b Syn 1
        0.99L    b a SynAck 1  | to 1, late-response
        2L       a b Ack       | to 2, late-response""",
    "1: another cluster takes the address": """
        0        a b Syn 1     | no-response
        0.9L     a b Syn 2
        0.9L     b a Refusal   | to 2, bad-cluster""",
    "1: the node has answered a later request, so the first Ack is lost": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | to 1, no-response
        2T       c a Syn 1
        2.1T     a c SynAck 2  | to 3
        2.2T     c a Ack       | to 4
        4T       a b Syn 3
        4.1T     b a SynAck 3  | to 6
        4.2T     a b Ack       | to 7""",
    "2: a Syn is sent twice": """
        0        a b Syn 1
        0        a b again 1
        0.1T     b a SynAck 1  | to 1
        0.2T     b a SynAck 1  | to 2
        0.3T     a b Ack       | to 3
        0.4T     a b Ack       | to 4""",
    "2: one of two Acks is missing": """
        0        a b Syn 1
        0        a b again 1
        0.1T     b a SynAck 1  | to 1
        0.2T     b a SynAck 1  | to 2
        0.3T     a b Ack""",
    "2: one of two Syns is missing": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | no-response
        0.2T     b a SynAck 1  | no-response""",
    "2: the capture lacks a SynAck and the next Syn": """
        0        a b Syn 1
        1L       b a SynAck 2
        1L       a b Ack       | to 2""",
    "2: a node that knows a later heartbeat answers three Syns with it": """
        0        a b Syn 1
        0.1L     a b Syn 2
        0.2L     a b Syn 3
        0.3L     b a SynAck 3
        0.3L     b a SynAck 3
        0.3L     b a SynAck 3
        0.3L     a b Ack       | to 4
        0.3L     a b Ack       | to 5
        0.3L     a b Ack       | to 6""",
    "3: each frame is captured twice": """
        0        a b Syn 1
        0.1C     a b again 1   | copy of 1
        0.2C     b a SynAck 1  | to 1
        0.3C     b a again 3   | to 1, copy of 3
        0.4C     a b Ack       | to 3
        0.5C     a b again 5   | to 3, copy of 5""",
    "3: the answer goes to the translated source": """
        0        a b Syn 1
        0.1C     a2 b again 1  | copy of 1
        0.2C     b a2 SynAck 1 | to 2
        0.3C     a2 b Ack      | to 3""",
    "3: a Syn is sent twice to a dead node": """
        0        a b Syn 1     | no-response
        0.1C     a b again 1   | no-response""",
    "3: the same bytes come too late for a copy": """
        0        a b Syn 1     | no-response
        0.9C     a2 b again 1  | copy of 1
        2C       a3 b again 1  | no-response""",
    "3: a node with two addresses sends one Syn to two peers": """
        0        a b Syn 1     | no-response
        0.1C     a2 c again 1  | no-response""",
    "3: a merge repeats a whole exchange": """
        0        a b Syn 1
        0.01C    b a SynAck 1  | to 1
        0.02C    a b Ack       | to 2
        0.2C     a b again 1   | copy of 1
        0.21C    b a again 2   | to 1, copy of 2
        0.22C    a b again 3   | to 2, copy of 3""",
    "3: only the Syn is too late for a copy, and its sender is unknown": """
        0        a2 b Syn 1
        0.2C     b a2 SynAck 1 | to 1
        0.3C     a2 b Ack      | to 2
        1.05C    a2 b again 1
        1.1C     b a2 again 2  | to 1, copy of 2""",
    "3: a merge repeats an exchange with a far node within the next one": """
        0        a b Syn 1
        0.2L     b a SynAck 1  | to 1
        0.2L     a b Ack       | to 2
        1L       a b Syn 3
        1.1L     a b again 1
        1.2L     b a SynAck 3  | to 4
        1.2L     a b Ack       | to 6
        1.3L     b a again 2
        1.3L     a b Ack       | to 8""",
    "4: an answer from another address, before and after that has a name": """
        0        a b Syn 1
        0.1T     b2 a SynAck 1
        0.2T     a b2 Ack      | to 2
        2T       b2 c Syn 1
        2.1T     c b2 SynAck 1 | to 4
        2.2T     b2 c Ack      | to 5
        4T       a b Syn 2
        4T       a c again 7   | no-response
        4.1T     b2 a SynAck 2 | to 7
        4.2T     a b2 Ack      | to 9""",
    "4: a Syn that comes back to its sender": """
        0        a a Syn 1""",
    "5, 7: an Ack proves its SynAck, and that the capture lacks others": """
        0        a b Syn 1     | response-not-captured
        0.9L     a b Syn 2     | response-not-captured
        0.9L     a b Ack""",
    "5: an Ack has no link if it may answer a SynAck that is missing": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | to 1
        0.5L     a b Syn 2     | response-not-captured
        0.5L     a b Ack""",
    "7: a capture without Syns has no late Ack": """
        0        b a SynAck 1
        2L       a b Ack
        4L       b a SynAck 3  | response-not-captured""",
    "6, 7: a gap excuses a node's silence only briefly": """
        0        a b Syn 1     | response-not-captured
        0.1T     a b Ack
        2L       a b Syn 2     | response-not-captured
        4L       a b Syn 3     | no-response
        6L       a b Syn 4     | no-response""",
    "6, 7: a gap at another node excuses no silence": """
        0        a c Syn 1     | response-not-captured
        0.1T     a c Ack
        1L       a b Syn 2     | no-response
        2L       a b Syn 3     | no-response
        3L       a b Syn 4     | no-response""",
    "7: a gap excuses single losses for a minute": """
        0        a c Syn 1     | response-not-captured
        0.1T     a c Ack
        59L      a b Syn 2     | response-not-captured
        61L      a c Syn 3     | no-response""",
    "7: an answer too many proves a gap": """
        0        a c Syn 1     | response-not-captured
        2L       a b Syn 2
        2L       b a SynAck 2  | response-not-captured
        2L       b a SynAck 2  | response-not-captured""",
    "7: a capture of only Syns, in which a has read messages": """
        0        a b Syn 1     | no-response
        0.5L     b a Syn 1     | response-not-captured
        1L       a b Syn 3     | no-response
        1.5L     b a Syn 3     | response-not-captured""",
    "5: only the first fragment of an answer": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | to 1, response-not-captured
        0.2T     a b Ack...""",
    "5: a healthy cluster behind a port filter": """
        0        a b Syn 1     | response-not-captured
        0.1T     b a SynAck... 1
        0.2T     a b Ack...
        1L       a b Syn 2     | response-not-captured
        1L       a b again 4   | copy of 4, response-not-captured
        1L       b a SynAck... 2
        1L       b a SynAck... 2
        1L       a b Ack...
        1L       a b Ack...
        70L      a b Syn 3     | response-not-captured
        70.1L    b a SynAck... 3
        70.2L    a b Ack""",
    "5: the first fragment of an Ack excuses one exchange": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | to 1, response-not-captured
        2T       a b Syn 2     | no-response
        3T       a b Ack...""",
    "5, 7: the fragments of a joining node excuse no other loss": """
        0        a c Syn 1     | no-response
        2T       a b Syn 2     | response-not-captured
        2.1T     b a SynAck... 2
        2.2T     a b Ack""",
    "5, 7: the network loses the other fragments of every SynAck": """
        0        a b Syn 1     | no-response
        0.1T     b a SynAck... 1
        0.5L     b a Syn 1     | no-response
        0.5L     a b SynAck... 2
        1L       a b Syn 3     | no-response
        1L       b a SynAck... 3""",
}


def story_frames(story: str, number: int) -> list[IP]:
    """The frames of a story, in a network and at a time of its own."""

    def address(end: str) -> str:
        return f"10.{number}.{end[1:] or 0}.{ord(end[0])}"

    heartbeats, frames = dict.fromkeys("abc", 1), []
    for line in story.strip().splitlines():
        time, source, target, kind, *given = line.partition("|")[0].split()
        kind, dots, _ = kind.partition("...")
        if kind in ("Syn", "SynAck"):
            heartbeats[source[0]] += 1
            heartbeats["a"] = int(given[0])
        digest = [NodeDigest(name, 1, f"{address(name)}:7280", beat, 0, 0) for name, beat in heartbeats.items()]
        messages = {"Syn": Syn(digest=digest, cluster_id=str(number)), "SynAck": SynAck(digest=digest)}
        message = {**messages, "Refusal": BadCluster()}.get(kind, Ack())
        data = frames[int(given[0]) - 1].load if kind == "again" else encode(message)
        frame = IP(src=address(source), dst=address(target)) / UDP(sport=7280, dport=7280) / Raw(data)
        frames.append(fragment(IP(bytes(frame / bytes(2000))))[0] if dots else frame)
        frames[-1].time = 1_800_000_000 + 100 * number + float(time.rstrip("TCL")) * SECONDS_PER_UNIT.get(time[-1], 0)
    return frames


@every_dissector
@pytest.mark.parametrize("name", STORIES)
def test_story_gets_the_expected_links_copies_and_findings(tshark: Tshark, name: str, tmp_path: Path) -> None:
    """The capture goes on after the story, in another network."""
    wrpcap(str(capture := tmp_path / "story.pcap"), [*story_frames(STORIES[name], 0), *story_frames("0 a b Syn 1", 1)])
    rows = field_values(tshark, capture, "chitchat.response_to", "chitchat.copy_of", "chitchat.finding", options=["-2"])
    said = [", ".join(filter(None, (to and f"to {to}", copy and f"copy of {copy}", found))) for to, copy, found in rows]
    assert said[:-1] == [line.partition("| ")[2] for line in STORIES[name].strip().splitlines()]
