# SPDX-License-Identifier: GPL-2.0-or-later
"""Matches a sender or receiver that the user specified by address, address and port, network or node_id."""

import re
from contextlib import suppress
from functools import lru_cache, partial
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network

from scapy_chitchat.capture.origins.address_owners import Owner
from scapy_chitchat.net.addresses import as_in_packets, join_address
from scapy_chitchat.util.text import Patterns, as_patterns, matches


class End:
    """One end of a conversation, as the user specified it: by address, address and port, network or node_id."""

    def __init__(self, patterns: Patterns) -> None:
        """Take one or more patterns, which may contain wildcards. With no patterns, every address matches."""
        self.patterns = as_patterns(patterns)
        self.is_by_name = names_a_node(self.patterns)
        """Whether the user gave a node_id, rather than only addresses."""
        spellings = (*self.patterns, *map(as_in_packets, self.patterns))
        self._matches_text = lru_cache(maxsize=4096)(partial(matches, spellings))
        self._networks = [network for network in map(_network, self.patterns) if network]
        self.means = lru_cache(maxsize=4096)(self._means)
        """Returns True if a node_id or an address matches the pattern. The results are cached."""

    def _means(self, name: str | None) -> bool:
        if self._matches_text(name):
            return True
        with suppress(ValueError):  # it's not an IP address
            return any(ip_address(name or "") in network for network in self._networks)
        return False

    def is_at(self, ip: str, port: int, owner: Owner) -> bool:
        """Return True if one end of a message is the sender or receiver that the user named.

        ``owner``: the node that had the address at the time. If there are several candidates, any of them matches.
        """
        if isinstance(owner, frozenset):
            return any(self.is_at(ip, port, candidate) for candidate in owner)
        # A node_id can look like an address without being the node's own, so it isn't compared with the networks.
        return not self.patterns or self._matches_text(owner) or self.means(ip) or self.means(join_address(ip, port))


def names_a_node(patterns: Patterns) -> bool:
    """Return True if a pattern can only be a node_id, because no IP address or port looks like it."""
    return not all(_LIKE_ADDRESS.fullmatch(as_in_packets(text)) or _network(text) for text in as_patterns(patterns))


def _network(pattern: str) -> IPv4Network | IPv6Network | None:
    """Return the network in a pattern such as 10.0.0.0/24. With host bits, as in 127.0.0.1/1, it may be a node_id."""
    with suppress(ValueError):
        return ip_network(pattern) if "/" in pattern else None
    return None


_LIKE_ADDRESS = re.compile(r"[0-9.*?]+|[0-9a-fA-F.*?\[\]]*:[0-9a-fA-F.:*?\[\]]*")
