# SPDX-License-Identifier: GPL-2.0-or-later
"""The released surface, and what has become of it.

``released.json`` has an entry for each thing that users can write down. It starts with commit fddbe97, and entries are
only added. To break with one on purpose, delete its line by hand and say why in the commit.
"""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator, Mapping

from tests.support import ROOT

FILE = ROOT / "tests" / "surface" / "released.json"
"""The released surface."""

_DEFAULT = re.compile(r"default( ('.*'|[^,]+))?")


def load() -> dict[str, str]:
    """The released entries, each with what is to stay the same."""
    entries: dict[str, str] = json.loads(FILE.read_text("utf-8"))
    return entries


def committed() -> dict[str, str]:
    """The released entries without those that were added since the last commit, which may still be renamed."""
    try:
        before = subprocess.check_output(
            ["git", "show", f"HEAD:./{FILE.name}"], cwd=FILE.parent, stderr=subprocess.PIPE
        )
    except (OSError, subprocess.CalledProcessError):
        return load()
    names = json.loads(before)
    return {name: value for name, value in load().items() if name in names}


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
