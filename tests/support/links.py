# SPDX-License-Identifier: GPL-2.0-or-later
"""How the dissector links requests and responses when frames are missing, judged by the whole capture."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from scapy.utils import RawPcapReader, RawPcapWriter

from tests.support.tsharks import Tshark


def links(tshark: Tshark, capture: Path, options: Sequence[str] = ("-2",)) -> dict[int, int]:
    """Return the frame of each response's request."""
    fields = ("-T", "fields", "-e", "frame.number", "-e", "chitchat.response_to")
    rows = (line.split("\t") for line in tshark.run(capture, *options, *fields).splitlines())
    return {int(frame): int(request) for frame, request in rows if request}


def without_a_tenth(capture: Path, path: Path, seed: int) -> list[int]:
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


def judge(whole: dict[int, int], found: dict[int, int], kept: Sequence[int]) -> Counter[str]:
    """Count the links ``found`` in what was ``kept``, the wrong ones, and the pairs of the ``whole`` that are left."""
    pairs, left = {(kept[frame], kept[request]) for frame, request in found.items()}, set(kept)
    possible = {pair for pair in whole.items() if left.issuperset(pair)}
    return Counter(links=len(pairs), wrong=len(pairs - possible), right=len(pairs & possible), possible=len(possible))
