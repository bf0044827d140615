# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures the CPU time that each command needs for an hour of settled traffic, in a small and a large cluster.

    python -m benchmarks.commands

The traffic is synthetic (tests/support/synthetic_cluster.py). Each command reads a short capture and then a longer one
that begins in the same way. We only count the difference, which leaves out the program's startup and the cost of
meeting each node for the first time.
"""

import shutil
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests.support import ROOT
from tests.support.synthetic_cluster import SyntheticCluster, write_synthetic_capture
from tools.cpu_time import cost

RUNS = 2
TABLES_WITHOUT_EVENTS = "messages,digest_entries,operations,findings"


class Scenario(NamedTuple):
    """A cluster's size, and the lengths of its two captures in seconds. ``diagnose`` needs over ten for a verdict."""

    nodes: int
    short: int
    long: int


SCENARIOS = (Scenario(nodes=10, short=60, long=960), Scenario(nodes=300, short=12, long=20))


def commands(output: Path) -> dict[str, list[str]]:
    """Return the arguments of each command that we measure, by the name that is printed for it."""
    export = ["export", "--jobs", "1", "-o", str(output)]
    return {
        "read --json": ["read", "--json", "--jobs", "1"],
        "export without events": [*export, "--tables", TABLES_WITHOUT_EVENTS],
        "diagnose": ["diagnose"],
        "export": export,
    }


def lowest_cost(arguments: list[str], output: Path) -> tuple[float, float]:
    """Return the CPU seconds and the peak megabytes of the fastest run."""
    costs = []
    for _ in range(RUNS):
        costs.append(cost(ROOT, arguments))
        shutil.rmtree(output, ignore_errors=True)
    return min(costs)


def measure(scenario: Scenario, folder: Path) -> None:
    short, long, output = folder / "short.pcap", folder / "long.pcap", folder / "tables"
    in_short = write_synthetic_capture(short, SyntheticCluster(scenario.nodes).settled_rounds(scenario.short))
    in_long = write_synthetic_capture(long, SyntheticCluster(scenario.nodes).settled_rounds(scenario.long))
    messages = in_long - in_short
    hours = (scenario.long - scenario.short) / 3600
    size = (long.stat().st_size - short.stat().st_size) / messages
    print(f"{scenario.nodes} nodes: {messages / hours:,.0f} messages per hour, {size:,.0f} bytes per packet")

    for name, arguments in commands(output).items():
        short_seconds, _ = lowest_cost([*arguments, str(short)], output)
        long_seconds, megabytes = lowest_cost([*arguments, str(long)], output)
        seconds = long_seconds - short_seconds
        rate = messages / seconds
        print(f"  {name:<22} {seconds / hours:8,.0f} s per hour {rate:8,.0f} messages per second {megabytes:5,.0f} MB")


def main() -> None:
    for scenario in SCENARIOS:
        with TemporaryDirectory() as folder:
            measure(scenario, Path(folder))


if __name__ == "__main__":
    main()
