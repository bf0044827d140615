# SPDX-License-Identifier: GPL-2.0-or-later
"""What `export` takes beside `read --json` on the same capture, how much memory, and how large its tables are.

    python -m benchmarks.export [--messages 500000] [--nodes 10] [capture.pcap]

The messages are reckoned (tests/support/synthetic_cluster.py), unless there is a capture. Seconds are those of whole
commands, by the clock and of the processor; memory is the most that a command's processes were seen to have at a time,
what they share counted once.
"""

from __future__ import annotations

import argparse
import os
import resource
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import psutil

from tests.support.synthetic_cluster import FANOUT, SyntheticCluster, write_synthetic_capture


class Cost(NamedTuple):
    """What a command took."""

    clock: float
    processor: float
    megabytes: float


def cost(output: Path, *arguments: str) -> Cost:
    """Run a command, which prints into ``output``."""
    started = time.perf_counter()
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    most = 0
    with (
        output.open("wb") as file,
        psutil.Popen([sys.executable, "-m", "scapy_chitchat", *arguments], stdout=file) as command,
    ):
        while command.poll() is None:
            most = max(most, memory(command))
            time.sleep(0.2)
    assert command.returncode == 0
    taken, after = time.perf_counter() - started, resource.getrusage(resource.RUSAGE_CHILDREN)
    processor = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return Cost(taken, processor, most / 1e6)


def memory(process: psutil.Process) -> int:
    """Bytes that a process and its workers have, as far as they still are there."""
    found = 0
    with suppress(psutil.NoSuchProcess):
        for each in (process, *process.children(recursive=True)):
            with suppress(psutil.NoSuchProcess):
                found += each.memory_full_info().pss
    return found


def compare(capture: Path, folder: Path) -> None:
    """Print what the commands take, and what they leave."""
    read = cost(folder / "messages.jsonl", "read", "--json", str(capture))
    _show("read --json", read, read)
    words = ("export", str(capture), "-o", str(folder / "tables"))
    without = "messages,digest_entries,operations,findings"
    _show("export without events", cost(Path(os.devnull), *words, "--tables", without), read)
    _show("export, one process", cost(Path(os.devnull), *words, "--force", "--jobs", "1"), read)
    _show("export", cost(Path(os.devnull), *words, "--force"), read)
    tables = sum(path.stat().st_size for path in folder.rglob("*.parquet"))
    json = (folder / "messages.jsonl").stat().st_size
    print(f"tables {tables / 1e6:,.1f} MB, JSON of the messages {json / 1e6:,.1f} MB: {tables / json:.3f} times")


def _show(name: str, taken: Cost, read: Cost) -> None:
    times = f"{taken.clock / read.clock:.2f} times, of the processor {taken.processor / read.processor:.2f}"
    print(f"{name:<22} {taken.clock:7.1f} s, {taken.megabytes:4.0f} MB at most, {times}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--messages", type=int, default=500_000)
    parser.add_argument("--nodes", type=int, default=10)
    parser.add_argument("capture", type=Path, nargs="?")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        capture = options.capture
        if capture is None:
            capture = Path(folder) / "long.pcap"
            rounds = -(-options.messages // (3 * FANOUT * options.nodes))
            messages = write_synthetic_capture(capture, SyntheticCluster(options.nodes).rounds(rounds))
            print(f"{messages:,} messages of {options.nodes} nodes, {capture.stat().st_size / 1e6:,.0f} MB")
        compare(capture, Path(folder))


if __name__ == "__main__":
    main()
