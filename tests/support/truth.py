# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads a *truth* file, which has what real nodes reported about themselves while their traffic was being captured.

tools/recording/recorder.py describes the format. Older files have less detail: nodes only have a number, and neither
their settings nor the version of each change are recorded.
"""

import gzip
import json
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from scapy_chitchat.records.identity import ChitchatId

FAILURE_DETECTOR = {"initial_interval": 5.0, "phi_threshold": 8.0, "sampling_window": 1000.0, "max_interval": 10.0}
"""The crate's default settings. Times are in seconds."""
_MILLISECONDS = {"interval", "initial_interval", "max_interval", "grace", "dead_grace"}
_ID = re.compile(r"(?s)(.*):(\d+):(\[[^]]*\]:\d+|[^:]*:\d+)")


NodeRun = ChitchatId
"""One generation of a node, from its start until it exits."""


class Value(NamedTuple):
    """The contents of a key."""

    value: str
    version: int
    status: str


@dataclass
class NodeState:
    """What one node knows about another, or about itself."""

    heartbeat: int
    last_gc_version: int
    max_version: int
    key_values: dict[str, Value]


@dataclass
class View:
    """What a node reported about its cluster at one moment."""

    asked: float
    """When the node was asked, in seconds since 1970. Its view is from between then and ``answered``."""
    answered: float
    observer: NodeRun
    live: frozenset[NodeRun]
    dead: frozenset[NodeRun]
    nodes: dict[NodeRun, NodeState]
    """Its complete state. This is only recorded at the end, and is empty in other views."""


class Change(NamedTuple):
    """A change that a node made to its own keys."""

    time: float
    run: NodeRun
    op: int
    key: str
    value: str
    version: int | None


@dataclass
class Truth:
    """Everything that we know about a recording, apart from its capture."""

    runs: dict[NodeRun, dict[str, Any]] = field(default_factory=dict)
    """For each run, when it ``started`` and its ``settings``. Times are in seconds."""
    samples: list[View] = field(default_factory=list)
    """The nodes' lists of live and dead peers, in time order."""
    states: list[View] = field(default_factory=list)
    """The nodes' complete states at the end."""
    changes: list[Change] = field(default_factory=list)
    actions: list[dict[str, Any]] = field(default_factory=list)
    """The other lines of the file, such as kills, pauses and partitions, each with the ``run`` that it affected."""

    @property
    def settings(self) -> dict[str, Any]:
        """The settings of the first node, or an empty dict if they weren't recorded."""
        return next((details["settings"] for details in self.runs.values()), {})


def truth_file_of(capture: Path) -> Path | None:
    """Return the truth file next to a capture, or None if it doesn't have one."""
    stem = capture.name.removesuffix(".gz").removesuffix(".pcap")
    candidates = (capture.with_name(stem + ending) for ending in (".jsonl", ".jsonl.gz"))
    return next((path for path in candidates if path.exists()), None)


def read_truth(path: Path) -> Truth:
    """Read a truth file. Raises ValueError if a line is invalid."""
    truth = Truth()
    current: dict[int | str, NodeRun] = {}
    with gzip.open(path, "rt") if path.suffix == ".gz" else path.open() as lines:
        for row in map(json.loads, lines):
            _read_row(row, truth, current)
    return truth


def _read_row(row: dict[str, Any], truth: Truth, current: dict[int | str, NodeRun]) -> None:
    kind, time, node_number = row["ev"], row["t"], row.get("node", -1)
    if kind in ("start", "restart"):
        name = row.get("node_id", f"node-{node_number}")
        address = row.get("addr") or current[node_number].gossip_advertise_addr
        current[node_number] = current[name] = run = NodeRun(name, row["gen"], address)
        truth.runs[run] = {"started": time, "settings": _settings(row)}
    elif kind == "op":
        change = Change(time, current[node_number], row["op"], row["key"], row.get("value", ""), row.get("version"))
        truth.changes.append(change)
    elif kind in ("liveness", "state"):
        view = _view(row, current)
        (truth.samples if kind == "liveness" else truth.states).append(view)
    else:
        truth.actions.append({**row, "run": current.get(node_number)})


def _settings(row: dict[str, Any]) -> dict[str, Any]:
    settings = {key: value for key, value in row.items() if key not in ("ev", "t", "node", "node_id", "gen", "addr")}
    return {key: value / 1000 if key in _MILLISECONDS else value for key, value in settings.items() if key != "keys"}


def _view(row: dict[str, Any], current: dict[int | str, NodeRun]) -> View:
    view = row["view"]
    nodes = {NodeRun(node["id"], node["gen"], node["addr"]): _held(node) for node in view.get("nodes", ())}
    live, dead = (frozenset(map(_run, view[which])) for which in ("live", "dead"))
    observer = current.get(row.get("node", -1)) or current[view["observer"]]
    return View(row.get("asked", row["t"]), row["t"], observer, live, dead, nodes)


def _held(node: dict[str, Any]) -> NodeState:
    heartbeat = int(str(node["heartbeat"]).removeprefix("Heartbeat(").removesuffix(")"))
    keys = {key: Value(*rest) for key, *rest in node["kv"]}
    return NodeState(heartbeat, node["last_gc_version"], node["max_version"], keys)


def _run(text: str) -> NodeRun:
    match = _ID.fullmatch(text)
    if not match:
        raise ValueError(f"{text!r} is not a valid ChitchatId")
    return NodeRun(match[1], int(match[2]), match[3])
