# SPDX-License-Identifier: GPL-2.0-or-later
"""Shows whether ``read --json`` uses more memory, or more time per message, as a capture gets longer. It shouldn't.

    python -m benchmarks.memory [CAPTURE ...] [--messages 1000000]

We make a long capture by repeating a short one, and pipe it into the command so that it doesn't take up disk space. The
table shows the time and the peak memory for a tenth of the messages, for half, and for all of them.
"""

import argparse
import os
import struct
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from rich import box
from rich.console import Console
from rich.table import Table

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureFile
from tests.support import PCAPS
from tests.support.capture_files import ETHERNET, pcap_header
from tests.support.captures import FIVE_NODES_PCAP

DEFAULT_CAPTURES = [FIVE_NODES_PCAP, PCAPS / "v0-large-fragmented.pcap.gz"]
GAP_MICROSECONDS = 1000
READ_COMMAND = [sys.executable, "-c", "from scapy_chitchat.cli import main; main()", "read", "--json", "-"]


def repeated_capture(path: Path, repetitions: int) -> Iterator[bytes]:
    """Yield the chunks of a pcap file that repeats a capture, with the timestamps shifted so that they keep increasing.

    The capture must have Ethernet frames and microsecond timestamps.
    """
    with CaptureFile(path) as capture:
        frames = list(capture)
    period = frames[-1].time - frames[0].time + GAP_MICROSECONDS
    yield pcap_header(ETHERNET)
    for repetition in range(repetitions):
        records = []
        for frame in frames:
            seconds, microseconds = divmod(frame.time + repetition * period, 10**6)
            records.append(struct.pack("<IIII", seconds, microseconds, len(frame.data), frame.length) + frame.data)
        yield b"".join(records)


def measure(path: Path, repetitions: int) -> tuple[float, float]:
    """Run ``read --json`` on a repeated capture, and return the elapsed seconds and the peak megabytes."""
    started = time.perf_counter()
    process = subprocess.Popen(READ_COMMAND, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
    assert process.stdin is not None
    for chunk in repeated_capture(path, repetitions):
        process.stdin.write(chunk)
    process.stdin.close()
    _, status, usage = os.wait4(process.pid, 0)  # unlike process.wait(), this reports the memory use
    assert status == 0
    return time.perf_counter() - started, usage.ru_maxrss / 1024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--messages", type=int, default=1_000_000, help="the number of messages in the longest run")
    parser.add_argument("captures", nargs="*", type=Path, default=DEFAULT_CAPTURES, help="the captures to repeat")
    options = parser.parse_args()
    table = Table(box=box.SIMPLE_HEAD)
    for name in ("capture", "messages", "seconds", "µs per message", "peak MB"):
        table.add_column(name, justify="left" if name == "capture" else "right")
    for path in options.captures:
        messages_in_capture = sum(1 for _ in read_messages(path))
        for divisor in (10, 2, 1):
            repetitions = max(1, options.messages // divisor // messages_in_capture)
            seconds, megabytes = measure(path, repetitions)
            count = repetitions * messages_in_capture
            table.add_row(path.name, f"{count:,}", f"{seconds:.1f}", f"{seconds / count * 1e6:.1f}", f"{megabytes:.0f}")
        table.add_section()
    Console(width=120).print(table)


if __name__ == "__main__":
    main()
