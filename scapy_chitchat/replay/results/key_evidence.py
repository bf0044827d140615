# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the keys that a sweep has mutated, but never got through to a node.

A key has been tested once a node has stored one of its mutations, or has stopped on one.
"""

from collections import defaultdict

from scapy_chitchat.capture.mutation_labels import REBUILT_NOTE, delta_edit_in, is_label, key_in
from scapy_chitchat.records.classes import Message
from scapy_chitchat.records.sections import delta_of, keys_of
from scapy_chitchat.replay.results.changes import Changes
from scapy_chitchat.replay.results.stops import Cause
from scapy_chitchat.util.text import counted, without_middle

_MAX_LISTED = 3
_MAX_KEY_LENGTH = 40


class KeyEvidence:
    """What has become of the mutated keys so far. A renamed key goes by its original name, if the label has it."""

    def __init__(self) -> None:
        self._mutated: dict[str, None] = {}
        """An ordered set."""
        self._tested: set[str] = set()
        self._stopped_on: set[str] = set()
        """The keys whose mutations have been followed by a cause that the user has accepted."""
        self._values_by_known_bug: defaultdict[tuple[str, bool], set[str]] = defaultdict(set)
        """For each of those causes, the keys that had been given a new value."""

    def add(self, mutation: Message | None, comment: str, changes: Changes, cause: Cause | None) -> None:
        """Record a mutation's outcome. ``mutation``: None if it's invalid. ``cause``: why the node stopped, or None."""
        delta = delta_of(mutation)
        edit = delta_edit_in(comment)
        if edit:
            delta = delta[edit.place : edit.place + 1]
        elif is_label(comment):  # it isn't about a key. Without a label, it could be about any of them.
            return
        original_name = key_in(comment)
        stored = {op.key for op in changes.keys}
        for op in keys_of(delta):
            key = op.key if original_name is None else original_name
            self._mutated[key] = None
            if cause and cause.is_known:
                self._stopped_on.add(key)
                if edit and edit.field == "value":
                    self._values_by_known_bug[cause.bug].add(key)
            elif cause or op.key in stored or changes.has_oversized_value:  # a node can't show us such a value
                self._tested.add(key)

    def shortfalls(self) -> list[str]:
        """Return a sentence for each reason why keys haven't been tested."""
        untested = [key for key in self._mutated if key not in self._tested]
        sentences = []
        for keys in self._values_by_known_bug.values():
            # If one cause is all that has ever happened to several keys, it comes from the rest of the message.
            hidden = [key for key in untested if key in keys]
            if len(hidden) > 1:
                reason = "because a known cause stopped the node every time: sweep a message that doesn't trigger it"
                sentences.append(f"the sweep didn't test {_listed(hidden)}, {reason}")
        if ignored := [key for key in untested if key not in self._stopped_on]:
            advice = f"include the mutations whose labels say '{REBUILT_NOTE}', or sweep such a message"
            sentences.append(f"the sweep didn't test {_listed(ignored)}, which no node stored: {advice}")
        return sentences


def _listed(keys: list[str]) -> str:
    names = [repr(without_middle(key, _MAX_KEY_LENGTH)) for key in keys[:_MAX_LISTED]]
    if len(keys) > _MAX_LISTED:
        names.append("…")
    return f"{counted(len(keys), 'key')} ({', '.join(names)})"
