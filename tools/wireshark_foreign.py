# SPDX-License-Identifier: GPL-2.0-or-later
"""Other people's captures with the dissector and without it: Wireshark must show each frame as before.

    python -m tools.wireshark_foreign FOLDER [--tshark FOLDER] [--packets 300] [--compiled]

The folder holds captures of any kind, at any depth, such as the test files of tcpdump or nDPI. The first packets of
each are compared, line for line as ``tshark -V`` prints them. Prints each capture that differs, with the first line
that does; the exit code is 1 where there is one.
"""

from __future__ import annotations

import argparse
import re
import subprocess
import sys
from dataclasses import replace
from itertools import zip_longest
from pathlib import Path

from tests.support.tsharks import Tshark
from tools.foreign import captures

POINTER = re.compile(r"\b0x[0-9a-f]{12}\b")
"""A place in tshark's own memory, which the dissector of HTTP/3 prints; it is another one each time."""


def shown(tshark: Tshark, capture: Path, packets: int, *, with_dissector: bool) -> list[str]:
    """What tshark prints of a capture; it may end badly, for some captures are damaged."""
    command = tshark.command()
    if with_dissector:
        command += tshark.dissector()
    command += ["-n", "-V", "-c", str(packets), "-r", tshark.path_of(capture)]
    printed = subprocess.run(command, capture_output=True).stdout.decode("utf-8", "replace")
    return POINTER.sub("a pointer", printed).splitlines()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--tshark", type=Path, help="a folder with a tshark of its own (get_tshark.sh)")
    parser.add_argument("--packets", type=int, default=300, help="of each capture")
    parser.add_argument("--compiled", action="store_true", help="the dissector in C")
    given = parser.parse_args()
    bare = Tshark(given.tshark)
    tshark = replace(bare, in_c=given.compiled)
    found = captures(given.folder)
    differing = lines = 0
    for number, capture in enumerate(found, 1):
        before = shown(bare, capture, given.packets, with_dissector=False)
        after = shown(tshark, capture, given.packets, with_dissector=True)
        lines += len(before)
        if before != after:
            differing += 1
            one, other = next(pair for pair in zip_longest(before, after, fillvalue="") if pair[0] != pair[1])
            print(f"{capture}:\n  without: {one}\n  with:    {other}", flush=True)
        if sys.stderr.isatty() or number % 200 == 0:
            print(f"{number} of {len(found)}", file=sys.stderr, end="\r" if sys.stderr.isatty() else "\n")
    print(f"{tshark}: {len(found):,} captures, {lines:,} lines, {differing} captures differ")
    return bool(differing)


if __name__ == "__main__":
    sys.exit(main())
