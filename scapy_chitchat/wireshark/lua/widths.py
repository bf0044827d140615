# SPDX-License-Identifier: GPL-2.0-or-later
"""List the characters that don't take exactly one column of a terminal, since Lua has no Unicode data."""

import unicodedata
from itertools import chain, groupby

_CODE_POINTS = (range(0x80, 0x20000), range(0xE0000, 0xE0200))
"""Where the widths vary. Planes 2 and 3 are all ideographs, so they would only take time to check."""
_IDEOGRAPHIC_PLANES = (0x20000, 0x3FFFF)
_HANGUL_TAILS = range(0x1160, 0x1200)
"""Vowels and final consonants, which join the letter before them."""


def _kind(code_point: int) -> str:
    category = unicodedata.category(chr(code_point))
    if category in ("Cf", "Zs"):  # formatting and unusual spaces, which the commands escape too
        return "INVISIBLE"
    if category in ("Mn", "Me") or code_point in _HANGUL_TAILS:
        return "ZERO_WIDTH"
    return "DOUBLE_WIDTH" if unicodedata.east_asian_width(chr(code_point)) in ("W", "F") else ""


def width_ranges() -> dict[str, list[int]]:
    """Return the constants for widths.lua. Each is a sorted list with the first and last code point of each range."""
    bounds: dict[str, list[int]] = {"INVISIBLE": [], "ZERO_WIDTH": [], "DOUBLE_WIDTH": []}
    for kind, group in groupby(chain(*_CODE_POINTS), _kind):
        if kind:
            code_points = list(group)
            bounds[kind] += [code_points[0], code_points[-1]]
    bounds["DOUBLE_WIDTH"] += _IDEOGRAPHIC_PLANES
    return bounds
