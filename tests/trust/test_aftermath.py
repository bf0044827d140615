# SPDX-License-Identifier: GPL-2.0-or-later
"""Diagnoses short captures that only begin after a node has died, or after a rollout has finished.

In both cases the digests list nodes that are gone, and only evidence of a successor tells the two apart. The clusters
are real nodes in simulated time. These 20 seeds cover every combination of naming scheme and type of generation_id.
"""

import pytest

from tests.support.trust.aftermath import Aftermath

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("peer"), pytest.mark.parametrize("seed", range(20))]

MAX_OVERLAP = 120
"""For how many seconds before a node leaves the diagnosis accepts a new node as its successor."""


def test_death_before_the_capture_is_always_reported(seed, tmp_path):
    story = Aftermath(seed, is_rollout=False)
    assert [problem.nodes for problem in story.warnings(tmp_path)] == [[story.victim.name]]


def capture_proves_rollout(story):
    """Return whether the new nodes have the old names, or else show both the same role and a recent start."""
    if story.keeps_names:
        return True
    roles_are_known = story.is_probed or story.naming == "deployment"
    start_times_are_known = story.ids_per_second > 0
    first_replacement = min(pod.since for machine in story.machines for pod in machine.pods[1:])
    return roles_are_known and start_times_are_known and story.begin - first_replacement < MAX_OVERLAP


def test_earlier_rollout_gets_no_warning_if_proven_and_is_suggested_otherwise(seed, tmp_path):
    story = Aftermath(seed, is_rollout=True)
    advice = [problem.check for problem in story.warnings(tmp_path)]
    if capture_proves_rollout(story):
        assert advice == []
    else:
        assert advice != []
        assert [text for text in advice if "replaced" not in text and "roll" not in text] == []
