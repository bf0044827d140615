# SPDX-License-Identifier: GPL-2.0-or-later
"""Fuzzes real nodes from each chitchat release, to find failures that are missing from our list of known crate bugs.

    python -m tools.fuzz_versions [--versions 0.9 0.12-V1 …] [--seeds 1 2 3] [--seconds 60] [--nodes 3]

Build tests/peer first. Add "-V1" to a version to have its nodes send protocol V1. Each run prints where the node
panicked, and how long it took to find each panic. The exit code is 1 if any failure isn't in the list, which is in
scapy_chitchat/fuzz/failures/crate_bugs.py. The tool doesn't notice when a listed bug has been fixed.
"""

import argparse
import shlex
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from scapy_chitchat.fuzz import Campaign, CampaignFinding, Known, Plan, watched_target
from tests.support.peers import free_port, peer_program
from tests.support.releases import NEWEST, RELEASES

VERSIONS = (*RELEASES, f"{NEWEST}-V1")
"""By default, only the newest release is fuzzed with V1."""


def fuzz_version(version: str, seed: int, seconds: float, nodes: int) -> list[CampaignFinding]:
    """Start nodes of this version, fuzz one of them, and return the findings."""
    release, _, protocol = version.partition("-V")
    program = shlex.quote(str(peer_program()))
    # Some bugs only show when a node writes to its own keys, so --workload keeps it writing.
    command = f"{program} node --version {release} --protocol {protocol or 0} --cluster-id c --workload 20"
    command += " --listen {listen} --node-id {node_id} --seed {seed} --interval 100"
    with (
        closing(watched_target(("127.0.0.1", free_port()), command, nodes=nodes)) as target,
        tempfile.TemporaryDirectory() as folder,
    ):
        campaign = Campaign(target, Plan(seed, seconds=seconds, known=Known("crate")), Path(folder))
        campaign.run()
    return campaign.progress.findings


def print_findings(heading: str, findings: list[CampaignFinding]) -> None:
    """Print how many known crate bugs a run found, followed by its panics and any new failures."""
    known_count = sum(finding.of_crate for finding in findings)
    print(f"{heading}: {known_count} known failures")
    for finding in findings:
        if finding.kind == "panic":
            location = finding.group.rpartition("/")[2]
            print(f"  panic at {location} after {finding.after_seconds:.0f} s")
        if finding.fails:
            print(f"  not in the list: {finding.title}; {finding.repetitions}; found by {finding.strategy}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--versions", nargs="+", default=VERSIONS, help="the chitchat releases to fuzz")
    parser.add_argument("--seeds", nargs="+", type=int, default=[1], help="fuzz each release once per seed")
    parser.add_argument("--seconds", type=float, default=60, help="the length of each run")
    parser.add_argument("--nodes", type=int, default=1, help="the number of nodes in the cluster")
    options = parser.parse_args()
    all_findings = []
    for version in options.versions:
        for seed in options.seeds:
            findings = fuzz_version(version, seed, options.seconds, options.nodes)
            print_findings(f"{version}, seed {seed}", findings)
            all_findings += findings
    return 1 if any(finding.fails for finding in all_findings) else 0


if __name__ == "__main__":
    sys.exit(main())
