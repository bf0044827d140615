# SPDX-License-Identifier: GPL-2.0-or-later
"""The base of all records: immutable values that can be written as JSON."""

from typing import Any

import msgspec

JsonObject = dict[str, Any]
"""A JSON object."""


class Record(msgspec.Struct, frozen=True, gc=False):
    """The base class of all records. A record is a message, a digest entry or a delta operation."""

    def as_dict(self) -> JsonObject:
        """Return the record as a JSON-compatible dict."""
        return as_in_json(self)

    def __repr__(self) -> str:
        # Users import the record KeyValueOp as KeyValueOpRecord, because their KeyValueOp is the Scapy layer.
        text = super().__repr__()
        if not type(self).__module__.startswith("scapy_chitchat."):
            return text
        return text.replace("(", "Record(", 1)


def as_in_json(value: Record | JsonObject) -> JsonObject:
    """Convert a record, or a dict that contains records, to a JSON-compatible dict."""
    return msgspec.json.decode(msgspec.json.encode(value), type=JsonObject)
