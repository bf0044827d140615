# SPDX-License-Identifier: GPL-2.0-or-later
"""Decodes datagrams and caches the results, because half of a cluster's messages repeat an earlier one exactly.

A node sends the same Syn to several peers in each round, and many Acks are identical.
"""

from typing import Any

import msgspec

from scapy_chitchat.records.base import JsonObject
from scapy_chitchat.records.checks import Finding, remarks
from scapy_chitchat.records.classes import Message
from scapy_chitchat.records.codec import Decoded, DecodeError, decode_whole
from scapy_chitchat.records.growth import full_size
from scapy_chitchat.util.text import harmless_json


class Contents(msgspec.Struct, eq=False):
    """The decoded message in a datagram, or the reason why a node would drop it."""

    data: bytes
    decoded: Decoded | None
    message: Message | None
    refusal: DecodeError | None = None
    _remarks: tuple[Finding, ...] | None = None
    _json: bytes | None = None

    @property
    def remarks(self) -> tuple[Finding, ...]:
        """Warnings and notes about the message, computed on first use. Empty if the message is invalid."""
        if self._remarks is None:
            self._remarks = tuple(remarks(self.decoded, self.data)) if self.decoded else ()
        return self._remarks

    @property
    def json(self) -> bytes:
        """The end of the message's JSON object, after time and addresses: values, findings, and "}"."""
        if self._json is not None:
            return self._json
        encoded = rest_of_json(self.message, {"findings": [finding.as_dict() for finding in self.remarks]})
        if len(encoded) <= _MAX_CACHED_JSON:
            self._json = encoded
        return encoded


def rest_of_json(message: Message | JsonObject | None, more: dict[str, Any]) -> bytes:
    """Return the end of a message's JSON, after time and addresses: its values, the items of ``more``, and "}"."""
    more_json = msgspec.json.encode(more)[1:]  # without "{"
    if not message:
        return harmless_json(more_json)
    message_json = msgspec.json.encode(message)[1:-1]  # without either brace
    return harmless_json(b",".join((message_json, more_json)))


MAX_RECENT = 256
"""The maximum number of cached datagrams. Repeats come close together, so a small cache is enough."""
MAX_RECENT_BYTES = 1 << 21
"""The maximum size of the cached datagrams, including their decompressed data."""
_MAX_CACHED_JSON = 1 << 18
"""Longer JSON isn't cached, because it can be thousands of times the size of its message."""


class _DecodeCache(dict[tuple[bytes, int], Contents]):
    """A cache of decoded datagrams. It is emptied when it becomes too large."""

    _bytes = 0

    def __missing__(self, key: tuple[bytes, int]) -> Contents:
        data, limit = key
        try:
            decoded = decode_whole(data, limit)
        except DecodeError as error:
            error.__traceback__ = error.__context__ = None  # they would keep the decompressed data alive
            return Contents(data, None, None, error)
        self._bytes += full_size(data, decoded.streams)
        if len(self) >= MAX_RECENT or self._bytes > MAX_RECENT_BYTES:
            self.clear()
            self._bytes = 0
        found = self[key] = Contents(data, decoded, decoded.message)
        return found


RECENT = _DecodeCache()
"""``RECENT[data, limit]`` is the Contents of a datagram. ``limit`` is the maximum decompressed size."""
