# SPDX-License-Identifier: GPL-2.0-or-later
"""Real nodes at work, each in a process of its own; what is done to them; and what they say of themselves: the truth.

The truth is one JSON object a line, in order of time: ``ev`` says what, ``t`` when (epoch seconds of the clock that
stamps the capture), ``node`` to whom (its place among the scenario's nodes).

| ev | |
|---|---|
| ``start``, ``restart`` | ``node_id``, ``gen``, ``addr``, the keys it started with, and all its settings |
| ``op`` | of an own key: ``op`` (0 set, 1 delete, 2 set and 3 delete with TTL), ``key``, ``value``, ``version`` |
| ``kill``, ``pause``, ``wake`` | of its process |
| ``cut``, ``mend`` | ``direction``: nobody hears it (``from``), it hears nobody (``to``); and the firewall's ``rule`` |
| ``probe`` | from its host, of the node ``peer`` |
| ``delay`` | the seconds of ``delay`` and ``jitter``, the share that is ``doubled``; ``mend`` ends it |
| ``fault`` | what is wrong: ``kind``, ``nodes``, ``sides``, and ``until`` when (null: the end) |
| ``liveness`` | every ``looks``: ``view`` has ``observer``, ``live``, ``dead``. Asked at ``asked``, answered at ``t`` |
| ``state`` | at the end: the same, and ``nodes``, all that it knows of each |
"""

from __future__ import annotations

import heapq
import itertools
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from tests.support.namespaces import VETH
from tests.support.peers import RunningNodes
from tools.recording.changes import OPERATIONS, WORDS, Change
from tools.recording.relay import RELAYED, relaying
from tools.recording.scenario import Fault, Node, Scenario, Step, host_of, name_of

INTERVAL = 500
"""Milliseconds between a node's rounds, where the scenario says nothing."""
READY_AFTER = 3
"""Seconds from a node's start until it is READY. Quickwit takes 2 to 5."""


