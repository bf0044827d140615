# SPDX-License-Identifier: GPL-2.0-or-later
"""Print how many bugs of model applications the fuzzer finds and explains, by the time of a start and of the run.

    python -m benchmarks.fuzz_causes FIRST_SEED LAST_SEED [--starts 9] [--seconds 300]

Each application has four bugs. It sets some of its keys late, and its JSON fields have a different order on each start.
The clock is virtual, so the figures do not depend on the machine. To measure another commit, copy this file and
tests/support/model_applications.py into its checkout.
"""

from __future__ import annotations

import argparse
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from itertools import product

from tests.support.model_applications import Application, run_campaign, virtual_time


def judge(seed: int, start: float, seconds: float) -> Counter[str]:
    """Count the bugs of one application that are found and rightly explained. Print each wrong cause."""
    application = Application.with_late_keys(seed, start)
    with virtual_time() as clock:
        findings = run_campaign(application, clock, seed, seconds).progress.findings
    causes = [(application.bug_of(each), each.cause) for each in findings if each.cause]
    wrong = [(bug, cause) for bug, cause in causes if not bug.is_described_by(cause)]
    for bug, cause in wrong:
        print(f"seed {seed}: {bug}: {cause}")
    found, explained = (
        set(map(application.bug_of, findings)),
        {bug for bug, cause in causes if bug.is_described_by(cause)},
    )
    return Counter(bugs=len(application.bugs), found=len(found), explained=len(explained), wrong=len(wrong))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("first", type=int)
    parser.add_argument("last", type=int)
    parser.add_argument("--starts", type=float, nargs="+", default=[0.1, 2, 9])
    parser.add_argument("--seconds", type=float, nargs="+", default=[60, 300])
    options = parser.parse_args()
    print("start    run   found  explained  wrong causes", flush=True)
    with ProcessPoolExecutor() as pool:
        for start, seconds in product(options.starts, options.seconds):
            results = pool.map(partial(judge, start=start, seconds=seconds), range(options.first, options.last + 1))
            counts: Counter[str] = sum(results, Counter())
            found, explained = (counts[name] / counts["bugs"] for name in ("found", "explained"))
            print(f"{start:3g} s  {seconds:3g} s  {found:6.1%}  {explained:9.1%}  {counts['wrong']:12}", flush=True)


if __name__ == "__main__":
    main()
