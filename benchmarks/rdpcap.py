# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares the cost of Scapy's ``rdpcap`` with an earlier commit, and checks that a ``PcapReader`` loop doesn't grow.

    python -m benchmarks.rdpcap COMMIT [--runs 5] [--frames 3000]

Each run is a new process, and the two versions take turns. Only the call itself is measured, without the imports, and
we compare the best run of each version. The exit code is 1 if a limit is exceeded. This needs Linux.
"""

import argparse
import random
import subprocess
import sys
from itertools import cycle, islice
from pathlib import Path
from tempfile import TemporaryDirectory

from scapy.layers.inet import IP, UDP
from scapy.layers.l2 import Ether
from scapy.utils import RawPcapReader, wrpcap

from tests.support import PCAPS
from tools.checkouts import checkout, environment

MAX_RATIOS = {"gossip": (1.1, 1.15), "other UDP": (1.05, 1.05)}
"""For each kind of traffic, the most CPU time and memory that it may take compared with the earlier commit."""

MAX_GROWTH = 0.01
"""How much the number of allocated objects may grow between the second and the last pass over a capture."""

IMPORTS = """
import gc, os, sys, time
from scapy.all import *
from scapy_chitchat import *
"""

RDPCAP_SCRIPT = """
def resident_bytes():
    return int(open("/proc/self/statm").read().split()[1]) * os.sysconf("SC_PAGE_SIZE")
rdpcap(sys.argv[1], count=50)
gc.collect()
before = resident_bytes()
packets = rdpcap(sys.argv[1])
memory = resident_bytes() - before
del packets
seconds = []
for _ in range(10):  # many short measurements make it likely that one of them is undisturbed
    gc.collect()
    start = time.process_time()
    rdpcap(sys.argv[1], count=500)
    seconds.append(time.process_time() - start)
print(min(seconds), memory)
"""

LOOP_SCRIPT = """
for _ in range(10):
    with PcapReader(sys.argv[1]) as reader:
        for packet in reader:
            pass
    gc.collect()
    print(sys.getallocatedblocks())
"""


def write_captures(folder: Path, count: int) -> dict[str, Path]:
    """Write a capture of ``count`` frames for each kind of traffic."""
    with RawPcapReader(str(PCAPS / "quickwit-healthy.pcap.gz")) as reader:
        gossip = [data for data, _ in islice(reader, count)]
        link_type = reader.linktype
    rng = random.Random(1)
    below = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / IP(src="127.0.0.1", dst="127.0.0.2")
    other = [bytes(below / UDP(sport=40000 + number, dport=9999) / rng.randbytes(200)) for number in range(100)]

    paths = {"gossip": folder / "gossip.pcap", "other UDP": folder / "other.pcap"}
    wrpcap(str(paths["gossip"]), list(islice(cycle(gossip), count)), linktype=link_type)
    wrpcap(str(paths["other UDP"]), list(islice(cycle(other), count)), linktype=1)
    return paths


def run(script: str, version_folder: Path, capture: Path) -> list[float]:
    """Run a script with the package in ``version_folder``, and return the numbers that it prints."""
    command = [sys.executable, "-c", IMPORTS + script, str(capture)]
    output = subprocess.check_output(command, cwd=version_folder, env=environment(version_folder))
    return [float(word) for word in output.split()]


def compare(old: Path, new: Path, capture: Path, runs: int) -> list[float]:
    """Return how many times as much CPU time and memory the new version needs to read a capture."""
    old_costs, new_costs = [], []
    for _ in range(runs):
        old_costs.append(run(RDPCAP_SCRIPT, old, capture))
        new_costs.append(run(RDPCAP_SCRIPT, new, capture))
    old_best = map(min, zip(*old_costs, strict=True))
    new_best = map(min, zip(*new_costs, strict=True))
    return [after / before for before, after in zip(old_best, new_best, strict=True)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", help="the commit to compare with (CHANGELOG.md gives those of earlier releases)")
    parser.add_argument("--runs", type=int, default=5, help="how many times each version reads each capture")
    parser.add_argument("--frames", type=int, default=3000, help="the number of frames in each capture")
    options = parser.parse_args()
    old, new = checkout(options.commit), checkout(None)

    passed = []
    with TemporaryDirectory() as folder:
        captures = write_captures(Path(folder), options.frames)
        for traffic, (max_cpu, max_memory) in MAX_RATIOS.items():
            cpu, memory = compare(old, new, captures[traffic], options.runs)
            print(f"{traffic}: {cpu:.2f}x CPU time (limit {max_cpu}), {memory:.2f}x memory (limit {max_memory})")
            passed += [cpu <= max_cpu, memory <= max_memory]

        _first, second, *_, last = run(LOOP_SCRIPT, new, captures["gossip"])
        print(f"PcapReader: {last - second:+,.0f} objects after {8 * options.frames:,} more frames")
        passed.append(last <= second * (1 + MAX_GROWTH))
    sys.exit(0 if all(passed) else 1)


if __name__ == "__main__":
    main()