class Recorder:
    """Runs a scenario, and notes the truth of it."""

    def __init__(self, scenario: Scenario, inside: list[list[str]], switch: Sequence[str] = ()) -> None:
        self.truth: list[dict[str, Any]] = []
        self._scenario = scenario
        self._nodes: dict[str, Node] = {name_of(node): node for nodes in scenario.ends for node in nodes}
        self._inside: dict[str, list[str]] = {}
        for nodes, within in zip(scenario.ends, inside, strict=True):
            self._inside.update((name_of(node), within) for node in nodes)
        self._place = {name: place for place, name in enumerate(self._nodes)}
        self._at_work: dict[str, RunningNodes] = {}
        self._paused: set[str] = set()
        self._switch = switch
        self._tables: dict[str, set[tuple[str, ...]]] = {}
        self._relays: dict[str, subprocess.Popen[str]] = {}
        self._begun = 0.0
        self._due: list[tuple[float, int, Callable[[], None]]] = []
        self._order = itertools.count()

    def run(self, seconds: float) -> None:
        """Run it for so long, then note every node's whole state. ``stop`` ends the processes."""
        self._begun = time.monotonic()
        late = self._scenario.late()
        for name in self._nodes:
            if name not in late:
                self._start(name)
        for step in self._scenario.steps:
            self._plan(step.at, self._doing(step))
        for fault in self._scenario.faults:
            self._plan(fault.since, self._noting(fault))
        self._plan(self._scenario.looks, lambda: self._sample(self._scenario.looks))
        for name, node in self._nodes.items():
            services = node.get("keys", {}).get("enabled_services", "indexer")
            is_idle = self._scenario.words == "ready" and "indexer" not in services
            if self._scenario.changes and "workload" not in node and not is_idle:
                words = WORDS[self._scenario.words](name)
                self._plan(1 / self._scenario.changes, self._changing(name, words, 1 / self._scenario.changes))
        while self._due and self._due[0][0] < seconds:
            at, _, do = heapq.heappop(self._due)
            time.sleep(max(0.0, self._begun + at - time.monotonic()))
            do()
        time.sleep(max(0.0, self._begun + seconds - time.monotonic()))
        for name in self._at_work:
            if name not in self._paused:
                self._note_view("state", name, "nodes", "live", "dead")

    def stop(self) -> None:
        """End all processes."""
        for name in list(self._paused):
            self._wake(name)
        for nodes in self._at_work.values():
            nodes.stop()
        self._at_work.clear()
        for name in list(self._relays):
            self._end_relay(name)

    def _plan(self, at: float, do: Callable[[], None]) -> None:
        heapq.heappush(self._due, (at, next(self._order), do))

    def _elapsed(self) -> float:
        return time.monotonic() - self._begun

    def _sample(self, second: float) -> None:
        for name in self._at_work:
            if name not in self._paused:
                self._note_view("liveness", name, "live", "dead")
        following = second + self._scenario.looks
        self._plan(max(following, self._elapsed()), lambda: self._sample(following))

    def _changing(self, name: str, words: Iterator[Change], pause: float) -> Callable[[], None]:
        def change() -> None:
            if name in self._at_work and name not in self._paused:
                self._change(name, next(words))
            self._plan(self._elapsed() + pause, change)

        return change

    def _change(self, name: str, change: Change) -> None:
        answer = self._at_work[name].ask(self._node_id(name), change.op, key=change.key, value=change.value)
        details = {"value": change.value} if change.op.startswith("set") else {}
        op = OPERATIONS.index(change.op)
        self._note("op", name, op=op, key=change.key, version=answer.get("version"), **details)

    def _doing(self, step: Step) -> Callable[[], None]:
        name = step.node
        return {
            "start": lambda: self._start(name, step.clock_behind),
            "kill": lambda: self._kill(name),
            "pause": lambda: self._pause(name),
            "wake": lambda: self._wake(name),
            "cut": lambda: self._cut(step),
            "delay": lambda: self._delay(step),
            "mend": lambda: self._mend(name),
            "probe": lambda: self._probe(step),
            "set": lambda: self._change(name, Change("set", step.key, step.value * step.times)),
            "delete": lambda: self._change(name, Change("delete", step.key)),
        }[step.do]

    def _node_id(self, name: str) -> str:
        return str(self._nodes[name]["node_id"])

    def _start(self, name: str, clock_behind: float = 0) -> None:
        generation = time.time_ns() - round(clock_behind * 10**9)
        node = {"interval": INTERVAL, "generation": generation, **self._nodes[name]}
        node.pop("name", None)
        ready_after = node.pop("ready_after", READY_AFTER)
        again = any(row["ev"] == "start" and row["node"] == self._place[name] for row in self.truth)
        self._at_work[name] = RunningNodes([node], self._inside[name])
        address = self._at_work[name].address[self._node_id(name)]
        settings = {key: value for key, value in node.items() if key not in ("node_id", "generation", "listen")}
        self._note(
            "restart" if again else "start",
            name,
            node_id=self._node_id(name),
            gen=node["generation"],
            addr=node.get("advertise", address),
            **settings,
        )
        if self._scenario.words == "ready" and ready_after is not None:
            run = self._at_work[name]
            self._plan(self._elapsed() + ready_after, lambda: self._become_ready(name, run))

    def _become_ready(self, name: str, run: RunningNodes) -> None:
        if self._at_work.get(name) is run and name not in self._paused:
            self._change(name, Change("set", "readiness", "READY"))

    def _kill(self, name: str) -> None:
        nodes = self._at_work.pop(name)
        nodes.process.kill()
        nodes.stop()
        self._note("kill", name)

    def _pause(self, name: str) -> None:
        os.kill(self._at_work[name].process.pid, signal.SIGSTOP)
        self._paused.add(name)
        self._note("pause", name)

    def _wake(self, name: str) -> None:
        self._note("wake", name)  # before it speaks again
        os.kill(self._at_work[name].process.pid, signal.SIGCONT)
        self._paused.discard(name)

    def _cut(self, step: Step) -> None:
        one, other = ("saddr", "daddr") if step.direction == "from" else ("daddr", "saddr")
        host = self._host(step.node)
        ip, fragment = ("ip6", "nexthdr ipv6-frag") if ":" in host else ("ip", "frag-off & 0x3fff != 0")
        rule = f"{ip} {one} {host} "
        if step.peer:
            rule += f"{ip} {other} {self._host(step.peer)} "
        if step.fragments:
            rule += f"{ip} {fragment} "
        elif ip == "ip6":
            rule += "ip6 nexthdr != icmpv6 "  # hosts go on finding each other
        if step.percent < 100:
            rule += f"numgen random mod 100 < {step.percent} "
        self._drop(step.node, f"{rule}drop", at_switch=bool(self._switch) and not step.firewall)
        self._note("cut", step.node, direction=step.direction, rule=rule, **({"peer": step.peer} if step.peer else {}))

    def _drop(self, name: str, rules: str, *, at_switch: bool = False) -> None:
        """Add rules to the firewall of a node's host or of the switch; ``mend`` removes them."""
        # where a message arrives, not where it leaves: a capture has it, and its receiver does not
        family, hook = ("bridge", "forward") if at_switch else ("inet", "input")
        within, table = self._switch if at_switch else self._inside[name], f"{family} cut{self._place[name]}"
        chain = "{ chain arriving { type filter hook " + hook + " priority 0; " + rules + "; }; }"
        subprocess.run([*within, "nft", f"add table {table} {chain}"], check=True)
        self._tables.setdefault(name, set()).add((*within, "nft", f"delete table {table}"))

    def _probe(self, step: Step) -> None:
        node = self._nodes[step.peer]
        program = [sys.executable, "-c", "from scapy_chitchat.cli import main; main()"]
        asking = [*program, "probe", "--allow-remote", node["listen"], "--cluster", node["cluster_id"]]
        subprocess.run([*self._inside[step.node], *asking], check=True, stdout=subprocess.DEVNULL)
        self._note("probe", step.node, peer=step.peer)

    def _delay(self, step: Step) -> None:
        host = self._host(step.node)
        interface, large = VETH if self._switch else "lo", "ip length > 1500 " if step.fragments else ""
        arguments = (interface, host, step.delay, step.jitter, step.doubled, int(step.fragments))
        self._relays[step.node] = relaying(self._inside[step.node], *arguments)
        # what has not been through the relay is dropped where it arrives: a capture has it when it was sent
        self._drop(
            step.node, "; ".join(f"ip {end} {host} {large}ip ttl != {RELAYED} drop" for end in ("saddr", "daddr"))
        )
        self._note("delay", step.node, delay=step.delay, jitter=step.jitter, doubled=step.doubled)

    def _end_relay(self, name: str) -> None:
        relay = self._relays.pop(name)
        relay.terminate()
        relay.communicate()

    def _mend(self, name: str) -> None:
        self._note("mend", name)  # before it is heard again
        for command in self._tables.pop(name):
            subprocess.run(command, check=True)
        if name in self._relays:
            self._end_relay(name)

    def _host(self, name: str) -> str:
        return host_of(self._nodes[name])

    def _noting(self, fault: Fault) -> Callable[[], None]:
        def note() -> None:
            lasts = None if fault.until is None else fault.until - fault.since
            until = None if lasts is None else time.time() + lasts
            about = {"kind": fault.kind, "nodes": fault.nodes, "sides": fault.sides, "until": until}
            self.truth.append({"t": time.time(), "ev": "fault", **about})

        return note

    def _note_view(self, event: str, name: str, *parts: str) -> None:
        asked = time.time()
        state = self._at_work[name].ask(self._node_id(name), "state")
        shown = {"nodes": _nodes, "live": _ids, "dead": _ids}
        view = {"observer": self._node_id(name), **{part: shown[part](state[part]) for part in parts}}
        self._note(event, name, asked=asked, view=view)

    def _note(self, event: str, name: str, **details: Any) -> None:
        self.truth.append({"t": time.time(), "ev": event, "node": self._place[name], **details})


def _ids(nodes: list[dict[str, Any]]) -> list[str]:
    return [f"{node['node_id']}:{node['generation_id']}:{node['gossip_advertise_addr']}" for node in nodes]


def _nodes(nodes: list[dict[str, Any]]) -> list[dict[str, Any]]:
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
