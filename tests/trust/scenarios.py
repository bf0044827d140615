# SPDX-License-Identifier: GPL-2.0-or-later
"""Clusters of real nodes: healthy ones, and ones with known faults."""

from __future__ import annotations

from itertools import chain

from tools.recording.scenario import Fault, Scenario, Step
from tools.recording.scenarios import UNSENDABLE, again, asleep, cut_off, on_loopback, quickwit_nodes, stranger

V0, V1 = ("0.13",), ("0.13/1",)


def cut_in_two(one, other, since, until):
    """Drop all that nodes of one side send to those of the other, and the other way round."""
    cuts = [
        Step(since, "cut", name, direction=direction, peer=peer)
        for name in one
        for peer in other
        for direction in ("from", "to")
    ]
    return cuts + [Step(until, "mend", name) for name in one]


def steps_of(fault):
    """What makes a fault happen."""
    [name, *_] = fault.nodes
    since, until = fault.since, fault.until
    match fault.kind:
        case "paused":
            return asleep(name, (since, until))
        case "dead":
            return [Step(since, "kill", name)]
        case "restarted":
            return again(name, since, until)
        case "clock-back":
            return [Step(since, "kill", name), Step(until, "start", name, clock_behind=3600)]
        case "split":
            return cut_in_two(*fault.sides, since, until)
        case "unheard":
            return cut_off(name, since, until)
        case "deaf":
            return cut_off(name, since, until, direction="to")
        case "slow":
            return [Step(since, "delay", name, delay=0.12, jitter=0.08)]
        case "stuck":
            return [Step(since, "set", name, key="indexer.task:too-large", value="01J8ZK3V9Q", times=UNSENDABLE // 10)]
    return []


def cluster(nodes, seconds, *faults, steps=(), changes=0.5):
    """A scenario in which these faults happen."""
    deeds = [*chain.from_iterable(map(steps_of, faults)), *steps]
    return Scenario([nodes], seconds, deeds, list(faults), changes, "ready")


def split(nodes, first, since, until):
    """A fault: so many of the nodes cannot reach the others."""
    names = [node["node_id"] for node in nodes]
    return Fault("split", names, since, until, [names[:first], names[first:]])


SEVEN = quickwit_nodes(7, V1, interval=250)
SIX = quickwit_nodes(6, V0, interval=250)
FIVE = quickwit_nodes(5, V1, interval=250)
LONG_NAMES = [{**node, "node_id": node["node_id"] + "-x" * 10_000} for node in quickwit_nodes(3, V0)]
"""Three of these names nearly fill a datagram."""
NINE = quickwit_nodes(9, ("0.13", "0.12", "0.11"), interval=250)

INDEXER, SEARCHER = "indexer-0", "searcher-0"


SCENARIOS = {
    # healthy
    "healthy": cluster(quickwit_nodes(16, V0, interval=500), 40),
    "five-v1": cluster(on_loopback(*["0.13/1"] * 5, cluster="staging", interval=250), 30, changes=4),
    "many-changes": cluster(SIX, 30, changes=20),
    "late-node": cluster(SEVEN, 35, steps=[Step(14, "start", INDEXER)]),
    "doubling-network": cluster(
        FIVE, 30, steps=[Step(1, "delay", INDEXER, delay=0.001, jitter=0.004, doubled=0.3)], changes=4
    ),
    # with one fault, or two of a kind
    "split": cluster(SEVEN, 40, split(SEVEN, 4, 15, 28)),
    "paused-killed": cluster(SEVEN, 45, Fault("paused", [INDEXER], 14, 24), Fault("dead", [SEARCHER], 31)),
    "slow-link": cluster(FIVE, 30, Fault("slow", [INDEXER], 0.5)),
    "restarted": cluster(SEVEN, 32, Fault("restarted", [INDEXER], 14, 16)),
    "clock-back": cluster(SEVEN, 35, Fault("clock-back", [INDEXER], 14, 16)),
    "one-way": cluster(SEVEN, 55, Fault("unheard", [INDEXER], 14, 26), Fault("deaf", [SEARCHER], 36, 48)),
    "same-name": cluster(
        [*SIX, {**SIX[4], "name": "copy", "listen": "127.0.0.7:7280"}],
        32,
        Fault("same-name", [INDEXER], 12),
        steps=[Step(12, "start", "copy")],
    ),
    "address-taken": cluster(
        [*SIX, {**SIX[4], "node_id": "indexer-9"}],
        40,
        Fault("address-taken", [INDEXER, "indexer-9"], 14),
        steps=[Step(14, "kill", INDEXER), Step(15, "start", "indexer-9")],
    ),
    "other-cluster": cluster(
        [*SIX, stranger(6, "0.13", interval=250)], 30, Fault("other-cluster", ["staging-searcher-0"], 0)
    ),
    "stuck": cluster(SIX, 32, Fault("stuck", [INDEXER], 12), changes=1),
    "digest-limit": cluster(
        LONG_NAMES, 20, Fault("digest-limit", [node["node_id"] for node in LONG_NAMES], 1), changes=0
    ),
    # with several
    "mixed": cluster(
        [*NINE, stranger(9, "0.13", interval=250)],
        60,
        Fault("slow", ["searcher-1"], 0.5),
        Fault("paused", [INDEXER], 14, 24),
        Fault("restarted", [SEARCHER], 20, 23),
        Fault("other-cluster", ["staging-searcher-0"], 0),
        Fault("stuck", ["janitor-0"], 30),
        Fault("dead", ["indexer-1"], 36),
    ),
}
"""Named as their recordings."""

FOUR = quickwit_nodes(4, V1, interval=250, cluster_id="search")

SMALL = {
    "healthy": cluster(FOUR, 12),
    "split": cluster(FOUR, 26, split(FOUR, 2, 7, 19)),
    "killed": cluster(FOUR, 18, Fault("dead", [SEARCHER], 7)),
    "paused": cluster(FOUR, 20, Fault("paused", [SEARCHER], 7, 15)),
    "slow": cluster(FOUR, 12, Fault("slow", [SEARCHER], 0.5)),
}
"""The clusters of the captures in tests/trust/captures."""

NEIGHBOUR = ("five-v1", "healthy")
"""The healthy cluster that is beside the others on another VLAN, and the one that is beside it."""
