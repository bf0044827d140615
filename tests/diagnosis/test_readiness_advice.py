# SPDX-License-Identifier: GPL-2.0-or-later
"""What the diagnosis says about a node that has been NOT_READY ever since it started."""

from __future__ import annotations

import pytest

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.diagnosis import Diagnosis
from tests.support.histories import StubEngine, lifetime

CONTROL_PLANE = lifetime("boss", services="control_plane")
DEAD_CONTROL_PLANE = lifetime("boss", until=800, services="control_plane")


class WaitingEngine(StubEngine):
    """An engine whose first member is NOT_READY from its first appearance on."""

    def facts(self, with_past):
        waiting = self.past.members[0]
        reach = super().facts(with_past)["c"]
        return {"c": reach._replace(not_ready={waiting.node_id: waiting.first}, starting=frozenset([waiting.node_id]))}


def not_ready_entry(*members):
    (entry,) = (entry for entry in Diagnosis(WaitingEngine(members)).problems() if entry.kind == "not-ready")
    return entry


@pytest.mark.parametrize("service", ["indexer", "janitor", "compactor"])
def test_not_ready_advice_names_a_control_plane_that_is_gone(service):
    assert "boss was gone" in not_ready_entry(lifetime("new", 900, services=service), DEAD_CONTROL_PLANE).check


@pytest.mark.parametrize("others", [[CONTROL_PLANE], [DEAD_CONTROL_PLANE, lifetime("spare", services="control_plane")]])
def test_not_ready_advice_mentions_a_live_control_plane_without_blaming_it(others):
    advice = not_ready_entry(lifetime("new", 900, services="indexer"), *others).check
    assert "control plane" in advice
    assert "gone" not in advice


@pytest.mark.parametrize("services", ["searcher", "indexer,control_plane"])
def test_not_ready_advice_omits_the_control_plane_if_the_node_does_not_wait(services):
    assert "control plane" not in not_ready_entry(lifetime("new", 900, services=services), DEAD_CONTROL_PLANE).check


@pytest.mark.parametrize(("since", "is_lower_bound"), [(0, True), (900, False)])
def test_not_ready_duration_is_a_lower_bound_if_the_node_predates_the_capture(since, is_lower_bound):
    entry = not_ready_entry(lifetime("new", since))
    assert entry.since == since * SECOND
    assert ("at least" in entry.text) == is_lower_bound
