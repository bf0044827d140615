# SPDX-License-Identifier: GPL-2.0-or-later
"""How many links between request and response are wrong when a tenth of the frames is missing.

    python -m benchmarks.wireshark_links [PCAP ...] [--seeds 5]

A link counts as wrong if the whole capture does not have it, not even between datagrams with the same bytes and
addresses within 10 ms. Wireshark makes two passes, and so does tshark -2.
"""

from __future__ import annotations

import argparse
import tempfile
from collections import Counter
from pathlib import Path

from tests.support import PCAPS
from tests.support.response_links import drop_tenth_of_frames, first_duplicates, response_links, score_links
from tests.support.tsharks import Tshark

PASSES = {"two passes": ("-2",), "one pass": ()}


def words(counts: dict[str, Counter[str]]) -> str:
    return "; ".join(
        f"{name}: {each['wrong']} of {each['links']:,} wrong"
        f" ({500 * each['wrong'] / max(each['links'], 1):.1f} in 500),"
        f" {each['right'] / max(each['possible'], 1):.1%} linked"
        for name, each in counts.items()
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument(
        "captures", type=Path, nargs="*", default=sorted([*PCAPS.glob("*.pcap"), *PCAPS.glob("*.pcap.gz")])
    )
    parser.add_argument("--seeds", type=int, default=5)
    given = parser.parse_args()
    tshark, total = Tshark(), {name: Counter[str]() for name in PASSES}
    with tempfile.TemporaryDirectory() as folder:
        for capture in given.captures:
            whole, counts = response_links(tshark, capture), {name: Counter[str]() for name in PASSES}
            alike = first_duplicates(capture)
            for seed in range(given.seeds):
                kept = drop_tenth_of_frames(capture, lossy := Path(folder) / "lossy.pcap", seed)
                for name, options in PASSES.items():
                    judged = score_links(whole, response_links(tshark, lossy, options), kept, alike)
                    counts[name] += judged
                    total[name] += judged
            print(f"{capture.name}: {words(counts)}", flush=True)
    print(f"all: {words(total)}")


if __name__ == "__main__":
    main()
