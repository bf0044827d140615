# SPDX-License-Identifier: GPL-2.0-or-later
"""Shows whether a change has made our commands slower or increased their memory use, compared with an earlier commit.

    python -m tools.cpu_time HEAD
    python -m tools.cpu_time 5ba8a69e diagnose "replay -w OUT"

Each command reads the same long capture. The two versions take turns, and we report the fastest run of each.

In a command, OUT is replaced with a temporary file, and NODE with the address of a mock node. There are also two
special commands, ``dissect`` and ``build``, which measure the Scapy layers.
"""

import argparse
import shutil
import subprocess
import sys
from collections.abc import Container
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support import PCAPS
from tests.support.replaying import mock_node
from tools.checkouts import checkout, environment

DEFAULT_COMMANDS = ["read --json", "replay -w OUT", "replay -w OUT --cluster-id x", "diagnose"]
NORMAL_EXIT_CODES = (0, 3)
"""``diagnose`` exits with code 3 if it finds a problem in the capture."""

LAYERS_SCRIPT = """
import sys
from itertools import islice
from scapy_chitchat import Chitchat, layers, read_messages
messages = [message.data for message in islice(read_messages(sys.argv[2]), 20_000)]
if sys.argv[1] == "dissect":
    for data in messages:
        Chitchat(data)
else:
    packets = [Chitchat(data) for data in messages[:200]]
    from_scratch = [eval(packet.command(), vars(layers)) for packet in packets]
    for packet in (packets + from_scratch) * 50:
        bytes(packet)
"""

MEASURE_SCRIPT = """
import resource, subprocess, sys
code = subprocess.call(sys.argv[1:], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
usage = resource.getrusage(resource.RUSAGE_CHILDREN)
print(code, usage.ru_utime + usage.ru_stime, usage.ru_maxrss)
"""
"""Runs a command from a small parent process. If we started it directly, our memory would count toward its peak."""


def remove_output(path: Path) -> None:
    """Make room for the next run. We can't pass --force instead, because older releases don't have it."""
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def cost(
    version_folder: Path, arguments: list[str], normal_codes: Container[int] = NORMAL_EXIT_CODES
) -> tuple[float, float]:
    """Run a command with the package in ``version_folder``, and return its CPU seconds and peak megabytes."""
    program = ["-c", LAYERS_SCRIPT] if arguments[0] in ("dissect", "build") else ["-m", "scapy_chitchat"]
    command = [sys.executable, "-c", MEASURE_SCRIPT, sys.executable, *program, *arguments]
    output = subprocess.check_output(command, cwd=version_folder, env=environment(version_folder))
    exit_code, seconds, kilobytes = output.split()
    if int(exit_code) not in normal_codes:
        sys.exit(f"{' '.join(arguments)} failed with exit code {int(exit_code)} in {version_folder}")
    return float(seconds), int(kilobytes) / 1024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit", help="the commit to compare with (CHANGELOG.md gives those of earlier releases)")
    parser.add_argument("commands", nargs="*", default=DEFAULT_COMMANDS, help="the commands to measure, each in quotes")
    parser.add_argument("--times", type=int, default=10, help="how many times to repeat the traffic in the capture")
    parser.add_argument("--runs", type=int, default=5, help="how many times to run each command")
    options = parser.parse_intermixed_args()
    old, new = checkout(options.commit), checkout(None)
    with TemporaryDirectory() as folder, mock_node("x") as (node, _):
        capture = f"{folder}/long.pcapng"
        repeat = ["--loop", str(options.times), "--heartbeat-offset", "1000", str(PCAPS / "story.pcap.gz")]
        cost(new, ["replay", "-w", capture, *repeat])  # only run to create the capture
        for command in options.commands:
            arguments = command.replace("OUT", f"{folder}/out").replace("NODE", node).split()
            new_costs: list[tuple[float, float]] = []
            old_costs: list[tuple[float, float]] = []
            for _ in range(options.runs):
                for version, costs in (new, new_costs), (old, old_costs):
                    remove_output(Path(folder, "out"))
                    costs.append(cost(version, [*arguments, capture]))
            new_seconds, new_megabytes = min(new_costs)
            old_seconds, old_megabytes = min(old_costs)
            print(
                f"{command:<32} {new_seconds:.2f} s ({new_seconds / old_seconds:.2f} times as long as before), "
                f"{new_megabytes:.0f} MB (was {old_megabytes:.0f} MB)"
            )


if __name__ == "__main__":
    main()
