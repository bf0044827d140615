# SPDX-License-Identifier: GPL-2.0-or-later
"""Calculate what a node does with one section of a delta: the rules of the crate's versions, as data.

A section says: "from version F on, excluded, up to version L, at a node that has collected deleted keys up to G". A
reader applies it to its replica, discards the replica and starts again from the section (a reset), or ignores it.
Source: the crate's public sources (state.rs), versions 0.9.0, 0.10.1 and 0.13.0, compared with running nodes; 0.10.0 is
read, not generation.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

from scapy_chitchat.cluster.base.settings import RulesName
from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.cluster.traffic.digests import Numbers
from scapy_chitchat.wire.protocol import DeletionStatus

Kind = Literal["apply", "reset", "old", "gap", "inapplicable"]
"""What a reader does with a section. It ignores one that has nothing new (``old``), that starts above the replica
(``gap``), or that only a reset could take, but does not (``inapplicable``)."""


class Rules(NamedTuple):
    """The way in which nodes of one crate version treat a section of a delta. Defaults: those of the latest one."""

    name: RulesName
    creates: bool = False
    """Whether a section about an unknown generation creates a replica."""
    equal_resets: bool = False
    """Whether a last_gc_version equal to the replica's max_version is enough for a reset."""
    lossy_resets: bool = False
    """Whether a section that starts above 0 may reset, too. The key-values up to its start are lost then."""
    set_max_version: bool = True
    """Whether SetMaxVersion counts without a reset, and a skipped deletion raises the replica's max_version."""
    remembers: int = 5000
    """The number of forgotten generations whose last heartbeat is kept, so that an older one cannot revive them."""


RULES: dict[RulesName, Rules] = {
    "0.9": Rules("0.9", creates=True, equal_resets=True, lossy_resets=True, set_max_version=False, remembers=0),
    "0.10.0": Rules("0.10.0", equal_resets=True, remembers=500),
    "0.10.1": Rules("0.10.1", remembers=500),
    "0.11.2": Rules("0.11.2"),
}
"""The rules by name, oldest first."""
DEFAULT: RulesName = "0.11.2"
"""The rules of a node that has shown no other ones."""


def like(name: RulesName) -> set[RulesName]:
    """Return all versions of the crate that treat every section like the version ``name``, including this version."""
    own = RULES[name]._replace(name=name, remembers=0)
    return {other for other, rules in RULES.items() if rules._replace(name=name, remembers=0) == own}


def shown(possible: set[RulesName]) -> RulesName | None:
    """Return the crate version that an observer runs, the oldest if several have equal rules; None if unknown.

    ``possible`` are the versions that fit all that the observer has done.
    """
    oldest = next(name for name in RULES if name in possible)
    return oldest if possible <= like(oldest) else None


def outcome(rules: Rules, numbers: Numbers, section: ReadSection) -> tuple[Kind, Numbers]:
    """Return what a node with these rules does with a section, and the numbers of its replica afterwards."""
    heartbeat, collected, version = numbers
    _, gc_version, start, _, reached, _ = section
    if start > version:
        return "gap", numbers
    if gc_version > collected and (gc_version > version or (rules.equal_resets and gc_version == version)):
        if rules.lossy_resets and not reached:
            return "old", numbers
        if start and not rules.lossy_resets:
            return "inapplicable", numbers
        return "reset", (0, gc_version, reached if rules.set_max_version else _highest_key(section, 0, gc_version))
    reached = reached if rules.set_max_version else _highest_key(section, version, collected)
    if reached > version:
        return "apply", (heartbeat, collected, reached)
    return "old", numbers


def _highest_key(section: ReadSection, version: int, collected: int) -> int:
    """Return a replica's max_version after a section, by the rules of chitchat 0.9: only key-values count there.

    ``version`` is the replica's max_version before. Deletions up to the version ``collected`` do not count, either.
    """
    if not section.key_values:
        return version or section.max_version
    above = [op.version for op in section.key_values if op.version > collected]
    lasting = [op.version for op in section.key_values if not DeletionStatus[op.status].is_collectable]
    return max([version, *above, *lasting])
