# SPDX-License-Identifier: GPL-2.0-or-later
"""The identity of a run of a node."""

from typing import NamedTuple, Protocol


class ChitchatId(NamedTuple):
    """A node's identity. It changes on every restart, so other nodes treat a restarted node as a new one."""

    node_id: str
    """The node's name, which stays the same across restarts."""
    generation_id: int
    """Identifies one run of the node. It's normally higher after each restart."""
    gossip_advertise_addr: str
    """The IP address and UDP port at which other nodes reach it, such as 10.0.0.1:7280."""


class Identified(Protocol):
    """Something with the identity of a node: an entry of a digest, a Node operation, a member."""

    @property
    def node_id(self) -> str:
        """The name of the node."""

    @property
    def generation_id(self) -> int:
        """The number of the node's start: a later start has a higher number."""

    @property
    def gossip_advertise_addr(self) -> str:
        """The IP address and port at which other nodes reach this node."""


def id_of(part: Identified) -> ChitchatId:
    """Return the identity of the node that a part of a message is about."""
    return ChitchatId(part.node_id, part.generation_id, part.gossip_advertise_addr)
