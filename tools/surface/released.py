# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads and extends the list of what has been released, and finds the entries that the working tree breaks.

``released.json`` has an entry for each option, key, field and Python name that users can rely on. ``tools.freeze`` adds
the new ones at each release. To break one on purpose, delete its line by hand, which calls for a new major version.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping

from tests.support import ROOT

FILE = ROOT / "tests" / "surface" / "released.json"
"""The released surface."""

_DEFAULT = re.compile(r"default( ('.*'|[^,]+))?")


def load() -> dict[str, str]:
    """The released entries, each with what is to stay the same."""
    entries: dict[str, str] = json.loads(FILE.read_text("utf-8"))
    return entries


def add(released: Mapping[str, str], now: Mapping[str, str]) -> None:
    """Write the released surface with the entries that are new."""
    entries = dict(sorted({**now, **released}.items()))
    FILE.write_text(json.dumps(entries, indent=0, ensure_ascii=False) + "\n", "utf-8")


def _as_one(value: str) -> str:
    """An argument that takes several words also takes one."""
    return value.replace("required, several", "required, one")


def broken(released: Mapping[str, str], now: Mapping[str, str]) -> Iterator[str]:
    """One line for each released entry that is gone or that users can no longer use in the same way."""
    for entry, value in released.items():
        if entry not in now:
            yield f"{entry}: removed or renamed"
        elif value and value not in (now[entry], _DEFAULT.sub("required", now[entry]), _as_one(now[entry])):
            yield f"{entry}: was {value!r}, is {now[entry]!r}"
    tuples = {entry.rpartition(".")[0] for entry, value in released.items() if value.startswith("item ")}
    for entry in now.keys() - released.keys():
        if "required" in now[entry] and entry.rpartition(" ")[0] in released:
            yield f"{entry}: new, but required"
        if now[entry].startswith("item ") and entry.rpartition(".")[0] in tuples:
            yield f"{entry}: new, but programs unpack the tuple"
