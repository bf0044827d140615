# SPDX-License-Identifier: GPL-2.0-or-later
"""The engine doesn't slow down as it accumulates generations and clusters.

Cost is measured in lines of Python executed rather than in seconds, so the results don't depend on the machine.
"""

import sys
from statistics import median_high

import pytest

from scapy_chitchat.cluster import Cluster
from tests.support.scripted_messages import A, B, Entry, ScriptedEngine, ScriptedNode, Section, kv

FEW, MANY = 50, 200
"""The numbers of restarts or clusters at which the costs are compared."""
TOLERANCE = 1.1


def lines_executed(function, *arguments):
    """Call a function, and return how many lines of Python it executed."""
    count = 0

    def trace(_frame, event, _value):
        nonlocal count
        count += event == "line"
        return trace

    previous_trace = sys.gettrace()
    sys.settrace(trace)
    try:
        function(*arguments)
    finally:
        sys.settrace(previous_trace)
    return count


def add_restart(engine, number):
    """Restart a node as generation ``number``. It sends its key to A, and A then mentions it to B."""
    node = ScriptedNode(3, generation=number)
    heartbeat = 4 * number  # A and B keep running
    engine.wait(500)
    engine.syn(node, A, {node: Entry(heartbeat=2, max_version=1)})
    engine.syn_ack(A, node, {A: Entry(heartbeat=heartbeat), node: Entry(heartbeat=2), B: Entry(heartbeat=heartbeat)})
    engine.ack(node, A, Section(node, [kv("k", version=1, value=f"v{number}")]))
    digest = {A: Entry(heartbeat=heartbeat + 2), node: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=heartbeat)}
    engine.syn(A, B, digest)


def add_cluster(engine, number):
    """Start another cluster, in which two nodes complete a handshake and begin a second one."""
    cluster_id = f"cluster {number}"
    first, second = ScriptedNode(2 * number), ScriptedNode(2 * number + 1)
    engine.syn(first, second, {first: Entry(heartbeat=2, max_version=1)}, cluster_id)
    engine.syn_ack(second, first, {first: Entry(heartbeat=2), second: Entry(heartbeat=3)})
    engine.ack(first, second, Section(first, [kv("k", version=1)]))
    engine.syn(second, first, {first: Entry(heartbeat=4, max_version=1), second: Entry(heartbeat=5)}, cluster_id)


@pytest.mark.parametrize("add", [add_restart, add_cluster])
def test_cost_of_feed_does_not_grow_with_the_number_of_generations(add):
    engine = ScriptedEngine()

    def cost_of_last_ten(numbers):
        for number in numbers[:-10]:
            add(engine, number)
        # The median leaves out housekeeping that the engine only does now and then.
        return median_high(lines_executed(add, engine, number) for number in numbers[-10:])

    cost_with_few = cost_of_last_ten(range(1, FEW + 1))
    cost_with_many = cost_of_last_ten(range(FEW + 1, MANY + 1))
    assert cost_with_many < TOLERANCE * cost_with_few


@pytest.mark.parametrize("add", [add_restart, add_cluster])
def test_cost_of_at_and_coverage_is_linear_in_the_number_of_generations(add):
    engine = ScriptedEngine()

    def costs_after(numbers):
        for number in numbers:
            add(engine, number)
        return {method.__name__: lines_executed(method, engine.cluster) for method in (Cluster.coverage, Cluster.at)}

    with_few = costs_after(range(1, FEW + 1))
    with_many = costs_after(range(FEW + 1, MANY + 1))
    max_growth = TOLERANCE * MANY / FEW
    assert with_many["at"] < max_growth * with_few["at"]
    assert with_many["coverage"] < max_growth * with_few["coverage"]
