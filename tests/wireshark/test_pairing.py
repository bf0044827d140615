# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how both dissectors link responses to requests. The numbered rules are at the top of lua/pairing/pairing.lua.

Each story is a small capture, with one line per frame::

    2.5L     b a SynAck 2  | to 2, late-response

- The time is a multiple of one of the dissector's limits: T is BURST_WINDOW, C is COPIED_WITHIN and L is LATE_AFTER.
- Next are the sender and the receiver. ``b2`` is a second address of node b, which it doesn't advertise.
- The number after ``Syn`` or ``SynAck`` is the heartbeat of node a in the digest. ``again 1`` repeats the bytes of
  frame 1, and ``Ack...`` is an Ack of which only the first IP fragment was captured.
- After the bar is what the dissector should show after two passes: the request that the frame responds ``to``, the
  frame that it's a ``copy of``, and its findings. Without a bar, it should show none of these.
"""

import pytest
from scapy.layers.inet import IP, UDP, fragment

from scapy_chitchat import encode
from scapy_chitchat.records.classes import Ack, BadCluster, Syn, SynAck
from scapy_chitchat.wireshark.shared_constants import LIMITS
from tests.support.capture_files import timed_pcap_bytes
from tests.support.dissecting import digest_entry
from tests.support.tsharks import every_dissector

SECONDS_PER_UNIT = {"T": LIMITS["BURST_WINDOW"], "C": LIMITS["COPIED_WITHIN"], "L": LIMITS["LATE_AFTER"] / 1000}

STORIES = {
    "rule 1: answers from a distant node are linked by heartbeat": """
        0        a b Syn 1
        4T       a b Syn 2
        6T       b a SynAck 1  | to 1
        6.1T     a b Ack       | to 3
        10T      b a SynAck 2  | to 2
        10.1T    a b Ack       | to 5""",
    "rule 1: a slow Ack from a distant node is linked": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | to 1
        6T       a b Ack       | to 2""",
    "rule 1: a paused node loses the first Syn and answers the others": """
        0        a b Syn 1     | no-response
        1L       a b Syn 2     | late-response
        2L       a b Syn 3
        2.5L     b a SynAck 2  | to 2, late-response
        2.5L     a b Ack       | to 4
        2.5L     b a SynAck 3  | to 3
        2.5L     a b Ack       | to 6""",
    "rule 1: an answer is late only after LATE_AFTER": """
        0        a b Syn 1
        0.99L    b a SynAck 1  | to 1, late-response
        2L       a b Ack       | to 2, late-response""",
    "rule 1: a BadCluster answers the latest Syn": """
        0        a b Syn 1     | no-response
        0.9L     a b Syn 2
        0.9L     b a BadCluster | to 2, bad-cluster""",
    "rule 1: a SynAck is unanswered once the node has answered a later request": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | to 1, no-response
        2T       c a Syn 1
        2.1T     a c SynAck 2  | to 3
        2.2T     c a Ack       | to 4
        4T       a b Syn 3
        4.1T     b a SynAck 3  | to 6
        4.2T     a b Ack       | to 7""",
    "rule 2: two identical Syns are linked in order": """
        0        a b Syn 1
        0        a b again 1
        0.1T     b a SynAck 1  | to 1
        0.2T     b a SynAck 1  | to 2
        0.3T     a b Ack       | to 3
        0.4T     a b Ack       | to 4""",
    "rule 2: one Ack for two SynAcks is not linked": """
        0        a b Syn 1
        0        a b again 1
        0.1T     b a SynAck 1  | to 1
        0.2T     b a SynAck 1  | to 2
        0.3T     a b Ack""",
    "rule 2: two SynAcks for one Syn are not linked": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | no-response
        0.2T     b a SynAck 1  | no-response""",
    "rule 2: a SynAck that echoes another heartbeat is not linked": """
        0        a b Syn 1
        1L       b a SynAck 2
        1L       a b Ack       | to 2""",
    "rule 2: three SynAcks that all echo the last heartbeat are not linked": """
        0        a b Syn 1
        0.1L     a b Syn 2
        0.2L     a b Syn 3
        0.3L     b a SynAck 3
        0.3L     b a SynAck 3
        0.3L     b a SynAck 3
        0.3L     a b Ack       | to 4
        0.3L     a b Ack       | to 5
        0.3L     a b Ack       | to 6""",
    "rule 3: frames that are captured twice are copies": """
        0        a b Syn 1
        0.1C     a b again 1   | copy of 1
        0.2C     b a SynAck 1  | to 1
        0.3C     b a again 3   | to 1, copy of 3
        0.4C     a b Ack       | to 3
        0.5C     a b again 5   | to 3, copy of 5""",
    "rule 3: an answer to the NAT address is linked to the copy": """
        0        a b Syn 1
        0.1C     a2 b again 1  | copy of 1
        0.2C     b a2 SynAck 1 | to 2
        0.3C     a2 b Ack      | to 3""",
    "rule 3: a repeated Syn to a dead node is not a copy": """
        0        a b Syn 1     | no-response
        0.1C     a b again 1   | no-response""",
    "rule 3: the same bytes after COPIED_WITHIN are not a copy": """
        0        a b Syn 1     | no-response
        0.9C     a2 b again 1  | copy of 1
        2C       a3 b again 1  | no-response""",
    "rule 3: the same Syn to another peer is not a copy": """
        0        a b Syn 1     | no-response
        0.1C     a2 c again 1  | no-response""",
    "rule 3: a handshake that is repeated in a merged capture is a copy": """
        0        a b Syn 1
        0.01C    b a SynAck 1  | to 1
        0.02C    a b Ack       | to 2
        0.2C     a b again 1   | copy of 1
        0.21C    b a again 2   | to 1, copy of 2
        0.22C    a b again 3   | to 2, copy of 3""",
    "rule 3: a Syn that is too late to be a copy gets no warning if its answer is one": """
        0        a2 b Syn 1
        0.2C     b a2 SynAck 1 | to 1
        0.3C     a2 b Ack      | to 2
        1.05C    a2 b again 1
        1.1C     b a2 again 2  | to 1, copy of 2""",
    "rule 3: a handshake that is repeated in the middle of the next gets no warning": """
        0        a b Syn 1
        0.2L     b a SynAck 1  | to 1
        0.2L     a b Ack       | to 2
        1L       a b Syn 3
        1.1L     a b again 1
        1.2L     b a SynAck 3  | to 4
        1.2L     a b Ack       | to 6
        1.3L     b a again 2
        1.3L     a b Ack       | to 8""",
    "rule 4: an answer from another address is linked once that address has a name": """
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
    "rule 4: a Syn that a node sends to itself needs no answer": """
        0        a a Syn 1""",
    "rules 5, 7: an Ack proves that its SynAck and others were not captured": """
        0        a b Syn 1     | response-not-captured
        0.9L     a b Syn 2     | response-not-captured
        0.9L     a b Ack""",
    "rule 5: an Ack is not linked if it may answer a missing SynAck": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | to 1
        0.5L     a b Syn 2     | response-not-captured
        0.5L     a b Ack""",
    "rule 7: an Ack is not late in a capture without Syns": """
        0        b a SynAck 1
        2L       a b Ack
        4L       b a SynAck 3  | response-not-captured""",
    "rules 6, 7: a gap only explains a few seconds of silence": """
        0        a b Syn 1     | response-not-captured
        0.1T     a b Ack
        2L       a b Syn 2     | response-not-captured
        4L       a b Syn 3     | no-response
        6L       a b Syn 4     | no-response""",
    "rules 6, 7: a gap at one node does not explain silence at another": """
        0        a c Syn 1     | response-not-captured
        0.1T     a c Ack
        1L       a b Syn 2     | no-response
        2L       a b Syn 3     | no-response
        3L       a b Syn 4     | no-response""",
    "rule 7: a gap explains single losses for a minute": """
        0        a c Syn 1     | response-not-captured
        0.1T     a c Ack
        59L      a b Syn 2     | response-not-captured
        61L      a c Syn 3     | no-response""",
    "rule 7: an extra answer proves a gap": """
        0        a c Syn 1     | response-not-captured
        2L       a b Syn 2
        2L       b a SynAck 2  | response-not-captured
        2L       b a SynAck 2  | response-not-captured""",
    "rule 7: in a capture with only Syns, a node that reads them is not blamed": """
        0        a b Syn 1     | no-response
        0.5L     b a Syn 1     | response-not-captured
        1L       a b Syn 3     | no-response
        1.5L     b a Syn 3     | response-not-captured""",
    "rule 5: the first fragment of an Ack counts as an answer": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | to 1, response-not-captured
        0.2T     a b Ack...""",
    "rule 5: a port filter that drops later fragments causes no warning": """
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
    "rule 5: the first fragment of an Ack only accounts for one handshake": """
        0        a b Syn 1
        0.1T     b a SynAck 1  | to 1, response-not-captured
        2T       a b Syn 2     | no-response
        3T       a b Ack...""",
    "rules 5, 7: missing fragments at one node do not explain a loss at another": """
        0        a c Syn 1     | no-response
        2T       a b Syn 2     | response-not-captured
        2.1T     b a SynAck... 2
        2.2T     a b Ack""",
    "rules 5, 7: a fragmented SynAck that never gets an Ack was lost in the network": """
        0        a b Syn 1     | no-response
        0.1T     b a SynAck... 1
        0.5L     b a Syn 1     | no-response
        0.5L     a b SynAck... 2
        1L       a b Syn 3     | no-response
        1L       b a SynAck... 3""",
}


