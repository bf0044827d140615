# SPDX-License-Identifier: GPL-2.0-or-later
"""Run the working tree and an earlier commit on captures, and print what differs. Nothing is sent.

    python -m tools.compare HEAD
    python -m tools.compare 88de814e pcaps tests/diagnosis --only diagnose --only tshark

It compares output, exit code and written files. Results are cached, so a second run repeats only the side that has
changed. After an upgrade of a library or of tshark, delete ~/.cache/scapy-chitchat.
The exit code is 1 if there are any differences.
"""

from __future__ import annotations

import argparse
import difflib
import gzip
import hashlib
import lzma
import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import islice, zip_longest
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from scapy_chitchat.capture.files.sources import is_capture
from tests.support import PCAPS
from tools.checkouts import checkout, environment

_TSHARK_FIELDS = (
    "frame.number",
    "chitchat.src",
    "chitchat.dst",
    "_ws.col.Info",
    "_ws.expert.severity",
    "_ws.expert.message",
)

COMMANDS = (
    "read FILE",
    "read --json --summary FILE",
    "diagnose FILE",
    "diagnose --json FILE",
    "diagnose --since +10 --until +30 FILE",
    "state --json FILE",
    "state --keys --at +20 FILE",
    "timeline --json FILE",
    "follow * --last 20 FILE",
    "report -o page.html FILE",
    "export --jsonl --jobs 1 -o tables FILE",
    "replay -w out.pcapng FILE",
    "replay -w out.pcapng --cluster-id x --to-loopback --fill-gaps FILE",
    "fuzz generate --json -c 100 --strategy keys --strategy mutation --capture FILE",
    "fuzz generate --json -c 2000 --seed 1",
    "tshark -2 -T fields",
)
"""FILE stands for each capture. tshark gets each capture, and the Lua dissector."""

_INCIDENTAL = re.compile(rb"(?<=bytes in )[\d.]+(?= s)|(?<=scapy-chitchat )\d+\.\d+\.\d+")
"""What differs between any two runs or releases: the time that a replay took, and the version number."""

_DIFFED_LINES = 2000
"""How many lines from the first difference on are compared in detail. difflib needs minutes for a long output."""
_LINE_WIDTH = 300


class Run(NamedTuple):
    """A command and the capture that it reads, if any."""

    command: str
    capture: Path | None

    def __str__(self) -> str:
        return f"{self.command.removesuffix(' FILE')} {os.path.relpath(self.capture) if self.capture else ''}"


def runs(commands: Sequence[str], places: Sequence[Path]) -> Iterator[Run]:
    """Yield each command with each capture in the folders or files ``places``."""
    files = {path.resolve() for place in places for path in (place, *place.rglob("*"))}
    captures = sorted(path for path in files if is_capture(str(path)))
    if not captures:
        sys.exit(f"There are no captures in {', '.join(map(str, places))}.")
    for command in commands:
        if command.endswith("FILE") or command.startswith("tshark"):
            yield from (Run(command, capture) for capture in captures)
        else:
            yield Run(command, None)


def result(product: Path, run: Run) -> bytes:
    """Return all that a run of the product in this folder prints and writes, from the cache if it is there."""
    contents = run.capture.read_bytes() if run.capture else b""
    cached = product / "results" / hashlib.sha256(repr(run).encode() + contents).hexdigest()
    if not cached.exists():
        cached.parent.mkdir(exist_ok=True)
        unfinished = cached.with_suffix(f".{os.getpid()}")
        unfinished.write_bytes(gzip.compress(_execute(product, run), compresslevel=1))
        unfinished.replace(cached)
    return gzip.decompress(cached.read_bytes())


