# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges the alerts and the dashboard on a few stories. For more, use ``python -m tools.trust --outputs``."""

import sys
from math import inf

import pytest

from tests.support.alerts import needs_promtool
from tests.support.trust.outage_stories import (
    LastingOutageStory,
    MetastoreOutageStory,
    SearcherCrashLoopStory,
    SlowRolloutStory,
)
from tests.support.trust.stories import WARM_UP, HealthyStory, Incident, Story
from tests.support.trust.trial import try_seed

pytestmark = [
    pytest.mark.long,
    needs_promtool,
    pytest.mark.usefixtures("peer"),
    pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers"),
]


class ZoneFailureStory(HealthyStory):
    """A story in which every second node crashes at the same time."""

    def _add_routine(self):
        lost, since = self.machines[1::2], WARM_UP + 70
        for machine in lost:
            self._kill(machine.pods[-1], since)
        self.faults.append(Incident("crash", lost, [(since, inf)]))


@pytest.mark.parametrize(
    ("kind", "seed", "place"),
    [
        (HealthyStory, 1, "host"),
        (HealthyStory, 7, "host"),
        (Story, 7, "network"),
        (ZoneFailureStory, 4, "network"),
        (MetastoreOutageStory, 3, "host"),
        (SearcherCrashLoopStory, 3, "host"),
        (LastingOutageStory, 0, "host"),
        (SlowRolloutStory, 2, "network"),
    ],
)
def test_alerts_and_stat_panels_match_what_really_happened(kind, seed, place, tmp_path):
    """An exporter usually runs on one host. We use the whole network if that host's node crashes or is removed."""
    results = try_seed(seed, tmp_path, kind, outputs=["monitoring"], places=[place])
    failures = [str(result) for result in results if result.mistakes]
    assert not failures, "\n".join(failures)
