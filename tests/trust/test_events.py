# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges ``timeline``, ``watch`` and ``state`` on random stories. For more, run ``tools.trust --outputs events``."""

import sys

import pytest

from tests.support.trust.stories import HealthyStory, SlowValueStory, Story
from tests.support.trust.trial import try_seed

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("peer"),
    pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers"),
]


@pytest.mark.parametrize(
    ("story_class", "seed", "place"),
    [
        pytest.param(Story, 3, "network", id="crash loop"),
        pytest.param(Story, 8, "network", id="a key that keeps changing"),
        pytest.param(HealthyStory, 7, "host", id="rollout of 20 nodes"),
    ],
)
def test_events_and_tables_match_what_really_happened(story_class, seed, place, tmp_path):
    results = try_seed(seed, tmp_path, story_class, outputs=["events"], places=[place])
    failures = [str(result) for result in results if result.mistakes]
    assert not failures, "\n".join(failures)


def test_follow_shows_the_delay_of_every_node_that_was_seen_without_a_slow_value(tmp_path):
    failures = [str(result) for result in try_seed(1, tmp_path, SlowValueStory, outputs=["delays"]) if result.mistakes]
    assert not failures, "\n".join(failures)
