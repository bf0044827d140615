# SPDX-License-Identifier: GPL-2.0-or-later
"""What `fuzz run` finds unaided in real nodes of several versions, and whether that is what is known of them.

    python -m benchmarks.fuzz_versions --folder runs [--versions 0.9 0.10.1 …] [--seeds 1 2 3] [--time 600]

Needs tests/peer to be built. Each version is run with each seed; the nodes write all the time. "0.13-V1" is a node that
speaks V1 itself, and packs digests: there a giant node_id is an item that is too long, elsewhere it leaves no room.
A run that has its report in the folder is not run again, so a series may be stopped and taken up.

A row is a finding: seconds until it was met, messages and bytes of its smallest case, how often that failed on fresh
nodes, and what it is. ``*`` marks what the protocol allows to anybody.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from typing import NamedTuple

import msgspec

from scapy_chitchat.fuzz.report import Report
from tests.support.peers import free_port, peer_program

ENDS = ("panic", "exit", "silence")
"""The kinds of findings after which there is no node any more; the others are about its state and costs."""

LETTER, GIANT, LOWERED, REPEATED, LENGTH, HIGHEST = (
    "a key that begins with a letter of several bytes",
    "a giant node_id",
    "a lowered SetMaxVersion",
    "two keys of one version",
    "the length of an item",
    "the node's own version at the maximum",
)

PANICS = {
    "0.9": {"listener.rs:110": LETTER, "delta.rs:413": GIANT, "state.rs:489": HIGHEST},
    "0.10.1": {
        "listener.rs:110": LETTER,
        "delta.rs:438": GIANT,
        "state.rs:236": LOWERED,
        "delta.rs:462": REPEATED,
        "serialize.rs:344": LENGTH,
        "state.rs:474": HIGHEST,
    },
    "0.11": {
        "listener.rs:110": LETTER,
        "delta.rs:438": GIANT,
        "state.rs:237": LOWERED,
        "delta.rs:462": REPEATED,
        "serialize.rs:355": LENGTH,
        "state.rs:475": HIGHEST,
    },
}
"""The panics that are known of each version, by their place."""
PANICS["0.13"] = {place: name for place, name in PANICS["0.11"].items() if name != LENGTH}
PANICS["0.13-V1"] = {place: name for place, name in PANICS["0.11"].items() if name != GIANT}


class Run(NamedTuple):
    """A campaign against a version."""

    version: str
    seed: int

    def report(self, folder: Path) -> Path:
        """Where its report is, when it is done."""
        return folder / f"{self.version}-{self.seed}.json"


def fuzz(run: Run, seconds: float, folder: Path) -> Report:
    """Run it, unless its report is there already."""
    path = run.report(folder)
    if not path.exists():
        port = free_port()
        version, _, protocol = run.version.partition("-V")
        node = (
            f"{peer_program()} node --version {version} --node-id own --cluster-id bench --key color=red --workload 20"
        )
        command = [sys.executable, "-m", "scapy_chitchat", "fuzz", "run", "--to", f"127.0.0.1:{port}"]
        command += ["--time", str(seconds), "--seed", str(run.seed), "--json", "-o", str(path.with_suffix(""))]
        node += f" --protocol {protocol}" * bool(protocol)
        command += ["--spawn", f"{node} --listen 127.0.0.1:{port} --exit-on-panic"]
        done = subprocess.run(command, capture_output=True, check=False)
        if done.returncode not in (0, 1):
            raise SystemExit(f"{run.version}, seed {run.seed}: {done.stderr.decode().strip()}")
        path.write_bytes(done.stdout)
    return msgspec.json.decode(path.read_bytes(), type=Report)


def rows(run: Run, report: Report) -> Iterator[str]:
    """What a run has found, and what it has cost."""
    for each in sorted(report.findings, key=lambda each: (each.by_design, each.kind, each.after_seconds)):
        kind = f"{each.kind}{'*' * each.by_design}"
        yield (
            f"{run.version:<8}{run.seed:>4}  {kind:<15}{each.after_seconds:>7.1f}{each.messages:>6}{each.bytes:>7}"
            f"  {each.reproduced} of {each.tries}  {each.group}"
        )
    of_state = [each for each in report.findings if each.kind not in ENDS]
    firm = sum(each.reproduced == each.tries == 5 for each in report.findings)
    running = max(report.seconds - report.narrowing, 0.001)
    yield (
        f"{run.version:<8}{run.seed:>4}  {report.cases:,} cases, {report.cases / running:,.0f} a second else; "
        f"{report.narrowing / report.seconds:.0%} of {report.seconds:.0f} s starting and narrowing; "
        f"{len(report.findings)} findings, {firm} of them 5 of 5; {len(of_state)} of state and costs, "
        f"{sum(not each.by_design for each in of_state)} of these no property of the protocol; "
        f"{len(report.suspicions)} suspicions"
    )


def missing(run: Run, report: Report) -> Iterator[str]:
    """The known panics that a run has not found."""
    found = {each.group.rpartition("/")[2] for each in report.findings}
    for place, name in PANICS[run.version].items():
        if place not in found:
            yield f"{run.version}, seed {run.seed}: not found: {name} ({place})"


def summary(version: str, reports: list[Report]) -> str:
    """A version in a line: the fewest and the most of its runs."""
    panics = [
        [each for each in report.findings if each.group.rpartition("/")[2] in PANICS[version]] for report in reports
    ]
    known = {len(found) for found in panics}
    last = max((each.after_seconds for found in panics for each in found), default=0.0)
    state = {sum(each.kind not in ENDS and not each.by_design for each in report.findings) for report in reports}
    design = {sum(each.by_design for each in report.findings) for report in reports}
    findings = [each for report in reports for each in report.findings]
    firm = sum(each.reproduced == each.tries == 5 for each in findings)
    return (
        f"{version:<8}{len(reports):>5}{_span(known):>8} of {len(PANICS[version])}{last:>9.0f} s{_span(state):>17}"
        f"{_span(design):>11}{firm:>9} of {len(findings)}"
    )


def _span(numbers: set[int]) -> str:
    return "-".join(map(str, sorted({min(numbers), max(numbers)})))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--versions", nargs="+", choices=list(PANICS), default=list(PANICS))
    parser.add_argument("--seeds", nargs="+", type=int, default=[1, 2, 3])
    parser.add_argument("--time", type=float, default=600, help="seconds of each run")
    parser.add_argument("--jobs", type=int, default=2, help="runs at a time")
    parser.add_argument("--folder", type=Path, required=True, help="where the reports go, and the findings")
    options = parser.parse_args()
    options.folder.mkdir(parents=True, exist_ok=True)
    print(
        f"{'version':<8}{'seed':>4}  {'kind':<15}{'first':>7}{'msgs':>6}{'bytes':>7}  {'failed':<6}  what", flush=True
    )
    lacking: list[str] = []
    reports: dict[str, list[Report]] = {}
    with ThreadPoolExecutor(options.jobs) as pool:
        runs = [Run(version, seed) for seed in options.seeds for version in options.versions]
        started = {pool.submit(fuzz, run, options.time, options.folder): run for run in runs}
        for done in as_completed(started):
            run, report = started[done], done.result()
            print(*rows(run, report), sep="\n", flush=True)
            lacking += missing(run, report)
            reports.setdefault(run.version, []).append(report)
    print("version  runs  known panics  last after  state and costs  by design  failed 5 of 5")
    print(*(summary(version, reports[version]) for version in options.versions), sep="\n")
    print(*(sorted(lacking) or ["every known panic was found in every run"]), sep="\n")
    return int(bool(lacking))


if __name__ == "__main__":
    sys.exit(main())
