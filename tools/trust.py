# SPDX-License-Identifier: GPL-2.0-or-later
"""Check the cluster tools against random stories, which real nodes play out in simulated time. Build tests/peer first.

    python -m tools.trust 1 1000
    python -m tools.trust 1 100 --blips
    python -m tools.trust 0 125 --reactions
    python -m tools.trust 0 79 --partitions
    python -m tools.trust 0 69 --during-page
    python -m tools.trust 1 100 --truncated
    python -m tools.trust 1 30 --healthy --outputs
    python -m tools.trust 1 40 --pages --outputs monitoring

By default, ``diagnose`` is judged four times per seed: on the whole network, on one host, on three hosts with their own
clocks and rotated files, and on part of a capture. Each wrong result is printed along with what really happened, and
makes the exit code 1. The stories and the judges are in tests/support/trust.
"""

import argparse
import os
import sys
import tempfile
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from tests.support.peers import peer_skip_reason
from tests.support.trust.during_page import DuringPageStory
from tests.support.trust.outage_stories import MetastoreOutageStory, outage_or_rollout
from tests.support.trust.outputs import OUTPUTS
from tests.support.trust.partitions import PartitionStory
from tests.support.trust.reactions import ReactionStory
from tests.support.trust.stories import HealthyStory, ShortFaultsStory, Story
from tests.support.trust.trial import try_seed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("first", type=int, help="the first seed")
    parser.add_argument("last", type=int, nargs="?", help="the last seed")
    default = Path(tempfile.gettempdir()) / "chitchat-trust"
    parser.add_argument("--keep", type=Path, default=default, help=f"where to save failures (default: {default})")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="the number of processes")
    stories = parser.add_mutually_exclusive_group()
    choose = partial(stories.add_argument, dest="kind", action="store_const", default=Story)
    choose("--blips", const=ShortFaultsStory, help="use stories with short, recurring faults on several nodes")
    choose("--reactions", const=ReactionStory, help="use stories in which an operator restarts nodes during a fault")
    choose("--partitions", const=PartitionStory, help="check the events of partitions with two or three sides")
    choose("--during-page", const=DuringPageStory, help="check that a page lasts, whatever else happens meanwhile")
    choose("--healthy", const=HealthyStory, help="use stories of 3 to 50 healthy nodes, half of them with a rollout")
    choose("--outages", const=MetastoreOutageStory, help="use stories in which the only metastore fails for minutes")
    choose("--pages", const=outage_or_rollout, help="use a mix of outages that must page and rollouts that must not")
    parser.add_argument("--outputs", nargs="*", choices=OUTPUTS, help="judge these outputs instead (default: all)")
    parser.add_argument("--truncated", action="store_true", help="compare truncated captures with whole ones instead")
    options = parser.parse_args()
    if why := peer_skip_reason():
        sys.exit(why)
    outputs = OUTPUTS if options.outputs == [] else options.outputs
    judged = wrong = 0
    by_check: Counter[str] = Counter()
    with ProcessPoolExecutor(options.jobs) as pool:
        seeds = range(options.first, (options.last or options.first) + 1)
        trial = partial(try_seed, keep=options.keep, kind=options.kind, outputs=outputs, truncated=options.truncated)
        for results in pool.map(trial, seeds):
            judged += len(results)
            for result in results:
                if result.mistakes:
                    wrong += 1
                    by_check.update({name for name, _ in result.mistakes})
                    print(result, flush=True)
    print(f"{wrong:,} of {judged:,} results are wrong ({wrong / judged:.1%})")
    for name, count in by_check.most_common():
        print(f"{count:6,}  {name}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
