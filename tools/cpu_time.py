# SPDX-License-Identifier: GPL-2.0-or-later
"""CPU time and peak memory of commands, compared with an earlier commit in the same run.

python -m tools.cpu_time COMMIT [--times 10] [COMMAND ...]
"""

from __future__ import annotations

import argparse
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support import PCAPS
from tests.support.replaying import mock_node
from tools.checkouts import checkout, environment

COMMANDS = ["read --json", "replay -w OUT", "replay -w OUT --cluster-id x", "diagnose"]
"""OUT stands for a file, and NODE for a socket that answers like a node. ``dissect`` and ``build`` use the layers."""

LAYERS = """
import sys
from itertools import islice
from scapy_chitchat import Chitchat, layers, read_messages
messages = [each.data for each in islice(read_messages(sys.argv[2]), 20_000)]
if sys.argv[1] == "dissect":
    for data in messages:
        Chitchat(data)
else:
    packets = [Chitchat(data) for data in messages[:200]]
    for packet in [*packets, *(eval(each.command(), vars(layers)) for each in packets)] * 50:
        bytes(packet)
"""

MEASURE = """
import resource, subprocess, sys
code = subprocess.call(sys.argv[1:], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
print(code, usage.ru_utime + usage.ru_stime, usage.ru_maxrss)
"""
"""A small parent for the command, because a process inherits its parent's memory as its first peak."""


def cost(product: Path, words: list[str]) -> tuple[float, float]:
    """Return the CPU seconds and the peak megabytes of a command."""
    command = [
        sys.executable,
        *(("-c", LAYERS) if words[0] in ("dissect", "build") else ("-m", "scapy_chitchat")),
        *words,
    ]
    measured = subprocess.check_output([sys.executable, "-c", MEASURE, *command], cwd=product, env=environment(product))
    code, seconds, kilobytes = measured.split()
    if int(code) not in (0, 3):
        sys.exit(f"{' '.join(words)}: exit code {int(code)} in {product}")
    return float(seconds), int(kilobytes) / 1024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit")
    parser.add_argument("commands", nargs="*", default=COMMANDS)
    parser.add_argument("--times", type=int, default=10, help="how often the capture is repeated")
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_intermixed_args()
    old, new = checkout(options.commit), checkout(None)
    with TemporaryDirectory() as folder, mock_node("x") as (node, _):
        capture = f"{folder}/long.pcapng"
        repeat = ["--loop", str(options.times), "--heartbeat-offset", "1000", str(PCAPS / "story.pcap.gz")]
        cost(new, ["replay", "-w", capture, *repeat])
        for command in options.commands:
            words = [*command.replace("OUT", f"{folder}/out").replace("NODE", node).split(), capture]
            pairs = [(cost(new, words), cost(old, words)) for _ in range(options.runs)]
            (seconds, megabytes), (other_seconds, other_megabytes) = map(min, zip(*pairs, strict=True))
            print(
                f"{command:<32} {seconds:.2f} s, {seconds / other_seconds:.2f} times; "
                f"{megabytes:.0f} MB, the other {other_megabytes:.0f} MB"
            )


if __name__ == "__main__":
    main()
