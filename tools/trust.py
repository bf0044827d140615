# SPDX-License-Identifier: GPL-2.0-or-later
"""Whether a diagnosis can be trusted: clusters with known faults and healthy ones, in all ways of capturing.

    python -m tools.trust [FOLDER] [--cluster NAME] [--way NAME] [--json] [--examples N]
    sudo python -m tools.trust [FOLDER] --record [--cluster NAME]

A row for each cluster and way: the false claims by kind, the faults that are named, with how long after their beginning
an event names them, and the faults missed. The table below has the false claims alone; -1 behind them: a fault was
missed.

tests/trust/claims.py says what a claim is and when it is true, tests/trust/ways.py what each way does to a recording,
and tests/trust/scenarios.py which clusters there are. With --record real nodes are recorded first, one cluster after
the other; FOLDER keeps the recordings, by default in the system's folder for temporary files. A recording in which the
machine was too busy for its nodes is thrown away, and made again. Ends with 1 where a claim is false.
"""

from __future__ import annotations

import argparse
import json
import sys
import tempfile
import time
from itertools import chain
from pathlib import Path

from rich import box
from rich.console import Console
from rich.table import Table

from tests.trust.healthy import why_unhealthy
from tests.trust.judge import frames_of, judge, load
from tests.trust.scenarios import NEIGHBOUR, SCENARIOS, SMALL
from tests.trust.ways import WAYS
from tools.record import record, report

FOLDER = Path(tempfile.gettempdir()) / "chitchat-trust"
TRIES = 3
HEADINGS = ("cluster", "way", "false claims", "by kind", "named", "missed", "named twice", "s")


def recorded(folder, name):
    """The path of a recording."""
    return folder / f"{name}.pcap.gz"


def make(folder, scenarios):
    """Record clusters."""
    folder.mkdir(parents=True, exist_ok=True)
    for name, scenario in scenarios.items():
        path = recorded(folder, name)
        for _ in range(TRIES):
            record(scenario, path, scenario.seconds)
            if not (why := why_unhealthy(path)):
                print(report(path), file=sys.stderr, flush=True)
                break
            print(f"{name}: thrown away, {why}", file=sys.stderr, flush=True)
            path.unlink()


def rows(folder, clusters, ways):
    """Judge each cluster in each way: a dictionary for each."""
    for name in clusters:
        path = recorded(folder, name)
        if not path.exists():
            print(f"{name} is not recorded", file=sys.stderr)
            continue
        neighbour = recorded(folder, NEIGHBOUR[name == NEIGHBOUR[0]])
        recording = load(path, frames_of(neighbour) if neighbour.exists() else ())
        for way in ways:
            if way == "two VLANs" and not recording.neighbour:
                continue
            began = time.process_time()
            verdict = judge(WAYS[way], recording)
            yield {"cluster": name, "way": way, **verdict._asdict(), "seconds": round(time.process_time() - began, 1)}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", nargs="?", type=Path, default=FOLDER, help=f"of the recordings; else {FOLDER}")
    parser.add_argument("--record", action="store_true", help="record the clusters first")
    parser.add_argument("--small", action="store_true", help="the clusters of tests/trust/captures")
    parser.add_argument(
        "--cluster", action="append", choices={**SCENARIOS, **SMALL}, help="only this one; repeated for more"
    )
    parser.add_argument("--way", action="append", choices=WAYS, help="only this one; repeated for more")
    parser.add_argument("--json", action="store_true", help="one JSON object per row")
    parser.add_argument("--examples", type=int, default=0, metavar="N", help="show so many false claims of each kind")
    options = parser.parse_args()
    scenarios = SMALL if options.small else SCENARIOS
    clusters = {name: scenario for name, scenario in scenarios.items() if name in (options.cluster or scenarios)}
    if options.record:
        make(options.folder, clusters)
    found = []
    for row in rows(options.folder, clusters, options.way or list(WAYS)):
        examples = row.pop("examples")
        found.append(row)
        if options.json:
            print(json.dumps(row), flush=True)
        else:
            print(f"{row['cluster']}, {row['way']}: {sum(row['false'].values()):,}", file=sys.stderr, flush=True)
        for example in chain.from_iterable(claims[: options.examples] for claims in examples.values()):
            print(f"    {json.dumps(example)}", file=sys.stderr)
    if not found:
        sys.exit(f"there is no recording in {options.folder}: make them with --record")
    if not options.json:
        show(found)
    return 1 if any(row["false"] for row in found) else 0


def show(found):
    """Print all rows, then the false claims of each way and cluster; -1 behind them: a fault was missed."""
    console = Console(width=200)
    table = Table(*HEADINGS, box=box.SIMPLE_HEAD)
    for row in found:
        kinds = ", ".join(f"{kind} {count:,}" for kind, count in sorted(row["false"].items()))
        named = (kind if after is None else f"{kind} +{after} s" for kind, after in row["named"].items())
        faults = map(", ".join, (named, row["missed"], row["repeated"]))
        table.add_row(
            row["cluster"], row["way"], f"{sum(row['false'].values()):,}", kinds, *faults, f"{row['seconds']}"
        )
    console.print(table)
    cells = {(row["way"], row["cluster"]): row for row in found}
    ways, clusters = (list(dict.fromkeys(each[place] for each in cells)) for place in (0, 1))
    summary = Table(box=box.SIMPLE_HEAD, padding=(0, 1, 0, 0))
    summary.add_column("false claims", no_wrap=True)
    for cluster in clusters:
        summary.add_column(cluster.replace("-", " "), justify="right")
    for way in ways:
        summary.add_row(way, *(cell(cells.get((way, cluster))) for cluster in clusters))
    console.print(summary)


def cell(row):
    """The false claims of a row, and how many faults were missed."""
    if row is None:
        return ""
    missed = f" -{len(row['missed'])}" if row["missed"] else ""
    return f"{sum(row['false'].values()):,}{missed}"


if __name__ == "__main__":
    sys.exit(main())
