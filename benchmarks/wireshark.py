# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures how much CPU time and memory our Lua and C dissectors add to tshark.

    python -m benchmarks.wireshark [OTHER.lua ...] [--tshark FOLDER] [--capture FILE]

By default, we use three captures: real Quickwit traffic, synthetic traffic in which every digest and delta is
compressed, and DNS and TCP packets without any chitchat. When filtering by key, we also measure ``read --key``, and
when printing every field, ``read -v``. The programs being compared run at the same time on the same core, so that any
background load affects them equally. "No analysis" means that ``chitchat.analyze_conversations`` is off.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from scapy.data import DLT_IPV4
from scapy.layers.dns import DNS
from scapy.layers.inet import IP, TCP, UDP
from scapy.utils import wrpcap

from scapy_chitchat.wireshark.c.plugin import CannotBuildError, built_for
from tests.support import PCAPS
from tests.support.synthetic_cluster import SyntheticCluster, write_synthetic_capture
from tests.support.tsharks import LUA_DISSECTOR, Tshark

USE_CASES = {"list": [], "filter": [], "filter -2": ["-2"], "-V": ["-V"]}
"""The ways in which we run tshark, and their options. The two "filter" cases also get a display filter."""
QUICKWIT_KEY = "readiness"
QUICKWIT_REPETITIONS = 14  # about 40,000 messages
SYNTHETIC_KEY = f"indexer.task:{3:026}"
SYNTHETIC_NODES = 30
SYNTHETIC_MESSAGES = 20_000
PACKETS_PER_OTHER_PROTOCOL = 50_000


class Scenario(NamedTuple):
    """A capture, the key to filter it by, and the use cases to measure on it."""

    capture: Path
    key: str = QUICKWIT_KEY
    use_cases: tuple[str, ...] = tuple(USE_CASES)


def default_scenarios(folder: Path) -> Iterator[Scenario]:
    """Write each of the default captures to ``folder``, and yield its scenario."""
    quickwit, synthetic, foreign = folder / "quickwit.pcap", folder / "synthetic.pcap", folder / "foreign.pcap"
    recordings = sorted(PCAPS.glob("quickwit*")) * QUICKWIT_REPETITIONS
    subprocess.run(["mergecap", "-aFpcap", "-w", quickwit, *recordings], check=True)
    yield Scenario(quickwit)

    gossip = SyntheticCluster(SYNTHETIC_NODES).rounds(SYNTHETIC_MESSAGES)  # far more rounds than we need
    write_synthetic_capture(synthetic, islice(gossip, SYNTHETIC_MESSAGES))
    yield Scenario(synthetic, SYNTHETIC_KEY, use_cases=("filter",))

    ip = IP(src="10.0.0.1", dst="10.0.0.2")
    wrpcap(str(foreign), [bytes(ip / UDP() / DNS()), bytes(ip / TCP())] * PACKETS_PER_OTHER_PROTOCOL, linktype=DLT_IPV4)
    yield Scenario(foreign, use_cases=("list",))


def run_together(commands: Iterable[list[str]]) -> Iterator[tuple[float, float]]:
    """Run commands at the same time on one core, and yield the CPU seconds and the peak megabytes of each."""
    on_one_core = ["taskset", "--cpu-list", str(max(os.sched_getaffinity(0)))]
    discard = subprocess.DEVNULL
    processes = [subprocess.Popen([*on_one_core, *command], stdout=discard, stderr=discard) for command in commands]
    for process in processes:
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode:
            sys.exit(f"{process.args} failed with exit code {process.returncode}")
        yield usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def commands_to_compare(tshark: Tshark, scripts: list[Path], scenario: Scenario, use_case: str) -> dict[str, list[str]]:
    """Return the commands for one use case, by the name that is printed for each. The first is the baseline."""
    capture, key = scenario.capture, scenario.key
    key_filter = f'chitchat.key_value_op.key == "{key}"'

    def tshark_command(program: Tshark, dissector: list[str], display_filter: str) -> list[str]:
        command = [*program.command(), *dissector, "-n", "-r", program.path_of(capture), *USE_CASES[use_case]]
        return [*command, "-Y", display_filter] if use_case.startswith("filter") else command

    commands = {"tshark alone": tshark_command(tshark, [], "udp.port == 1")}  # it has no chitchat fields to filter on
    for script in scripts:
        name = "Lua" if script == LUA_DISSECTOR else str(script)
        commands[name] = tshark_command(tshark, tshark.dissector(script), key_filter)
    commands["Lua, no analysis"] = [*commands["Lua"], "-o", "chitchat.analyze_conversations:FALSE"]
    with suppress(CannotBuildError):  # skip the C plugin if we can't build it here
        built_for(tshark.command_prefix())
        commands["C"] = tshark_command(replace(tshark, in_c=True), [], key_filter)
    if use_case == "filter":
        commands["read --key"] = [sys.executable, "-m", "scapy_chitchat", "read", "--key", key, str(capture)]
    if use_case == "-V":
        commands["read -v"] = [sys.executable, "-m", "scapy_chitchat", "read", "-v", str(capture)]
    return commands


def measure(commands: dict[str, list[str]], runs: int) -> None:
    """Print the cost of each command's fastest run, and how it compares with the first command."""
    costs_by_run = [list(run_together(commands.values())) for _ in range(runs)]
    lowest_costs = [min(costs) for costs in zip(*costs_by_run, strict=True)]
    baseline_seconds, _ = lowest_costs[0]
    for name, (seconds, megabytes) in zip(commands, lowest_costs, strict=True):
        print(f"  {name:<16}{seconds:7.2f} s{seconds / baseline_seconds:7.2f} times{megabytes:7.0f} MB", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("others", type=Path, nargs="*", help="other versions of the Lua dissector to compare with")
    parser.add_argument("--tshark", type=Path, help="use the tshark that tests/wireshark/get_tshark.sh installed here")
    parser.add_argument("--capture", type=Path, help="use this capture instead of the default ones")
    parser.add_argument("--runs", type=int, default=3, help="how many times to run each command")
    parser.add_argument("--use", choices=USE_CASES, help="only measure this use case")
    options = parser.parse_args()
    tshark = Tshark(options.tshark)
    scripts = [LUA_DISSECTOR, *options.others]
    with tempfile.TemporaryDirectory() as folder:
        scenarios = [Scenario(options.capture)] if options.capture else list(default_scenarios(Path(folder)))
        for scenario in scenarios:
            for use_case in scenario.use_cases:
                if options.use in (None, use_case):
                    print(f"{tshark}, {scenario.capture.name}, {use_case}")
                    measure(commands_to_compare(tshark, scripts, scenario, use_case), options.runs)


if __name__ == "__main__":
    main()
