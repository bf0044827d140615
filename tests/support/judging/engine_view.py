# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads an engine's state from its JSON output, so that the judge sees exactly what a user would."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Protocol

from scapy_chitchat.capture import CapturedMessage
from tests.support.truth import NodeRun, Value


class Engine(Protocol):
    """The interface of an engine that can be judged."""

    def feed(self, message: CapturedMessage) -> Iterable[Mapping[str, Any]]:
        """Take a message, and return the resulting events as ``timeline --json`` would print them."""

    def finish(self) -> Iterable[Mapping[str, Any]]:
        """Return the events that are only known at the end of the capture."""

    def states(self, time: float, observer: NodeRun) -> Iterable[Mapping[str, Any]]:
        """Return each cluster as ``state --json`` would print it. Observers other than this one may be left out."""


@dataclass
class Replica:
    """What the engine says that an observer knows about a subject."""

    heartbeat: int | None
    last_gc_version: int | None
    max_version: int | None
    alive: bool | None
    presumed: bool
    """Whether the numbers depend on messages that may not have been read. If so, none of the values count as
    certain."""
    key_values: dict[str, Value]
    certain: dict[str, Value]
    """The key-values that the engine claims to be certain of."""


View = dict[NodeRun, Replica]


def read_view(states: Iterable[Mapping[str, Any]], run: NodeRun) -> View:
    """Return one observer's replicas from the JSON states of all clusters."""
    view: View = {}
    for state in states:
        for observer in state["observers"]:
            if _run(observer) == run:
                view.update((_run(replica), _replica(replica)) for replica in observer["replicas"])
    return view


def _run(entry: Mapping[str, Any]) -> NodeRun:
    return NodeRun(entry["node_id"], entry["generation_id"], entry["gossip_advertise_addr"])


def _replica(entry: Mapping[str, Any]) -> Replica:
    values = {key: Value(held["value"], held["version"], held["status"]) for key, held in entry["key_values"].items()}
    presumed = bool(entry.get("presumed"))
    certain = {} if presumed else {key: values[key] for key, held in entry["key_values"].items() if held["certain"]}
    return Replica(
        entry["heartbeat"],
        entry["last_gc_version"],
        entry["max_version"],
        entry["alive"],
        presumed,
        values,
        certain,
    )
