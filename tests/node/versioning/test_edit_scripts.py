# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks with random scripts that nodes get every edit to a simulated member. edit_trials.py can run many more."""

import pytest

from tests.node.versioning.edit_trials import run_trial
from tests.node.versioning.lease_trials import run_lease_trial


def assert_trials_pass(seeds, trial=run_trial, **options):
    for seed in seeds:
        account = trial(seed, **options)
        assert account is None, f"seed {seed}: {account}"


def test_model_nodes_end_up_with_exactly_the_live_keys():
    assert_trials_pass(range(300))


@pytest.mark.long
@pytest.mark.usefixtures("peer")
def test_real_nodes_end_up_with_exactly_the_live_keys():
    assert_trials_pass(range(60), real_nodes=True)


def test_leases_expire_for_good_and_tidying_up_disturbs_no_other_key():
    assert_trials_pass([*range(100), 1246, 1417], run_lease_trial)


@pytest.mark.long
@pytest.mark.usefixtures("peer")
def test_real_nodes_collect_keys_as_the_model_does():
    assert_trials_pass(range(10), run_lease_trial, real_nodes=True)
