# SPDX-License-Identifier: GPL-2.0-or-later
"""Groups items by a key, for the engine and the diagnosis. Unlike ``itertools.groupby``, it needs no sorted input."""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable


def grouped[Item, Key: Hashable](items: Iterable[Item], key: Callable[[Item], Key]) -> defaultdict[Key, list[Item]]:
    """Return the items that have each key, in their original order. Looking up any other key gives an empty list."""
    groups: defaultdict[Key, list[Item]] = defaultdict(list)
    for item in items:
        groups[key(item)].append(item)
    return groups
