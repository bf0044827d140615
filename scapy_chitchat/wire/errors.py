# SPDX-License-Identifier: GPL-2.0-or-later
"""The errors of packets: a message cannot be read, or a packet cannot be built."""

from __future__ import annotations

import struct

UNFIT = (ValueError, TypeError, AttributeError, struct.error)
"""The errors that fields raise for a value that they cannot write."""

ERRORS_OF_MISSING_BYTES = frozenset({"too-short", "bad-type", "string-short", "field-short", "block-short"})
"""Codes of the errors that a message has if bytes are missing at its end."""

INCOMPLETE = FIRST_FRAGMENT, CUT = "first-fragment", "cut"
"""Codes that replace those errors if the packet has only a part of the datagram. They are no faults of the message."""

TOO_LARGE = "stream-limit"
"""The code for a message that exceeds a limit of ours. Nodes have no such limits."""

NO_FAULTS = (TOO_LARGE, *INCOMPLETE)
"""The codes that end the dissection of a message that may well be valid."""


class BreakOff(ValueError):
    """An error for which a node refuses a message: a finding code (records/checks.py), a place, and a reason.

    ``left``: the number of bytes from the error to the end, because a field does not know its offset in the message.
    """

    offset = -1
    stream: str | None = None

    def __init__(self, code: str, left: int, reason: str) -> None:
        super().__init__(code, left, reason)
        self.code = code
        self.left = left
        self.reason = reason

    def locate(self, end: int, stream: str | None = None) -> BreakOff:
        """Set the offset, if it is unknown, and return the error.

        ``stream``: ``digest`` or ``delta`` if the error is in its decompressed bytes, otherwise None. ``end``: the
        length of these bytes, or of the message.
        """
        if self.offset < 0:
            self.offset, self.stream = end - self.left, stream
        return self

    def place(self) -> str:
        """Return the finding code and the place of the error as text, such as ``bad-tag at byte 9``."""
        where = f" of the decompressed {self.stream}" if self.stream else ""
        return f"{self.code} at byte {self.offset}{where}"

    def __str__(self) -> str:
        return f"{self.place()}: {self.reason}"


class UnbuildableError(ValueError):
    """Raised when a packet has a value that can't be encoded. The error message gives the layer and the field."""
