# SPDX-License-Identifier: GPL-2.0-or-later
"""A node that ended before the capture is excused if the capture shows a successor, and only then."""

from __future__ import annotations

import pytest

from tests.support.trust.aftermath import Aftermath

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("peer"), pytest.mark.parametrize("seed", range(20))]


def test_death_before_the_capture_is_always_reported(seed, tmp_path):
    story = Aftermath(seed, is_rollout=False)
    assert [each.nodes for each in story.warnings(tmp_path)] == [[story.victim.name]]


def test_earlier_rollout_gets_no_warning_if_proven_and_is_suggested_otherwise(seed, tmp_path):
    story = Aftermath(seed, is_rollout=True)
    first_start = min(pod.since for each in story.machines for pod in each.pods[1:])
    has_roles = story.is_probed or story.naming == "deployment"
    is_proven = story.keeps_names or (has_roles and story.ids_per_second > 0 and story.begin - first_start < 120)
    warnings = story.warnings(tmp_path)
    assert bool(warnings) != is_proven
    assert all("replaced" in each.check or "roll" in each.check for each in warnings)
