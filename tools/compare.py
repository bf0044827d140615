# SPDX-License-Identifier: GPL-2.0-or-later
"""Shows how a change affects our commands, by running both the working tree and an earlier commit on the same captures.

    python -m tools.compare HEAD
    python -m tools.compare 5ba8a69e pcaps tests/diagnosis --only diagnose --only tshark

We compare each command's output, its exit code and the files that it writes, and exit with code 1 if anything differs.
None of the commands sends any traffic.

Results are cached, so a version only runs again if it has changed. The cache doesn't notice when you upgrade tshark or
a library, so delete ~/.cache/scapy-chitchat afterward.
"""

import argparse
import difflib
import gzip
import hashlib
import lzma
import math
import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import zip_longest
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from scapy_chitchat.capture.files.reader import first_time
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
"""Commands with FILE run once per capture. So does tshark, which loads the Lua dissector of the version under test."""

_IGNORED_TEXT = re.compile(rb"(?<=bytes in )[\d.]+(?= s)|(?<=scapy-chitchat )\d+\.\d+\.\d+(?:\.dev\d+)?")
"""Matches a replay's duration and our version number, which are expected to differ."""

_MAX_DIFF_LINES = 2000
"""How many lines to compare, starting at the first difference. Without a limit, difflib can take minutes."""
_LINE_WIDTH = 300
_CTRL_C_EXIT_CODES = (130, -2)


class Run(NamedTuple):
    """A command and the capture that it reads, if any."""

    command: str
    capture: Path | None

    def __str__(self) -> str:
        return f"{self.command.removesuffix(' FILE')} {os.path.relpath(self.capture) if self.capture else ''}"


def runs(commands: Sequence[str], sources: Sequence[Path]) -> Iterator[Run]:
    """Yield a run for every combination of command and capture. ``sources`` can contain both files and folders."""
    files = {path.resolve() for source in sources for path in (source, *source.rglob("*"))}
    captures = sorted(path for path in files if path.is_file() and math.isfinite(first_time(path)))
    if not captures:
        sys.exit(f"There are no captures in {', '.join(map(str, sources))}.")
    for command in commands:
        if command.endswith("FILE") or command.startswith("tshark"):
            yield from (Run(command, capture) for capture in captures)
        else:
            yield Run(command, None)


def cached_result(version_folder: Path, run: Run) -> bytes:
    """Return the result of a run with the given version, executing it only if it isn't in the cache yet."""
    contents = run.capture.read_bytes() if run.capture else b""
    cached = version_folder / "results" / hashlib.sha256(repr(run).encode() + contents).hexdigest()
    if not cached.exists():
        cached.parent.mkdir(exist_ok=True)
        unfinished = cached.with_suffix(f".{os.getpid()}")
        unfinished.write_bytes(gzip.compress(_execute(version_folder, run), compresslevel=1))
        unfinished.replace(cached)
    return gzip.decompress(cached.read_bytes())


def _execute(version_folder: Path, run: Run) -> bytes:
    """Run a command, and return its exit code, its output and the hashes of the files it wrote, as lines of text."""
    with TemporaryDirectory() as inputs, TemporaryDirectory() as outputs:
        arguments = _command_line(version_folder, run, Path(inputs))
        variables = {**environment(version_folder), "HOME": inputs}  # hides any installed dissector from tshark
        process = subprocess.run(arguments, cwd=outputs, env=variables, input=b"", capture_output=True, check=False)
        if process.returncode in _CTRL_C_EXIT_CODES:  # an incomplete result must not end up in the cache
            raise KeyboardInterrupt
        parts = [b"exit code %d" % process.returncode, process.stderr.replace(os.fsencode(inputs), b""), process.stdout]
        for path in sorted(filter(Path.is_file, Path(outputs).rglob("*"))):
            digest = hashlib.sha256(_IGNORED_TEXT.sub(b"", path.read_bytes())).hexdigest()
            parts.append(f"{path.relative_to(outputs)} has the SHA-256 {digest}".encode())
    return _IGNORED_TEXT.sub(b"", b"\n".join(parts))


