# SPDX-License-Identifier: GPL-2.0-or-later
"""What the steps of `export --scheduler` cost, and how long a day of a large cluster takes with so many workers.

    python -m benchmarks.scale [--nodes 300] [--rounds 24] [--workers 2,8,32]

The messages are reckoned (tests/support/synthetic_cluster.py), in two files; the second is measured, when all know each
other. Seconds are those of the processor. The walk and the events go from part to part, so that each is on one
processor at a time; the tables of messages are made by all workers.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from scapy_chitchat.cluster import Settings
from scapy_chitchat.export.distributed import notes
from scapy_chitchat.export.distributed.capture_parts import Captures
from scapy_chitchat.export.distributed.tasks import Work, export_events, export_messages, place_before, walk
from scapy_chitchat.export.schema import TABLES
from scapy_chitchat.wire.protocol import STREAM_LIMIT
from tests.support.synthetic_cluster import FANOUT, SETTLING_ROUNDS, SyntheticCluster, write_synthetic_capture

DAY = 24 * 3600
"""Rounds of gossip, one a second."""


def costs(work: Work, number: int) -> dict[str, float]:
    """Microseconds of the processor that each step takes for a message of this part."""
    spent = {}
    for action in (walk, export_events, export_messages):  # the walk comes first
        before = time.process_time()
        action(work, number)
        spent[action.__name__] = time.process_time() - before
    count = place_before(work, number + 1).messages - place_before(work, number).messages
    return {name: seconds / count * 1e6 for name, seconds in spent.items()}


def day(microseconds: dict[str, float], nodes: int, workers: int) -> Iterator[str]:
    """What a day takes, in words."""
    messages = DAY * nodes * FANOUT * 3
    walk, events, rows = (
        microseconds[each] * messages / 3.6e9 for each in ("walk", "export_events", "export_messages")
    )
    yield f"{workers:>3} workers: {max(walk, (walk + rows) / workers):6.1f} h without events, "
    yield f"{max(walk, events, (walk + events + rows) / workers):6.1f} h with them"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=300)
    parser.add_argument("--rounds", type=int, default=24, help="of gossip in the two files")
    parser.add_argument("--workers", default="2,8,32")
    wish = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        gossip, files = SyntheticCluster(wish.nodes), [Path(folder) / "0.pcap", Path(folder) / "1.pcap"]
        half = wish.rounds // 2
        parts = gossip.settled_rounds(half), gossip.rounds(half, SETTLING_ROUNDS + half)
        counts = [write_synthetic_capture(path, packets) for path, packets in zip(files, parts, strict=True)]
        captures = Captures(tuple(map(str, files)), (), stream_limit=STREAM_LIMIT)
        work = Work(captures, f"{folder}/tables", "parquet", tuple(TABLES), Settings())
        costs(work, 0)
        engine = Path(folder, "tables", notes.path(notes.ENGINE, 1)).stat().st_size
        found = costs(work, 1)
        size = files[1].stat().st_size / counts[1]
        tables = sum(each.stat().st_size for each in Path(folder).rglob("*-000001-*.parquet")) / counts[1]
    millions = DAY * wish.nodes * FANOUT * 3 / 1e6
    print(f"{wish.nodes} nodes: {size:,.0f} bytes a message, {tables:,.0f} in the tables")
    sizes = f"{millions * size / 1e3:,.0f} GB, as tables {millions * tables / 1e3:,.0f} GB"
    print(f"a day: {millions:,.0f} million messages, {sizes}")
    print(f"the engine is handed on in {engine / 1e6:,.0f} MB")
    print("microseconds a message: " + ", ".join(f"{name} {each:,.1f}" for name, each in found.items()))
    for workers in map(int, wish.workers.split(",")):
        print("".join(day(found, wish.nodes, workers)))


if __name__ == "__main__":
    main()
