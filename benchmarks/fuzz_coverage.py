# SPDX-License-Identifier: GPL-2.0-or-later
"""How much of chitchat's own sources the fuzzer reaches, beside ordinary traffic and beside itself without feedback.

    python -m benchmarks.fuzz_coverage [--seconds 60] [--seed 1] [--version 0.13] [--corpus DIR]

Needs tests/peer to be instrumented, as docs/fuzzing.md says. The node under test has short times and a
workload of its own, so that it collects, forgets and judges while it is watched; ordinary traffic is that of three such
nodes, one of which is killed and started again now and then.
"""

from __future__ import annotations

import argparse
import tempfile
import time
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path

from scapy_chitchat.fuzz.campaign import Campaign, Plan
from scapy_chitchat.fuzz.coverage.corpus import Corpus
from scapy_chitchat.fuzz.coverage.explorer import Explorer
from scapy_chitchat.fuzz.coverage.reached import CodeCoverage, Lines
from scapy_chitchat.fuzz.draw import FAKE_NODES
from scapy_chitchat.fuzz.messages import entry, section, syn_ack
from scapy_chitchat.fuzz.process import Process
from scapy_chitchat.fuzz.target import Target
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.codec import encode
from tests.support.peers import peer_program

PROGRAM = Path(__file__).parent.parent / "tests/peer/target/coverage/release/chitchat-peer"
MOMENTS = (0.05, 0.25, 0.5, 1.0)
"""Parts of a campaign's time after which it is told how many regions of code were reached."""
PORT = 17_281
TIMES = (
    "--interval 20 --initial-interval 20 --phi-threshold 3 --sampling-window 20 --grace 100 --dead-grace 400 "
    "--workload 100"
)


STATE = "chitchat-0.13.0/src/state.rs"
OUT_OF_REACH = {
    "texts for logs that nobody reads here": (*range(64, 72), 210, *range(516, 522)),
    "what only an application asks or sets": (
        *(*range(86, 89), *range(94, 117), *range(138, 141), *range(243, 254), *range(261, 272)),
        *(*range(422, 425), *range(547, 550), *range(850, 857)),
    ),
    "an application that writes what is there already": (288, 291, 305, 306, 311),
    "an order that is never asked for, and refusals of what callers have refused": (*range(747, 750), 771, 798),
}
"""The lines of STATE that neither a datagram nor time reaches, and why."""


class Blind(Explorer):
    """Sees what is reached, and makes nothing of it."""

    varied = 1

    def has_new_code(self) -> bool:
        self.coverage.take_new()
        return False


def node(version: str, number: int = 0) -> str:
    """The command of a node; all but the first know the first."""
    seed = f" --seed 127.0.0.1:{PORT}" if number else ""
    place = f"--listen 127.0.0.1:{PORT + number} --node-id node-{number}"
    return f"{PROGRAM} node --version {version} --cluster-id bench --exit-on-panic {place} {TIMES}{seed}"


def ordinary(version: str, seconds: float) -> dict[str, Lines]:
    """What three nodes make of each other."""
    with closing(CodeCoverage()) as coverage:
        watched = Process(node(version), coverage.environment)
        others = [Process(node(version, number)) for number in (1, 2)]
        until = time.monotonic() + seconds
        time.sleep(1)
        coverage.begin()
        while time.monotonic() < until:
            coverage.take_new()
            time.sleep(min(2.0, seconds / 8))
            others[0].end()
            others[0] = Process(node(version, 1))
        for each in (watched, *others):
            each.end()
        coverage.take_new()
        return coverage.lines()


