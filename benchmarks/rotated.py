# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures how quickly ``diagnose`` can check a five-minute window in a folder of rotated capture files.

    python -m benchmarks.rotated [--minutes 10]

It shouldn't have to analyze all the files, so we report its CPU time relative to diagnosing just one of them.
"""

import argparse
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support import ROOT
from tests.support.synthetic_cluster import SyntheticCluster, write_synthetic_capture
from tools.cpu_time import cost

FILES = 24
NODES = 7
WINDOW_SECONDS = 300
RUNS = 3


def diagnose_seconds(*arguments: str) -> float:
    """Run ``diagnose`` several times, and return the CPU seconds of the fastest run."""
    seconds, _megabytes = min(cost(ROOT, ["diagnose", *arguments]) for _ in range(RUNS))
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=int, default=10, help="the minutes of traffic in each file")
    file_seconds = 60 * parser.parse_args().minutes
    with TemporaryDirectory() as folder:
        cluster = SyntheticCluster(NODES)  # it gossips at one round per second
        paths = [Path(folder, f"gossip{number:02}.pcap") for number in range(FILES)]
        for number, path in enumerate(paths):
            write_synthetic_capture(path, cluster.rounds(file_seconds, first=number * file_seconds))

        middle = FILES // 2
        baseline = diagnose_seconds(str(paths[middle]))
        print(f"one file: {baseline:.2f} s")
        window_starts = {
            "at the start of a file": middle * file_seconds,
            "across the end of a file": (middle + 1) * file_seconds - WINDOW_SECONDS // 2,
        }
        for position, start in window_starts.items():
            seconds = diagnose_seconds("--since", f"+{start}", "--until", f"+{start + WINDOW_SECONDS}", folder)
            print(f"five minutes {position}: {seconds / baseline:.2f} times as long")


if __name__ == "__main__":
    main()
