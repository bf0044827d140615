# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes and reads a mutation's *label*, the comment that says what was changed. These are all its parts::

delta[3].value = '100/0' (key 'quota:default') in a SynAck from version 0 mutation=503
'------- change -------' '------- key -------' '--------- note ---------' '- number -'
"""

import re
from ast import literal_eval
from typing import NamedTuple

from scapy_chitchat.util.text import without_middle

REBUILT_NOTE = "in a SynAck from version 0"
"""Says that the key was mutated in another message, because a fresh node would ignore it in the original one."""

REWRITTEN_NOTE = " (rewritten)"
"""Ends a label, or any other comment, if a replay has changed the message, so that the rest may no longer be true."""

UNSTORED_CHANGE = re.compile(r"digest\[\d+\]\.max_version = ")
"""Matches the label of a change that only affects a node's answer, so that no application can see it."""

_MAX_REPEATED = 16
"""Longer bytes are abbreviated, and so is a longer string that only repeats one character."""

_MAX_QUOTED = 64
"""Any longer string is abbreviated."""

_NUMBER = re.compile(rf" mutation=\d+(?:{re.escape(REWRITTEN_NOTE)})?(?=\n|\Z)")  # a user's notes may follow
_DELTA_FIELD = re.compile(r"delta\[(\d{1,9})\]\.(\w+) = ")
_KEY = re.compile(rf""" \(key ('(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")\)(?: {REBUILT_NOTE})?{_NUMBER.pattern}""")


class Change(NamedTuple):
    """What a mutation has changed."""

    text: str
    key: str | None = None
    """The original name of the key that it concerns, if any."""
    is_rebuilt: bool = False
    """See REBUILT_NOTE."""

    def label(self, number: int) -> str:
        """Return the label of the mutation with this number."""
        key = "" if self.key is None else f" (key {_shown(self.key)})"
        note = f" {REBUILT_NOTE}" if self.is_rebuilt else ""
        return f"{self.text}{key}{note} mutation={number}"


def assignment(field: str, value: object) -> str:
    """Return the text for a field that has been given another value."""
    return f"{field} = {_shown(value)}"


def _shown(value: object) -> str:
    if isinstance(value, bytes) and len(value) > _MAX_REPEATED:
        return f"<{len(value)} bytes>"
    if isinstance(value, str) and len(value) > _MAX_REPEATED and len(set(value)) == 1:
        return f"{value[0]!r} * {len(value)}"
    if isinstance(value, str) and len(value) > _MAX_QUOTED:
        return f"{without_middle(value, _MAX_QUOTED)!r} <{len(value)} characters>"
    return repr(value)


def is_label(comment: str) -> bool:
    """Return True if a frame's comment is the label of a mutation."""
    return _NUMBER.search(comment) is not None


class DeltaEdit(NamedTuple):
    """A change to a field of one operation in the delta."""

    place: int
    """The operation's index."""
    field: str


def delta_edit_in(label: str) -> DeltaEdit | None:
    """Return which field of which operation a label has changed, or None if it describes some other change."""
    found = _DELTA_FIELD.match(label)
    return DeltaEdit(int(found[1]), found[2]) if found else None


def key_in(label: str) -> str | None:
    """Return the original name of the key that a label concerns, or None if it doesn't quote one in full."""
    found = _KEY.search(label)
    try:
        return str(literal_eval(found[1])) if found else None
    except SyntaxError, ValueError:  # someone has edited the comment
        return None