def fuzzed(options: argparse.Namespace, kind: type[Explorer]) -> dict[str, Lines]:
    """What a campaign reaches."""
    with closing(CodeCoverage()) as coverage, tempfile.TemporaryDirectory() as findings:
        target = Target(("127.0.0.1", PORT), node(options.version))
        corpus = Corpus(options.corpus if kind is Explorer else None)
        explorer = kind(target, coverage, corpus)
        plan = Plan(options.seed, seconds=options.seconds, narrow_seconds=1.0)
        grown: dict[float, int] = {}

        def watch() -> None:
            for moment in MOMENTS:
                if campaign.progress.seconds <= moment * options.seconds:
                    grown[moment] = len(coverage.reached)

        campaign = Campaign(target, plan, Path(findings), watch, corpus=corpus, explorer=explorer)
        try:
            campaign.run()
        finally:
            target.close()
        progress = campaign.progress
        print(
            f"{kind.__name__:<9}{progress.cases:>8,} cases, {progress.rate:,.0f} a second, {len(progress.findings)} "
            f"findings, {progress.narrowing:.0f} s starting and narrowing, {corpus.added} cases kept"
        )
        after = ", ".join(f"{moment * options.seconds:.0f} s {reached:,}" for moment, reached in grown.items())
        print(f"{'':<9}regions of code reached after {after}")
        coverage.take_new()
        return coverage.lines()


def cost(crate: str) -> None:
    """What counting costs a node, by the processor's time for the same messages."""
    seconds = []
    for program in (peer_program(), PROGRAM):
        with closing(Target(("127.0.0.1", PORT), node(crate).replace(str(PROGRAM), str(program)))) as target:
            target.start()
            assert target.process
            before = target.process.usage()
            for version in range(1, 20_001):
                op = KeyValueOp(f"k{version % 50}", "v", version, "Set")
                known = entry(FAKE_NODES[0], version, 0, version)
                target.send([encode(syn_ack([known], section(FAKE_NODES[0], [op], from_version_excluded=version - 1)))])
                if version % 100 == 0:
                    assert not target.failure()
            after = target.process.usage()
            assert before
            assert after
            seconds.append(after.seconds - before.seconds)
    plain, counting = seconds
    print(
        f"a node that counts takes {counting / plain:.2f} times the processor's time ({plain:.2f} and {counting:.2f} s)"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--version", default="0.13")
    parser.add_argument("--corpus", type=Path, help="a folder that the campaign with feedback reads and grows")
    options = parser.parse_args()
    reached = {
        "ordinary": ordinary(options.version, options.seconds),
        "no feedback": fuzzed(options, Blind),
        "feedback": fuzzed(options, Explorer),
    }
    table(reached)
    cost(options.version)
    for name, columns in reached.items():
        if STATE in columns:
            within_reach(name, columns[STATE])


def table(reached: Mapping[str, Mapping[str, Lines]]) -> None:
    """Lines of each file, and the share that each column reached."""
    print(f"{'file':<44}{'lines':>6}" + "".join(f"{name:>13}" for name in reached))
    files = list(next(iter(reached.values())))
    for file in files:
        row(file, [columns[file] for columns in reached.values()])
    whole = [
        [sum(len(columns[file][part]) for file in files) for part in (0, 1)]  # lines with code, and reached ones
        for columns in reached.values()
    ]
    print(f"{'all':<44}{whole[0][0]:>6}" + "".join(f"{ran / code:>13.1%}" for code, ran in whole))


def within_reach(name: str, found: Lines) -> None:
    """What was reached of the lines of STATE that a datagram or time can reach."""
    reachable = found.code - {line for lines in OUT_OF_REACH.values() for line in lines}
    missing = sorted(reachable - found.reached)
    share = 1 - len(missing) / len(reachable)
    print(
        f"{STATE}, {name}: {share:.1%} of the {len(reachable)} lines that a datagram or time can reach; not {missing}"
    )


def row(name: str, columns: list[Lines]) -> None:
    shares = "".join(f"{len(each.reached) / max(len(each.code), 1):>13.1%}" for each in columns)
    print(f"{name:<44}{len(columns[0].code):>6}{shares}")


if __name__ == "__main__":
    main()
