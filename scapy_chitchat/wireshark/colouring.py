# SPDX-License-Identifier: GPL-2.0-or-later
"""The profile's colouring rules, in both of Wireshark's file formats.

A profile's rules replace the standard ones, so we copy those from Wireshark's data folder and add ours. Ours go just
before the rule for UDP, because the first match wins, and errors such as bad checksums should keep their colours.

Wireshark 4 only knows ``colorfilters``. Wireshark 5 ships its standard rules as ``coloring_rules.jsonc``, and only
falls back to a profile's ``colorfilters`` if the profile doesn't have the new file (epan/color_filters.c).
"""

import json
import re
from pathlib import Path

from scapy_chitchat.wireshark.filters import COLOURS

COLORFILTERS = "colorfilters"
"""The name of the file with the colouring rules in Wireshark 4."""

COLORING_RULES = "coloring_rules.jsonc"
"""The name of the file with the colouring rules in Wireshark 5."""

type _JsonRule = dict[str, object]
"""A rule in ``coloring_rules.jsonc``. Its only key is the rule's name, which maps to its filter and colours."""

_OUR_RULES = [  # don't colour an ICMP error that merely quotes a message
    (f"chitchat: {name}", f"({condition}) && !icmp && !icmpv6", background) for name, condition, background in COLOURS
]

# Both patterns match strings as well, so that what's inside a string is left alone.
_STRING = r'("(?:[^"\\]|\\.)*")'
_COMMENT = re.compile(rf"{_STRING}|//[^\n]*|/\*.*?\*/", re.DOTALL)
_TRAILING_COMMA = re.compile(rf"{_STRING}|,(?=\s*[\]}}])")


def our_colorfilters() -> str:
    """Return our rules in the ``colorfilters`` format, which every version of Wireshark can import."""
    return "".join(
        f"@{name}@{condition}@[{','.join(map(str, background))}][0,0,0]\n" for name, condition, background in _OUR_RULES
    )


def rule_files(data: Path | None) -> dict[str, str]:
    """Return the contents of the profile's rule files, by name. ``data``: Wireshark's data folder, if we found it."""
    before, udp, after = _standard_text(data, COLORFILTERS).rpartition("@UDP@")
    files = {COLORFILTERS: before + our_colorfilters() + udp + after}
    # Without the standard rules, the new file would only hide the ones in the old file.
    if standard := _standard_json_rules(data):
        position = next((index for index, rule in enumerate(standard) if "UDP" in rule), 0)
        rules = [*standard[:position], *_our_json_rules(), *standard[position:]]
        files[COLORING_RULES] = json.dumps(rules, indent=2, ensure_ascii=False) + "\n"
    return files


def has_standard_rules(data: Path | None) -> bool:
    """Return whether we can read Wireshark's standard rules from its data folder, in either format."""
    return bool(_standard_text(data, COLORFILTERS) or _standard_json_rules(data))


def _our_json_rules() -> list[_JsonRule]:
    return [
        {name: {"filter": condition, "foreground": "#000000", "background": _hex_colour(background), "enabled": True}}
        for name, condition, background in _OUR_RULES
    ]


def _hex_colour(channels: tuple[int, int, int]) -> str:
    """Convert a colour with 16 bits per channel to ``#rrggbb``."""
    return "#" + bytes(channel >> 8 for channel in channels).hex()


def _standard_json_rules(data: Path | None) -> list[_JsonRule]:
    """Return the standard rules of Wireshark 5, or an empty list if its file is missing or isn't a list of rules."""
    text = _COMMENT.sub(r"\1", _standard_text(data, COLORING_RULES))
    try:
        rules = json.loads(_TRAILING_COMMA.sub(r"\1", text))
    except ValueError:
        return []
    return [rule for rule in rules if isinstance(rule, dict)] if isinstance(rules, list) else []


def _standard_text(data: Path | None, name: str) -> str:
    """Return the contents of a file in Wireshark's data folder, or an empty string if there is no such file."""
    if data is None or not (data / name).is_file():
        return ""
    return (data / name).read_text(encoding="utf-8-sig", errors="replace")
