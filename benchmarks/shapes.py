# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures the CPU time per message of our commands and layers, on the shapes of traffic that tend to be slow.

    python -m benchmarks.shapes [COMMIT] [--only REGEX] [--runs 2]

Code that is fast on a small cluster can still be slow on 100 nodes with IP fragments, on messages with many keys, or on
a capture that is mostly other traffic. For comparison, we run tcpdump and tshark on the same captures if they are
installed, and Scapy's DNS layer on responses with about as many records as our messages have items.

Each figure comes from the fastest run, and leaves out the program's startup. With a commit, the two versions take
turns, and the ratio to that commit's time follows in parentheses. Timings depend on the machine, so only compare
figures that were printed together. This needs Linux, and takes about two minutes without a commit.
"""

import argparse
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from statistics import mean
from tempfile import TemporaryDirectory
from typing import NamedTuple

from benchmarks.shape_captures import SHAPES, Shape, dns_responses, gossip, write_capture
from benchmarks.wireshark import run_together
from scapy_chitchat import Message, decode
from tests.support.tsharks import LUA_DISSECTOR, Tshark
from tools.checkouts import checkout, environment
from tools.cpu_time import cost, remove_output

SCRIPTS_FILE = Path(__file__).with_name("shape_scripts.py")
STARTUP_MESSAGES = 9
SCRIPT_MESSAGES = 180
COMMAND_MESSAGES = 1800
DIAGNOSE_EXIT_CODES = (0, 1, 3)
"""It exits with code 1 after analyzing a capture that is too short for a verdict, as most of these are."""
FILTER = "udp port 7280 or ip[6:2] & 0x1fff != 0"
"""Matches gossip, and the later fragments of any datagram, which don't have a port."""


class Captures(NamedTuple):
    """The captures of one shape."""

    startup: Path
    """It's so short that a command spends nearly all of its time starting."""
    for_commands: Path
    for_scripts: Path
    """Scapy is much slower than the commands, so it gets fewer messages."""
    dns: Path


class Row(NamedTuple):
    """Something to measure."""

    name: str
    measure: Callable[[Path, Captures], float]
    """Takes the folder of a version of the package, and returns the CPU seconds per message."""
    is_ours: bool = True
    """False for a program that we only compare with, which is the same in every version."""
    reads_other_traffic: bool = True


def count_items(message: Message) -> int:
    return len(getattr(message, "digest", ())) + len(getattr(message, "delta", ()))


def write_captures(name: str, shape: Shape, folder: Path) -> Captures:
    """Write the captures of a shape, and print what its messages are like."""
    packets = gossip(shape, COMMAND_MESSAGES)
    payloads = [data for *_, data in packets]
    items = round(mean(count_items(decode(data)) for data in payloads))
    print(f"{name}: the average message has {items} items and {mean(map(len, payloads)):,.0f} bytes", flush=True)
    return Captures(
        startup=write_capture(folder / f"{name} startup.pcap", packets[:STARTUP_MESSAGES], shape),
        for_commands=write_capture(folder / f"{name} commands.pcap", packets, shape),
        for_scripts=write_capture(folder / f"{name} scripts.pcap", packets[:SCRIPT_MESSAGES], shape),
        dns=write_capture(folder / f"{name} dns.pcap", dns_responses(items, SCRIPT_MESSAGES), shape),
    )


def without_startup(seconds_for: Callable[[Path], float], captures: Captures) -> float:
    """Return the CPU seconds per message of a program, given a function that runs it on a capture."""
    # Other load can only add time, so subtracting a single slow startup would make the program look too fast.
    startup = min(seconds_for(captures.startup) for _ in range(2))
    return (seconds_for(captures.for_commands) - startup) / (COMMAND_MESSAGES - STARTUP_MESSAGES)


