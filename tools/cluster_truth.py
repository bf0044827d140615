# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares the state that the cluster engine infers from a capture with the state that the real nodes reported.

    python -m tools.cluster_truth [FOLDER ...] [--capture NAME] [--variant NAME] [--examples]

This looks for captures in pcaps/ and the given folders, and checks each one that has a truth file, which is a log of
what the nodes really did. tools/README.md explains how to record more. Each capture is checked in full, and then again
with a fixed set of messages removed, with its beginning removed, and with only one node's traffic.

The first table has a row per capture and variant:

    pairs                      how many times one node's copy of another node's state was checked
    max_version, key-values    how often the engine agreed with that copy
    certain                    the values that the engine was certain about
    later, false               how many of those the node had replaced since, and how many were wrong
    liveness                   how often the engine had the same live and dead peers as the node
    unexplained                the differences that gaps in the capture can't account for
    predicted                  the digest entries that the engine had predicted correctly

The second table counts the differences by their reason. The exit code is 1 if a certain value turns out to be wrong, or
if the engine reports a contradiction.
"""

import argparse
import sys
import time
from pathlib import Path

from rich import box
from rich.console import Console
from rich.table import Table

from scapy_chitchat import read_messages
from tests.support.judging.engine_adapter import EngineAdapter, captures_with_truth
from tests.support.judging.score import Judge, Score, total_score
from tests.support.judging.traffic import CAPTURE_VARIANTS
from tests.support.truth import read_truth

MATCH_HEADINGS = ("pairs", "max_version", "key-values", "certain", "later", "false", "liveness")
HEADINGS = ("capture", "variant", *MATCH_HEADINGS, "contradictions", "unexplained", "predicted", "seconds")


def format_percent(part: int, whole: int) -> str:
    """Format a percentage, so that an exact 100 % looks different from one that was rounded up."""
    if not whole:
        return "-"
    return "100 %" if part == whole else f"{100 * part / whole:.2f} %"


def score_cells(score: Score) -> list[str]:
    """Return a score's table cells, from "pairs" to "predicted"."""
    liveness = f"{score.samples_equal:,} of {score.samples - score.samples_open:,}"
    if score.samples_open:
        liveness += f" ({score.samples_open:,} undecided)"
    return [
        f"{score.pairs:,}",
        format_percent(score.pairs_equal, score.pairs),
        format_percent(score.key_values_equal, score.key_values),
        f"{score.certain:,}",
        f"{score.later:,}",
        f"{score.false:,}",
        liveness,
        f"{score.contradictions:,}",
        f"{score.unexplained:,}",
        "-" if score.predicted is None else f"{100 * score.predicted:.2f} %",
    ]


def print_tables(score_table: Table, totals: dict[str, Score]) -> None:
    """Print the scores with each variant's total, followed by the reasons for the differences."""
    reason_table = Table("variant", "what differs", "why", "count", box=box.SIMPLE_HEAD, pad_edge=False)
    score_table.add_section()
    for variant, total in totals.items():
        score_table.add_row("all", variant, *score_cells(total), "")
        for (what, why), count in sorted(total.reasons.items()):
            reason_table.add_row(variant, what, why, f"{count:,}")
    Console(width=200).print(score_table, reason_table)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folders", nargs="*", type=Path, help="folders of captures and truth files, besides pcaps/")
    parser.add_argument("--capture", help="only check the capture with this name (without .pcap)")
    parser.add_argument("--variant", choices=CAPTURE_VARIANTS, help="only check this variant")
    parser.add_argument("--examples", action="store_true", help="show examples of the unexplained differences")
    options = parser.parse_args()
    table = Table(*HEADINGS, box=box.SIMPLE_HEAD, pad_edge=False)
    scores: dict[str, list[Score]] = {}
    for capture, truth_file in captures_with_truth(options.folders):
        name = capture.name.partition(".pcap")[0]
        if options.capture not in (None, name):
            continue
        truth, messages = read_truth(truth_file), list(read_messages(capture))
        for variant, select_messages in CAPTURE_VARIANTS.items():
            if options.variant not in (None, variant):
                continue
            started = time.perf_counter()
            score = Judge(EngineAdapter(truth), truth, select_messages(messages), messages).run()
            scores.setdefault(variant, []).append(score)
            table.add_row(name, variant, *score_cells(score), f"{time.perf_counter() - started:.1f}")
            print(f"{name}, {variant}", file=sys.stderr, flush=True)
            if options.examples:
                print(*(f"    {example}" for example in score.examples), sep="\n", file=sys.stderr)
    if not scores:
        sys.exit("No matching capture has a truth file next to it.")

    totals = {variant: total_score(variant_scores) for variant, variant_scores in scores.items()}
    print_tables(table, totals)
    return 1 if any(total.false or total.contradictions for total in totals.values()) else 0


if __name__ == "__main__":
    sys.exit(main())