def _execute(product: Path, run: Run) -> bytes:
    with TemporaryDirectory() as inputs, TemporaryDirectory() as outputs:
        words = _command_line(product, run, Path(inputs))
        variables = {**environment(product), "HOME": inputs}  # tshark would load an installed dissector, too
        done = subprocess.run(words, cwd=outputs, env=variables, input=b"", capture_output=True, check=False)
        if done.returncode in (130, -2):  # Ctrl-C has reached the command, so this is no result to keep
            raise KeyboardInterrupt
        parts = [b"exit code %d" % done.returncode, done.stderr.replace(os.fsencode(inputs), b""), done.stdout]
        for path in sorted(filter(Path.is_file, Path(outputs).rglob("*"))):
            digest = hashlib.sha256(_INCIDENTAL.sub(b"", path.read_bytes())).hexdigest()
            parts.append(f"{path.relative_to(outputs)} has the SHA-256 {digest}".encode())
    return _INCIDENTAL.sub(b"", b"\n".join(parts))


def _command_line(product: Path, run: Run, scratch: Path) -> list[str]:
    words = [str(run.capture) if word == "FILE" else word for word in run.command.split()]
    if words[0] != "tshark":
        return [sys.executable, "-m", "scapy_chitchat", *words]
    assert run.capture
    capture = run.capture
    if capture.suffix == ".xz":  # which tshark cannot read
        capture = scratch / capture.stem
        capture.write_bytes(lzma.decompress(run.capture.read_bytes()))
    fields = [f"-e{name}" for name in _TSHARK_FIELDS]
    return [*words, *fields, "-n", "-X", f"lua_script:{product}/lua/chitchat.lua", "-r", str(capture)]


def difference(old: bytes, new: bytes, most: int) -> list[str]:
    """Return the first ``most`` removed lines and the first ``most`` added ones; nothing if the results are equal."""
    if old == new:
        return []
    before, after = (text.decode(errors="backslashreplace").split("\n") for text in (old, new))
    same = next(number for number, (one, other) in enumerate(zip_longest(before, after)) if one != other)
    window = slice(same, same + _DIFFED_LINES)
    changes = list(islice(difflib.unified_diff(before[window], after[window], n=0), 2, None))
    removed = [line for line in changes if line.startswith("-")]
    added = [line for line in changes if line.startswith("+")]
    return [line[:_LINE_WIDTH] for line in (*removed[:most], *added[:most])]


def compare(old: Path, new: Path, all_runs: Sequence[Run], *, lines: int, jobs: int) -> Counter[str]:
    """Print each run that differs between the products in two folders. Return their number for each command."""

    def changes_of(run: Run) -> list[str]:
        return difference(result(old, run), result(new, run), lines)

    different: Counter[str] = Counter()
    with ThreadPoolExecutor(jobs) as pool:
        for number, (run, changes) in enumerate(zip(all_runs, pool.map(changes_of, all_runs), strict=True), 1):
            if changes:
                different[run.command] += 1
                print(run, *changes, sep="\n    ", flush=True)
            if sys.stderr.isatty():
                print(f"{number:,} of {len(all_runs):,}", end="\r", file=sys.stderr)
    return different


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", help="the tag or commit to compare with")
    parser.add_argument("folders", type=Path, nargs="*", default=[PCAPS], help="folders or captures (default: pcaps)")
    parser.add_argument("--only", action="append", help="only run commands that start like this; can be repeated")
    parser.add_argument("--lines", type=int, default=3, help="how many lines of each side a difference shows")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="the number of processes")
    options = parser.parse_intermixed_args()
    commands = [each for each in COMMANDS if each.startswith(tuple(options.only or [""]))]
    if not commands:
        parser.error(f"--only selects none of: {'; '.join(COMMANDS)}")
    if any(each.startswith("tshark") for each in commands) and not shutil.which("tshark"):
        parser.error("tshark is not installed: install it, or select other commands with --only")
    all_runs = list(runs(commands, options.folders))
    old, new = checkout(options.commit), checkout(None)
    different = compare(old, new, all_runs, lines=max(options.lines, 1), jobs=options.jobs)
    print(f"{different.total():,} of {len(all_runs):,} runs differ from {options.commit}")
    for command, count in different.items():
        print(f"{count:6,}  {command}")
    return 1 if different else 0


if __name__ == "__main__":
    sys.exit(main())