def our_command(arguments: Sequence[str], output: Path, version: Path, captures: Captures) -> float:
    normal_codes = DIAGNOSE_EXIT_CODES if arguments[0] == "diagnose" else (0,)

    def seconds_for(capture: Path) -> float:
        remove_output(output)
        seconds, _megabytes = cost(version, [*arguments, str(capture)], normal_codes)
        return seconds

    return without_startup(seconds_for, captures)


def other_program(command_for: Callable[[Path], list[str]], _version: Path, captures: Captures) -> float:
    def seconds_for(capture: Path) -> float:
        [(seconds, _megabytes)] = run_together([command_for(capture)])
        return seconds

    return without_startup(seconds_for, captures)


def tcpdump_command(capture: Path) -> list[str]:
    return ["tcpdump", "-n", "-r", str(capture), FILTER]


def tshark_command(capture: Path) -> list[str]:
    tshark = Tshark()
    return [*tshark.command(), *tshark.dissector(LUA_DISSECTOR), "-n", "-r", tshark.path_of(capture), "-Y", "chitchat"]


def script_row(name: str, *, reads_other_traffic: bool) -> Row:
    """Return the row for one of the scripts in shape_scripts.py."""
    is_dns = name.endswith("DNS")

    def measure(version: Path, captures: Captures) -> float:
        capture = captures.dns if is_dns else captures.for_scripts
        command = [sys.executable, "-P", str(SCRIPTS_FILE), name, str(capture)]  # -P: don't import from benchmarks/
        return float(subprocess.check_output(command, env=environment(version)))

    return Row(name, measure, is_ours=not is_dns, reads_other_traffic=reads_other_traffic)


def all_rows(output: Path) -> Iterator[Row]:
    """Yield the rows of the table. ``output``: the file for commands to write to."""
    yield Row("read", partial(our_command, ["read"], output))
    for program, command_for in ("tcpdump", tcpdump_command), ("tshark", tshark_command):
        if shutil.which(program):
            yield Row(program, partial(other_program, command_for), is_ours=False)
    yield Row("diagnose", partial(our_command, ["diagnose"], output))
    yield Row("replay -w", partial(our_command, ["replay", "-w", str(output)], output))
    yield Row("anonymize", partial(our_command, ["anonymize", "-o", str(output)], output))
    for name in "sniff with the session", "sniff, DNS":
        yield script_row(name, reads_other_traffic=True)
    for name in "edit + wrpcap", "edit + wrpcap, DNS", "bytes(fuzz())", "bytes(fuzz()), DNS":
        yield script_row(name, reads_other_traffic=False)


def cell(row: Row, captures: Captures, versions: Sequence[Path], runs: int) -> str:
    """Return the microseconds per message of the first version, and their ratio to those of the second, if any."""
    measured = versions if row.is_ours else versions[:1]
    seconds = [[row.measure(version, captures) for version in measured] for _ in range(runs)]
    new, *old = map(min, zip(*seconds, strict=True))
    ratio = f"({new / old[0]:.2f})" if old else ""
    return f"{new * 1e6:,.0f} {ratio:<6}"


def print_line(name: str, cells: Sequence[str]) -> None:
    print(f"{name:<24}", *(f"{text:>16}" for text in cells), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", nargs="?", help="the commit to compare with")
    parser.add_argument("--only", default="", metavar="REGEX", help="only measure the rows whose names match")
    parser.add_argument("--runs", type=int, default=2, help="how many times to measure each figure")
    options = parser.parse_args()
    versions = [checkout(None), checkout(options.commit)] if options.commit else [checkout(None)]

    with TemporaryDirectory() as folder:
        captures = {shape: write_captures(name, shape, Path(folder)) for name, shape in SHAPES.items()}
        print_line("µs per message", [f"{name}{'':7}" for name in SHAPES])  # the gap is for the ratios
        for row in all_rows(Path(folder, "output")):
            if re.search(options.only, row.name):
                shapes = [shape for shape in SHAPES.values() if row.reads_other_traffic or not shape.other_frames]
                print_line(row.name, [cell(row, captures[shape], versions, options.runs) for shape in shapes])


if __name__ == "__main__":
    main()
