# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares the CPU time of the simulated node and of ``sr()`` with an earlier commit.

    python -m benchmarks.handshakes COMMIT

This needs root and real nodes. The two versions take turns, and we report the fastest run of each.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
from pathlib import Path

from tests.support.peers import running_nodes
from tests.support.private_network import enter_private_network
from tests.support.releases import NEWEST
from tests.support.udp import UdpReceiver
from tools.checkouts import checkout, environment

ANSWER_SCRIPT = """
import time
from scapy_chitchat import Member, Membership, SynRecord
keys = {f"shard:{number}": "x" * 30 for number in range(2000)}
cluster = Membership("c", [Member(f"n{number}", "127.0.0.1:7280", key_values=dict(keys)) for number in range(50)])
syn = SynRecord(cluster_id="c", digest=cluster.answer(SynRecord(cluster_id="c")).digest)
start = time.process_time()
answers = [cluster.answer(syn) for _ in range(10)]
print(time.process_time() - start, len(answers))
"""

SR_SCRIPT = """
import sys, time
from scapy.all import IP, UDP, L3RawSocket, conf, sr
from scapy_chitchat import Chitchat, ChitchatSyn
conf.L3socket = L3RawSocket
syn = IP(dst="127.0.0.1") / UDP(sport=int(sys.argv[1]), dport=7282) / Chitchat() / ChitchatSyn(cluster_id="other")
start = time.process_time()
answered, _ = sr([syn] * 2000, inter=0.002, timeout=5, verbose=0)
print(time.process_time() - start, sum(answer.sport == 7282 for _, answer in answered))
"""
"""These Syns only get BadCluster back, so that the gossiping nodes never learn about the target."""

FREE_PORT = 10000
TASKS = {
    "answering an up-to-date node, with 100,000 keys": [ANSWER_SCRIPT],
    "sr() of 2,000 Syns from a free port": [SR_SCRIPT, str(FREE_PORT)],
    "sr() of 2,000 Syns from a gossiping node's port": [SR_SCRIPT, "7280"],
}


def measure(version_folder: Path, arguments: list[str]) -> tuple[float, int]:
    """Run a script with the package in ``version_folder``, and return its CPU seconds and its number of answers."""
    command = [sys.executable, "-c", *arguments]
    seconds, answers = subprocess.check_output(command, cwd=version_folder, env=environment(version_folder)).split()
    return float(seconds), int(answers)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", help="the commit to compare with")
    parser.add_argument("--runs", type=int, default=5, help="how many times to run each task")
    options = parser.parse_args()
    old, new = checkout(options.commit), checkout(None)
    nodes = [
        {"version": NEWEST, "node_id": "a", "listen": "127.0.0.1:7280", "interval": 200},
        {"version": NEWEST, "node_id": "b", "listen": "127.0.0.1:7281", "interval": 200, "seeds": ["127.0.0.1:7280"]},
        {"version": NEWEST, "node_id": "target", "listen": "127.0.0.1:7282"},
    ]
    with enter_private_network(), UdpReceiver(port=FREE_PORT), running_nodes(*nodes):
        for task, arguments in TASKS.items():
            runs = [(measure(old, arguments), measure(new, arguments)) for _ in range(options.runs)]
            old_seconds, old_answers = min(old_run for old_run, _ in runs)
            new_seconds, new_answers = min(new_run for _, new_run in runs)
            print(f"{task}: {new_seconds / old_seconds:.3f} times as long, {new_answers} answers (was {old_answers})")


if __name__ == "__main__":
    main()
