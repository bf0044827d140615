# SPDX-License-Identifier: GPL-2.0-or-later
"""Record the current options, keys, fields and Python names as released, so that the tests fail if one of them breaks.

    python -m tools.freeze

This adds them to tests/surface/released.json. Only run it when you make a release, since anything new may be renamed or
removed until then. If an earlier entry is already broken, the tool reports it, writes nothing, and exits with code 1.
"""

from __future__ import annotations

import argparse
import sys

from tools.surface.collect import promised, surface
from tools.surface.released import FILE, add, broken, can_check, load


def freeze() -> int:
    """Add the new entries to released.json and print them. Return the exit code."""
    released = load()
    if not all(map(can_check, released)):
        print("Some names need the optional libraries, so run pip install -e '.[dev]' first.", file=sys.stderr)
        return 1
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
