# SPDX-License-Identifier: GPL-2.0-or-later
"""CPU time of ``diagnose`` for five minutes out of 24 rotated files, as a multiple of one file.

python -m benchmarks.rotated [--minutes 10]
"""

from __future__ import annotations

import argparse
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support import ROOT
from tests.support.synthetic_cluster import SyntheticCluster, write_synthetic_capture
from tools.cpu_time import cost

FILES, NODES = 24, 7


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=int, default=10, help="the length of a file")
    seconds = 60 * parser.parse_args().minutes
    with TemporaryDirectory() as folder:
        cluster = SyntheticCluster(NODES)
        for number in range(FILES):
            write_synthetic_capture(Path(folder, f"gossip{number:02}.pcap"), cluster.rounds(seconds, number * seconds))

        def least(*words: str) -> float:
            return min(cost(ROOT, ["diagnose", *words])[0] for _ in range(3))

        one = least(f"{folder}/gossip12.pcap")
        print(f"one file: {one:.2f} s")
        for name, start in (("at the start of a file", 12 * seconds), ("at the end of a file", 13 * seconds - 150)):
            part = least("--since", f"+{start}", "--until", f"+{start + 300}", folder)
            print(f"five minutes {name}: {part / one:.2f} times")


if __name__ == "__main__":
    main()
