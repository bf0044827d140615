# SPDX-License-Identifier: GPL-2.0-or-later
"""The built-in scenarios, which you can record with ``python -m tools.record NAME capture.pcap``.

To add one, put it in one of the tables that make up SCENARIOS. Steps are timed in seconds, but node settings such as
``interval`` and ``grace`` are in milliseconds (see tests/peer/README.md).
"""

import random
from typing import Any, Literal

import msgspec

from tools.recording.changes import initial_quickwit_keys, random_value
from tools.recording.scenario import Node, Scenario, Step

OVERSIZED_BYTES = 65_480
"""The size of a value that a node accepts but can never send, because it must fit in a delta before compression."""


def on_loopback(*versions: str, cluster: str = "prod", first: int = 0, **settings: Any) -> list[Node]:
    """Return one node per version, on 127.0.0.1, 127.0.0.2 and so on. "0.13/1" means release 0.13 with protocol V1."""
    nodes = []
    for number, version in enumerate(versions, first):
        release, _, protocol = version.partition("/")
        nodes.append(
            {
                "version": release,
                "protocol": int(protocol or 0),
                "node_id": f"node-{number}",
                "listen": f"127.0.0.{number + 1}:7280",
                "cluster_id": cluster,
                "seeds": ["127.0.0.1:7280", "127.0.0.2:7280"],
                **settings,
            }
        )
    return nodes


def on_link(number: int, version: str, protocol: int, *, node_count: int) -> Node:
    """Return the node at 10.77.0.<number>, for scenarios that use a veth pair. All the other nodes are its seeds."""
    return {
        "version": version,
        "protocol": protocol,
        "node_id": f"node-{number}",
        "listen": f"10.77.0.{number}:7280",
        "cluster_id": "prod",
        "seeds": [f"10.77.0.{other}:7280" for other in range(1, node_count + 1) if other != number],
    }


def on_ipv6(number: int) -> Node:
    """Return a node on ::1. IPv6 only has one loopback address, so each node gets its own port."""
    listen, seeds = f"[::1]:{7280 + number}", ["[::1]:7280"]
    return {"version": "0.11", "node_id": f"node-{number}", "listen": listen, "seeds": seeds, "cluster_id": "prod"}


def large_keys(name: str, count: int, size: int, at: float) -> list[Step]:
    """Return the steps that give a node ``count`` keys at once, each with ``size`` bytes that compress poorly."""
    rng = random.Random(f"{name} {at}")
    return [Step(at, "set", name, key=f"large-{number}", value=random_value(rng, size)) for number in range(count)]


def restart(name: str, kill_at: float, start_at: float) -> list[Step]:
    """Return the steps that kill a node and start it again as a new generation."""
    return [Step(kill_at, "kill", name), Step(start_at, "start", name)]


def pauses(name: str, *spans: tuple[float, float]) -> list[Step]:
    """Return the steps that suspend a node's process during each (start, end) span."""
    return [step for start, end in spans for step in (Step(start, "pause", name), Step(end, "wake", name))]


def cut_off(name: str, since: float, to: float, **options: Any) -> list[Step]:
    """Return the steps that drop a node's traffic for a while. ``options`` are passed on to the ``cut`` step."""
    return [Step(since, "cut", name, **options), Step(to, "mend", name)]


def toggle_readiness(name: str, *at: float) -> list[Step]:
    """Return the steps that alternate a node between READY and NOT_READY at the given times."""
    states = ("READY", "NOT_READY")
    return [Step(second, "set", name, key="readiness", value=states[index % 2]) for index, second in enumerate(at)]


