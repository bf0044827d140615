# SPDX-License-Identifier: GPL-2.0-or-later
"""Captures of other protocols: ``read`` must end well on each, and find no message where there is none.

    python -m tools.foreign FOLDER [--most N] [--wireshark lua|c] [--tshark FOLDER]

The folder holds captures of any kind, at any depth, such as the test files of tcpdump, nDPI or Zeek. Prints how many
ended with which exit code, and each with a fault or with messages. The exit code is 1 if there is a fault.

With --wireshark, ``tshark -V`` must also print the first 300 packets the same with and without that dissector.
"""

from __future__ import annotations

import argparse
import io
import json
import os
import re
import signal
import subprocess
import sys
from collections import Counter
from dataclasses import replace
from itertools import zip_longest
from multiprocessing import get_context
from pathlib import Path
from typing import NamedTuple

from scapy_chitchat.cli import main as run_command
from tests.support.tsharks import Tshark

SUFFIXES = (".pcap", ".pcapng", ".cap", ".trace", ".gz", ".zst", ".xz", ".lz4")
MAX_SECONDS = 120
POINTER = re.compile(r"\b0x[0-9a-f]{12}\b")
"""An address in tshark's own memory, which the dissector of HTTP/3 prints; it differs each time."""


class Ended(NamedTuple):
    """How one read ended."""

    path: Path
    code: int
    messages: int
    refused: int
    wrong: str
    """What must not be: an exception, no end, a line that does not say whose it is."""


def read(path: Path) -> Ended:
    """Read one capture, as the command line does, in a process that is warm already."""
    streams = [io.TextIOWrapper(io.BytesIO(), encoding="utf-8") for _ in range(2)]
    sys.argv, sys.stdout, sys.stderr = ["scapy-chitchat", "read", "--json", str(path)], *streams
    code, wrong = 0, ""
    signal.alarm(MAX_SECONDS)
    try:
        run_command()
    except SystemExit as ended:
        code = int(ended.code or 0)
    except BaseException as error:
        code, wrong = -1, f"{type(error).__name__}: {error}"
    signal.alarm(0)
    for each in streams:
        each.flush()
    out, said = (each.buffer.getvalue().decode(errors="replace") for each in streams)
    rows = [json.loads(line) for line in out.splitlines()]
    if not wrong and code not in (0, 1):
        wrong = f"exit code {code}"
    if not wrong and any(not line.startswith("scapy-chitchat: ") for line in said.splitlines()):
        wrong = "a line of no origin"
    return Ended(path, code, len(rows), sum("error" in row for row in rows), wrong)


def too_long(*_: object) -> None:
    """The alarm of a read that does not end. Raises TimeoutError."""
    raise TimeoutError(f"no end after {MAX_SECONDS} s")


def shown(tshark: Tshark, dissector: list[str], capture: Path) -> list[str]:
    """Return what tshark prints of a capture. It may fail, because some captures are damaged."""
    command = [*tshark.command(), *dissector, "-n", "-V", "-c", "300", "-r", tshark.path_of(capture)]
    return POINTER.sub("", subprocess.run(command, capture_output=True).stdout.decode(errors="replace")).splitlines()


def difference(tshark: Tshark, capture: Path) -> str:
    """Return the first line that the dissector changes, or an empty text."""
    before, after = shown(replace(tshark, in_c=False), [], capture), shown(tshark, tshark.dissector(), capture)
    return next((f"{old!r} becomes {new!r}" for old, new in zip_longest(before, after) if old != new), "")


def captures(folder: Path) -> list[Path]:
    """Whatever may be a capture, by its name."""
    return sorted(each for each in folder.rglob("*") if each.is_file() and each.suffix in SUFFIXES)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--most", type=int, help="read so many, evenly taken from all")
    parser.add_argument("--wireshark", choices=("lua", "c"))
    parser.add_argument("--tshark", type=Path, help="a folder with a tshark of its own (get_tshark.sh)")
    options = parser.parse_args()
    found = captures(options.folder)
    if options.most and len(found) > options.most:
        found = [found[place * len(found) // options.most] for place in range(options.most)]
    signal.signal(signal.SIGALRM, too_long)
    with get_context("fork").Pool(os.cpu_count()) as pool:
        ended = pool.map(read, found, chunksize=1)
    if options.wireshark:
        tshark = Tshark(options.tshark, in_c=options.wireshark == "c")
        ended = [each._replace(wrong=each.wrong or difference(tshark, each.path)) for each in ended]
    print(f"{len(ended):,} captures in {options.folder}")
    for code, count in sorted(Counter(each.code for each in ended).items()):
        of_code = [each for each in ended if each.code == code]
        messages, refused = sum(each.messages for each in of_code), sum(each.refused for each in of_code)
        print(f"exit code {code:>3}: {count:>6,} captures, {messages:,} messages, of which a node refuses {refused:,}")
    for each in ended:
        if each.wrong or each.messages:
            print(f"{each.path}: {each.wrong or f'{each.messages:,} messages'}")
    return any(each.wrong for each in ended)


if __name__ == "__main__":
    sys.exit(main())
