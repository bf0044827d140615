# SPDX-License-Identifier: GPL-2.0-or-later
"""CPU time and peak memory of tshark with each dissector, beside tshark alone and ``read --key``.

    python -m benchmarks.wireshark [OTHER.lua ...] [--tshark FOLDER] [--capture FILE]

There are three captures: those of Quickwit in pcaps/ twenty times over, 20,000 synthetic messages of 30 nodes in which
every digest and delta is compressed, and DNS and TCP without any chitchat. OTHER.lua: other versions of the Lua
dissector, for comparison. All readers run at the same time on one core, so that noise affects them alike.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from dataclasses import replace
from itertools import islice
from pathlib import Path

from scapy.data import DLT_IPV4
from scapy.layers.dns import DNS
from scapy.layers.inet import IP, TCP, UDP
from scapy.utils import wrpcap

from scapy_chitchat.wireshark.c.plugin import CannotBuildError, built_for
from tests.support import PCAPS
from tests.support.synthetic_cluster import SyntheticCluster, write_synthetic_capture
from tests.support.tsharks import LUA_DISSECTOR, Tshark

USES = ("list", "filter", "filter -2", "-V")


def costs(commands: Iterable[list[str]]) -> list[tuple[float, float]]:
    """Run commands side by side on one core. Return the CPU seconds and the peak megabytes of each."""
    on_one_core = ["taskset", "--cpu-list", str(max(os.sched_getaffinity(0)))]
    quiet = subprocess.DEVNULL
    processes = [subprocess.Popen([*on_one_core, *command], stdout=quiet, stderr=quiet) for command in commands]
    return [cost(process) for process in processes]


def cost(process: subprocess.Popen[bytes]) -> tuple[float, float]:
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        sys.exit(f"{process.args}: exit code {process.returncode}")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024


def commands(tshark: Tshark, scripts: list[Path], capture: Path, key: str, use: str) -> dict[str, list[str]]:
    """Return the command of each reader for one of the USES, that of tshark alone first."""

    def command(of: Tshark, dissector: list[str], wanted: str = f'chitchat.key_value_op.key == "{key}"') -> list[str]:
        options = use.replace("list", "").replace("filter", "").split() + ["-Y", wanted] * ("filter" in use)
        return [*of.command(), *dissector, "-n", "-r", of.path_of(capture), *options]

    found = {"tshark alone": command(tshark, [], "udp.port == 1")}
    for script in scripts:
        found["Lua" if script == LUA_DISSECTOR else str(script)] = command(tshark, tshark.dissector(script))
    try:
        built_for(tshark.command_prefix())
        found["C"] = command(replace(tshark, in_c=True), [])
    except CannotBuildError:
        pass
    if use == "filter":
        found["read --key"] = [sys.executable, "-m", "scapy_chitchat", "read", "--key", key, str(capture)]
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("others", type=Path, nargs="*")
    parser.add_argument("--tshark", type=Path, help="a folder with a tshark of its own (get_tshark.sh)")
    parser.add_argument("--capture", type=Path)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--use", choices=USES, help="measure only this")
    given = parser.parse_args()
    tshark = Tshark(given.tshark)
    with tempfile.TemporaryDirectory() as folder:
        quickwit, synthetic = Path(folder, "quickwit.pcap"), Path(folder, "synthetic.pcap")
        subprocess.run(["mergecap", "-aFpcap", "-w", quickwit, *sorted(PCAPS.glob("quickwit*")) * 20], check=True)
        write_synthetic_capture(synthetic, islice(SyntheticCluster(30).rounds(20_000), 20_000))
        foreign, ip = Path(folder, "foreign.pcap"), IP(src="10.0.0.1", dst="10.0.0.2")
        wrpcap(str(foreign), [bytes(ip / UDP() / DNS()), bytes(ip / TCP())] * 50_000, linktype=DLT_IPV4)
        usual = [
            (quickwit, "readiness", USES),
            (synthetic, f"indexer.task:{3:026}", USES[1:2]),
            (foreign, "", USES[:1]),
        ]
        for capture, key, uses in [(given.capture, "readiness", USES)] if given.capture else usual:
            for use in (each for each in uses if given.use in (None, each)):
                print(f"{tshark}, {capture.name}, {use}")
                readers = commands(tshark, [LUA_DISSECTOR, *given.others], capture, key, use)
                runs = [costs(readers.values()) for _ in range(given.runs)]
                best = list(map(min, zip(*runs, strict=True)))
                for name, (seconds, megabytes) in zip(readers, best, strict=True):
                    print(
                        f"  {name:<16}{seconds:7.2f} s{seconds / best[0][0]:7.2f} times{megabytes:7.0f} MB", flush=True
                    )


if __name__ == "__main__":
    main()