def seconds_of(time):
    return 0 if time == "0" else float(time[:-1]) * SECONDS_PER_UNIT[time[-1]]


def story_frames(story, *, network=0, start=0):
    """Yield the time and the bytes of each frame of a story, whose addresses are in 10.``network``.0.0/16."""

    def ip_of(end):
        node, address_number = end[0], end[1:] or 0
        return f"10.{network}.{address_number}.{ord(node)}"

    heartbeats = {"a": 1, "b": 1, "c": 1}
    payloads = []
    for line in story.strip().splitlines():
        time, sender, receiver, kind, *number = line.partition("|")[0].split()
        is_first_fragment = kind.endswith("...")
        kind = kind.removesuffix("...")
        if kind == "again":
            payload = payloads[int(number[0]) - 1]
        elif kind in ("Syn", "SynAck"):
            heartbeats[sender[0]] += 1
            heartbeats["a"] = int(number[0])
            digest = [digest_entry(node, ip_of(node), heartbeat=heartbeat) for node, heartbeat in heartbeats.items()]
            payload = encode(Syn(digest=digest, cluster_id=str(network)) if kind == "Syn" else SynAck(digest=digest))
        else:
            payload = encode({"Ack": Ack, "BadCluster": BadCluster}[kind]())
        payloads.append(payload)

        packet = IP(src=ip_of(sender), dst=ip_of(receiver)) / UDP(sport=7280, dport=7280) / payload
        if is_first_fragment:
            packet = fragment(IP(bytes(packet / bytes(2000))))[0]
        yield start + seconds_of(time), bytes(packet)


def annotation(request, original, findings):
    """Describe a frame as the stories do after the bar."""
    parts = [request and f"to {request}", original and f"copy of {original}", findings]
    return ", ".join(filter(None, parts))


@every_dissector
@pytest.mark.parametrize("story", STORIES.values(), ids=STORIES)
def test_story_gets_the_expected_links_copies_and_findings(sharkd, story, tmp_path):
    # A request only counts as unanswered if the capture continues for long enough, so we add an unrelated frame.
    frames = [*story_frames(story), *story_frames("0 a b Syn 1", network=1, start=100)]
    capture = tmp_path / "story.pcap"
    capture.write_bytes(timed_pcap_bytes(frames))

    *rows, _ = sharkd.columns(capture, "chitchat.response_to", "chitchat.copy_of", "chitchat.finding")

    assert [annotation(*row) for row in rows] == [line.partition("| ")[2] for line in story.strip().splitlines()]
