# SPDX-License-Identifier: GPL-2.0-or-later
"""Remembers when each node was first seen to have a subject's recent versions.

In a capture from one host, the evidence for a change comes in any order: its value, its owner's digest, and the digests
of the nodes that already have it. propagation.py only starts waiting for a version at one of these, and looks up here
what happened before.
"""

from collections import defaultdict, deque
from functools import partial

_MAX_KEPT = 256
"""How many arrivals, and how many early values, we keep per subject."""

type _Arrival = tuple[int, int, int, int]
"""A node, the version that it had, the time, and the highest version in the subject's log up to this entry."""


class Arrivals:
    """The recent arrivals of each subject's versions in one cluster."""

    def __init__(self) -> None:
        self._logs: defaultdict[int, deque[_Arrival]] = defaultdict(partial(deque, maxlen=_MAX_KEPT))
        self._early_values: defaultdict[int, dict[int, int]] = defaultdict(dict)
        """By subject and version, when a value was first sent that the subject's last digest didn't list yet."""

    def add(self, subject: int, node: int, version: int, time: int) -> None:
        """Record that a node, which may be the subject itself, has the subject's versions up to ``version``."""
        log = self._logs[subject]
        highest = log[-1][-1] if log else 0
        log.append((node, version, time, max(version, highest)))

    def first_times(self, subject: int, version: int) -> dict[int, int]:
        """Return when each node was first seen to have a version."""
        times = {}
        for node, reached, time, highest in reversed(self._logs.get(subject, ())):
            if highest < version:
                break
            if reached >= version:
                times[node] = time
        return times

    def discard_above(self, subject: int, version: int) -> None:
        """Discard the arrivals of any version above the given one."""
        log = self._logs.get(subject)
        if not log or log[-1][-1] <= version:
            return
        del self._logs[subject]
        for node, reached, time, _ in log:
            if reached <= version:
                self.add(subject, node, reached, time)

    def add_early_value(self, subject: int, version: int, time: int) -> None:
        """Record that a value was sent before any digest from its subject listed its version."""
        values = self._early_values[subject]
        values.setdefault(version, time)
        if len(values) > _MAX_KEPT:
            del values[next(iter(values))]

    def pop_early_values(self, subject: int) -> dict[int, int]:
        """Remove a subject's early values, and return when each version was first sent."""
        return self._early_values.pop(subject, {})

    def forget(self, subject: int) -> None:
        """Forget everything about a subject's versions."""
        self._logs.pop(subject, None)
        self._early_values.pop(subject, None)
