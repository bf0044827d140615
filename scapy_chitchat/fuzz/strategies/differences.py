# SPDX-License-Identifier: GPL-2.0-or-later
"""Describes where a wrong value differs from the real one, for the cause of a finding."""

import json
from typing import Any

from scapy_chitchat.fuzz.strategies.wrong_values import json_container
from scapy_chitchat.util.text import without_middle

LONGEST = 60
"""The number of characters up to which a value is shown whole."""

_CONTEXT = 12
_MISSING = sentinel("_MISSING")


def quoted(text: str, max_length: int = LONGEST) -> str:
    """Quote a string. If it is too long, cut out the middle and add its size."""
    quote = "'" if '"' in text else '"'
    size = f" ({len(text.encode()):,} bytes)" if len(text) > max_length else ""
    return f"{quote}{without_middle(text, max_length)}{quote}{size}"


def difference(real: str, wrong: str) -> str:
    """Return a clause such as ``.disk.slots is 0 instead of 4``, or "" if showing the whole value is just as clear."""
    path, old, new = _changed_field(json_container(real), json_container(wrong))
    if path:
        return f"{path} is {_shown(new)} instead of {_shown(old)}"
    # For long values, show only the part that differs, with a little context on either side.
    start = max(0, _common_prefix_length(real, wrong) - _CONTEXT)
    if min(len(real), len(wrong)) <= LONGEST or not start:
        return ""
    common_suffix = _common_prefix_length(real[start:][::-1], wrong[start:][::-1])
    trimmed = max(0, common_suffix - _CONTEXT)
    wrong_part = wrong[start : len(wrong) - trimmed]
    real_part = real[start : len(real) - trimmed]
    return f"{quoted(wrong_part)} replaces {quoted(real_part)}"


def _common_prefix_length(one: str, other: str) -> int:
    length = min(len(one), len(other))
    return next((index for index in range(length) if one[index] != other[index]), length)


def _changed_field(old: Any, new: Any, path: str = "") -> tuple[str, Any, Any]:
    """Return the jq path of the smallest part that contains all the differences, and its old and new values."""
    parts = []
    if isinstance(old, dict) and isinstance(new, dict):
        for name in {**old, **new}:
            step = f".{name if name.isidentifier() else json.dumps(name)}"
            parts.append((old.get(name, _MISSING), new.get(name, _MISSING), path + step))
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        parts = [(old[index], new[index], f"{path or '.'}[{index}]") for index in range(len(old))]
    changed = [part for part in parts if repr(part[0]) != repr(part[1])]  # in Python, 0 equals False
    return _changed_field(*changed[0]) if len(changed) == 1 else (path, old, new)


def _shown(value: Any) -> str:
    if value is _MISSING:
        return "absent"
    text = json.dumps(value, separators=(",", ":"), ensure_ascii=False)
    return text if len(text) <= LONGEST else f"{without_middle(text, LONGEST)} ({len(text.encode()):,} bytes)"
