# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs ``timeline``, ``state`` and ``diagnose`` on recordings of real processes, and checks every claim they make.

Each recording in captures/ has all the traffic of a small cluster, and a log of what was done to it. The functions in
CAPTURE_METHODS turn that into what a user might have captured, such as one host's traffic or duplicate frames.
"""

import pytest

from tests.support.trust.capture_methods import CAPTURE_METHODS
from tests.support.trust.recorded import judge_recording, load_recording

pytestmark = pytest.mark.long  # tests/sightings has quick tests for the same kinds of captures

FAULTS = ["split", "killed", "paused", "slow"]


@pytest.mark.parametrize("method", CAPTURE_METHODS)
def test_healthy_cluster_gets_no_false_claims_however_it_is_captured(method):
    verdict = judge_recording(CAPTURE_METHODS[method], load_recording("healthy"))
    assert not verdict.false, verdict.examples


@pytest.mark.parametrize("fault", FAULTS)
def test_complete_capture_reports_the_fault_once_and_makes_no_false_claims(fault):
    verdict = judge_recording(CAPTURE_METHODS["whole"], load_recording(fault))
    assert not verdict.false, verdict.examples
    assert verdict.missed == []
    assert verdict.repeated == []


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("method", ["the faulty host", "another host"])
def test_capture_of_a_fault_from_one_host_gives_no_false_claims(fault, method):
    verdict = judge_recording(CAPTURE_METHODS[method], load_recording(fault))
    assert not verdict.false, verdict.examples
