# SPDX-License-Identifier: GPL-2.0-or-later
"""The latest events, with the routine ones kept apart so that they can't crowd out the others."""

from scapy_chitchat.analysis.event_log import Entry, Log
from scapy_chitchat.analysis.formatting.events import is_old_value
from scapy_chitchat.cluster import Event
from scapy_chitchat.diagnosis.finders.readiness import READINESS_KEYS

_KEY_CHANGES = frozenset(("changed", "deleted"))
_ROUTINE_KINDS = _KEY_CHANGES | {"collected", "propagated", "inapplicable", "not-captured"}


def is_readiness_change(event: Event) -> bool:
    """Return whether an event is about a Quickwit node becoming ready, or ceasing to be."""
    return event.event in _KEY_CHANGES and event.key in READINESS_KEYS


def is_routine(event: Event) -> bool:
    """Return whether a healthy cluster produces events like this one all the time."""
    return event.event in _ROUTINE_KINDS and not is_readiness_change(event)


class RecentEvents:
    """Two logs, which each drop their own oldest entries."""

    def __init__(self) -> None:
        self._routine = Log()
        self._notable = Log(merges_changes=False)  # READY mustn't hide the NOT_READY just before it

    def add(self, event: Event) -> None:
        """Add an event to the log for its kind."""
        if is_routine(event) and is_old_value(event):
            return  # a node that joins is sent all of them, and the log would count them as changes
        log = self._routine if is_routine(event) else self._notable
        log.add(event)

    def entries(self) -> tuple[Entry, ...]:
        """Return the entries of both logs, oldest first."""
        entries = (*self._routine.entries(), *self._notable.entries())
        return tuple(sorted(entries, key=lambda entry: entry.time))
