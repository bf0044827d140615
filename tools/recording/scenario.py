# SPDX-License-Identifier: GPL-2.0-or-later
"""Defines the format of a scenario for tools.record: which nodes to run, and what to do to them when.

The built-in scenarios are in scenarios.py. To record your own, write a JSON file with the fields of ``Scenario``.
"""

from typing import Any, Literal

import msgspec

Node = dict[str, Any]
"""A node's settings, as described in tests/peer/README.md. If two nodes share a node_id, give each a ``name``."""


def name_of(node: Node) -> str:
    """Return the name that steps use to refer to a node."""
    return str(node.get("name", node["node_id"]))


def host_of(node: Node) -> str:
    """Return the IP address that a node listens on, or its advertised address if it listens on 0.0.0.0."""
    listen_address = str(node["listen"])
    address = str(node["advertise"]) if listen_address.startswith("0.0.0.0:") else listen_address
    return address.rpartition(":")[0].strip("[]")


Action = Literal["start", "kill", "pause", "wake", "cut", "mend", "set", "delete"]
"""What a step can do to a node.

- ``start`` and ``kill`` start and kill its process.
- ``pause`` and ``wake`` suspend and resume its process.
- ``cut`` adds a firewall rule that drops its traffic, and ``mend`` removes the rule.
- ``set`` and ``delete`` change one of its keys.
"""


class Step(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An action to perform on one node at a given time."""

    at: float
    """The time in seconds, counted from when the initial nodes are all running."""
    do: Action
    node: str
    direction: Literal["from", "to"] = "from"
    """For ``cut``, whether to drop packets from the node or to it. Dropped packets still appear in the capture."""
    peer: str = ""
    """For ``cut``, limits the rule to traffic with this other node."""
    key: str = ""
    value: str = ""
    times: int = 1
    """For ``set``, how many copies of ``value`` to concatenate, which is a short way to write a large value."""


class Scenario(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A set of nodes, and the steps to perform on them during a recording.

    A single group of nodes shares a loopback interface with an MTU of 1500. Two groups run at opposite ends of a veth
    pair, and only the traffic between the groups is captured.
    """

    ends: list[list[Node]]
    """One or two groups of nodes. They all start right away, except those whose first step is ``start``."""
    seconds: float = 8
    """The duration of the recording, unless ``--seconds`` overrides it."""
    steps: list[Step] = []
    changes: float = 2
    """The number of key changes per node per second. It doesn't apply to nodes with their own ``workload`` setting."""
    words: Literal["plain", "quickwit"] = "plain"
    """Whether those changes use random keys and values, or imitate Quickwit's (including ``readiness``)."""
    tunnel: Literal["", "vxlan", "geneve"] = ""
    """The type of tunnel between the two groups, if any. Traffic is captured both outside and inside it."""
    looks: float = 1
    """How often to ask each node which members it considers live, in seconds."""

    def __post_init__(self) -> None:
        """Raise ValueError if the network or a step is impossible, such as waking a node that isn't paused."""
        if len(self.ends) > 2:
            raise ValueError("a scenario can't have more than two ends")
        if self.tunnel and len(self.ends) != 2:
            raise ValueError("a tunnel needs two ends")
        names = [name_of(node) for end in self.ends for node in end]
        states = {name: _STOPPED if name in self.late_starters() else _RUNNING for name in names}
        for step in self._process_steps():
            required, next_state = _TRANSITIONS[step.do]
            state = states.get(step.node, "no node of this scenario")
            if state != required:
                raise ValueError(f"at {step.at} s, {step.do} needs {step.node} to be {required}, but it is {state}")
            states[step.node] = next_state

    def late_starters(self) -> set[str]:
        """Return the names of the nodes that don't run from the beginning, because their first step is ``start``."""
        latest_first = sorted(self._process_steps(), key=lambda step: step.at, reverse=True)
        first_actions = {step.node: step.do for step in latest_first}  # earlier steps overwrite later ones
        return {name for name, action in first_actions.items() if action == "start"}

    def _process_steps(self) -> list[Step]:
        """Return the steps that act on a node's process rather than on the firewall, in time order."""
        steps = [step for step in self.steps if step.do in _TRANSITIONS]
        return sorted(steps, key=lambda step: step.at)


_STOPPED, _RUNNING, _PAUSED = "stopped", "running", "paused"

_TRANSITIONS = {
    "start": (_STOPPED, _RUNNING),
    "kill": (_RUNNING, _STOPPED),
    "pause": (_RUNNING, _PAUSED),
    "wake": (_PAUSED, _RUNNING),
    "set": (_RUNNING, _RUNNING),
    "delete": (_RUNNING, _RUNNING),
}
"""The state that a node's process must be in before each action, and its state afterward."""
