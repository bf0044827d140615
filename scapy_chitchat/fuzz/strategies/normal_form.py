# SPDX-License-Identifier: GPL-2.0-or-later
"""Normalizes values, so that they can be compared regardless of their field order and the lengths of their lists.

A Rust HashMap serializes its fields in a different order each time the application starts. The sorting works on the
text instead of parsing it, because the JSON may follow a prefix, or have its numbers and ids masked.

A node's list of partitions or peers changes whenever our members come and go. That must not look like a new kind of
value, which would be tested all over again.
"""

import json
import re
from collections.abc import Callable
from typing import Any

_TOKEN = re.compile(r'"(?:[^"\\]|\\.)*"?|[][{},]|[^][{},"]+', re.DOTALL)
"""A string, a bracket, a comma, or the text between those."""

_REPEATED_ITEM = re.compile(r"(?<![^,;| =\[])([^,;| =\[\]]+)(?:[,;| ] ?\1)+(?![^,;| \]])")


def with_short_lists(masked: str) -> str:
    """Keep only one of each run of equal items. The numbers and IDs in the text must already have been masked."""
    return _REPEATED_ITEM.sub(r"\1", masked)


def with_sorted_fields(text: str, key: Callable[[str], Any] = str) -> str:
    """Return ``text`` with the fields of every JSON object sorted by ``key``. The result is only for comparisons."""
    if "{" not in text:
        return text
    # the items so far of each object or array that is still open, after the text outside of them
    levels = [[""]]
    for token in _TOKEN.findall(text):
        is_inside = len(levels) > 1
        if token in ("{", "["):
            levels[-1][-1] += token
            levels.append([""])
        elif token == "," and is_inside:
            levels[-1].append("")
        elif token in ("}", "]") and is_inside:
            items = [item.strip() for item in levels.pop()]
            if token == "}":
                items.sort(key=key)
            levels[-1][-1] += ",".join(items) + token
        else:
            levels[-1][-1] += _sorted_in_string(token, key)
    return "".join(",".join(items) for items in levels)


def _sorted_in_string(token: str, key: Callable[[str], Any]) -> str:
    """Sort the fields of JSON that is embedded in a string. Any other token is returned unchanged."""
    if "{" not in token:
        return token
    try:
        return json.dumps(with_sorted_fields(json.loads(token), key))
    except ValueError:
        return token
