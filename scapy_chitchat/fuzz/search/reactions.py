# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps a node's *reactions* to our members from being learned as real keys.

Many applications change their own keys when members come and go: they elect a leader, or adopt a newer configuration,
garbage and all. If we took such a change for a late key, we would repeat our tests, wait for it in vain after the next
start, and give the garbage to plain members. So once a test has seen a key change, we watch an idle node, and from then
on, plain members don't get a shape that appears early in a test unless an idle node has had it too.
"""

from scapy_chitchat.fuzz.strategies.deviations import UNLIKELY, Deviation
from scapy_chitchat.fuzz.strategies.real_keys import RealKeys
from scapy_chitchat.fuzz.targets.readiness import LONGEST_START, Keys, start_shapes
from scapy_chitchat.records.classes import KeyValueOp

MAX_REACTIONS = 8
"""How many of these keys get deviations. A node that echoes its members' garbage would supply them endlessly."""


class ReactionFilter:
    """Remembers what idle nodes look like. It lets everything through until ``is_active`` is set."""

    def __init__(self) -> None:
        self.is_active = False
        self.idle_age = 0.0
        """The greatest age at which we have read the keys of an idle node."""
        self._idle_shapes: set[str] = set()
        self._ignored_shapes: set[str] = set()
        self._reactions = RealKeys()

    @property
    def may_hide_late_keys(self) -> bool:
        """True if we have ignored a change that an older idle node might turn out to make by itself."""
        return bool(self._ignored_shapes) and self.idle_age < LONGEST_START

    def see_idle(self, keys: Keys, age: float) -> None:
        """Record the keys of a node that hasn't seen any of our members."""
        self.idle_age = max(self.idle_age, age)
        self._idle_shapes.update(start_shapes(keys).values())
        self._ignored_shapes -= self._idle_shapes

    def filter(self, keys: Keys, age: float) -> tuple[dict[str, str], list[Deviation]]:
        """Return the keys of a node with members that they haven't changed, and any new deviations for the others."""
        shape_of = start_shapes(keys)
        # We never watch an idle node for longer than this, so later changes have to be taken on trust.
        if self.is_active and age <= LONGEST_START:
            self._ignored_shapes |= set(shape_of.values()) - self._idle_shapes
        trusted = {key: value for key, value in keys.items() if shape_of[key] not in self._ignored_shapes}
        return trusted, self._deviations_for({key: value for key, value in keys.items() if key not in trusted})

    def _deviations_for(self, reactions: Keys) -> list[Deviation]:
        """Return wrong values for reactions, because the application probably reads those keys from its peers too."""
        deviations = []
        for key, value in reactions.items():
            if key in self._reactions.values or len(self._reactions.values) < MAX_REACTIONS:
                deviations += self._reactions.learn([KeyValueOp(key, value, 1, "Set")])
        return [deviation._replace(rank=UNLIKELY) for deviation in deviations if deviation.value is not None]
