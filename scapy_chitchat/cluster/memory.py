# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures the memory that the engine uses for things whose size a sender controls, such as names and values."""

from collections.abc import Iterable, Iterator
from itertools import chain
from sys import getsizeof

from scapy_chitchat.cluster.inference.tracker import Tracker
from scapy_chitchat.cluster.traffic.decoding import MessageContents, ReadSection, Roster
from scapy_chitchat.cluster.traffic.inbox import Delivered


def bytes_in(roster: Roster, trackers: Iterable[Tracker], messages: Iterable[Delivered | MessageContents]) -> int:
    """Return the size of the strings, digests and sections in these objects. Those that they share only count once."""
    parts: list[object] = [identity.node_id for identity in roster.ids]
    sections: list[ReadSection] = []
    for tracker in trackers:
        parts.append(tracker.cluster_id)
        for history in tracker.key_values.histories.values():
            sections += history.remembered_sections()
            parts += history.keys
            for version in history.versions.values():
                parts += version.key, version.value
    for message in messages:
        parts.append(message.cluster_id)
        sections += (section for _, section in message.sections)
        if digest := message.digest:
            parts += digest.places, digest.heartbeats, digest.gc_versions, digest.max_versions
    distinct_sections = {id(section): section for section in sections}.values()
    distinct_parts = {id(part): part for part in chain(parts, *map(_parts_of, distinct_sections))}.values()
    return sum(map(getsizeof, distinct_parts))


def _parts_of(section: ReadSection) -> Iterator[object]:
    yield from (section, *section.subject)
    for operation in section.key_values:
        yield from (operation, operation.key, operation.value)
