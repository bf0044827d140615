# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that a page lasts as long as its outage. For more stories, use ``tools.trust --during-page``."""

import sys

import pytest

from tests.support.alerts import needs_promtool
from tests.support.trust.during_page import DuringPageStory, seed_of
from tests.support.trust.trial import try_seed

pytestmark = [
    pytest.mark.long,
    needs_promtool,
    pytest.mark.usefixtures("peer"),
    pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers"),
]


@pytest.mark.parametrize(
    "plot",
    [
        ("crash", "second crash", "never cured"),
        ("crash", "useless restart", "never cured"),
        ("crash", "scale-down", "cured"),
        ("two workloads", "new exporter", "cured"),
        ("only pod", "exporter restart", "never cured"),
        ("none", "exporter restart", "never cured"),
    ],
    ids=", ".join,
)
def test_page_lasts_until_the_faulty_nodes_are_back_and_no_longer(plot, tmp_path):
    failures = [str(result) for result in try_seed(seed_of(*plot), tmp_path, DuringPageStory) if result.mistakes]
    assert not failures, "\n".join(failures)
