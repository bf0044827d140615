# SPDX-License-Identifier: GPL-2.0-or-later
"""Calculates what a node does with one section of a delta, which depends on its version of chitchat.

A section says, for example, "here is everything after version 5, up to version 9, and I have garbage-collected the
deletions up to version 7". What the reader does depends on the max_version of its replica:

- At 3, it ignores the section, because versions 4 and 5 would be missing (``gap``).
- At 6, it may have missed a deletion that has since been collected, so it has to start over. It needs a section that
  starts from 0 for such a ``reset``, so it ignores this one (``inapplicable``), unless it runs chitchat 0.9.
- At 8, it applies the section (``apply``).
- At 9, it learns nothing new (``old``).

The rules come from state.rs in chitchat 0.9.0, 0.10.1 and 0.13.0, and were compared with running nodes. Those for
0.10.0 were only read from the source.
"""

from typing import Literal, NamedTuple

from scapy_chitchat.cluster.base.settings import RulesName
from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.cluster.traffic.digests import Numbers
from scapy_chitchat.wire.protocol import DeletionStatus

Kind = Literal["apply", "reset", "old", "gap", "inapplicable"]
"""What a node does with a section. The module's docstring has an example of each."""


class Rules(NamedTuple):
    """How one version of chitchat treats a section of a delta. The defaults are those of the latest version."""

    name: RulesName
    creates_unknown_subjects: bool = False
    """Whether a section about an unknown generation creates a replica."""
    equal_resets: bool = False
    """Whether a last_gc_version equal to the replica's max_version is enough for a reset."""
    lossy_resets: bool = False
    """Whether even a section that starts above 0 can cause a reset, which loses the key-values up to its start."""
    set_max_version: bool = True
    """Whether SetMaxVersion counts without a reset, and a skipped deletion raises the replica's max_version."""
    max_forgotten: int = 5000
    """The number of forgotten generations whose last heartbeat is kept, so that an older one cannot revive them."""


RULES: dict[RulesName, Rules] = {
    "0.9": Rules(
        "0.9",
        creates_unknown_subjects=True,
        equal_resets=True,
        lossy_resets=True,
        set_max_version=False,
        max_forgotten=0,
    ),
    "0.10.0": Rules("0.10.0", equal_resets=True, max_forgotten=500),
    "0.10.1": Rules("0.10.1", max_forgotten=500),
    "0.11.2": Rules("0.11.2"),
}
"""The rules by name, oldest first."""
DEFAULT: RulesName = "0.11.2"
"""The rules that we assume until a node's behaviour shows otherwise."""


def equivalent_versions(name: RulesName) -> set[RulesName]:
    """Return the chitchat versions that treat every section the same way as ``name``, including ``name`` itself."""
    own = RULES[name]._replace(name=name, max_forgotten=0)
    return {other for other, rules in RULES.items() if rules._replace(name=name, max_forgotten=0) == own}


def identify_version(possible: set[RulesName]) -> RulesName | None:
    """Return the oldest of the ``possible`` chitchat versions if they all behave alike, or None if they don't."""
    oldest = next(name for name in RULES if name in possible)
    return oldest if possible <= equivalent_versions(oldest) else None


def all_rules_agree(section: ReadSection, replica_gc_version: int) -> bool:
    """Return whether every chitchat version does the same with this section.

    They only differ in resets, in sections without key-values, and in deletions that the replica has already collected.
    A reset needs a sender that has collected more than the replica, and a collected deletion only matters at the end.
    """
    if not section.key_values:
        return False
    return section.last_gc_version <= replica_gc_version < section.max_version


def outcome(rules: Rules, numbers: Numbers, section: ReadSection) -> tuple[Kind, Numbers]:
    """Return what a node with these rules does with a section, and the numbers of its replica afterwards."""
    heartbeat, gc_version, version = numbers
    _, sender_gc_version, start, _, end, _ = section
    if start > version:
        return "gap", numbers

    may_have_missed_deletion = sender_gc_version > version
    if rules.equal_resets:
        may_have_missed_deletion = sender_gc_version >= version
    if may_have_missed_deletion and sender_gc_version > gc_version:
        return _reset_outcome(rules, numbers, section)

    if not rules.set_max_version:
        end = _highest_key(section, version, gc_version)
    if end > version:
        return "apply", (heartbeat, gc_version, end)
    return "old", numbers


def _reset_outcome(rules: Rules, numbers: Numbers, section: ReadSection) -> tuple[Kind, Numbers]:
    """Return the outcome for a replica that is so far behind that it has to start over."""
    _, sender_gc_version, start, _, end, _ = section
    if rules.lossy_resets and not end:
        return "old", numbers
    if start and not rules.lossy_resets:
        return "inapplicable", numbers
    if not rules.set_max_version:
        end = _highest_key(section, 0, sender_gc_version)
    return "reset", (0, sender_gc_version, end)  # a reset also clears the heartbeat


def _highest_key(section: ReadSection, version: int, collected: int) -> int:
    """Return a replica's max_version after a section in chitchat 0.9, where only key-values raise it.

    ``version`` is the replica's previous max_version. Deletions up to version ``collected`` are skipped.
    """
    if not section.key_values:
        return version or section.max_version
    above = [op.version for op in section.key_values if op.version > collected]
    lasting = [op.version for op in section.key_values if not DeletionStatus[op.status].is_collectable]
    return max([version, *above, *lasting])
