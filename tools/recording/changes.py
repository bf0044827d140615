# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates the key changes that keep nodes busy during a recording: either random data, or keys like Quickwit's.

The recorder sends each change to its node as a command, so that it can log the time and the resulting version. The
generators are seeded with the node ID, so a node makes the same changes in every recording.
"""

import json
import random
from collections.abc import Iterator
from typing import NamedTuple

BASE64_ALPHABET = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+/"
ULID_ALPHABET = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
ULID_LENGTH = 26

OPERATIONS = ("set", "delete", "set_with_ttl", "delete_after_ttl")
"""The node commands that change a key. Truth files store an index into this tuple, so don't reorder it."""
OPERATION_WEIGHTS = (80, 8, 6, 6)

KEY_COUNT = 40
"""The number of random keys. It's small so that the same keys get overwritten, deleted and set again."""
VALUE_SIZE_LIMIT = 120

QUICKWIT_WEIGHTS = {"readiness": 1, "start task": 3, "end task": 2, "metrics": 3, "positions": 3, "score": 1}
"""The relative frequency of each kind of change in the Quickwit workload."""


class Change(NamedTuple):
    """A change that a node makes to one of its own keys. ``op`` is one of OPERATIONS."""

    op: str
    key: str
    value: str = ""


def random_value(rng: random.Random, size: int) -> str:
    """Return a random string of ``size`` bytes, which compression can shrink by a quarter at most."""
    return "".join(rng.choices(BASE64_ALPHABET, k=size))


def random_changes(node_id: str) -> Iterator[Change]:
    """Yield an endless series of random writes and deletions."""
    rng = random.Random(node_id)
    while True:
        key = f"key-{rng.randrange(KEY_COUNT)}"
        value = random_value(rng, rng.randrange(VALUE_SIZE_LIMIT))
        op = rng.choices(OPERATIONS, weights=OPERATION_WEIGHTS)[0]
        yield Change(op, key, "" if op.startswith("delete") else value)


def quickwit_changes(node_id: str) -> Iterator[Change]:
    """Yield an endless series of changes like a Quickwit node's, to its readiness, tasks, metrics and shards."""
    rng = random.Random(node_id)
    tasks: list[str] = []
    ready = False
    while True:
        kind = rng.choices(list(QUICKWIT_WEIGHTS), weights=list(QUICKWIT_WEIGHTS.values()))[0]
        if kind == "readiness":
            ready = not ready
            yield Change("set", "readiness", "READY" if ready else "NOT_READY")
        elif kind == "start task" or (kind == "end task" and not tasks):
            tasks.append(f"indexer.task:01J{_random_ulid(rng)[3:]}")
            assignment = f"{_random_index(rng)}:_ingest-source:{rng.randrange(1 << 32)}:{_random_ulid(rng)}"
            yield Change("set", tasks[-1], assignment)
        elif kind == "end task":
            yield Change("delete", tasks.pop(rng.randrange(len(tasks))))
        elif kind == "metrics":
            pipeline = f"pipeline_metrics:{_random_index(rng)}:_ingest-source"
            yield Change("set", pipeline, f"{rng.randrange(4000)}m,{rng.randrange(64)}MiB/s")
        elif kind == "positions":
            shard = f"indexer.shard_positions:{_random_index(rng)}:_ingest-source:{_random_ulid(rng)}"
            yield Change("set_with_ttl", shard, f"{rng.randrange(1 << 24):020}")
        else:
            score = json.dumps({"capacity_score": rng.randrange(10), "open_shard_count": 1}, separators=(",", ":"))
            yield Change("set", f"ingester.capacity_score:{_random_index(rng)}:_ingest-source", score)


WORKLOADS = {"plain": random_changes, "quickwit": quickwit_changes}
"""The generator for each value of ``Scenario.words``."""


def initial_quickwit_keys(address: str, services: str) -> dict[str, str]:
    """Return the keys that a Quickwit 0.9.0 node sets at startup, given its gossip address and enabled services."""
    host = address.rpartition(":")[0]
    keys = {
        "enabled_services": services,
        "grpc_advertise_addr": f"{host}:7281",
        "readiness": "NOT_READY",
        "standalone_compactors": "false",
    }
    if "indexer" in services:
        keys |= {"indexing_cpu_capacity": "4000m", "ingester.status": "ready"}
    return keys


def _random_index(rng: random.Random) -> str:
    return rng.choice(("hdfs-logs:01HZ8Q2X4K", "otel-traces:01HZ8Q7M2R", "stackoverflow:01HZ8QB0VN"))


def _random_ulid(rng: random.Random) -> str:
    return "".join(rng.choices(ULID_ALPHABET, k=ULID_LENGTH))
