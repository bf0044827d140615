# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges ``timeline``, ``watch`` and ``state`` on random stories. For more, run ``tools.trust --outputs events``."""

import sys

import pytest

from tests.support.trust.stories import HealthyStory, Story
from tests.support.trust.trial import try_seed

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("peer"),
    pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers"),
]


@pytest.mark.parametrize(
    ("story_class", "seed"),
    [
        pytest.param(Story, 3, id="crash loop"),
        pytest.param(Story, 8, id="a key that keeps changing"),
        pytest.param(HealthyStory, 7, id="rollout of 20 nodes"),
    ],
)
def test_events_and_tables_match_what_really_happened(story_class, seed, tmp_path):
    failures = [str(result) for result in try_seed(seed, tmp_path, story_class, outputs=["events"]) if result.mistakes]
    assert not failures, "\n".join(failures)
