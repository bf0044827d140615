# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads and extends the list of what has been released, and finds the entries that the working tree breaks.

``released.json`` has an entry for each option, key, field and Python name that users can rely on. ``tools.freeze`` adds
the new ones at each release. To break one on purpose, delete its line by hand, which calls for a new major version.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from importlib.util import find_spec

from tests.support import ROOT

FILE = ROOT / "tests" / "surface" / "released.json"

_DEFAULT = re.compile(r"default( ('.*'|[^,]+))?")
"""Matches the default in a parameter's description, such as "default 5" in "argument 1, default 5"."""

_OPTIONAL_ENTRIES = {
    "pyarrow": ("table ", "python scapy_chitchat.export"),
    "prometheus_client": ("python scapy_chitchat.metrics.families",),
}
"""For each library that the ``core`` extra leaves out, how the entries that need it begin."""


def can_check(entry: str) -> bool:
    """Return False if an entry needs a library that isn't installed. ``.ci/run core`` still checks all the others."""
    return all(find_spec(library) for library, starts in _OPTIONAL_ENTRIES.items() if entry.startswith(starts))


def load() -> dict[str, str]:
    """Return the released entries, each with a description of what must not change about it."""
    entries: dict[str, str] = json.loads(FILE.read_text("utf-8"))
    return entries


def add(released: Mapping[str, str], current: Mapping[str, str]) -> None:
    """Save released.json with the new entries from ``current``. Entries that were already released stay as they are."""
    entries = dict(sorted({**current, **released}.items()))
    FILE.write_text(json.dumps(entries, indent=0, ensure_ascii=False) + "\n", "utf-8")


def _is_compatible(old: str, new: str) -> bool:
    """Return True if an entry's description is unchanged, or has changed in a way that can't break existing users."""
    was_unspecified = not old
    became_optional = old == _DEFAULT.sub("required", new)
    accepts_more_values = old == new.replace("required, several", "required, one")
    return old == new or was_unspecified or became_optional or accepts_more_values


def broken(released: Mapping[str, str], current: Mapping[str, str]) -> Iterator[str]:
    """Yield a message for each difference between ``released`` and ``current`` that could break a user's code."""
    for entry, value in released.items():
        if entry not in current:
            yield f"{entry}: removed or renamed"
        elif not _is_compatible(value, current[entry]):
            yield f"{entry}: was {value!r}, is {current[entry]!r}"

    # Additions can break users too. A parameter's key is "FUNCTION NAME", and a tuple field's is "CLASS.NAME".
    released_tuples = {entry.rpartition(".")[0] for entry, value in released.items() if value.startswith("item ")}
    for entry in current.keys() - released.keys():
        if "required" in current[entry] and entry.rpartition(" ")[0] in released:
            yield f"{entry}: new, but required"
        if current[entry].startswith("item ") and entry.rpartition(".")[0] in released_tuples:
            yield f"{entry}: new, but programs unpack the tuple"
