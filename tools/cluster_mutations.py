# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that the cluster engine copes with lost, duplicated, reordered and altered messages.

    python -m tools.cluster_mutations [FOLDER ...] [--runs 10000] [--seed 1]

Most runs mutate an excerpt of a real capture (see tests/support/judging/mutate.py), and check that the engine neither
crashes nor becomes slow. The others only drop messages from a whole capture. Every value that the engine then marks as
certain must match the capture's truth file, which records what the real nodes reported about themselves.

The exit code is 1 if any run fails. To repeat that run, pass its number to ``--run``, with the same seed and folders.
"""

import argparse
import random
import sys
import time
import traceback
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from scapy_chitchat import read_messages
from scapy_chitchat.cluster import Cluster, Settings
from tests.support.judging.engine_adapter import EngineAdapter, captures_with_truth
from tests.support.judging.mutate import drop_messages, mutate_messages
from tests.support.judging.score import Judge
from tests.support.judging.traffic import Messages
from tests.support.truth import Truth, read_truth

MAX_EXCERPT_MESSAGES = 400
MAX_SECONDS = 10.0
"""The time limit for a mutated excerpt. This is about a thousand times what an unchanged one needs."""
LOSS_RUN_INTERVAL = 20
"""One run in this many drops messages instead of mutating them."""
MESSAGES_PER_SNAPSHOT = 100
MAX_FAILURES_SHOWN = 20


@dataclass
class Outcome:
    """The totals over all runs."""

    runs: int = 0
    mutated_messages: int = 0
    slowest_seconds: float = 0.0
    losses: int = 0
    """The number of runs that only dropped messages."""
    certain: int = 0
    """The number of key-values that the engine marked as certain despite the dropped messages."""
    wrong: list[str] = field(default_factory=list)
    """A description of each failure."""


def exercise_engine(messages: Messages) -> None:
    """Feed messages to a new engine and request every kind of result, just to see whether anything raises."""
    cluster = Cluster(Settings())
    for count, message in enumerate(messages, start=1):
        for event in cluster.feed(message):
            event.as_json()
        if count % MESSAGES_PER_SNAPSHOT == 0:
            for state in cluster.at():
                state.as_json()
    for event in cluster.finish():
        event.as_json()
    for state in cluster.at():
        state.as_json()
    cluster.estimates()


def random_excerpt(messages: Messages, rng: random.Random) -> Messages:
    length = rng.randint(1, MAX_EXCERPT_MESSAGES)
    first = rng.randrange(max(1, len(messages) - length))
    return messages[first : first + length]


def check_loss(messages: Messages, truth: Truth, rng: random.Random, number: int, outcome: Outcome) -> None:
    """Drop some messages, and record a failure in ``outcome`` if the engine is certain of a wrong value."""
    remaining = drop_messages(messages, rng)
    final_truth = replace(truth, samples=[])  # the liveness samples are slow to check, and don't matter here
    score = Judge(EngineAdapter(truth), final_truth, remaining, messages).run()
    outcome.losses += 1
    outcome.certain += score.certain
    if score.false:
        outcome.wrong.append(f"run {number}: {score.false} of {score.certain} values are wrong: {score.examples}")


def check_mutation(messages: Messages, rng: random.Random, number: int, outcome: Outcome) -> None:
    """Mutate an excerpt, and record a failure in ``outcome`` if the engine crashes or takes too long."""
    mutated = mutate_messages(random_excerpt(messages, rng), rng)
    outcome.mutated_messages += len(mutated)
    started = time.perf_counter()
    try:
        exercise_engine(mutated)
    except Exception:  # one crash shouldn't prevent the remaining runs
        outcome.wrong.append(f"run {number}: {traceback.format_exc()}")
    seconds = time.perf_counter() - started
    outcome.slowest_seconds = max(outcome.slowest_seconds, seconds)
    if seconds > MAX_SECONDS:
        outcome.wrong.append(f"run {number}: {len(mutated)} messages took {seconds:.1f} s")


def runs(captures: Sequence[tuple[Messages, Truth]], seed: int, numbers: Sequence[int]) -> Outcome:
    """Perform the runs with the given numbers. Each is seeded separately, so that it can be repeated on its own."""
    outcome = Outcome(runs=len(numbers))
    for number in numbers:
        rng = random.Random(f"{seed} {number}")
        messages, truth = rng.choice(captures)
        if number % LOSS_RUN_INTERVAL == 0:
            check_loss(messages, truth, rng, number, outcome)
        else:
            check_mutation(messages, rng, number, outcome)
    return outcome


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folders", nargs="*", type=Path, help="folders of captures and truth files, besides pcaps/")
    parser.add_argument("--runs", type=int, default=10_000)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--run", type=int, help="only perform the run with this number")
    options = parser.parse_args()
    paths = captures_with_truth(options.folders)
    captures = [(list(read_messages(capture)), read_truth(truth_file)) for capture, truth_file in paths]
    if not captures:
        sys.exit("None of the captures has a truth file next to it.")
    numbers = range(options.runs) if options.run is None else [options.run]
    outcome = runs(captures, options.seed, numbers)
    print(f"{len(outcome.wrong):,} failures in {outcome.runs:,} runs")
    print(f"{outcome.mutated_messages:,} mutated messages; the slowest run took {outcome.slowest_seconds:.2f} s")
    print(f"{outcome.losses:,} runs with dropped messages; {outcome.certain:,} key-values were marked as certain")
    print(*outcome.wrong[:MAX_FAILURES_SHOWN], sep="\n")
    return 1 if outcome.wrong else 0


if __name__ == "__main__":
    sys.exit(main())
