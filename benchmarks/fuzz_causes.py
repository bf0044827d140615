# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures how many bugs the fuzzer finds and explains, depending on the node's startup time and the length of the run.

    python -m benchmarks.fuzz_causes FIRST_SEED LAST_SEED [--starts 9] [--seconds 300]

Each seed creates a simulated application with four bugs. To make things harder, the application sets some of its keys
late, and orders its JSON fields differently after each restart. Time is simulated too, so the results are the same on
any machine. To measure another commit, copy this file and tests/support/model_applications.py into its checkout.
"""

import argparse
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from itertools import product

from tests.support.model_applications import Application, run_campaign, virtual_time


def score_seed(seed: int, startup_seconds: float, run_seconds: float) -> Counter[str]:
    """Fuzz one application, and count the bugs that were found and correctly explained. Print any wrong causes."""
    application = Application.with_late_keys(seed, startup_seconds)
    with virtual_time() as clock:
        findings = run_campaign(application, clock, seed, run_seconds).progress.findings
    found, explained = set(), set()
    wrong_causes = 0
    for finding in findings:
        bug = application.bug_of(finding)
        found.add(bug)
        if not finding.cause:
            continue
        if bug.is_described_by(finding.cause):
            explained.add(bug)
        else:
            wrong_causes += 1
            print(f"seed {seed}: wrong cause for {bug}: {finding.cause}")
    return Counter(bugs=len(application.bugs), found=len(found), explained=len(explained), wrong=wrong_causes)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("first", type=int, help="the first seed")
    parser.add_argument("last", type=int, help="the last seed")
    parser.add_argument("--starts", type=float, nargs="+", default=[0.1, 2, 9], help="startup times to try, in seconds")
    parser.add_argument("--seconds", type=float, nargs="+", default=[60, 300], help="run lengths to try")
    options = parser.parse_args()
    seeds = range(options.first, options.last + 1)
    print("start    run   found  explained  wrong causes", flush=True)
    with ProcessPoolExecutor() as pool:
        for startup, seconds in product(options.starts, options.seconds):
            scores = pool.map(partial(score_seed, startup_seconds=startup, run_seconds=seconds), seeds)
            total: Counter[str] = sum(scores, Counter())
            found = total["found"] / total["bugs"]
            explained = total["explained"] / total["bugs"]
            print(f"{startup:3g} s  {seconds:3g} s  {found:6.1%}  {explained:9.1%}  {total['wrong']:12}", flush=True)


if __name__ == "__main__":
    main()
