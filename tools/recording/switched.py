# SPDX-License-Identifier: GPL-2.0-or-later
"""Scenarios of Quickwit nodes, each on a host of its own, joined by a switch: clusters with a fault, and healthy ones.

    sudo python -m tools.record half-cut FILE

Nodes gossip every second, as in Quickwit. Nothing happens in the first 16 s: the nodes find each other.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain, pairwise
from typing import Any

from tools.recording.changes import quickwit_start
from tools.recording.scenario import Node, Scenario, Step, name_of
from tools.recording.scenarios import again, asleep, large_keys

SIX = ("metastore-0", "indexer-0", "indexer-1", "indexer-2", "searcher-0", "searcher-1")


def host(name: str, number: int, /, **more: Any) -> list[Node]:
    """Return a host at 10.77.0.number with one node, whose seeds are the hosts 10 and 11."""
    address = f"10.77.0.{number}:7280"
    service = name.partition("-")[0]
    node = {
        "version": "0.13",
        "node_id": name,
        "listen": address,
        "cluster_id": "prod",
        "seeds": ["10.77.0.10:7280", "10.77.0.11:7280"],
        "keys": quickwit_start(address, service),
        "interval": 1000,
    }
    return [{**node, **more}]


def hosts(*names: str, first: int = 10, **more: Any) -> list[list[Node]]:
    """Return a host for each node, from 10.77.0.first on."""
    return [host(name, number, **more) for number, name in enumerate(names, first)]


def quickwit_cluster(count: int) -> list[list[Node]]:
    """Return so many hosts, with a metastore, a janitor, and two indexers for each searcher."""
    kinds = ["indexer" if place % 3 else "searcher" for place in range(count - 2)]
    return hosts(
        "metastore-0", "janitor-0", *(f"{kind}-{kinds[:place].count(kind)}" for place, kind in enumerate(kinds))
    )


def scenario(ends: list[list[Node]], seconds: float, *steps: Iterable[Step], changes: float = 0.5) -> Scenario:
    """Return a scenario that notes every 10 s whom each node considers alive."""
    return Scenario(ends, seconds, list(chain.from_iterable(steps)), [], changes, "ready", looks=10)


def between(one: Iterable[str], other: Iterable[str], since: float, **more: Any) -> list[Step]:
    """Drop what nodes of one group send to those of the other, and the other way round."""
    one, other = list(one), list(other)
    return [
        Step(since, "cut", name, direction=direction, peer=peer, **more)
        for name in one
        for peer in other
        for direction in ("from", "to")
    ]


def offline(name: str, since: float, until: float | None = None) -> list[Step]:
    """Disconnect the host of a node, for a while or for good."""
    cuts = [Step(since, "cut", name), Step(since, "cut", name, direction="to")]
    return cuts if until is None else [*cuts, Step(until, "mend", name)]


def leave(name: str, at: float) -> list[Step]:
    """End a node as SIGTERM ends Quickwit: it stays READY, and only an indexer announces its end, 17 s before."""
    if "indexer" not in name:
        return [Step(at, "kill", name)]
    return [
        Step(at, "set", name, key="ingester.status", value="retiring"),
        Step(at + 10, "set", name, key="ingester.status", value="decommissioning"),
        Step(at + 17, "kill", name),
    ]


def without_metastore(names: Iterable[str], since: float) -> list[Step]:
    """Let nodes do what Quickwit does if its metastore is gone since then: turn NOT_READY 32 to 36 s later."""
    return [
        Step(since + 32 + place % 5, "set", name, key="readiness", value="NOT_READY")
        for place, name in enumerate(names)
    ]


def start(*names: str, at: float, every: float = 0) -> list[Step]:
    """Start nodes, one after the other."""
    return [Step(at + place * every, "start", name) for place, name in enumerate(names)]


def moved(names: Iterable[str], first: int) -> list[list[Node]]:
    """Return a new host for each node, from 10.77.0.first on, for the run that steps call ``NODE again``.

    The seed of each is the one that moved before it.
    """
    ends = [host(name, number, name=f"{name} again") for number, name in enumerate(names, first)]
    for [before], [node] in pairwise(ends):
        node["seeds"] = [before["listen"]]
    return ends


def next_run(name: str, at: float) -> list[Step]:
    """End a node, and a second later start the one that steps call ``NODE again``."""
    return [Step(at, "kill", name), Step(at + 1, "start", f"{name} again")]


def without_fragments(ends: list[list[Node]], since: float) -> list[Step]:
    """Drop all fragments that these hosts send."""
    return [Step(since, "cut", name_of(end[0]), fragments=True) for end in ends]


LARGE_KEYS = [*large_keys("indexer-0", 8, 2500, 0), *large_keys("indexer-1", 8, 2500, 0)]
"""Give two nodes 20 KB of keys each."""

PODS = [f"searcher-5d8f9c7b6-{end}" for end in ("w7ndk", "x2mfp", "q9tzl")]
NEW_PODS = [f"searcher-7c6b4d9f8-{end}" for end in ("4kvhs", "bn8rd", "j5xwc")]
ADDED_POD = "searcher-5d8f9c7b6-h6c2v"
STATEFUL = SIX[:4]

_SMALL_GROUP = ("metastore-9", "indexer-8", "indexer-9")
_MEETING = ["10.77.0.10:7280", "10.77.0.20:7280"]

SWITCHED: dict[str, Scenario] = {
    "half-cut": scenario(hosts(*SIX), 86, between(["indexer-1"], ["indexer-2", "searcher-0"], 26)),
    "late-unheard": scenario(hosts(*SIX), 120, [Step(20, "kill", "searcher-1")]),
    "merged": scenario(
        [
            *hosts(*SIX[:3], "searcher-0"),
            *hosts(*_SMALL_GROUP, first=20, seeds=["10.77.0.20:7280"]),
            host("searcher-7", 30, seeds=_MEETING),
        ],
        86,
        start("searcher-7", at=46),
    ),
    "stutter": scenario(
        hosts(*SIX),
        86,
        asleep("searcher-1", *((21 + 5 * turn, 22.5 + 5 * turn + turn % 4 / 2) for turn in range(12))),
    ),
    "firewall-in": scenario(
        hosts(*SIX),
        86,
        [Step(0, "cut", "searcher-1", direction="to", firewall=True)],
        start("searcher-1", at=20),
    ),
    "self-seed": scenario(
        [*hosts(*SIX[:5]), host("searcher-1", 15, seeds=["10.77.0.15:7280"])], 86, start("searcher-1", at=18)
    ),
    "service-seed": scenario(
        [
            *hosts(*SIX[:5]),
            [
                *host("searcher-1", 15, listen="0.0.0.0:7280", advertise="10.77.0.15:7280", seeds=["10.77.0.115:7280"]),
                *host("service", 115),
            ],
        ],
        86,
        start("searcher-1", at=18),
        start("service", at=1000),
    ),
    "fragments": scenario(
        hosts(*SIX), 86, LARGE_KEYS, without_fragments(hosts(*SIX), 15), start("searcher-1", at=26), changes=0.2
    ),
    "deployment": scenario(
        [*hosts(*STATEFUL, *PODS), *hosts(*NEW_PODS, first=20)],
        96,
        start(*NEW_PODS, at=26, every=15),
        *(leave(name, 32 + 15 * place) for place, name in enumerate(PODS)),
    ),
    "dies-after-scale-up": scenario(
        hosts(*STATEFUL, *PODS, ADDED_POD), 136, start(ADDED_POD, at=26), [Step(86, "kill", PODS[1])]
    ),
    "three-end-one-starts": scenario(
        hosts(*STATEFUL, *PODS, ADDED_POD),
        96,
        [Step(36, "kill", name) for name in PODS],
        start(ADDED_POD, at=38),
    ),
    "only-seed-admitted": scenario(
        [*hosts(*SIX[:5]), host("searcher-1", 15, seeds=["10.77.0.10:7280"])],
        86,
        [Step(0, "cut", "searcher-1", direction="to", peer=peer, firewall=True) for peer in SIX[1:5]],
        start("searcher-1", at=20),
    ),
    "same-generation": scenario(
        [*hosts(*SIX[:5]), host("searcher-1", 15, generation=1)], 106, again("searcher-1", 46, 49)
    ),
    "twenty": scenario(quickwit_cluster(20), 86),
    "twenty-one-dies": scenario(quickwit_cluster(20), 116, [Step(56, "kill", "indexer-4")]),
    "forty-eight": scenario(quickwit_cluster(48), 86, changes=0.2),
    "forty-eight-one-dies": scenario(quickwit_cluster(48), 116, [Step(56, "kill", "indexer-17")], changes=0.2),
    "in-turn": scenario(
        hosts(*SIX),
        106,
        *(offline(name, 21 + 20 * turn, 41 + 20 * turn) for turn, name in enumerate(SIX[3:])),
    ),
    "probe": scenario(
        [host("indexer-0", 10, seeds=[]), host("asking", 11), host("idle", 12)],
        76,
        [Step(17 + 5 * turn, "probe", "asking", peer="indexer-0") for turn in range(11)],
        start("asking", "idle", at=1000),
    ),
    "large-late": scenario(
        hosts(*SIX),
        86,
        [Step(14, "delay", "searcher-1", delay=2, fragments=True)],
        *(large_keys("indexer-0", 4, 2500, 17 + 6 * turn) for turn in range(11)),
    ),
    "two-sites": scenario(hosts(*SIX), 106, between(SIX[::2], SIX[1::2], 15, percent=15)),
    "half-renamed": scenario(
        [
            [*end, {**end[0], "name": f"{name} again", "cluster_id": "prod-eu"}] if name in SIX[3:] else end
            for name, end in zip(SIX, hosts(*SIX), strict=True)
        ],
        96,
        *(next_run(name, 26 + 5 * place) for place, name in enumerate(SIX[3:])),
    ),
    "never-met": scenario([*hosts(*SIX[:3]), *hosts(*_SMALL_GROUP, first=20, seeds=["10.77.0.20:7280"])], 86),
    "decommissioned": scenario(hosts(*SIX), 86, leave("indexer-2", 26)),
    "metastore-dies": scenario(hosts(*SIX), 96, [Step(26, "kill", SIX[0])], without_metastore(SIX[1:], 26)),
    "fast-keys": scenario([*hosts(*SIX[:5]), host("searcher-1", 15, workload=800)], 76),
    "restarted": scenario(hosts(*SIX), 86, again("searcher-1", 46, 48)),
    "statefulset": scenario(
        [*hosts(*SIX), *moved(SIX[::-1], 20)],
        106,
        *(next_run(name, 26 + 10 * place) for place, name in enumerate(SIX[::-1])),
    ),
    "scale-up-down": scenario(
        hosts(*SIX, "indexer-3", "indexer-4", "indexer-5"),
        116,
        start("indexer-3", "indexer-4", "indexer-5", at=26, every=1),
        *(leave(name, 66) for name in ("indexer-1", "indexer-2", "searcher-1")),
    ),
    "address-change": scenario(
        [*hosts(*SIX), *moved(SIX, 20)],
        166,
        *(next_run(name, 26 + 10 * place) for place, name in enumerate(SIX)),
    ),
}
