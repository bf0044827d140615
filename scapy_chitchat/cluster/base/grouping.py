# SPDX-License-Identifier: GPL-2.0-or-later
"""Groups items by a key, for the engine and the diagnosis. Unlike ``itertools.groupby``, it needs no sorted input."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable
from typing import TypeVar

_Item = TypeVar("_Item")
_Key = TypeVar("_Key", bound=Hashable)


def grouped(items: Iterable[_Item], key: Callable[[_Item], _Key]) -> defaultdict[_Key, list[_Item]]:
    """Return the items that have each key, in their original order. Looking up any other key gives an empty list."""
    groups: defaultdict[_Key, list[_Item]] = defaultdict(list)
    for item in items:
        groups[key(item)].append(item)
    return groups
