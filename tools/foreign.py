# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that we don't crash on other protocols, or mistake them for chitchat.

    python -m tools.foreign FOLDER [--most N] [--wireshark lua|c] [--tshark FOLDER]

Fill the folder with any captures, such as the test files from tcpdump, nDPI or Zeek. We run ``read`` on each one, and
exit with code 1 if it crashes, hangs or prints a stray warning. Captures in which it finds chitchat messages are listed
for you to inspect.

With --wireshark, we also check that loading our dissector doesn't change how tshark shows the start of each capture.
"""

import argparse
import io
import json
import os
import re
import signal
import subprocess
import sys
from dataclasses import dataclass, replace
from itertools import zip_longest
from multiprocessing import get_context
from pathlib import Path

from scapy_chitchat.cli import main as run_command
from tests.support.tsharks import Tshark

SUFFIXES = (".pcap", ".pcapng", ".cap", ".trace", ".gz", ".zst", ".xz", ".lz4")
MAX_SECONDS = 120
MAX_TSHARK_PACKETS = 300
MEMORY_ADDRESS = re.compile(r"\b0x[0-9a-f]{12}\b")
"""Wireshark's HTTP/3 dissector prints memory addresses, which are different on every run."""


@dataclass
class ReadResult:
    """The result of running ``read`` on one capture. ``failure`` says what went wrong, and is empty if nothing did."""

    path: Path
    exit_code: int
    messages: int
    invalid_messages: int
    failure: str


def run_read(path: Path) -> ReadResult:
    """Run ``read --json`` in the current worker process, which is much faster than starting Python for each file."""
    sys.argv = ["scapy-chitchat", "read", "--json", str(path)]
    sys.stdout = stdout = io.TextIOWrapper(io.BytesIO(), encoding="utf-8")
    sys.stderr = stderr = io.TextIOWrapper(io.BytesIO(), encoding="utf-8")
    exit_code, failure = 0, ""
    signal.alarm(MAX_SECONDS)
    try:
        run_command()
    except SystemExit as system_exit:
        exit_code = int(system_exit.code or 0)
    except BaseException as error:
        exit_code, failure = -1, f"{type(error).__name__}: {error}"
    signal.alarm(0)

    if not failure and exit_code not in (0, 1):
        failure = f"exit code {exit_code}"
    if not failure and not all(line.startswith("scapy-chitchat: ") for line in written_lines(stderr)):
        failure = "a line on stderr doesn't start with the program's name"
    messages = [json.loads(line) for line in written_lines(stdout)]
    invalid_messages = sum("error" in message for message in messages)
    return ReadResult(path, exit_code, len(messages), invalid_messages, failure)


def written_lines(stream: io.TextIOWrapper) -> list[str]:
    stream.flush()
    return stream.buffer.getvalue().decode(errors="replace").splitlines()


def raise_timeout(*_: object) -> None:
    raise TimeoutError(f"still running after {MAX_SECONDS} s")


def tshark_lines(tshark: Tshark, options: list[str], capture: Path) -> list[str]:
    """Return the packet details that tshark prints. We ignore its exit code, because some captures are damaged."""
    command = [*tshark.command(), *options, "-n", "-V", "-c", str(MAX_TSHARK_PACKETS), "-r", tshark.path_of(capture)]
    output = subprocess.run(command, capture_output=True).stdout.decode(errors="replace")
    return MEMORY_ADDRESS.sub("", output).splitlines()


def first_changed_line(tshark: Tshark, capture: Path) -> str:
    """Describe the first line of tshark's output that our dissector changes, or return "" if there is none."""
    without_dissector = tshark_lines(replace(tshark, in_c=False), [], capture)
    with_dissector = tshark_lines(tshark, tshark.dissector(), capture)
    for old, new in zip_longest(without_dissector, with_dissector):
        if old != new:
            return f"{old!r} becomes {new!r}"
    return ""


def print_results(results: list[ReadResult]) -> None:
    """Print the totals for each exit code, and then the captures that need a closer look."""
    for exit_code in sorted({result.exit_code for result in results}):
        group = [result for result in results if result.exit_code == exit_code]
        messages = sum(result.messages for result in group)
        invalid = sum(result.invalid_messages for result in group)
        print(f"exit code {exit_code:>3}: {len(group):>6,} captures, {messages:,} messages ({invalid:,} invalid)")
    for result in results:
        if result.failure:
            print(f"{result.path}: {result.failure}")
        elif result.messages:
            print(f"{result.path}: {result.messages:,} messages")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path, help="the folder to search for captures, including its subfolders")
    parser.add_argument("--most", type=int, help="only read an evenly spaced sample of this many captures")
    parser.add_argument("--wireshark", choices=("lua", "c"), help="also check this dissector")
    parser.add_argument("--tshark", type=Path, help="use the tshark that tests/wireshark/get_tshark.sh installed here")
    options = parser.parse_args()
    captures = sorted(path for path in options.folder.rglob("*") if path.is_file() and path.suffix in SUFFIXES)
    if options.most and len(captures) > options.most:
        captures = [captures[index * len(captures) // options.most] for index in range(options.most)]

    signal.signal(signal.SIGALRM, raise_timeout)  # the forked workers inherit this handler
    with get_context("fork").Pool(os.cpu_count()) as pool:
        results = pool.map(run_read, captures, chunksize=1)
    if options.wireshark:
        tshark = Tshark(options.tshark, in_c=options.wireshark == "c")
        for result in results:
            result.failure = result.failure or first_changed_line(tshark, result.path)
    print(f"{len(results):,} captures in {options.folder}")
    print_results(results)
    return 1 if any(result.failure for result in results) else 0


if __name__ == "__main__":
    sys.exit(main())