BASIC = {
    "three-nodes": Scenario([on_loopback("0.13", "0.13", "0.13")]),
    "five-nodes-v1": Scenario([on_loopback(*["0.13/1"] * 5)]),
    "garbage-collection": Scenario([on_loopback("0.10", "0.10", "0.10", grace=2000)], changes=20),
    "large-fragmented": Scenario(
        [on_loopback("0.10", "0.10", "0.10")],
        steps=[
            *(step for number in range(3) for step in large_keys(f"node-{number}", count=20, size=2500, at=0)),
            *large_keys("node-0", count=20, size=2500, at=4),
        ],
    ),
    "restart": Scenario([on_loopback(*["0.13/1"] * 4)], steps=restart("node-3", kill_at=4, start_at=6)),
    "ipv6": Scenario([[on_ipv6(number) for number in range(4)]]),
    "bad-cluster": Scenario([[*on_loopback("0.11", "0.11"), *on_loopback("0.11", cluster="other", first=2)]]),
    "mixed-fragmented": Scenario(
        [
            [on_link(1, "0.10", 0, node_count=4), on_link(3, "0.13", 1, node_count=4)],
            [on_link(2, "0.13", 0, node_count=4), on_link(4, "0.13", 1, node_count=4)],
        ],
        steps=[step for number in range(1, 5) for step in large_keys(f"node-{number}", count=3, size=3000, at=0)],
        changes=1,
    ),
}
"""Short scenarios that each show one feature of the protocol."""

_TUNNELS: tuple[Literal["vxlan", "geneve"], ...] = ("vxlan", "geneve")

TUNNELLED: dict[str, Scenario] = {
    kind: Scenario(
        [[on_link(1, "0.13", 1, node_count=2)], [on_link(2, "0.13", 1, node_count=2)]],
        steps=[step for number in (1, 2) for step in large_keys(f"node-{number}", count=4, size=3000, at=1)],
        changes=1,
        tunnel=kind,
    )
    for kind in _TUNNELS
}
"""Two nodes that gossip through a tunnel with an MTU of 1450. Some messages are large enough to be fragmented."""

FAST: dict[str, Any] = {"interval": 200, "initial_interval": 1000}
"""Node settings that speed up gossip and failure detection, so that a dead node is noticed within seconds."""

