# SPDX-License-Identifier: GPL-2.0-or-later
"""No healthy node is accused, however a cluster was captured; and what is wrong is named.

The captures beside this file are recordings of real processes. They show that what holds in a simulation is real.
"""

from __future__ import annotations

import pytest

from tests.support.trust.capture_methods import CAPTURE_METHODS
from tests.support.trust.recorded import judge_recording, load_recording

pytestmark = pytest.mark.long

QUICK = {
    "whole",
    "-s 128",
    "a node behind NAT",
    "a Service address",
    "another host",
    "sent by one",
    "each frame three times",
    "two hosts, 40 ms apart",
    "two VLANs",
    "all times 0",
}
"""The ways that differ most. The long tests try the others."""


@pytest.mark.parametrize(
    "way", [pytest.param(way, marks=[] if way in QUICK else [pytest.mark.long]) for way in CAPTURE_METHODS]
)
def test_healthy_cluster_gets_no_false_claims_however_it_is_captured(way):
    verdict = judge_recording(CAPTURE_METHODS[way], load_recording("healthy"))
    assert not verdict.false, verdict.examples


@pytest.mark.parametrize("fault", ["split", "killed", "paused", "slow"])
def test_complete_capture_reports_the_fault_once_and_makes_no_false_claims(fault):
    verdict = judge_recording(CAPTURE_METHODS["whole"], load_recording(fault))
    assert not verdict.false, verdict.examples
    assert not verdict.missed
    assert not verdict.repeated


@pytest.mark.parametrize("fault", ["split", "killed", "paused", "slow"])
@pytest.mark.parametrize("way", ["the faulty host", "another host"])
def test_capture_of_a_fault_from_one_host_gives_no_false_claims(fault, way):
    verdict = judge_recording(CAPTURE_METHODS[way], load_recording(fault))
    assert not verdict.false, verdict.examples
