# SPDX-License-Identifier: GPL-2.0-or-later
"""Find the successor of each generation that is gone: the next one of its name, or else a new node in its place."""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import islice, pairwise, takewhile
from math import inf
from typing import TypeVar

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.liveness_rules import longest_pause
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis.episode import AGAIN_WITHIN, LONG

_RANDOM = "[bcdfghjklmnpqrstvwxz2456789]"
_POD = re.compile(rf"(?P<deployment>.+)-(?P<replica_set>{_RANDOM}{{6,10}})-{_RANDOM}{{5}}")
"""The name of a pod of a Deployment: the name of the Deployment, the hash of the ReplicaSet, and five characters."""
_CUT_POD = re.compile(rf"(?=.{{63}}$)(?P<deployment>.+?)(-(?P<replica_set>{_RANDOM}{{,10}}))?{_RANDOM}{{5}}")
"""The same if the name is long: Kubernetes cuts it to 58 characters before it adds the five."""
_NUMBERED = re.compile(r"(?P<set>.+)-(?P<number>[0-9]{1,9})")
"""The name of a pod of a StatefulSet. The pods with the highest numbers are removed first."""
_SURGE = 45 * SECOND
"""The usual time by which a successor starts before a pod ends: Kubernetes gives the pod 30 s to end."""
_SIBLINGS = 10 * SECOND
"""The time within which nodes start together. None of them is the successor of another."""

_Item = TypeVar("_Item")


def together(
    items: Iterable[_Item], time: Callable[[_Item], int], within: int, key: Callable[[_Item], Hashable]
) -> Iterator[list[_Item]]:
    """Yield groups of items with the same ``key`` whose times are ``within`` so many nanoseconds of the first."""
    groups: dict[Hashable, list[_Item]] = {}
    for item in sorted(items, key=time):
        if key(item) in groups and time(item) - time(groups[key(item)][0]) > within:
            yield groups.pop(key(item))
        groups.setdefault(key(item), []).append(item)
    yield from groups.values()


@lru_cache(maxsize=4096)
def _parts_of(name: str) -> re.Match[str] | None:
    return _POD.fullmatch(name) or _CUT_POD.fullmatch(name)


class Successors:
    """Which generation follows which, and what their names say about Kubernetes."""

    def __init__(self, reach: Reach) -> None:
        self._pause = longest_pause(reach.interval)
        by_name: defaultdict[str, list[Lifetime]] = defaultdict(list)
        for member in sorted(
            reach.past.members, key=lambda each: (max(each.last, reach.began + SECOND), each.generation_id)
        ):
            by_name[member.node_id].append(member)
        self._names = by_name.keys()
        self.of = {old: new for members in by_name.values() for old, new in pairwise(members) if old.is_gone}
        self.guessed: set[Lifetime] = set()
        """The generations that a new node followed, which may or may not be their successor."""
        # a pod of a StatefulSet comes back only under its own name
        replaceable = [members for members in by_name.values() if self.number_of(members[0]) is None]
        ends = [members[-1] for members in replaceable if members[-1].is_gone]
        firsts = (members[0] for members in replaceable if members[0].started)
        self._new: defaultdict[str, list[Lifetime]] = defaultdict(list)
        """The first generations of their names, by Deployment, in the order of their starts."""
        for member in sorted(firsts, key=lambda each: each.started):
            self._new[self.group_of(member)].append(member)
        self._taken: set[Lifetime] = set()
        # those choose first whose successor is most certain
        for is_prompt in (True, False):
            for has_role in (True, False):
                self._match(
                    [each for each in ends if each.lived and bool(self.group_of(each) or each.services) == has_role],
                    is_prompt,
                )
        for member in sorted((each for each in ends if not each.lived), key=lambda each: each.started):
            self._match([member], is_prompt=False)
        self.slots: dict[str, str] = {}
        """For each node that has replaced another one: the name of the first in that line."""
        for old, new in sorted(self.of.items(), key=lambda pair: pair[1].started):
            if old.node_id != new.node_id:
                self.slots[new.node_id] = self.slots.get(old.node_id, old.node_id)

    def number_of(self, member: Lifetime) -> int | None:
        """Return the number of a pod in its StatefulSet; None if the name is not that of such a pod."""
        parts = None if _parts_of(member.node_id) else _NUMBERED.fullmatch(member.node_id)
        return int(parts["number"]) if parts and f"{parts['set']}-0" in self._names else None

    def group_of(self, member: Lifetime) -> str:
        """Return the name of a pod's Deployment or StatefulSet; empty if the name is not that of a pod."""
        if parts := _parts_of(member.node_id):
            return parts["deployment"]
        return "" if self.number_of(member) is None else member.node_id.rpartition("-")[0]

    def is_followed(self, member: Lifetime) -> bool:
        """Return whether a new node may have taken the place of a generation, even if it may also have another's."""
        return self.number_of(member) is None and any(self._candidates(member, AGAIN_WITHIN, AGAIN_WITHIN))

    def _match(self, ends: Sequence[Lifetime], is_prompt: bool) -> None:
        """Give each of the ``ends`` the earliest free successor. ``is_prompt``: only as in a calm rollout.

        If several ended together and fewer new nodes started, none gets one: nobody knows which were replaced.
        """
        left = (each for each in ends if each not in self.of)
        for group in together(
            left, lambda each: each.last, self._pause, lambda each: (self.group_of(each), each.services)
        ):
            before = AGAIN_WITHIN if self.group_of(group[0]) and not is_prompt else _SURGE
            after = LONG if is_prompt else AGAIN_WITHIN
            chosen: dict[Lifetime, Lifetime] = {}
            for old in group:
                free = (each for each in self._candidates(old, before, after) if each not in self._taken)
                if new := next((each for each in free if each not in chosen.values()), None):
                    chosen[old] = new
            if len(chosen) == len(group):
                self.of.update(chosen)
                self._taken.update(chosen.values())
                for old, new in chosen.items():
                    if not (self.group_of(old) or (is_prompt and old.services and new.services)):
                        self.guessed.add(old)

    def _candidates(self, old: Lifetime, before: int, after: int) -> Iterator[Lifetime]:
        """Yield the new nodes that may have replaced a generation. They started so long before or after its end."""
        earliest, latest = (old.last - before, old.last + after) if old.lived else (0, inf)
        members = self._new[self.group_of(old)]
        first = bisect_left(members, max(earliest, old.started + 1), key=lambda each: each.started)
        for new in takewhile(lambda each: each.started <= latest, islice(members, first, None)):
            parts = _parts_of(old.node_id), _parts_of(new.node_id)
            if parts[0] and parts[1]:
                is_update = parts[0]["replica_set"] != parts[1]["replica_set"]
                fits = is_update or not old.lived or new.started >= old.last - _SURGE
            else:
                is_update, fits = False, not (old.services and new.services) or old.services == new.services
            if fits and new.node_id != old.node_id and (is_update or new.started > old.started + _SIBLINGS):
                yield new
