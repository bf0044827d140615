# SPDX-License-Identifier: GPL-2.0-or-later
"""The names under which a cluster's nodes appear on the screen."""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

from scapy_chitchat.cluster import ClusterState
from scapy_chitchat.net.addresses import as_in_packets
from scapy_chitchat.util.text import printable, short_names

_NARROWEST, _WIDEST = 20, 40
"""The limits for the length of a name. Between them, it may take up a quarter of the terminal's width."""


class NodeNames(NamedTuple):
    """Turns node_ids and addresses into printable names that are short enough for the terminal."""

    shortened: Mapping[str, str] = frozendict()
    """The short form of each printable name that has one. The longest come first, as one may contain another."""
    by_address: Mapping[str, str] = frozendict()
    """The node_id at each address."""

    def of(self, node_id: str) -> str:
        """Return the name of a node."""
        name = printable(node_id)
        return self.shortened.get(name, name)

    def at(self, address: str) -> str:
        """Return the name of the node at an address, or the address itself if we don't know of one."""
        return self.of(self.by_address.get(address, address))

    def within(self, sentence: str) -> str:
        """Shorten the names in a sentence that is already printable."""
        for name, short in self.shortened.items():
            sentence = sentence.replace(name, short)
        return sentence


def names_for(state: ClusterState, all_states: Sequence[ClusterState], width: int) -> NodeNames:
    """Return the names for one cluster on a terminal with ``width`` columns. Its nodes may contact other clusters."""
    max_length = max(_NARROWEST, min(width // 4, _WIDEST))
    shortened = _shortened(frozenset(node.node_id for node in state.nodes), max_length)
    # If an address has been reused, the last node with it wins.
    nodes = [*other.nodes for other in all_states if other is not state]
    nodes += sorted(state.nodes, key=lambda node: node.run == "current")
    return NodeNames(shortened, {as_in_packets(node.gossip_advertise_addr): node.node_id for node in nodes})


@lru_cache(maxsize=1)
def _shortened(node_ids: frozenset[str], max_length: int) -> Mapping[str, str]:
    short = short_names(map(printable, sorted(node_ids)), max_length)
    return {name: short[name] for name in sorted(short, key=len, reverse=True) if short[name] != name}
