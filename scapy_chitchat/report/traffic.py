# SPDX-License-Identifier: GPL-2.0-or-later
"""Counts the messages of one cluster: types over time, bytes by prefix of the key, digest sizes, errors."""

from collections import Counter, defaultdict
from dataclasses import dataclass
from functools import lru_cache
from operator import attrgetter

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.records.sections import delta_of, digest_of, keys_of
from scapy_chitchat.report.bins import Bins, count_bounded
from scapy_chitchat.util.text import printable
from scapy_chitchat.wire.protocol import MessageType

TYPES = (*MessageType.__members__, "cut", "refused")
"""The types by which messages are counted: see ``CapturedMessage._kind``."""

MAX_PREFIXES = 200
"""The maximum number of key prefixes that are counted separately."""

_OTHER_KEYS = "other keys"
"""The name under which all remaining prefixes are counted."""

_MAX_RECEIVERS = 1000  # addresses that are counted for each kind of error or warning


def _length(text: str) -> int:
    return len(text) if text.isascii() else len(text.encode("utf-8", "surrogatepass"))


@dataclass(slots=True)
class DigestSize:
    """The bytes of a Syn, and how many entries its digest has."""

    size: int = 0
    entries: int = 0
    protocol_version: int = 0


@dataclass(slots=True)
class PrefixTotals:
    """How much was sent for the keys that share a prefix."""

    size: int = 0
    """The bytes of keys and values, before compression."""
    key_values: int = 0


class FindingCount:
    """The number of messages with one kind of error or warning, and their receivers."""

    def __init__(self, first_frame: int) -> None:
        self.first_frame = first_frame
        self.messages = 0
        self.receivers: Counter[str] = Counter()


def _added(first: list[int], second: list[int]) -> list[int]:
    return [one + other for one, other in zip(first, second, strict=True)]


class Traffic:
    """Counts the messages of one cluster by type, error and warning, and their bytes by prefix of the key."""

    def __init__(self, start: int) -> None:
        self.types: Bins[list[int]] = Bins(start, lambda: [0] * len(TYPES), _added)
        self.digests: Bins[DigestSize] = Bins(start, DigestSize, lambda *sizes: max(sizes, key=attrgetter("size")))
        """The largest Syn of each bin."""
        self.messages = 0
        self.bytes = 0
        self.prefixes: defaultdict[str, PrefixTotals] = defaultdict(PrefixTotals)
        self.findings: dict[str, FindingCount] = {}
        """By the code of the error or warning."""

    def add(self, message: CapturedMessage, time: int) -> None:
        """Count a message at ``time``, in nanoseconds since 1970."""
        # Decode a copy. The engine holds on to the original for a while, and decoded records take a lot of memory.
        message = CapturedMessage(message.datagram, message.limit)
        record = message.message
        kind = message.counted_type if record is None else record.type
        size = message.wire_length
        self.messages += 1
        self.bytes += size
        self.types.at(time)[TYPES.index(kind)] += 1
        for code in dict.fromkeys(finding.code for finding in message.findings):
            count = self.findings.setdefault(code, FindingCount(message.frame))
            count.messages += 1
            count_bounded(count.receivers, message.destination, _MAX_RECEIVERS)
        if kind == "Syn":
            largest = self.digests.at(time)
            if size > largest.size:
                largest.size = size
                largest.entries = len(digest_of(record))
                largest.protocol_version = 0 if record is None else record.version
        for op in keys_of(delta_of(record)):
            prefix = key_prefix(op.key)
            if prefix not in self.prefixes and len(self.prefixes) >= MAX_PREFIXES:
                prefix = _OTHER_KEYS
            totals = self.prefixes[prefix]
            totals.size += _length(op.key) + _length(op.value)
            totals.key_values += 1

    def add_all(self, other: Traffic) -> None:
        """Add the counts for another ID of the same cluster."""
        self.types.add_all(other.types)
        self.digests.add_all(other.digests)
        self.messages += other.messages
        self.bytes += other.bytes
        for prefix, totals in other.prefixes.items():
            self.prefixes[prefix].size += totals.size
            self.prefixes[prefix].key_values += totals.key_values
        for code, added in other.findings.items():
            count = self.findings.setdefault(code, FindingCount(added.first_frame))
            count.first_frame = min(count.first_frame, added.first_frame)
            count.messages += added.messages
            count.receivers += added.receivers

    def largest_digest(self) -> DigestSize:
        """Return the size of the largest Syn; 0 if there was none."""
        return max(filter(None, self.digests.all()), key=attrgetter("size"), default=DigestSize())


@lru_cache(maxsize=4096)
def key_prefix(key: str) -> str:
    """Return a key up to its first colon or slash, as in ``index:…``. Other keys are truncated to 80 characters."""
    ends = [end for end in (key.find(":"), key.find("/")) if end > 0]
    if not ends:
        return printable(key[:80])
    return printable(key[: min(ends) + 1] + "…")