JUDGED = {
    # A node that is paused for longer than deleted keys are kept has to reset its copies of the others' state.
    "workload-gc-0.9": Scenario(
        [on_loopback(*["0.9"] * 4, grace=2000, interval=200)],
        seconds=28,
        steps=pauses("node-3", (6, 11), (16, 21)),
        changes=8,
        words="quickwit",
    ),
    "workload-gc-mixed-v1": Scenario(
        # The first two nodes are the seeds. They must understand V1, or the nodes that send it could never join.
        [on_loopback("0.13", "0.12", "0.11", "0.10", "0.12/1", "0.13/1", grace=3000, interval=250)],
        seconds=30,
        steps=pauses("node-3", (6, 12)) + pauses("node-5", (15, 22)),
        changes=5,
        words="quickwit",
    ),
    "restart-0.10": Scenario(
        [on_loopback(*["0.10"] * 5, **FAST, grace=4000, dead_grace=16_000)],
        seconds=30,
        steps=restart("node-4", kill_at=6, start_at=13) + restart("node-0", kill_at=18, start_at=19),
    ),
    "restart-0.12-v1": Scenario(
        [on_loopback(*["0.12/1"] * 5, interval=250, grace=4000)],
        seconds=40,
        steps=restart("node-2", kill_at=8, start_at=24) + restart("node-1", kill_at=30, start_at=30.5),
    ),
    "flapping-0.11": Scenario(
        [on_loopback(*["0.11"] * 6, **FAST)], seconds=40, steps=pauses("node-5", (6, 12), (16, 23), (28, 35)), changes=3
    ),
    "flapping-0.13-v1": Scenario(
        [on_loopback(*["0.13/1"] * 8, interval=250, dead_grace=20_000)],
        seconds=60,
        steps=pauses("node-7", (14, 22), (28, 38)) + pauses("node-3", (30, 50)),
    ),
    "large-0.9": Scenario(
        [on_loopback(*["0.9"] * 5, interval=250)],
        seconds=20,
        steps=[
            *(step for number in range(4) for step in large_keys(f"node-{number}", count=8, size=2500, at=1)),
            *large_keys("node-0", count=30, size=2500, at=6),
            Step(10, "start", "node-4"),
        ],
    ),
    "large-0.13-v1": Scenario(
        [on_loopback(*["0.13/1"] * 5, interval=250)],
        seconds=24,
        steps=[
            *(step for number in range(4) for step in large_keys(f"node-{number}", count=20, size=2500, at=1)),
            Step(6, "set", "node-1", key="too-large", value="0123456789", times=OVERSIZED_BYTES // 10),
            Step(9, "start", "node-4"),
            Step(18, "delete", "node-1", key="too-large"),
        ],
    ),
    "cut-other-cluster-0.10": Scenario(
        [[*on_loopback(*["0.10"] * 5, **FAST), *on_loopback("0.10", cluster="other", first=5, **FAST)]],
        seconds=36,
        steps=cut_off("node-3", since=8, to=17) + cut_off("node-1", since=24, to=32, direction="to"),
    ),
    "cut-other-cluster-0.13-v1": Scenario(
        [[*on_loopback(*["0.13/1"] * 5, **FAST), *on_loopback("0.13/1", "0.11", cluster="other", first=5, **FAST)]],
        seconds=36,
        steps=cut_off("node-2", since=6, to=14, peer="node-4") + cut_off("node-4", since=20, to=30),
    ),
}
"""Scenarios for checking the cluster engine. There are two per situation, covering releases 0.9 to 0.13, V0 and V1."""


def quickwit_nodes(count: int, versions: tuple[str, ...], **settings: Any) -> list[Node]:
    """Return a Quickwit-like cluster: a control plane, a metastore, a janitor, and two indexers for every searcher."""
    services = ["control-plane", "metastore", "janitor"]
    services += ["indexer" if number % 3 else "searcher" for number in range(count - len(services))]
    nodes = []
    for number, service in enumerate(services):
        [node] = on_loopback(versions[number % len(versions)], first=number)
        node["node_id"] = f"{service}-{services[:number].count(service)}"
        node["keys"] = initial_quickwit_keys(node["listen"], service)
        nodes.append(node | settings)
    return nodes


def foreign_node(index: int, version: str, **settings: Any) -> Node:
    """Return a node from another cluster, which is misconfigured to use this cluster's seeds."""
    [node] = on_loopback(version, cluster="staging", first=index, **settings)
    return {**node, "node_id": "staging-searcher-0"}


def story_steps(nodes: list[Node], time_scale: float) -> list[Step]:
    """Return the steps that put a Quickwit cluster through many faults. All times are multiplied by ``time_scale``."""
    steps = [
        *(step for index, node in enumerate(nodes) for step in toggle_readiness(node["node_id"], 2 + index % 5)),
        *toggle_readiness("indexer-1", 9, 14, 18),
        Step(5, "set", "metastore-0", key="maintenance", value="index-migration"),
        Step(11, "delete", "metastore-0", key="maintenance"),
        *pauses("searcher-0", (10, 20), (25, 36)),
        *cut_off("indexer-0", since=22, to=33),
        Step(15, "set", "janitor-0", key="indexer.task:too-large", value="01J8ZK3V9Q", times=OVERSIZED_BYTES // 10),
        Step(17, "set", "janitor-0", key="readiness", value="NOT_READY"),
        *restart("searcher-1", kill_at=28, start_at=31),
    ]
    return [msgspec.structs.replace(step, at=step.at * time_scale) for step in steps]


def story_scenario(
    count: int, versions: tuple[str, ...], *, time_scale: float, seconds: float, changes: float, **settings: Any
) -> Scenario:
    """Return a scenario that runs ``story_steps`` on ``count`` Quickwit nodes, while a foreign node tries to join."""
    nodes = quickwit_nodes(count, versions, **settings)
    outsider = foreign_node(count, versions[0], interval=settings["interval"])
    return Scenario([[*nodes, outsider]], seconds, story_steps(nodes, time_scale), changes, "quickwit")


STORIES = {
    "story": story_scenario(11, ("0.13/1",), time_scale=1.5, seconds=62, changes=0.15, interval=1000, grace=8000),
    "large-story": story_scenario(
        16, ("0.13/1", "0.13", "0.12/1", "0.11"), time_scale=1.25, seconds=55, changes=0.5, interval=250, grace=6000
    ),
}
"""Longer scenarios that combine pauses, dropped traffic, an oversized value, a restart and a foreign node."""

SCENARIOS: dict[str, Scenario] = {**BASIC, **TUNNELLED, **JUDGED, **STORIES}
