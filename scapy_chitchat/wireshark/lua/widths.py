# SPDX-License-Identifier: GPL-2.0-or-later
"""List the characters that don't take exactly one column of a terminal, since Lua has no Unicode data of its own."""

import unicodedata
from itertools import chain, groupby

_CODE_POINTS = (range(0x300, 0x20000), range(0xE0000, 0xE0200))
"""Where the widths vary. Planes 2 and 3 are all ideographs, so they would only take time to check."""
_IDEOGRAPHIC_PLANES = (0x20000, 0x3FFFF)
_HANGUL_TAILS = range(0x1160, 0x1200)
"""Vowels and final consonants, which join the letter before them."""


def _width(code_point: int) -> int:
    character = chr(code_point)
    if unicodedata.category(character) in ("Mn", "Me", "Cf") or code_point in _HANGUL_TAILS:
        return 0
    return 2 if unicodedata.east_asian_width(character) in ("W", "F") else 1


def width_ranges() -> dict[str, list[int]]:
    """Return the constants for widths.lua. Each is a sorted list with the first and last code point of each range."""
    bounds: dict[int, list[int]] = {0: [], 1: [], 2: []}
    for width, group in groupby(chain(*_CODE_POINTS), _width):
        code_points = list(group)
        bounds[width] += [code_points[0], code_points[-1]]
    return {"ZERO_WIDTH": bounds[0], "DOUBLE_WIDTH": [*bounds[2], *_IDEOGRAPHIC_PLANES]}
