# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the keys that a sweep has mutated, but never got through to a node.

A key has been tested once a node has stored one of its mutations, or has stopped on one.
"""

from collections import defaultdict

from scapy_chitchat.capture.mutation_labels import delta_edit_in, is_label, key_in
from scapy_chitchat.records.classes import Message
from scapy_chitchat.records.sections import delta_of, keys_of
from scapy_chitchat.replay.results.changes import Changes
from scapy_chitchat.replay.results.outcomes import Cause


class MutatedKeys:
    """What has become of the mutated keys so far. A renamed key goes by its original name, if the label has it."""

    def __init__(self) -> None:
        self.fatal_control: Cause | None = None
        """An unknown cause that came before any mutation was stored with its keys, and so may not need a change."""
        self._has_survivor = False
        self.confirmed: set[str] = set()
        """The keys that have certainly been mutated. Without a label, only a second value shows that."""
        self._first_values: dict[object, str] = {}
        self._candidates: dict[str, None] = {}
        """The keys that may have been mutated, as an ordered set."""
        self._tested: set[str] = set()
        self._stopped_on: set[str] = set()
        """The keys whose mutations have been followed by a cause that the user has accepted."""
        self._values_by_known_bug: defaultdict[str, set[str]] = defaultdict(set)
        """For each of those causes, the keys that had been given a new value."""

    def add(self, mutation: Message | None, comment: str, changes: Changes, cause: Cause | None) -> None:
        """Record a mutation's outcome. ``mutation``: None if it's invalid. ``cause``: why the node stopped, or None."""
        delta = delta_of(mutation)
        self._has_survivor |= bool(changes.keys if keys_of(delta) else changes)
        if cause and not (cause.is_known or self._has_survivor or self.fatal_control):
            self.fatal_control = cause
        edit = delta_edit_in(comment)
        if edit:
            delta = delta[edit.place : edit.place + 1]
        elif is_label(comment):  # it isn't about a key. Without a label, it could be about any of them.
            return
        original_name = key_in(comment)
        stored = {op.key for op in changes.keys}
        for op in keys_of(delta):
            key = op.key if original_name is None else original_name
            self._candidates[key] = None
            first_value = self._first_values.setdefault((op.node_id, op.generation_id, key), op.value)
            if edit or op.value != first_value:
                self.confirmed.add(key)
            if cause and cause.is_known:
                self._stopped_on.add(key)
                if edit and edit.field == "value":
                    self._values_by_known_bug[cause.bug].add(key)
            elif cause or op.key in stored or changes.has_oversized_value:  # a node can't show us such a value
                self._tested.add(key)

    def ignored(self) -> list[str]:
        """Return the keys that no node has stored or stopped on."""
        return [key for key in self._untested() if key not in self._stopped_on]

    def hidden_by_known_causes(self) -> list[list[str]]:
        """Return the keys that each known cause has kept from being tested.

        If one cause is all that has ever happened to several keys, it comes from the rest of the message.
        """
        untested = self._untested()
        groups = ([key for key in untested if key in keys] for keys in self._values_by_known_bug.values())
        return [group for group in groups if len(group) > 1]

    def _untested(self) -> list[str]:
        return [key for key in self._candidates if key not in self._tested]
