# SPDX-License-Identifier: GPL-2.0-or-later
"""Scores how well the dissector links responses to requests when frames are missing from a capture.

The links that it finds in the complete capture are taken to be the true ones.
"""

import random
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from scapy.utils import RawPcapReader, RawPcapWriter

from scapy_chitchat import read_messages
from scapy_chitchat.wireshark.shared_constants import LIMITS
from tests.support.tsharks import Tshark

Links = dict[int, int]
"""Maps the frame number of each response to that of its request."""


def response_links(tshark: Tshark, capture: Path, options: Sequence[str] = ("-2",)) -> Links:
    """Return the links that tshark finds in a capture."""
    fields = ("-T", "fields", "-e", "frame.number", "-e", "chitchat.response_to")
    rows = (line.split("\t") for line in tshark.run(capture, *options, *fields).splitlines())
    return {int(response): int(request) for response, request in rows if request}


def drop_tenth_of_frames(capture: Path, destination: Path, seed: int) -> list[int]:
    """Copy a pcap file without a random tenth of its frames.

    Return the original number of each remaining frame, indexed by its new number. Item 0 is unused.
    """
    original_numbers = [0]
    rng = random.Random(seed)
    reader = RawPcapReader(str(capture))
    with reader, RawPcapWriter(str(destination), linktype=reader.linktype, nano=reader.nano) as writer:
        writer.write_header(None)
        for number, (data, header) in enumerate(reader, 1):
            if rng.random() >= 0.1:
                original_numbers.append(number)
                writer.write_packet(data, sec=header.sec, usec=header.usec, wirelen=header.wirelen)
    return original_numbers


def first_duplicates(capture: Path) -> dict[int, int]:
    """Map each frame number to that of the frame which it may be a copy of, or else to itself.

    A copy has the same addresses and bytes as its original, and follows it closely.
    """
    original_frames = {}
    originals = {}
    for message in read_messages(capture):
        key = message.source, message.destination, message.data
        if key not in originals or message.time - originals[key].time > LIMITS["COPIED_WITHIN"]:
            originals[key] = message
        original_frames[message.frame] = originals[key].frame
    return original_frames


def score_links(
    true_links: Links, lossy_links: Links, original_numbers: Sequence[int], duplicates: dict[int, int]
) -> Counter[str]:
    """Compare the links in a lossy capture with the true ones.

    ``original_numbers`` comes from ``drop_tenth_of_frames``, and ``duplicates`` from ``first_duplicates``. The result
    counts the "links" that were found, those that are "right" and "wrong", and the true links that are still "possible"
    because both of their frames remain. A link that only mistakes a frame for its duplicate is neither right nor wrong.
    """

    def without_duplicates(pair: tuple[int, int]) -> tuple[int | None, int | None]:
        response, request = pair
        return duplicates.get(response), duplicates.get(request)

    remaining_frames = set(original_numbers)
    pairs = {(original_numbers[response], original_numbers[request]) for response, request in lossy_links.items()}
    possible = {pair for pair in true_links.items() if remaining_frames.issuperset(pair)}
    acceptable = set(map(without_duplicates, true_links.items()))
    wrong = [pair for pair in pairs - possible if without_duplicates(pair) not in acceptable]
    return Counter(links=len(pairs), wrong=len(wrong), right=len(pairs & possible), possible=len(possible))
