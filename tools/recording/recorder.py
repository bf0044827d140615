# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs a scenario on real nodes, one process each, and logs what really happened. tools/record.py saves the log.

The log is called the *truth file*, because we check our analysis of a capture against it. It has one JSON object per
line, in time order. ``t`` is the Unix time on the capture's clock, ``node`` is the node's index in the scenario, and
``ev`` is one of these events:

    start, restart      The node started. Includes ``node_id``, ``gen``, ``addr``, and its initial keys and settings.
    op                  The node changed a key. Includes ``key``, ``value``, ``version`` and ``op``, which is 0 for set,
                        1 for delete, 2 for set with TTL, or 3 for delete after TTL.
    kill, pause, wake   The node's process was killed, suspended or resumed.
    cut, mend           A firewall rule was added or removed. ``cut`` includes the ``rule`` and its ``direction``.
    liveness            The node was polled at the time ``asked``. ``view`` has ``observer``, ``live`` and ``dead``.
    state               The final poll. Its ``view`` also has ``nodes``, with all that the node knows about each member.
    fault               Only in tests/trust/captures. Includes ``kind``, ``nodes``, ``sides`` and ``until``, which is
                        null if the fault never ended.
"""

import heapq
import itertools
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from tests.support.peers import RunningNodes
from tools.recording.changes import OPERATIONS, WORKLOADS, Change
from tools.recording.scenario import Node, Scenario, Step, host_of, name_of

DEFAULT_GOSSIP_INTERVAL_MS = 500


class Recorder:
    """Runs a scenario and collects its events in ``truth``. Always call ``stop`` afterward, even if ``run`` fails."""

    def __init__(self, scenario: Scenario, command_prefixes: list[list[str]]) -> None:
        """``command_prefixes`` has one prefix per group of nodes, which runs a command in that group's namespace."""
        self.truth: list[dict[str, Any]] = []
        self._scenario = scenario
        self._nodes: dict[str, Node] = {name_of(node): node for nodes in scenario.ends for node in nodes}
        self._command_prefixes: dict[str, list[str]] = {}
        for nodes, command_prefix in zip(scenario.ends, command_prefixes, strict=True):
            self._command_prefixes.update((name_of(node), command_prefix) for node in nodes)
        self._indexes = {name: index for index, name in enumerate(self._nodes)}
        self._processes: dict[str, RunningNodes] = {}
        self._paused: set[str] = set()
        self._start_time = 0.0
        self._queue: list[tuple[float, int, Callable[[], None]]] = []
        """A heap of (due time, tiebreaker, callback)."""
        self._tiebreaker = itertools.count()

    def run(self, seconds: float) -> None:
        """Run the scenario for the given time, and then log each node's full state."""
        scenario = self._scenario
        for name in self._nodes:
            if name not in scenario.late_starters():
                self._start(name)
        self._start_time = time.monotonic()  # a slow start on a busy machine mustn't use up the scenario's time

        for step in scenario.steps:
            self._schedule(step.at, self._perform, step)
        self._schedule(scenario.looks, self._poll_liveness, scenario.looks)
        for name, node in self._nodes.items():
            if scenario.changes and "workload" not in node:  # a node with a workload changes its own keys
                changes = WORKLOADS[scenario.words](name)
                self._schedule(1 / scenario.changes, self._advance_workload, name, changes)

        while self._queue:
            due, _, action = heapq.heappop(self._queue)
            if due >= seconds:
                break
            self._sleep_until(due)
            action()
        self._sleep_until(seconds)
        for name in self._responsive_nodes():
            self._log_view("state", name, "nodes", "live", "dead")

    def stop(self) -> None:
        """Stop all the nodes, including paused ones."""
        for name in list(self._paused):
            self._wake(name)
        for nodes in self._processes.values():
            nodes.stop()
        self._processes.clear()

    def _schedule(self, due: float, action: Callable[..., None], *arguments: Any) -> None:
        """Queue a call for ``due`` seconds after the start. Calls that are due together run in the order queued."""
        heapq.heappush(self._queue, (due, next(self._tiebreaker), partial(action, *arguments)))

    def _elapsed(self) -> float:
        return time.monotonic() - self._start_time

    def _sleep_until(self, due: float) -> None:
        time.sleep(max(0.0, due - self._elapsed()))

    def _responsive_nodes(self) -> list[str]:
        return [name for name in self._processes if name not in self._paused]

    def _poll_liveness(self, due: float) -> None:
        """Log which members each node considers live, and schedule the next poll."""
        for name in self._responsive_nodes():
            self._log_view("liveness", name, "live", "dead")
        next_due = due + self._scenario.looks
        self._schedule(max(next_due, self._elapsed()), self._poll_liveness, next_due)

    def _advance_workload(self, name: str, changes: Iterator[Change]) -> None:
        """Apply a node's next key change, unless the node is stopped or paused, and schedule the one after it."""
        if name in self._responsive_nodes():
            self._apply_change(name, next(changes))
        self._schedule(self._elapsed() + 1 / self._scenario.changes, self._advance_workload, name, changes)

    def _apply_change(self, name: str, change: Change) -> None:
        answer = self._processes[name].ask(self._node_id(name), change.op, key=change.key, value=change.value)
        details = {"value": change.value} if change.op.startswith("set") else {}
        op = OPERATIONS.index(change.op)
        self._log("op", name, op=op, key=change.key, version=answer.get("version"), **details)

    def _perform(self, step: Step) -> None:
        name = step.node
        actions = {
            "start": lambda: self._start(name),
            "kill": lambda: self._kill(name),
            "pause": lambda: self._pause(name),
            "wake": lambda: self._wake(name),
            "cut": lambda: self._cut(step),
            "mend": lambda: self._mend(name),
            "set": lambda: self._apply_change(name, Change("set", step.key, step.value * step.times)),
            "delete": lambda: self._apply_change(name, Change("delete", step.key)),
        }
        actions[step.do]()

    def _node_id(self, name: str) -> str:
        return str(self._nodes[name]["node_id"])

    def _start(self, name: str) -> None:
        node = {"interval": DEFAULT_GOSSIP_INTERVAL_MS, "generation": time.time_ns(), **self._nodes[name]}
        node.pop("name", None)
        is_restart = any(event["ev"] == "start" and event["node"] == self._indexes[name] for event in self.truth)
        self._processes[name] = RunningNodes([node], self._command_prefixes[name])
        address = self._processes[name].address[self._node_id(name)]
        settings = {key: value for key, value in node.items() if key not in ("node_id", "generation", "listen")}
        identity = {"node_id": self._node_id(name), "gen": node["generation"], "addr": node.get("advertise", address)}
        self._log("restart" if is_restart else "start", name, **identity, **settings)

    def _kill(self, name: str) -> None:
        nodes = self._processes.pop(name)
        nodes.process.kill()
        nodes.stop()
        self._log("kill", name)

    def _pause(self, name: str) -> None:
        os.kill(self._processes[name].process.pid, signal.SIGSTOP)
        self._paused.add(name)
        self._log("pause", name)

    def _wake(self, name: str) -> None:
        self._log("wake", name)  # log first, so that the event comes before the node's next packet
        os.kill(self._processes[name].process.pid, signal.SIGCONT)
        self._paused.discard(name)

    def _cut(self, step: Step) -> None:
        """Add a firewall rule that drops a node's traffic. Each node gets its own table, which ``_mend`` deletes."""
        node_field, peer_field = ("saddr", "daddr") if step.direction == "from" else ("daddr", "saddr")
        host = self._host(step.node)
        ip = "ip6" if ":" in host else "ip"
        rule = f"{ip} {node_field} {host} "
        if step.peer:
            rule += f"{ip} {peer_field} {self._host(step.peer)} "
        if ip == "ip6":
            rule += "ip6 nexthdr != icmpv6 "  # keep neighbor discovery working
        # Drop packets on input rather than output, so that they still appear in the capture.
        chain = "{ chain arriving { type filter hook input priority 0; " + rule + "drop; }; }"
        command = f"add table inet cut{self._indexes[step.node]} {chain}"
        subprocess.run([*self._command_prefixes[step.node], "nft", command], check=True)
        details = {"peer": step.peer} if step.peer else {}
        self._log("cut", step.node, direction=step.direction, rule=rule, **details)

    def _mend(self, name: str) -> None:
        self._log("mend", name)  # log first, so that the event comes before any packet that gets through
        command = f"delete table inet cut{self._indexes[name]}"
        subprocess.run([*self._command_prefixes[name], "nft", command], check=True)

    def _host(self, name: str) -> str:
        return host_of(self._nodes[name])

    def _log_view(self, event: str, name: str, *parts: str) -> None:
        """Ask a node for its view of the cluster, and log the given parts of the response."""
        asked = time.time()
        state = self._processes[name].ask(self._node_id(name), "state")
        formatters = {"nodes": _format_states, "live": _format_ids, "dead": _format_ids}
        view = {"observer": self._node_id(name), **{part: formatters[part](state[part]) for part in parts}}
        self._log(event, name, asked=asked, view=view)

    def _log(self, event: str, name: str, **details: Any) -> None:
        self.truth.append({"t": time.time(), "ev": event, "node": self._indexes[name], **details})


def _format_ids(nodes: list[dict[str, Any]]) -> list[str]:
    return [f"{node['node_id']}:{node['generation_id']}:{node['gossip_advertise_addr']}" for node in nodes]


def _format_states(nodes: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return [
        {
            "id": node["node_id"],
            "gen": node["generation_id"],
            "addr": node["gossip_advertise_addr"],
            "heartbeat": node["heartbeat"],
            "last_gc_version": node["last_gc_version"],
            "max_version": node["max_version"],
            "kv": [[kv["key"], kv["value"], kv["version"], kv["status"]] for kv in node["key_values"]],
        }
        for node in nodes
    ]
