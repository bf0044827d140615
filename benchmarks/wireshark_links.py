# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures how reliably the dissector links requests to their responses when a tenth of the frames are missing.

    python -m benchmarks.wireshark_links [PCAP ...] [--seeds 5]

We drop frames at random, and compare the resulting links with those in the complete capture. Mistaking a frame for its
duplicate (the same bytes and addresses within 10 ms) doesn't count as wrong. There are separate results for two passes,
as in Wireshark and ``tshark -2``, and for one pass.
"""

import argparse
import tempfile
from collections import Counter
from pathlib import Path

from tests.support import PCAPS
from tests.support.response_links import drop_tenth_of_frames, first_duplicates, response_links, score_links
from tests.support.tsharks import Tshark

TSHARK_MODES = {"two passes": ("-2",), "one pass": ()}
DEFAULT_CAPTURES = sorted([*PCAPS.glob("*.pcap"), *PCAPS.glob("*.pcap.gz")])


def format_scores(scores: dict[str, Counter[str]]) -> str:
    """Summarize, for each mode, how many links were wrong, and how many of the possible links were found."""
    parts = []
    for mode, score in scores.items():
        wrong_per_500 = 500 * score["wrong"] / max(score["links"], 1)
        linked = score["right"] / max(score["possible"], 1)
        wrong = f"{score['wrong']} of {score['links']:,} wrong ({wrong_per_500:.1f} in 500)"
        parts.append(f"{mode}: {wrong}, {linked:.1%} linked")
    return "; ".join(parts)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("captures", type=Path, nargs="*", default=DEFAULT_CAPTURES, help="the complete captures")
    parser.add_argument("--seeds", type=int, default=5, help="how many lossy copies of each capture to try")
    options = parser.parse_args()
    tshark = Tshark()
    totals = {mode: Counter[str]() for mode in TSHARK_MODES}
    with tempfile.TemporaryDirectory() as folder:
        lossy_capture = Path(folder) / "lossy.pcap"
        for capture in options.captures:
            true_links = response_links(tshark, capture)
            duplicates = first_duplicates(capture)
            scores = {mode: Counter[str]() for mode in TSHARK_MODES}
            for seed in range(options.seeds):
                remaining_frames = drop_tenth_of_frames(capture, lossy_capture, seed)
                for mode, tshark_options in TSHARK_MODES.items():
                    links = response_links(tshark, lossy_capture, tshark_options)
                    score = score_links(true_links, links, remaining_frames, duplicates)
                    scores[mode] += score
                    totals[mode] += score
            print(f"{capture.name}: {format_scores(scores)}", flush=True)
    print(f"all: {format_scores(totals)}")


if __name__ == "__main__":
    main()
