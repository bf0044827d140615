# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks with random scripts that nodes get every edit to a simulated member. edit_trials.py can run many more."""

import pytest

from tests.node.edit_trials import run_trial


def assert_trials_pass(seeds, **options):
    for seed in seeds:
        account = run_trial(seed, **options)
        assert account is None, f"seed {seed}: {account}"


def test_model_nodes_end_up_with_exactly_the_live_keys():
    assert_trials_pass(range(300))


@pytest.mark.long
@pytest.mark.usefixtures("peer")
def test_real_nodes_end_up_with_exactly_the_live_keys():
    assert_trials_pass(range(60), real_nodes=True)
