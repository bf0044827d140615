# SPDX-License-Identifier: GPL-2.0-or-later
"""Random users of the simulated node, who edit their members in all the ways that the manual allows.

Each script keeps its own record of the keys that it has set, so the expected result doesn't depend on the package.
"""

import random
from dataclasses import astuple, dataclass
from enum import Enum, auto

from scapy_chitchat import KeyValue, Member, Membership


class Numbering(Enum):
    """Where the version of an edited key comes from."""

    AUTOMATIC = auto()
    COUNTER = auto()
    """The script counts its own changes, and never looks at the versions that the member really has."""
    COUNTER_WITH_GAPS = auto()
    FROM_MAX_VERSION = auto()


class Style(Enum):
    """How an edit gets into the ``Membership``."""

    IN_PLACE = auto()
    NEW_MEMBER = auto()
    """A new ``Member`` gets the same ``KeyValue`` objects as before, except for the edited one."""
    NEW_MEMBER_AND_KEYS = auto()


@dataclass
class _Key:
    key: str
    value: str
    version: int
    status: str


class EditScript:
    """Edits one member of ``cluster``, and says in ``log`` what it does. Values are padded to ``value_size``."""

    def __init__(
        self, rng: random.Random, cluster: Membership, node_id: str, address: str, value_size: int, log: list[str]
    ) -> None:
        self._rng = rng
        self._cluster = cluster
        self._value_size = value_size
        self._numbering = rng.choice(list(Numbering))
        self._styles = rng.sample(list(Style), rng.choice([1, 1, 2, 3]))
        self._counter = 0
        self._edit_count = 0
        self._keys: dict[str, _Key] = {}
        self.member = Member(node_id, address)
        cluster.members.append(self.member)
        self._log = log
        log.append(f"{node_id} uses {self._numbering.name}")

    def live_keys(self) -> dict[str, tuple[str, str]]:
        """Return the value and status of each key that the nodes should end up with."""
        return {key.key: (key.value, key.status) for key in self._keys.values() if key.status != "Delete"}

    def edit(self) -> None:
        """Set, delete, expire or remove a key, or publish the member again as it is."""
        name = self._rng.choice("abcde")
        style = self._rng.choice(self._styles)
        actions = ["Set", "Set", "DeleteAfterTtl"]
        if name in self._keys:
            actions += ["Delete", "remove", "remove", "republish"]
        self.apply(self._rng.choice(actions), name, style)

    def keep_versions_stable(self) -> None:
        """Never rebuild keys without their versions. That renumbers them, which counts as an edit and renews leases."""
        if self._numbering is Numbering.AUTOMATIC:
            self._styles = [Style.NEW_MEMBER if style is Style.NEW_MEMBER_AND_KEYS else style for style in self._styles]

    def apply(self, action: str, name: str, style: Style | None = None) -> None:
        """Make one edit. ``action`` is a status, "remove" or "republish"."""
        style = style or self._rng.choice(self._styles)
        if action == "remove":
            del self._keys[name]
        elif action != "republish":
            self._edit_count += 1
            value = "" if action == "Delete" else str(self._edit_count).ljust(self._value_size)
            self._keys[name] = _Key(name, value, self._next_version(), action)
        self._log.append(f"{self.member.node_id}: {action} {name}, {style.name}, counter {self._counter}")

        edited_name = None if action == "republish" else name
        if style is not Style.IN_PLACE:
            self._replace_member(edited_name, keeps_objects=style is Style.NEW_MEMBER)
        elif edited_name:
            self._edit_in_place(edited_name)

    def leave(self) -> None:
        self._log.append(f"{self.member.node_id} leaves")
        self._cluster.members = [member for member in self._cluster.members if member is not self.member]

    def rejoin(self) -> None:
        if self.member not in self._cluster.members:
            self._log.append(f"{self.member.node_id} comes back")
            self._cluster.members.append(self.member)

    def _next_version(self) -> int:
        match self._numbering:
            case Numbering.COUNTER:
                self._counter += 1
            case Numbering.COUNTER_WITH_GAPS:
                self._counter += self._rng.choice([1, 2, 3, 10])
            case Numbering.FROM_MAX_VERSION:
                self._counter = max(self._counter, self.member.max_version) + 1
        return self._counter

    def _edit_in_place(self, name: str) -> None:
        wanted = self._keys.get(name)
        existing = next((key for key in self.member.keys if key.key == name), None)
        if wanted is None:
            self.member.keys.remove(existing)
        elif existing is None:
            self.member.keys.append(KeyValue(*astuple(wanted)))
        else:
            existing.value, existing.status = wanted.value, wanted.status
            existing.version = wanted.version or existing.version

    def _replace_member(self, edited_name: str | None, *, keeps_objects: bool) -> None:
        kept = {key.key: key for key in self.member.keys if keeps_objects and key.key != edited_name}
        added = [KeyValue(*astuple(key)) for key in self._keys.values() if key.key not in kept]
        old = self.member
        self.member = Member(old.node_id, old.gossip_advertise_addr, key_values=[*kept.values(), *added])
        self._cluster.members = [self.member if member is old else member for member in self._cluster.members]
