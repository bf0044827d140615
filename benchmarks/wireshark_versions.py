# SPDX-License-Identifier: GPL-2.0-or-later
"""CPU time of tshark with the Lua dissector, as a multiple of tshark without it, and beside other versions of the file.

    python -m benchmarks.wireshark_versions [OTHER.lua ...] [--tshark FOLDER] [--capture FILE]

The default capture has the Quickwit captures in pcaps/ twenty times over, 58,340 frames.
"""

from __future__ import annotations

import argparse
import resource
import subprocess
import tempfile
from pathlib import Path

from tests.support import PCAPS
from tests.support.tsharks import DISSECTOR, Tshark

USES = {"list": [], "filter": ["-Y", 'chitchat.key_value_op.key == "readiness"'], "-V": ["-V"]}


def seconds(tshark: Tshark, script: Path | None, capture: Path, options: list[str]) -> float:
    if script is None and "-Y" in options:
        options = ["-Y", "udp.port == 1"]
    command = [*tshark.command(), *(tshark.dissector(script) if script else ()), "-n", "-r", tshark.path_of(capture)]
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    subprocess.run([*command, *options], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=True)
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument("others", type=Path, nargs="*")
    parser.add_argument("--tshark", type=Path)
    parser.add_argument("--capture", type=Path)
    parser.add_argument("--runs", type=int, default=5)
    given = parser.parse_args()
    tshark, scripts = Tshark(given.tshark), [DISSECTOR, *given.others]
    with tempfile.TemporaryDirectory() as folder:
        capture = given.capture or Path(folder, "quickwit.pcap")
        if not given.capture:
            subprocess.run(["mergecap", "-aFpcap", "-w", capture, *sorted(PCAPS.glob("quickwit*")) * 20], check=True)
        for use, options in USES.items():
            runs = [[seconds(tshark, each, capture, options) for each in (None, *scripts)] for _ in range(given.runs)]
            without, *times = map(min, zip(*runs, strict=True))
            ratios = (f"{script.name} {time / without:.1f} times" for script, time in zip(scripts, times, strict=True))
            print(f"{tshark} {use:<7} without {without:.2f} s", *ratios, sep=", ")


if __name__ == "__main__":
    main()