def _command_line(version_folder: Path, run: Run, scratch: Path) -> list[str]:
    arguments = [str(run.capture) if word == "FILE" else word for word in run.command.split()]
    if arguments[0] != "tshark":
        return [sys.executable, "-m", "scapy_chitchat", *arguments]
    assert run.capture
    capture = run.capture
    if capture.suffix == ".xz":  # tshark can't read xz files
        capture = scratch / capture.stem
        capture.write_bytes(lzma.decompress(run.capture.read_bytes()))
    fields = [f"-e{name}" for name in _TSHARK_FIELDS]
    return [*arguments, *fields, "-n", "-X", f"lua_script:{version_folder}/lua/chitchat.lua", "-r", str(capture)]


def diff_lines(old: bytes, new: bytes, max_lines: int) -> list[str]:
    """Return up to ``max_lines`` removed lines and as many added lines, or an empty list if nothing has changed."""
    if old == new:
        return []
    before = old.decode(errors="backslashreplace").split("\n")
    after = new.decode(errors="backslashreplace").split("\n")
    lines_match = [old_line == new_line for old_line, new_line in zip_longest(before, after)]
    first_change = lines_match.index(False)
    window = slice(first_change, first_change + _MAX_DIFF_LINES)
    _old_header, _new_header, *changes = difflib.unified_diff(before[window], after[window], n=0)
    removed = [line for line in changes if line.startswith("-")]
    added = [line for line in changes if line.startswith("+")]
    return [line[:_LINE_WIDTH] for line in removed[:max_lines] + added[:max_lines]]


def compare(old: Path, new: Path, all_runs: Sequence[Run], *, lines: int, jobs: int) -> Counter[str]:
    """Print the differences between the versions in two folders, and return how many runs of each command differ."""

    def diff_run(run: Run) -> list[str]:
        return diff_lines(cached_result(old, run), cached_result(new, run), lines)

    counts: Counter[str] = Counter()
    with ThreadPoolExecutor(jobs) as pool:
        diffs = zip(all_runs, pool.map(diff_run, all_runs), strict=True)
        for number, (run, changes) in enumerate(diffs, start=1):
            if changes:
                counts[run.command] += 1
                print(run, *changes, sep="\n    ", flush=True)
            if sys.stderr.isatty():
                print(f"{number:,} of {len(all_runs):,}", end="\r", file=sys.stderr)
    return counts


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", help="the commit to compare with (CHANGELOG.md gives those of earlier releases)")
    parser.add_argument("folders", type=Path, nargs="*", default=[PCAPS], help="folders or captures (default: pcaps)")
    parser.add_argument("--only", action="append", help="only run commands that start like this; can be repeated")
    parser.add_argument("--lines", type=int, default=3, help="how many removed and added lines to show per run")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="the number of processes")
    options = parser.parse_intermixed_args()
    prefixes = tuple(options.only or COMMANDS)
    commands = [command for command in COMMANDS if command.startswith(prefixes)]
    if not commands:
        parser.error(f"--only doesn't match any of these commands: {'; '.join(COMMANDS)}")
    if any(command.startswith("tshark") for command in commands) and not shutil.which("tshark"):
        parser.error("tshark is not installed: install it, or select other commands with --only")
    all_runs = list(runs(commands, options.folders))
    old, new = checkout(options.commit), checkout(None)
    counts = compare(old, new, all_runs, lines=max(options.lines, 1), jobs=options.jobs)
    print(f"{counts.total():,} of {len(all_runs):,} runs differ from {options.commit}")
    for command, count in counts.items():
        print(f"{count:6,}  {command}")
    return 1 if counts else 0


if __name__ == "__main__":
    sys.exit(main())
