# SPDX-License-Identifier: GPL-2.0-or-later
"""A log of recent events that merges similar ones, so that frequent events don't crowd out the rest.

Events are merged when they share a *topic* and are close together in time. For example, "a considers c dead" has two
topics: deaths of c, and deaths seen by a. It can merge with "b considers c dead" or with "a considers d dead". The
second event decides which of the two topics the entry is about.

A repeat of one of the REPEATING kinds is only counted, and a repeat of any other kind starts a new entry. Verdicts are
never merged across the opposite verdict, because "dead, alive, dead" would then look as if the node ended up alive.
"""

from collections import OrderedDict
from operator import attrgetter
from typing import NamedTuple

from scapy_chitchat.cluster import Event

MAX_ENTRIES = 500
"""How many entries the log keeps."""
MAX_EVENTS = 200
"""The maximum number of distinct events in an entry. The next one starts a new entry."""
MERGED_WITHIN = {
    **dict.fromkeys(("alive", "dead", "dropped", "forgotten", "reset", "gap", "inapplicable", "changed"), 5 * 10**9),
    **dict.fromkeys(("unanswered", "not-read", "bad-cluster"), 60 * 10**9),
    "propagated": 0,
}
"""The kinds of event that are merged, and the longest gap in nanoseconds between two events of one entry."""
REPEATING = ("unanswered", "not-read", "bad-cluster", "changed")
"""The kinds of event that can repeat within an entry. For other kinds, a repeat starts a new entry."""
_OPPOSITE = {"alive": "dead", "dead": "alive"}

Topic = tuple[object, ...]
"""A tuple that merged events have in common, such as cluster_id, kind and node_id."""


class Entry(NamedTuple):
    """An entry of the log: similar events, which are shown in one row."""

    number: int
    """Identifies the entry, even after more events are added."""
    events: tuple[Event, ...]
    """The distinct events, oldest first. For changes to a key, this only has the latest."""
    times: int
    """The number of events, including repeats."""
    since: int
    """The time of the first event, in nanoseconds since the epoch."""
    until: int
    """The time of the last event."""

    @property
    def time(self) -> int:
        """The time to list the entry under: when it began or, for a key, when it got the value that is shown."""
        return self.events[0].time


class Log:
    """The latest events. Similar ones are merged into one entry."""

    def __init__(self, *, merges_changes: bool = True) -> None:
        self._merges_changes = merges_changes
        self._entries: OrderedDict[int, Entry] = OrderedDict()
        """The least recently updated comes first."""
        self._latest: dict[Topic, int] = {}
        """The number of the latest entry about each topic."""
        self._count = 0

    def entries(self) -> tuple[Entry, ...]:
        """Return all entries, oldest first."""
        return tuple(sorted(self._entries.values(), key=attrgetter("time", "number")))

    def add(self, event: Event) -> Entry:
        """Add an event to an entry with similar events, or else to a new one. Return that entry."""
        topics = _topics(event) if self._merges_changes or event.event != "changed" else ()
        if opposite := _OPPOSITE.get(event.event):
            for cluster_id, _, node in topics:
                self._latest.pop((cluster_id, opposite, node), None)
        for topic in topics:
            entry = self._entries.get(self._latest.get(topic, 0))
            if entry is None or event.time - entry.until > MERGED_WITHIN[event.event]:
                continue
            # The first two events decide which topic an entry is about.
            if not all(topic in _topics(other) for other in entry.events[:2]):
                continue
            extended = self._extend(entry, event)
            if extended is not None:
                self._entries[entry.number] = extended
                self._entries.move_to_end(entry.number)
                return extended
        self._count += 1
        entry = self._entries[self._count] = Entry(self._count, (event,), 1, event.time, event.time)
        self._latest.update(dict.fromkeys(topics, self._count))
        if len(self._entries) > MAX_ENTRIES:
            self._drop_oldest()
        return entry

    def _drop_oldest(self) -> None:
        _, oldest = self._entries.popitem(last=False)
        for topic in {*_topics(event) for event in oldest.events}:
            if self._latest.get(topic) == oldest.number:
                del self._latest[topic]

    def _extend(self, entry: Entry, event: Event) -> Entry | None:
        """Return a copy of ``entry`` that includes the event, or None if the event needs a new entry."""
        events = entry.events
        identity = _identity(event)
        is_repeat = any(_identity(other) == identity for other in events)
        if not is_repeat:
            if len(events) >= MAX_EVENTS:
                return None
            events = (*events, event)
        elif event.event not in REPEATING:
            return None
        elif event.event == "changed":
            events = (event,)  # only show the key's latest value
        return Entry(entry.number, events, entry.times + 1, entry.since, event.time)


def _topics(event: Event) -> tuple[Topic, ...]:
    """Return an event's topics, such as (cluster_id, kind, generation). Only events that share one are merged."""
    kind = event.event
    generation = (event.node_id, event.generation_id)
    if kind not in MERGED_WITHIN:
        return ()
    if kind == "unanswered":
        return ((event.cluster_id, kind, event.to),)
    if kind == "propagated":
        return ((event.cluster_id, kind, event.frame, event.last),)
    if kind == "changed":
        return ((event.cluster_id, kind, generation, event.key),)
    by_subject = (event.cluster_id, kind, generation)
    return (by_subject,) if kind in REPEATING else (by_subject, (event.cluster_id, kind, event.observer))


def _identity(event: Event) -> tuple[object, ...]:
    """Return a value that is equal for two events of one kind if the second only repeats the first."""
    generation = event.node_id, event.generation_id
    if event.event == "changed":
        return *generation, event.key
    return *generation, event.observer, event.version, event.to, event.source, event.type
