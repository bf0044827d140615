# SPDX-License-Identifier: GPL-2.0-or-later
"""Adds today's options, keys, fields and Python names to tests/surface/released.json, so that they must keep working.

    python -m tools.freeze

Only run this when you make a release. Until then, anything new may still be renamed or removed. If something that was
released before is broken, this lists it, writes nothing, and exits with code 1.
"""

from __future__ import annotations

import argparse
import sys

from tools.surface.collect import promised, surface
from tools.surface.released import FILE, add, broken, load


def freeze() -> int:
    released = load()
    current = surface(released)
    if problems := list(broken(released, current)):
        print(*problems, sep="\n", file=sys.stderr)
        return 1
    entries = promised(current)
    add(released, entries)
    new_entries = sorted(entries.keys() - released.keys())
    print(*new_entries, f"{FILE.name}: {len(new_entries):,} added", sep="\n")
    return 0


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter).parse_args()
    sys.exit(freeze())
