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

import re
from collections import defaultdict
from collections.abc import Callable, Mapping

import msgspec

from scapy_chitchat.fuzz.strategies.normal_form import with_short_lists, with_sorted_fields

Keys = Mapping[str, str]

MAX_CHANGES = 12
"""How often a starting node's shapes may change. Beyond that, we assume that they never settle, and stop waiting."""

LONGEST_START = 12.0
"""For how many seconds after its first answer a node without a health check may still be starting."""

OVERDUE_FACTOR = 1.2
"""We stop waiting for a late key after this many times the longest delay seen so far, plus OVERDUE_MARGIN."""

OVERDUE_MARGIN = 0.5
"""In seconds. With too little slack, a slow start is tested too early. Too much wastes time on keys that never come."""

_VARYING = re.compile(r"(?:\d+(?:\.\d+){3}|\[[0-9a-f:]+\]):\d+|[^\W_]*\d[^\W_]*")
"""The parts that may differ between starts: an IP address with a port, or a word that contains a digit."""

_SHORTEST_ID = 8
"""Shorter parts aren't translated, since they are more likely to be ordinary numbers than IDs."""


def shapes(keys: Keys) -> list[str]:
    """Return each key-value in a form that is the same on every start: masked, and with its JSON fields sorted."""
    return [with_sorted_fields(_masked(f"{key}={value}")) for key, value in keys.items()]


def start_shapes(keys: Keys) -> dict[str, str]:
    """Return the shape of each key-value, by key. When we watch a start, lists of any length have the same shape."""
    return dict(zip(keys, map(with_short_lists, shapes(keys)), strict=True))


def _masked(text: str) -> str:
    return _VARYING.sub("0", text)


def _varying_parts(key_value: str) -> list[str]:
    """Return the numbers, ids and addresses in a key-value, in an order that is the same at every start."""
    return _VARYING.findall(with_sorted_fields(key_value, key=lambda field: (_masked(field), field)))


def translator(old: Keys, new: Keys) -> Callable[[str], str]:
    """Return a function that replaces the IDs and addresses from a node's ``old`` keys with those from ``new``."""
    new_by_shape: defaultdict[str, list[str]] = defaultdict(list)
    for shape, (key, value) in zip(shapes(new), new.items(), strict=True):
        new_by_shape[shape].append(f"{key}={value}")

    # Pair each old key-value with the next new one of the same shape, and see which parts have changed.
    replacements: dict[str, str] = {}
    for shape, (key, value) in zip(shapes(old), old.items(), strict=True):
        if not new_by_shape[shape]:
            continue
        old_parts = _varying_parts(f"{key}={value}")
        new_parts = _varying_parts(new_by_shape[shape].pop(0))
        for old_part, new_part in zip(old_parts, new_parts, strict=False):
            if old_part != new_part and len(old_part) >= _SHORTEST_ID:
                replacements[old_part] = new_part
    if not replacements:
        return lambda text: text
    return lambda text: _VARYING.sub(lambda match: replacements.get(match[0], match[0]), text)


class Startup(msgspec.Struct, omit_defaults=True):
    """What to wait for before testing a fresh node's application. Findings store these fields by name."""

    late_keys: dict[str, float] = {}
    """The shapes that only appear some time after the node's first answer, each with that delay in seconds."""
    least_age: float = 0.0
    """The minimum number of seconds to wait, because the application is known to miss members before then."""

    def is_over(self, keys: Keys, age: float) -> bool:
        """Return True if a node with these ``keys``, ``age`` seconds after its first answer, has finished starting.

        Overdue keys are removed from ``late_keys``, so that we don't wait for them again.
        """
        present = set(start_shapes(keys).values())
        # Findings from earlier releases store their shapes with unsorted fields and whole lists.
        absent = [shape for shape in self.late_keys if shape not in present]
        missing = {shape for shape in absent if with_short_lists(with_sorted_fields(shape)) not in present}
        longest_delay = max(self.late_keys.values(), default=0.0)
        if age > OVERDUE_FACTOR * longest_delay + OVERDUE_MARGIN:
            self.late_keys = {shape: seconds for shape, seconds in self.late_keys.items() if shape not in missing}
        elif missing:
            return False
        return age >= self.least_age


class StartupWatch:
    """Fills in ``startup.late_keys`` by watching how a node's keys change. ``keys``: those in its first answer."""

    def __init__(self, startup: Startup, keys: Keys) -> None:
        self.longest = LONGEST_START
        """Once the node is older than this many seconds, changes no longer count as part of its start."""
        self._startup = startup
        self._initial_keys = set(keys)
        self._known_shapes = set(start_shapes(keys).values())
        """The shapes seen so far, over all starts."""
        self._never_settles = False
        self.restart(keys)

    def restart(self, keys: Keys) -> None:
        """Begin watching a fresh node, whose first answer has these keys."""
        # A key that was there from the beginning isn't late, even if a random ID has given it a new shape.
        initial = {key: value for key, value in keys.items() if key in self._initial_keys}
        self._known_shapes.update(start_shapes(initial).values())
        self._shapes_since_restart: set[str] = set()
        self._changes = 0

    def see(self, keys: Keys, age: float) -> bool:
        """Record the node's keys, ``age`` seconds after its first answer. Return True if there is a new late key."""
        if self._never_settles or age > self.longest:
            return False
        present = set(start_shapes(keys).values())
        self._shapes_since_restart |= present
        new_shapes = present - self._known_shapes
        if not new_shapes:
            return False

        late_keys = self._startup.late_keys
        self._changes += 1
        if self._changes > MAX_CHANGES:
            self._never_settles = True
            late_keys.clear()
            return False
        # A shape that has come and gone, such as state=loading, was only a step along the way. Don't wait for it.
        for shape in self._shapes_since_restart - present:
            late_keys.pop(shape, None)
        late_keys.update(dict.fromkeys(sorted(new_shapes), round(age, 2)))
        self._known_shapes |= present
        return True
