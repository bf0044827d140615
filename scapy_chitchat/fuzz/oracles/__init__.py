# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds faults in a node that still answers: corrupted state, excessive resource use, and damage to other nodes.

An *oracle* records a baseline in ``begin``. After each batch of cases, ``check`` compares the node with that baseline,
and yields failures from failures/catalogue.py. For example, if the node's own max_version jumps from 7 to 2^63, it
can't have got there by writing keys, so the OwnGeneration oracle yields OWN_VERSION.

Read costs.py first, as it is simple. A new one has to be listed in ``all_oracles`` below. delayed_failures.py is
not an oracle: it waits for applications that only fail some time after the messages.
"""

from scapy_chitchat.fuzz.oracles.amplification import Amplification
from scapy_chitchat.fuzz.oracles.costs import Costs
from scapy_chitchat.fuzz.oracles.generations import OwnGeneration, Strangers
from scapy_chitchat.fuzz.oracles.neighbours import Neighbours
from scapy_chitchat.fuzz.oracles.witness import Witness
from scapy_chitchat.fuzz.targets.port import free_addresses
from scapy_chitchat.fuzz.targets.target import Oracle, Target
from scapy_chitchat.net.udp import Address
from scapy_chitchat.util.arguments import check_number


def all_oracles() -> tuple[Oracle, ...]:
    """Return one oracle of each kind. They are stateful, so every target needs its own."""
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
    """Return a ``Target`` with all failure checks enabled. This is the usual way to create one.

    ``nodes``: the size of the cluster. The other nodes run the same command. ``address``, ``command``, ``cluster_id``,
    ``patience``, ``allow_remote``: see ``Target``.
    """
    check_number("nodes", nodes, 1, whole=True)
    target = Target(address, command, cluster_id, patience, all_oracles(), allow_remote=allow_remote)
    addresses = free_addresses(target.launcher.address)
    target.neighbours = [Target(next(addresses), command, name=f"neighbour-{number}") for number in range(1, nodes)]
    return target
