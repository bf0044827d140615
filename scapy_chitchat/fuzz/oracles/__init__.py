# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds faults in a target that still answers: in its state, and in what messages cost it.

Read costs.py first, the shortest oracle. Each has the methods ``begin`` and ``check``, yields failures from
failures/catalogue.py, and is listed in ``all_oracles`` below. delayed_failures.py waits for an application that fails
only some time after the messages.
"""

from __future__ import annotations

from scapy_chitchat.fuzz.oracles.amplification import Amplification
from scapy_chitchat.fuzz.oracles.costs import Costs
from scapy_chitchat.fuzz.oracles.generations import OwnGeneration, Strangers
from scapy_chitchat.fuzz.oracles.neighbours import Neighbours
from scapy_chitchat.fuzz.oracles.witness import Witness
from scapy_chitchat.fuzz.targets.port import free_address
from scapy_chitchat.fuzz.targets.target import Oracle, Target
from scapy_chitchat.net.udp import Address
from scapy_chitchat.util.arguments import check_number

__all__ = ["all_oracles", "watched_target"]


def all_oracles() -> tuple[Oracle, ...]:
    """Return an oracle of each kind. They remember what they have seen, so every target needs oracles of its own."""
    return (Witness(), OwnGeneration(), Strangers(), Amplification(), Costs(), Neighbours())


def watched_target(
    address: Address | str,
    command: str = "",
    cluster_id: str | None = None,
    patience: float = 5.0,
    nodes: int = 1,
    *,
    allow_remote: bool = False,
) -> Target:
    """Return a Target with all failure checks enabled, plus ``nodes - 1`` neighbours that run the same command.

    See Target for the other arguments.
    """
    check_number("nodes", nodes, 1, whole=True)
    target = Target(address, command, cluster_id, patience, all_oracles(), allow_remote=allow_remote)
    target.neighbours = [
        Target(free_address(target.address), command, name=f"neighbour-{number}") for number in range(1, nodes)
    ]
    return target
