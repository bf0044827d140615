# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out from a node's own keys when its application has finished starting.

Many applications gossip long before they look at other members, and a test that runs too early proves nothing. But they
usually set more keys once they are ready. So ``StartupWatch`` notes which keys appear late on a running node, and
``Startup`` waits for those after each restart.

IDs, ports and counters differ between starts, so we compare the *shape* of a key-value, in which these are masked::

    at 0.0 s   grpc=127.0.0.1:7281    has the shape   grpc=0
    at 2.5 s   task:01hx4k9z=ready    has the shape   task:0=ready

Here ``late_keys`` becomes ``{"task:0=ready": 2.5}``. The same masking lets ``translator`` update a stored case that
mentions ``01hx4k9z`` to the ID that the node has chosen this time.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Mapping

import msgspec

from scapy_chitchat.fuzz.strategies.field_order import with_sorted_fields

Keys = Mapping[str, str]

MAX_CHANGES = 12
"""The number of times that a starting node changes the look of its keys. A node with more changes never settles."""

LONGEST_START = 12.0
"""The seconds after its first answer within which a node without a check has to show that it has started."""

_VARYING = re.compile(r"(?:\d+(?:\.\d+){3}|\[[0-9a-f:]+\]):\d+|[^\W_]*\d[^\W_]*")
"""What may differ between starts: an address, or a word with a digit."""
_SHORTEST_ID = 8


def shapes(keys: Keys) -> list[str]:
    """Return each key-value in a form that is the same on every start: masked, and with its JSON fields sorted."""
    return [with_sorted_fields(_masked(f"{key}={value}")) for key, value in keys.items()]


def _masked(text: str) -> str:
    return _VARYING.sub("0", text)


def _varying_parts(key_value: str) -> list[str]:
    """Return the numbers, ids and addresses in a key-value, in an order that is the same at every start."""
    return _VARYING.findall(with_sorted_fields(key_value, key=lambda field: (_masked(field), field)))


def translator(old: Keys, new: Keys) -> Callable[[str], str]:
    """Return a function that replaces the ids and addresses in a node's ``old`` keys by those in its ``new`` ones."""
    alike: defaultdict[str, list[str]] = defaultdict(list)
    for shape, (key, value) in zip(shapes(new), new.items(), strict=True):
        alike[shape].append(f"{key}={value}")
    replacements: dict[str, str] = {}
    for shape, (key, value) in zip(shapes(old), old.items(), strict=True):
        if alike[shape]:
            pairs = zip(_varying_parts(f"{key}={value}"), _varying_parts(alike[shape].pop(0)), strict=False)
            replacements.update((before, now) for before, now in pairs if before != now and len(before) >= _SHORTEST_ID)
    if not replacements:
        return str
    return lambda text: _VARYING.sub(lambda match: replacements.get(match[0], match[0]), text)


class Startup(msgspec.Struct, omit_defaults=True):
    """What a fresh node has to show before its application is tested."""

    late_keys: dict[str, float] = {}
    """The shapes of the key-values that it sets after it gossips, each with the seconds until then."""
    least_age: float = 0.0
    """Seconds after its first answer before which the application is known to miss members."""

    def is_over(self, keys: Keys, age: float) -> bool:
        """Return True if a node with these ``keys``, ``age`` seconds after its first answer, has finished starting.

        A key that is long overdue is not expected again.
        """
        present = set(shapes(keys))
        # findings from earlier releases store their shapes with unsorted fields
        missing = {
            shape for shape in self.late_keys if shape not in present and with_sorted_fields(shape) not in present
        }
        if age > 1.2 * max(self.late_keys.values(), default=0.0) + 0.5:
            self.late_keys = {shape: seconds for shape, seconds in self.late_keys.items() if shape not in missing}
            missing = set()
        return not missing and age >= self.least_age


class StartupWatch:
    """Learns a node's ``startup`` from its keys, of which it has these at first."""

    def __init__(self, startup: Startup, keys: Keys) -> None:
        self.longest = LONGEST_START
        """The node's age after which a change of its keys is no part of its start."""
        self._startup = startup
        self._seen = set(shapes(keys))
        self._names = set(keys)
        self._never_settles = False
        self.restart(keys)

    def restart(self, keys: Keys) -> None:
        """Take the first keys of a fresh node. A known key is not late, even if a random id gives it a new shape."""
        self._seen.update(shapes({key: value for key, value in keys.items() if key in self._names}))
        self._of_this_node: set[str] = set()
        """The shapes that the present node has had."""
        self._changes = 0

    def see(self, keys: Keys, age: float) -> bool:
        """Take the node's keys, ``age`` seconds after its first answer. Return True if it has only now got some."""
        present, late = set(shapes(keys)), self._startup.late_keys
        if self._never_settles or age > self.longest:
            return False
        passed = self._of_this_node - present  # steps on the way
        self._of_this_node |= present
        if present <= self._seen:
            return False
        self._changes += 1
        self._never_settles = self._changes > MAX_CHANGES
        if self._never_settles:
            late.clear()
            return False
        for shape in passed & late.keys():
            del late[shape]
        late.update(dict.fromkeys(present - self._seen, round(age, 2)))
        self._seen |= present
        return True
