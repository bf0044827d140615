# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests what the diagnosis says about a Quickwit node that has been NOT_READY ever since it started.

A new indexer, janitor or compactor waits for the control plane before it becomes ready. Times are in seconds, and the
capture ends at 1000.
"""

import pytest

from scapy_chitchat.diagnosis import Diagnosis
from scapy_chitchat.util.units import SECOND
from tests.support.histories import StubEngine, lifetime

LIVE_CONTROL_PLANE = lifetime("live-plane", services="control_plane")
DEAD_CONTROL_PLANE = lifetime("dead-plane", until=800, services="control_plane")


class EngineWithUnreadyNode(StubEngine):
    """An engine whose first member has been NOT_READY since it first appeared."""

    def reach(self, with_past):
        unready = self.past.members[0]
        reach = super().reach(with_past)["c"]
        return {"c": reach._replace(not_ready={unready.node_id: unready.first}, starting=frozenset([unready.node_id]))}


def not_ready_problem(*, services="", since=900, others=()):
    engine = EngineWithUnreadyNode([lifetime("new", since=since, services=services), *others])
    (problem,) = [problem for problem in Diagnosis(engine).problems() if problem.kind == "not-ready"]
    return problem


@pytest.mark.parametrize("service", ["indexer", "janitor", "compactor"])
def test_not_ready_advice_names_a_control_plane_that_is_gone(service):
    assert "dead-plane was gone" in not_ready_problem(services=service, others=[DEAD_CONTROL_PLANE]).check


@pytest.mark.parametrize(
    "control_planes",
    [
        pytest.param([LIVE_CONTROL_PLANE], id="the only one"),
        pytest.param([DEAD_CONTROL_PLANE, LIVE_CONTROL_PLANE], id="one of two"),
    ],
)
def test_not_ready_advice_mentions_a_live_control_plane_without_blaming_it(control_planes):
    advice = not_ready_problem(services="indexer", others=control_planes).check
    assert "control plane" in advice
    assert "gone" not in advice


@pytest.mark.parametrize("services", ["searcher", "indexer,control_plane"])
def test_not_ready_advice_omits_the_control_plane_if_the_node_does_not_wait(services):
    assert "control plane" not in not_ready_problem(services=services, others=[DEAD_CONTROL_PLANE]).check


def test_not_ready_duration_is_a_lower_bound_if_the_node_predates_the_capture():
    problem = not_ready_problem(since=0)
    assert problem.since == 0
    assert "at least" in problem.text


def test_not_ready_duration_is_exact_if_the_node_started_during_the_capture():
    problem = not_ready_problem(since=900)
    assert problem.since == 900 * SECOND
    assert "at least" not in problem.text
