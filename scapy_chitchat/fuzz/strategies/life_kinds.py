# SPDX-License-Identifier: GPL-2.0-or-later
"""The life cycle of a fake member in the ``keys`` strategy, and the table of its variations.

An ordinary member joins, becomes live and eventually dies. Each row of ``LIFE_KINDS`` describes a member whose life or
identity is unusual, such as one that restarts. The rest of the fuzzer only looks at a row's attributes, never at its
name, so adding a row is enough to have a new kind of member simulated, blamed and reported. There is an example in
tests/recipe/life.diff.
"""

from dataclasses import dataclass
from enum import IntEnum
from typing import Literal

Referent = Literal["node", "itself", "unknown", "live", "dead", "each other"]
"""Whom a member's key refers to. The last three take a *companion*: a second member that exists to be referred to."""


class LifeStep(IntEnum):
    """The steps of a life cycle, in order. All members of a test take each step together."""

    JOIN = 0
    """The members announce themselves and their keys. An application's key listener sees them immediately."""
    LIVE = 1
    """They send their second and third heartbeats, so the node considers them live from its next gossip round on."""
    CHANGE = 2
    """Some of them change a key, or are joined by a second generation."""
    DEATH = 3
    """They all stop sending heartbeats."""
    RETURN = 4
    """Some of them come back, either as they were or as a new generation."""
    LAST_DEATH = 5
    """The members that came back die too."""
    CHECK = 6
    """The user's check command tells us whether the application still works, now that all members are dead."""

    @property
    def previous(self) -> LifeStep | None:
        """The step before this one, or None for the first step."""
        return None if self is LifeStep.JOIN else LifeStep(self - 1)


@dataclass(frozen=True, kw_only=True)
class LifeKind:
    """What a kind of member does, and how findings describe it. The defaults are those of an ordinary member."""

    # What the member does. search/life_cycle.py turns these into messages.
    joins_at: LifeStep = LifeStep.JOIN
    """The step at which it joins: JOIN, CHANGE, when the others are already live, or RETURN, when they are dead."""
    successor_joins_at: LifeStep | None = None
    """The step at which its next generation joins: CHANGE, while it is still live, or RETURN, after its death."""
    dies_first: bool = False
    """At the DEATH step, the node considers it dead while the others are still live."""
    comes_back: bool = False
    """It resumes its heartbeats at the RETURN step."""

    # Who it claims to be. search/members.py applies these.
    takes_node_id: bool = False
    """It has the node's own node_id, with a higher generation_id."""
    takes_gossip_address: bool = False
    """It has the node's own gossip address."""
    has_ipv6_address: bool = False
    """Its gossip address is the IPv6 loopback address."""
    keeps_node_address_in_key: bool = False
    """One of its keys still holds the node's address instead of its own. We simulate one member per such key."""
    has_unusual_name: bool = False
    """Its node_id is the ``name`` of its deviation, and doesn't follow the pattern of the node's."""
    refers_to: Referent | None = None
    """Whose name or address it has in one of its keys. We simulate one member per place that references.py finds."""
    has_real_keys: bool = True
    """If False, it has only the key that its deviation is about, if any."""

    # How the search uses it.
    is_control: bool = False
    """It only serves as a comparison. Every other kind is scheduled for testing."""
    is_plain: bool = False
    """Nothing about it should surprise an application, so findings may say that it is just like a real member."""

    # How findings describe it. These strings are stored, and the subject is part of a SARIF ID, so don't reword them.
    description: str = ""
    """The cause of a finding, which can mention ``{key}`` and ``{value}``. If empty, it is based on the deviation."""
    reference: str = ""
    """What to append to the description to say whom the key refers to. It can mention ``{companion}``."""
    death_suffix: str = ", and dies"
    """What to append to the description if the node only failed after the DEATH step."""
    subject: str = ""
    """A short name for the cause, which tells apart failures that look the same."""
    who: str = "a member"
    """How to refer to a plain member."""

    @property
    def first_step(self) -> LifeStep:
        """The step at which the application gets to see what is special about this kind of member."""
        if self.comes_back or self.successor_joins_at is LifeStep.RETURN:
            return LifeStep.RETURN
        if self.successor_joins_at is LifeStep.CHANGE:
            return LifeStep.CHANGE
        return max(self.joins_at, LifeStep.LIVE)


LIFE_KINDS: dict[str, LifeKind] = {
    "": LifeKind(is_control=True, is_plain=True),
    "second": LifeKind(is_control=True, is_plain=True, who="a second member"),
    "late": LifeKind(is_control=True, is_plain=True, joins_at=LifeStep.CHANGE),
    "dies-first": LifeKind(is_control=True, is_plain=True, dies_first=True),
    "only-key": LifeKind(
        is_control=True,
        has_real_keys=False,
        description="a member joins with the same keys as a real one, of which {key} = {value} is enough",
    ),
    "node-name": LifeKind(
        takes_node_id=True,
        description="a member joins with the real keys, the node's own node_id and a higher generation_id",
        subject="a member with the node's name",
    ),
    "node-address": LifeKind(
        keeps_node_address_in_key=True,
        description="a member joins with the node's own address in the key {key} = {value}",
    ),
    "twin": LifeKind(
        successor_joins_at=LifeStep.CHANGE,
        description="two generations of a member with the real keys are live at once",
        death_suffix=", and both die",
        subject="two live generations",
    ),
    "restarts": LifeKind(
        successor_joins_at=LifeStep.RETURN,
        description="a member with the real keys dies, and a new generation of it joins",
        death_suffix="",
        subject="a member that restarts",
    ),
    "returns": LifeKind(
        comes_back=True,
        description="a member with the real keys dies and comes back",
        death_suffix="",
        subject="a member that comes back",
    ),
    "gossip-address": LifeKind(
        takes_gossip_address=True,
        description="a member joins with the real keys and the node's own gossip address",
        subject="a member with the node's address",
    ),
    "ipv6-address": LifeKind(
        has_ipv6_address=True,
        description="a member joins with the real keys and an IPv6 gossip address",
        subject="a member with an IPv6 address",
    ),
    "unusual-name": LifeKind(
        has_unusual_name=True,
        description="a member joins with the real keys and the node_id {key}",
        subject="a member with an unusual name",
    ),
    # A bug that several of these trigger is blamed on the first, so the simplest ones come first.
    "refers-to-unknown": LifeKind(refers_to="unknown", reference="which refers to a member that doesn't exist"),
    "refers-to-node": LifeKind(refers_to="node", reference="which refers to the node under test"),
    "refers-to-itself": LifeKind(refers_to="itself", reference="which refers to that member itself"),
    "refers-to-each-other": LifeKind(
        refers_to="each other",
        reference="which refers to the member {companion}, whose key refers back to it",
        death_suffix=", and both die",
    ),
    "refers-to-live": LifeKind(
        refers_to="live",
        joins_at=LifeStep.CHANGE,
        reference="which refers to the live member {companion}",
        death_suffix=", and both die, that one first",
    ),
    "refers-to-dead": LifeKind(
        refers_to="dead",
        joins_at=LifeStep.RETURN,
        reference="which refers to the dead member {companion}",
        death_suffix="",
    ),
}
"""All kinds of life by name, in the order in which they are scheduled. The ordinary life has the empty name."""
