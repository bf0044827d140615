# SPDX-License-Identifier: GPL-2.0-or-later
"""Judges reports about random stories. To try other seeds, use ``python -m tools.trust --outputs report``."""

import sys

import pytest

from tests.support.trust.outputs.report import LossEverywhereStory
from tests.support.trust.stories import HealthyStory, Story
from tests.support.trust.trial import try_seed

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("peer"),
    pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers"),
]


@pytest.mark.parametrize(("kind", "seed"), [(Story, 6), (Story, 32), (HealthyStory, 1), (LossEverywhereStory, 4)])
def test_report_of_a_random_story_matches_what_really_happened(kind, seed, tmp_path):
    failures = [str(result) for result in try_seed(seed, tmp_path, kind, outputs=["report"]) if result.mistakes]
    assert not failures, "\n".join(failures)
