# SPDX-License-Identifier: GPL-2.0-or-later
"""How the dissector links requests and responses when frames are missing, judged by the whole capture."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from scapy.utils import RawPcapReader, RawPcapWriter

from scapy_chitchat import read_messages
from scapy_chitchat.wireshark.shared_constants import LIMITS
from tests.support.tsharks import Tshark


def response_links(tshark: Tshark, capture: Path, options: Sequence[str] = ("-2",)) -> dict[int, int]:
    """Return the frame of each response's request."""
    fields = ("-T", "fields", "-e", "frame.number", "-e", "chitchat.response_to")
    rows = (line.split("\t") for line in tshark.run(capture, *options, *fields).splitlines())
    return {int(frame): int(request) for frame, request in rows if request}


def drop_tenth_of_frames(capture: Path, path: Path, seed: int) -> list[int]:
    """Write a pcap file without a random tenth of its frames. Return 0, and the numbers that the others had."""
    kept, draw = [0], random.Random(seed)
    reader = RawPcapReader(str(capture))
    with reader, RawPcapWriter(str(path), linktype=reader.linktype, nano=reader.nano) as writer:
        writer.write_header(None)
        for number, (data, at) in enumerate(reader, 1):
            if draw.random() >= 0.1:
                kept.append(number)
                writer.write_packet(data, sec=at.sec, usec=at.usec, wirelen=at.wirelen)
    return kept


def first_duplicates(capture: Path) -> dict[int, int]:
    """Return for each frame the first with the same addresses and bytes, if that is so close that it may be a copy."""
    found, firsts = {}, {}
    for message in read_messages(capture):
        sent = message.datagram
        key = sent.source, sent.source_port, sent.destination, sent.destination_port, message.data
        if key not in firsts or message.time - firsts[key].time > LIMITS["COPIED_WITHIN"]:
            firsts[key] = message
        found[message.frame] = firsts[key].frame
    return found


def score_links(
    whole: dict[int, int], found: dict[int, int], kept: Sequence[int], alike: dict[int, int]
) -> Counter[str]:
    """Count the links ``found`` in what was ``kept``, the wrong ones, and the pairs of the ``whole`` that are left.

    A link is not wrong if it only mistakes a frame for one that is ``alike``.
    """
    pairs, left = {(kept[frame], kept[request]) for frame, request in found.items()}, set(kept)
    possible = {pair for pair in whole.items() if left.issuperset(pair)}
    true = {(alike.get(frame), alike.get(request)) for frame, request in whole.items()}
    wrong = [frame for frame, request in pairs - possible if (alike.get(frame), alike.get(request)) not in true]
    return Counter(links=len(pairs), wrong=len(wrong), right=len(pairs & possible), possible=len(possible))
