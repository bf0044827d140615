# SPDX-License-Identifier: GPL-2.0-or-later
"""CPU time of tshark with the Lua dissector, compared with another version of that file in the same run.

python -m benchmarks.wireshark_versions OTHER.lua [--tshark FOLDER] [--capture FILE]
"""

from __future__ import annotations

import argparse
import resource
import subprocess
from pathlib import Path

from tests.support import PCAPS
from tests.support.tsharks import DISSECTOR, Tshark

USES = {"list": [], "filter": ["-Y", 'chitchat.key_value_op.key == "readiness"'], "-V": ["-V"]}


def seconds(tshark: Tshark, script: Path, capture: Path, options: list[str]) -> float:
    command = [*tshark.command(), *tshark.dissector(script), "-n", "-r", tshark.path_of(capture), *options]
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=True)
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("other", type=Path)
    parser.add_argument("--tshark", type=Path)
    parser.add_argument("--capture", type=Path, default=PCAPS / "story.pcap.gz")
    parser.add_argument("--runs", type=int, default=5)
    given = parser.parse_args()
    tshark = Tshark(given.tshark)
    for use, options in USES.items():
        runs = [
            [seconds(tshark, each, given.capture, options) for each in (DISSECTOR, given.other)]
            for _ in range(given.runs)
        ]
        ours, other = map(min, zip(*runs, strict=True))
        print(f"{tshark} {use:<7} {ours:.2f} s, {ours / other:.2f} times")


if __name__ == "__main__":
    main()
