# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks the list of the crate's known failures against real nodes of each release.

    python -m tools.fuzz_versions [--versions 0.9 0.13-V1 …] [--seeds 1 2 3] [--seconds 60] [--nodes 3]

Needs tests/peer to be built. The nodes write all the time, and "0.13-V1" is one that sends V1. Each run prints the
crate's panics with the seconds until they were found. The exit code is 1 if a run has a finding that the list lacks.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from scapy_chitchat.fuzz import Campaign, Known, Plan, watched_target
from tests.support.peers import free_port, peer_program

VERSIONS = ("0.9", "0.10", "0.11", "0.12", "0.13", "0.13-V1")


def is_covered(version: str, seed: int, seconds: float, nodes: int) -> bool:
    """Fuzz a node, and print its panics. Return True if all its failures are known of the crate."""
    release, _, protocol = version.partition("-V")
    command = f"{peer_program()} node --version {release} --protocol {protocol or 0} --cluster-id c --workload 20"
    command += " --listen {listen} --node-id {node_id} --seed {seed} --interval 100"
    with (
        closing(watched_target(("127.0.0.1", free_port()), command, nodes=nodes)) as target,
        tempfile.TemporaryDirectory() as folder,
    ):
        campaign = Campaign(target, Plan(seed, seconds=seconds, known=Known("crate")), Path(folder))
        campaign.run()
    findings = campaign.progress.findings
    panics = [
        f"{each.group.rpartition('/')[2]} {each.after_seconds:.0f} s" for each in findings if each.kind == "panic"
    ]
    print(f"{version}, seed {seed}: {sum(each.of_crate for each in findings)} known failures; {', '.join(panics)}")
    for finding in filter(lambda each: each.fails, findings):
        print(f"  not in the list: {finding.title}; {finding.repetitions}; found by {finding.strategy}")
    return not any(finding.fails for finding in findings)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--versions", nargs="+", default=VERSIONS)
    parser.add_argument("--seeds", nargs="+", type=int, default=[1])
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--nodes", type=int, default=1)
    options = parser.parse_args()
    runs = [(version, seed) for version in options.versions for seed in options.seeds]
    return sum(not is_covered(*run, options.seconds, options.nodes) for run in runs) > 0


if __name__ == "__main__":
    sys.exit(main())
