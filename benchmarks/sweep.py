# SPDX-License-Identifier: GPL-2.0-or-later
"""Times making and saving mutations, and sweeps a captured SynAck against shard-router, without bugs and with each.

    sudo .venv/bin/python -m benchmarks.sweep [COMMIT]

With a commit, it also compares the times for making and saving with that commit's. It needs the nodes in tests/peer,
and root for a network namespace.
"""

import argparse
import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from scapy.utils import wrpcapng

from scapy_chitchat.fuzz import mutations
from tests.support.commands import COMMAND
from tests.support.peers import peer_program
from tests.support.private_network import enter_private_network
from tests.support.shard_router import BUGS, CLUSTER_ID, captured_syn_ack, router_command
from tools.checkouts import checkout, environment

RUNS = 3

MAKE_MUTATIONS = """
import sys, time
from scapy.utils import wrpcapng
from scapy_chitchat import Chitchat, ChitchatSynAck, KeyValueOp, NodeDigest, NodeOp
from scapy_chitchat.fuzz import mutations

members = [dict(node_id=f"node-{number}", generation_id=1, port=7281) for number in range(int(sys.argv[1]))]
digest = [NodeDigest(**member, heartbeat=1) for member in members]
delta = [op for member in members for op in (NodeOp(**member), KeyValueOp(key="role", value="leader"))]
packet = Chitchat() / ChitchatSynAck(digest=digest, delta=delta)
started = time.perf_counter()
cases = list(mutations(packet))
wrpcapng("mutations.pcapng", cases)
print(time.perf_counter() - started, len(cases))
"""


def time_mutations(member_count: int, commits: list[str | None], folder: str) -> None:
    command = [sys.executable, "-c", MAKE_MUTATIONS, str(member_count)]
    results: dict[str | None, list[tuple[float, int]]] = {commit: [] for commit in commits}
    for _ in range(RUNS):
        for commit in commits:
            seconds, count = subprocess.check_output(command, cwd=folder, env=environment(checkout(commit))).split()
            results[commit].append((float(seconds), int(count)))
    own_seconds, count = min(results.pop(None))
    ratios = [f"; {own_seconds / min(runs)[0]:.2f} times as long as {commit}" for commit, runs in results.items()]
    print(f"{member_count:3} members: {count} mutations made and saved in {own_seconds:.1f} s", *ratios, sep="")


def time_sweep(capture: Path, bug: str) -> None:
    node = router_command(peer_program(), bug)
    started = time.perf_counter()
    wrpcapng(str(capture), mutations(captured_syn_ack(peer_program())))
    options = ["--each", "--spawn", node, "--known", "crate", "--cluster-id", CLUSTER_ID]
    result = subprocess.run([*COMMAND, "replay", *options, capture], capture_output=True, text=True, check=False)
    seconds = time.perf_counter() - started
    count = len(result.stdout.splitlines())
    print(f"{bug or 'no bug'}: {count} mutations made and swept in {seconds:.1f} s, exit code {result.returncode}")
    for line in result.stderr.splitlines():
        if line.startswith("survived") or "stopped the node" in line:
            print(f"    {line}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", nargs="?")
    commit = parser.parse_args().commit
    with TemporaryDirectory() as folder:
        for member_count in (1, 30, 300):
            time_mutations(member_count, [None, commit] if commit else [None], folder)
        with enter_private_network():
            for bug in ("", *BUGS):
                time_sweep(Path(folder, "sweep.pcapng"), bug)


if __name__ == "__main__":
    main()
