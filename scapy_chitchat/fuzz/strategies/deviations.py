# SPDX-License-Identifier: GPL-2.0-or-later
"""A *deviation* is the one way in which a fake member differs from a real one. This module also puts it into words.

If the real node has the key slots=4, these are some of the deviations:

    Deviation("slots", "0")                   a member joins with the key "slots" = "0"
    Deviation("slots", "0", is_later=True)    a member changes the key "slots" to "0"
    Deviation("slots")                        a member joins without the key "slots"
    Deviation(life="returns")                 a member with the real keys dies and comes back
    Deviation()                               a member joins with the same keys as a real one

The sentences are stored in findings, and ``fuzz minimize`` reads them back, so don't reword them.
"""

import json
import re
from collections.abc import Sequence
from functools import lru_cache
from typing import Literal, NamedTuple

from scapy_chitchat.fuzz.strategies.differences import difference, quoted
from scapy_chitchat.fuzz.strategies.life_kinds import LIFE_KINDS, LifeKind, LifeStep
from scapy_chitchat.fuzz.strategies.wrong_values import Fault

MAX_DESCRIBED_KEY = 120
"""How many characters of a key a description shows."""

LIKELIEST = 0
"""The rank of a missing key, and of the first value with each fault if it replaces the whole real value."""

LIKELY = 1
"""The rank of the first value with each fault in one part of the real value. "large" and "other" faults start here."""

UNLIKELY = 2
"""The rank of all further values, which repeat a fault that has already been tried in the same part."""

RANDOM_PART = "drawn"
"""The ``part`` of a deviation whose value is random."""

NAME_PART = "name"
"""Starts the ``part`` of a deviation that has the real value under a wrong name."""

type Side = Literal["before", "after"]
"""Where a member's name sorts, compared with all other names."""

_REPLACED_HOSTS = "the fuzzer replaced hosts with loopback addresses"
_ALMOST_REAL = f"joins with the real keys, except that {_REPLACED_HOSTS}"
_COMPANION = re.compile(r'which refers to the (?:live |dead )?member ("(?:[^"\\]|\\.)*")[^"]*$')


