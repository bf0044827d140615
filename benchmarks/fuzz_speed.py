# SPDX-License-Identifier: GPL-2.0-or-later
"""How many cases a second `fuzz run` sends, and what a case costs.

    python -m benchmarks.fuzz_speed [--seconds 15] [--version 0.13] [--seed 1]

Needs tests/peer to be built. All findings count as known, so that nothing is narrowed: the node is asked after each
batch whether it lives, its state and its costs are looked at, and it is started anew whenever it has failed. Costs are
times of the processor, which other load changes little.
"""

from __future__ import annotations

import argparse
import os
import resource
import tempfile
import time
from contextlib import closing
from pathlib import Path

from scapy_chitchat.fuzz import STRATEGIES
from scapy_chitchat.fuzz.findings.known import Known
from scapy_chitchat.fuzz.oracles import watched_target
from scapy_chitchat.fuzz.search.batches import BatchMaker
from scapy_chitchat.fuzz.strategies.draw import Context
from scapy_chitchat.fuzz.workflows.campaign import Campaign, Plan
from scapy_chitchat.net.queues import queue_at
from tests.support.peers import free_port, peer_program

MICRO = 1e6


def children() -> float:
    """Seconds of the processor that processes have taken which were started here and have ended."""
    spent = resource.getrusage(resource.RUSAGE_CHILDREN)
    return spent.ru_utime + spent.ru_stime


def campaign(version: str, seconds: float, seed: int) -> dict[str, int]:
    """Run it and tell how it went; gives the cases of each strategy."""
    node = f"{peer_program()} node --version {version} --node-id own --listen {{listen}} --cluster-id c"
    command = f"{node} --workload 20 --exit-on-panic"
    with (
        closing(watched_target(("127.0.0.1", free_port()), command, "c")) as target,
        tempfile.TemporaryDirectory() as to,
    ):
        dropped: dict[int, int] = {}

        def look() -> None:
            """Ask the system what the node's socket had no room for: each node has a socket of its own."""
            queue = queue_at(target.address)
            dropped[target.starts] = queue.dropped if queue else 0

        running = Campaign(target, Plan(seed, seconds=seconds, known=Known(["*"])), Path(to), watch=look)
        here, there = time.process_time(), children()
        running.run()
        target.end()
        here, there = time.process_time() - here, children() - there
    progress = running.progress
    print(
        f"{progress.cases:,} cases, {progress.messages:,} messages in {progress.seconds:.0f} s: "
        f"{progress.rate:,.0f} cases a second, load {os.getloadavg()[0]:.0f}\n"
        f"{sum(dropped.values())} datagrams found no room in a node's socket\n"
        f"{progress.failures} failures; {progress.narrowing / progress.seconds:.0%} of the time went into starting "
        f"{target.starts} nodes, {progress.judging / progress.seconds:.0%} into oracles\n"
        f"a case costs {here / progress.cases * MICRO:.0f} µs for sending, asking and judging, and "
        f"{there / progress.cases * MICRO:.0f} µs for making it and at the node"
    )
    return progress.by_strategy


def making(by_strategy: dict[str, int], seed: int) -> None:
    """What it costs to make the cases, by strategy."""
    maker = BatchMaker(seed, (), allow_remote=False)
    total = 0.0
    print(f"{'made by':<12}{'cases':>8}{'µs each':>9}")
    for name, count in sorted(by_strategy.items(), key=lambda item: -item[1]):
        most = min(count, 100) if STRATEGIES[name].share > 1 else min(count, 20)
        maker.batch(name, 1, Context())  # what is made once is made
        made, started = 0, time.process_time()
        while made < most:
            made += len(maker.batch(name, most - made, Context()).cases)
        each = (time.process_time() - started) / made
        total += each * count
        print(f"{name:<12}{count:>8,}{each * MICRO:>9.0f}")
    print(f"{'all':<12}{sum(by_strategy.values()):>8,}{total / sum(by_strategy.values()) * MICRO:>9.0f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=15.0)
    parser.add_argument("--version", default="0.13")
    parser.add_argument("--seed", type=int, default=1)
    asked = parser.parse_args()
    making(campaign(asked.version, asked.seconds, asked.seed), asked.seed)


if __name__ == "__main__":
    main()
