# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures what ``sniff`` and ``read`` spend on input that they don't show.

    python -m benchmarks.filters COMMIT

This compares a filter on a host with one that also has a port, while other hosts flood the interface. It then compares
``read`` with an earlier commit, on 3,000 files that it never reaches and on a whole capture. You need root and
valgrind.
"""

from __future__ import annotations

import argparse
import re
import resource
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.packets import SYN
from tests.support.private_network import enter_private_network
from tests.support.udp import UdpReceiver
from tools.checkouts import checkout, environment
from tools.cpu_time import cost

PROGRAM = [sys.executable, "-m", "scapy_chitchat"]
UNRELATED_DATAGRAMS, MESSAGES, FILES, RUNS = 150_000, 15, 3000, 7


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def sniff_during_flood(version_folder: Path, expression: str) -> tuple[float, int]:
    """Return the CPU seconds of a whole run of ``sniff``, and how many messages it showed."""
    before = children_cpu_seconds()
    command = [*PROGRAM, "sniff", "--user", "root", "-i", "lo", expression]
    options = {"cwd": version_folder, "env": environment(version_folder), "text": True}
    with (
        UdpReceiver("127.0.0.2", 7280) as node,
        UdpReceiver("127.0.0.9", 5000) as other,
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options) as sniff,
    ):
        assert "listening" in sniff.stderr.readline()
        for _ in range(MESSAGES):
            other.send(*[bytes(100)] * (UNRELATED_DATAGRAMS // MESSAGES))
            node.send(SYN)
        sniff.send_signal(signal.SIGINT)
        shown, _ = sniff.communicate()
    return children_cpu_seconds() - before, len(shown.splitlines())


def instructions(version_folder: Path, arguments: list[str]) -> int:
    command = ["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null", *PROGRAM, *arguments]
    variables = environment(version_folder) | {"PYTHONHASHSEED": "0"}
    result = subprocess.run(command, cwd=version_folder, env=variables, capture_output=True, check=True)
    return int(re.search(rb"Collected : (\d+)", result.stderr)[1])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", help="the commit to compare with")
    old, new = checkout(parser.parse_args().commit), checkout(None)

    with enter_private_network():
        expressions = "host 127.0.0.2", "udp port 7280 and host 127.0.0.2"
        runs = [[sniff_during_flood(new, expression) for expression in expressions] for _ in range(RUNS)]
    host_seconds, port_seconds = (min(seconds for seconds, _ in results) for results in zip(*runs, strict=True))
    shown = min(count for results in runs for _, count in results)
    print(
        f"sniff without a port: {host_seconds / port_seconds:.2f} times as long, {shown} of {MESSAGES} messages shown"
    )

    with TemporaryDirectory() as folder:
        files = [shutil.copy(THREE_NODES_PCAP, f"{folder}/{number}.pcap") for number in range(FILES)]
        for options in ["--as-given"], []:
            arguments = ["read", *options, "-c", "1"]
            costs = [[cost(version, [*arguments, *files])[0] for version in (old, new)] for _ in range(RUNS)]
            old_seconds, new_seconds = map(min, zip(*costs, strict=True))
            print(f"{' '.join(arguments)} on {FILES:,} files: {new_seconds / old_seconds:.2f} times as long")

    for capture in THREE_NODES_PCAP, PCAPS / "story.pcap.gz":
        old_count, new_count = (instructions(version, ["read", "--json", str(capture)]) for version in (old, new))
        print(f"read --json {capture.name}: {new_count / old_count:.3f} times as many instructions")


if __name__ == "__main__":
    main()
