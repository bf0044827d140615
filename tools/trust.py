# SPDX-License-Identifier: GPL-2.0-or-later
"""Judge ``diagnose`` on random stories of real nodes in simulated time. Needs tests/peer built.

    python -m tools.trust 1 1000
    python -m tools.trust 1 100 --blips
    python -m tools.trust 17 --keep wrong

Each seed gives four diagnoses: of the whole network, of one host, of three hosts with their own clocks and rotated
files, and of a part. Each wrong one is printed with the truth and with a command that repeats it, and the exit code is
1. tests/support/trust/stories.py makes the stories, and tests/support/trust/judge.py says what is right.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from tests.support.peers import peer_skip_reason
from tests.support.trust.stories import ShortFaultsStory, Story
from tests.support.trust.trial import try_seed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("first", type=int, help="the first seed")
    parser.add_argument("last", type=int, nargs="?", help="the last seed")
    default = Path(tempfile.gettempdir()) / "chitchat-trust"
    parser.add_argument("--keep", type=Path, default=default, help=f"the folder for wrong stories; else {default}")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="the number of processes")
    parser.add_argument("--blips", action="store_true", help="stories of short faults that repeat, on several nodes")
    options = parser.parse_args()
    if why := peer_skip_reason():
        sys.exit(why)
    diagnoses = wrong = 0
    by_check: Counter[str] = Counter()
    with ProcessPoolExecutor(options.jobs) as pool:
        seeds = range(options.first, (options.last or options.first) + 1)
        for results in pool.map(
            partial(try_seed, keep=options.keep, kind=ShortFaultsStory if options.blips else Story), seeds
        ):
            diagnoses += len(results)
            for result in results:
                if result.mistakes:
                    wrong += 1
                    by_check.update({name for name, _ in result.mistakes})
                    print(result, flush=True)
    print(f"{wrong:,} of {diagnoses:,} diagnoses are wrong ({wrong / diagnoses:.1%})")
    for name, count in by_check.most_common():
        print(f"{count:6,}  {name}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
