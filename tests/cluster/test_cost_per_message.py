"""The cost of a message does not grow with the runs and clusters that came before it."""

from __future__ import annotations

import sys
from collections.abc import Callable

import pytest

from tests.support.scripted_messages import A, B, Entry, ScriptedEngine, ScriptedNode, Section, kv

FEW, MANY = 100, 400


def lines(work: Callable[[], object]) -> int:
    """How many lines of Python this takes, each turn of a loop included."""
    count = 0

    def trace(_frame: object, event: str, _value: object) -> object:
        nonlocal count
        count += event == "line"
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        work()
    finally:
        sys.settrace(before)
    return count


def restarts(engine: ScriptedEngine, number: int) -> None:
    """A node starts once more: it tells a node of its key, which tells another."""
    node = ScriptedNode(3, number)
    engine.wait(500)
    engine.syn(node, A, {node: Entry(heartbeat=2, max_version=1)})
    engine.syn_ack(A, node, {A: Entry(heartbeat=4 * number), node: Entry(heartbeat=2), B: Entry(heartbeat=4 * number)})
    engine.ack(node, A, Section(node, [kv("k", version=1, value=f"v{number}")]))
    engine.syn(
        A,
        B,
        {A: Entry(heartbeat=4 * number + 2), node: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=4 * number)},
    )


def appears(engine: ScriptedEngine, number: int) -> None:
    """Another cluster of two nodes gossips."""
    one, two = ScriptedNode(2 * number), ScriptedNode(2 * number + 1)
    engine.syn(one, two, {one: Entry(heartbeat=2, max_version=1)}, f"cluster {number}")
    engine.syn_ack(two, one, {one: Entry(heartbeat=2), two: Entry(heartbeat=3)})
    engine.ack(one, two, Section(one, [kv("k", version=1)]))
    engine.syn(two, one, {one: Entry(heartbeat=4, max_version=1), two: Entry(heartbeat=5)}, f"cluster {number}")


@pytest.mark.parametrize("happens", [restarts, appears])
def test_cost_of_feed_does_not_grow_with_the_number_of_generations(
    happens: Callable[[ScriptedEngine, int], None],
) -> None:
    engine = ScriptedEngine()
    costs = []
    for number in range(1, MANY + 1):
        work = lambda number=number: happens(engine, number)  # noqa: E731
        if FEW - 10 < number <= FEW or number > MANY - 10:
            costs.append(lines(work))
        else:
            work()
    first, last = sorted(costs[:10])[5], sorted(costs[10:])[5]
    assert last < 1.2 * first, f"{first} lines after {FEW}, {last} after {MANY}"


@pytest.mark.parametrize("happens", [restarts, appears])
@pytest.mark.parametrize("asks", [lambda cluster: cluster.at(), lambda cluster: cluster.coverage()])
def test_cost_of_at_and_coverage_is_linear_in_the_number_of_generations(
    happens: Callable[[ScriptedEngine, int], None], asks: Callable[[object], object]
) -> None:
    engine = ScriptedEngine()
    costs = []
    for number in range(1, MANY + 1):
        happens(engine, number)
        if number in (FEW, MANY):
            costs.append(lines(lambda: asks(engine.cluster)))
    assert costs[1] < 1.2 * MANY / FEW * costs[0], costs
