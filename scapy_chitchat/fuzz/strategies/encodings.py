# SPDX-License-Identifier: GPL-2.0-or-later
"""Changes the length of the bytes in a hex or base64 value, and keeps the encoding valid.

An application that decodes a public key or a hash often copies it into an array without checking its length.
"""

import base64
import re
from collections.abc import Iterator

_HEX = re.compile(r"(?P<prefix>0[xX])?(?P<digits>(?:[0-9a-fA-F]{2}){3,})")
_BASE64 = re.compile(r"(?P<digits>[A-Za-z0-9+/]+|[A-Za-z0-9_-]+)(?P<padding>={0,2})")

MIN_UNPADDED = 11
"""The length from which a word without padding is treated as base64. It encodes eight bytes."""


def with_other_lengths(value: str) -> Iterator[str]:
    """Yield valid encodings of fewer and of more bytes than ``value`` has, if it looks like hex or base64."""
    if match := _HEX.fullmatch(value):
        prefix, digits = match["prefix"] or "", match["digits"]
        for size in _other_sizes(len(digits) // 2):
            yield prefix + digits[: 2 * size].ljust(2 * size, "0")
    elif (match := _BASE64.fullmatch(value)) and _is_base64(match["digits"], match["padding"]):
        yield from _resized_base64(match["digits"], is_padded=len(value) % 4 == 0)


def _other_sizes(size: int) -> list[int]:
    # Three bytes more or less come first: that doesn't change the padding of base64, which a decoder may insist on.
    sizes = dict.fromkeys([size - 3, size + 3, size - 1, size + 1, 1, 2 * size])
    return [other for other in sizes if other > 0 and other != size]


def _is_base64(digits: str, padding: str) -> bool:
    if padding:
        return len(digits + padding) % 4 == 0
    has_both_cases = digits not in (digits.lower(), digits.upper())
    return has_both_cases and len(digits) >= MIN_UNPADDED and len(digits) % 4 != 1


def _resized_base64(digits: str, *, is_padded: bool) -> Iterator[str]:
    alphabet = b"-_" if re.search("[-_]", digits) else b"+/"
    data = base64.b64decode(digits + "==", alphabet)
    for size in _other_sizes(len(data)):
        # Zero bytes encode the same in both alphabets, and a value doesn't always show which one it uses.
        encoded = base64.b64encode(data[:size].ljust(size, b"\0"), alphabet).decode()
        yield encoded if is_padded else encoded.rstrip("=")
