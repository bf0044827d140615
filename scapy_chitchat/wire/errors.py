# SPDX-License-Identifier: GPL-2.0-or-later
"""The errors for messages that cannot be dissected and for packets that cannot be built."""

import struct

ENCODING_ERRORS = (ValueError, TypeError, AttributeError, struct.error)
"""The errors that fields raise for a value that they cannot encode."""

ERRORS_OF_MISSING_BYTES = frozenset({"too-short", "bad-type", "string-short", "field-short", "block-short"})
"""The finding codes that a truncated message can cause."""

INCOMPLETE = FIRST_FRAGMENT, CUT = "first-fragment", "cut"
"""The codes used instead if the capture has only part of the datagram, so that the sender isn't to blame."""

TOO_LARGE = "stream-limit"
"""The code for a message that exceeds one of our own limits. Nodes have no such limits."""

MAY_BE_VALID = (TOO_LARGE, *INCOMPLETE)
"""The codes that stop us from dissecting a message that may well be valid."""


class BreakOff(ValueError):
    """An error in a message, with its finding code (see records/checks.py), its position and a reason.

    A field only sees the bytes that remain, so it gives the position as ``left``, the number of bytes from the error to
    the end. ``locate`` turns that into an offset later.
    """

    offset = -1
    stream: str | None = None

    # partial_frames.py sets these on a body's first error, which the body's copies, draws and pickles all keep.
    required_size: int | None = None
    """The size of the message as it was dissected, if its frame only had a part of the datagram."""
    captured_sums: tuple[int, int] | None = None
    """In such a frame, the UDP checksum, and what the message as it was dissected has contributed to it."""
    unread_parts: tuple[str, ...] = ()
    """The names of the lists that one of our own limits has cut short."""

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

    def leftover(self, data: bytes) -> bytes:
        """Return the bytes from the position of the error to the end of ``data``."""
        return data[len(data) - self.left :]  # not data[-self.left :], which is everything when nothing is left

    def place(self) -> str:
        """Return the finding code and the place of the error as text, such as ``bad-tag at byte 9``."""
        where = f" of the decompressed {self.stream}" if self.stream else ""
        return f"{self.code} at byte {self.offset}{where}"

    def __str__(self) -> str:
        return f"{self.place()}: {self.reason}"


class UnbuildableError(ValueError):
    """Raised when a packet has a value that can't be encoded. The error message gives the layer and the field."""