class Deviation(NamedTuple):
    """The one way in which a member differs from a real one. With all the defaults, it doesn't differ at all."""

    key: str = ""
    """The real key that is affected, if any."""
    value: str | None = None
    """The member's value for that key, or None if the key is missing or gets deleted."""
    name: str = ""
    """If not empty, the member keeps the real key, and deviates in an extra key with this name. Without a ``key``, it
    is the member's own name."""
    is_later: bool = False
    """True if the member joins with the real value, and only deviates at the CHANGE step."""
    fault: Fault = "absent"
    """What is wrong with the value."""
    part: str = ""
    """Where the value is wrong, such as ``/cores`` for a JSON field. Empty if the whole value is wrong."""
    rank: int = LIKELIEST
    """How likely it is to hit a bug: LIKELIEST, LIKELY or UNLIKELY. Lower ranks are tested first."""
    life: str = ""
    """The name of the member's row in LIFE_KINDS. Empty for an ordinary life."""
    turn: int = 0
    """Its position among the deviations with the same part and rank. Sorting by it lets the parts take turns."""
    sorts: Side | None = None
    """Set if the member is meant to become the leader, because many applications elect the lowest or highest name."""

    @property
    def life_kind(self) -> LifeKind:
        """The member's row in LIFE_KINDS."""
        return LIFE_KINDS[self.life]

    @property
    def first_step(self) -> LifeStep:
        """The step at which an application that watches its live members gets to see this deviation."""
        step = self.life_kind.first_step
        if self.is_later:
            return max(step, LifeStep.CHANGE)
        return step

    @property
    def subject(self) -> str:
        """What the deviation is about, without any numbers or IDs that could change when the node restarts."""
        if self.key:
            return f"key {quoted(key_pattern(self.key, '*'), 300)}"
        return self.life_kind.subject

    def __str__(self) -> str:
        """Return what the member does, as a sentence without a full stop."""
        key = quoted(self.name or self.key, MAX_DESCRIBED_KEY)
        value = quoted(self.value or "")
        if self.life_kind.description:
            return self.life_kind.description.format(key=key, value=value)
        if not self.key:
            return f"{self.life_kind.who} joins with the same keys as a real one"
        if self.value is None:
            if self.is_later:
                return f"a member deletes the key {key}"
            return f"a member joins without the key {key}"
        if self.is_later:
            return f"a member changes the key {key} to {value}"
        if self.name:
            return f"a member joins with the further key {key} = {value}"
        return f"a member joins with the key {key} = {value}"

    def described(
        self, *, dies: bool, real: str = "", rewritten: Sequence[str] = (), companion: str = "", node_id: str = ""
    ) -> str:
        """Return the sentence for a finding, which can be more precise than ``str`` because it has more context.

        ``dies``: whether the node only failed after the member's death. ``real``: the real value of the key.
        ``rewritten``: the real keys in which the fuzzer replaced a host. ``companion``: the node_id of the member's
        companion, if it has one. ``node_id``: the member's own.
        """
        sentence = self._describe_difference(real) or self._describe_rewritten(rewritten) or str(self)
        if reference := self.life_kind.reference:
            sentence += ", " + reference.format(companion=json.dumps(companion, ensure_ascii=False))
        if self.sorts:
            sentence += f", and its node_id {quoted(node_id)} sorts {self.sorts} all others"
        if dies:
            return sentence + self.life_kind.death_suffix
        return sentence

    def _describe_difference(self, real: str) -> str:
        """Return a sentence that points out the wrong part of the value, or "" if there is no such part."""
        if not self.value or self.life_kind.description or self.value == real:
            return ""
        change = difference(real, self.value)
        if not change:
            return ""
        key = quoted(self.name or self.key, 300)
        if self.is_later:
            return f"a member changes the key {key}, so that {change}"
        if self.name:
            return f"a member joins with the further key {key}, in which {change}"
        return f"a member joins with the key {key}, in which {change}"

    def _describe_rewritten(self, rewritten: Sequence[str]) -> str:
        """Return a sentence that admits to replaced hosts, if ``str`` would wrongly call the keys real. Else ""."""
        kind = self.life_kind
        if not kind.has_real_keys and key_pattern(self.key) in map(key_pattern, rewritten):
            key = quoted(self.key, MAX_DESCRIBED_KEY)
            value = quoted(self.value or "")
            return f"a member joins with the key {key} = {value}, in which {_REPLACED_HOSTS}"
        if rewritten and kind.is_plain and not self.key:
            keys = ", ".join(quoted(key, MAX_DESCRIBED_KEY) for key in rewritten)
            return f"{kind.who} {_ALMOST_REAL} in {keys}"
        return ""


PLAIN = Deviation()
"""No deviation at all: a member with just the real keys."""

SECOND_PLAIN = Deviation(life="second")
"""Another plain member, for bugs that take two members of any kind."""

LATE = Deviation(life="late")
"""A plain member that joins at the CHANGE step, so that something happens at that step in a control too."""

DIES_FIRST = Deviation(life="dies-first")
"""A plain member that the others outlive. It is the companion of a member that refers to a live one."""

KEYLESS = Deviation(life="only-key")
"""A member without any keys."""


def describes_plain_member(text: str) -> bool:
    """Return True if ``text``, from a stored finding, describes a member that doesn't deviate from the real keys."""
    for member in (PLAIN, SECOND_PLAIN):
        if text in (member.described(dies=False), member.described(dies=True)):
            return True
        if text.startswith(f"{member.life_kind.who} {_ALMOST_REAL}") and not text.endswith(" all others"):
            return True
    return False


def companion_in(text: str) -> str | None:
    """Return the node_id of the companion that a member's description, from a stored finding, mentions."""
    match = _COMPANION.search(text)
    if match is None:
        return None
    try:
        return str(json.loads(match[1]))
    except ValueError:
        return None  # someone has edited the description


@lru_cache(maxsize=256)
def key_pattern(key: str, number: str = "0") -> str:
    """Replace each word that has a digit with ``number``: ``shard:17`` and ``shard:9f3`` both become ``shard:0``."""
    return re.sub(r"(?<![^\W_])[^\W_]*\d[^\W_]*", number, key)  # the lookbehind keeps this linear in a long word
