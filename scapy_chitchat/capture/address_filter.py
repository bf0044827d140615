# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognises the sender or receiver that a user named by address, address and port, or node_id, with wildcards."""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import lru_cache, partial

from scapy_chitchat.net.addresses import as_in_packets
from scapy_chitchat.util.text import Patterns, each_of, matches


class End:
    """A sender or receiver that a user named: by address, by address and port, or by node_id."""

    def __init__(self, patterns: Patterns, addresses: set[str] | None = None) -> None:
        """Take one or more patterns, maybe with wildcards. Without any, every address matches.

        ``addresses``: addresses with ports that match as well. ``learn`` adds more to this set of the caller.
        """
        self.patterns = each_of(patterns)
        self.means = lru_cache(maxsize=4096)(partial(matches, (*self.patterns, *map(as_in_packets, self.patterns))))
        """Returns True if a node_id or an address matches the pattern. The results are cached."""
        self._addresses = set() if addresses is None else addresses

    def learn(self, addresses: Iterable[str | None]) -> None:
        """Add addresses that digests have for a node that the user named. None, from a damaged digest, is ignored."""
        self._addresses.update(map(as_in_packets, filter(None, addresses)))

    def is_at(self, address: str, address_and_port: str) -> bool:
        """Return True if this address belongs to the sender or receiver that the user named."""
        return (
            not self.patterns
            or self.means(address)
            or self.means(address_and_port)
            or address_and_port in self._addresses
        )


def names_a_node(patterns: Patterns) -> bool:
    """Return True if a pattern can only be a node_id, because no IP address or port looks like it."""
    return not all(map(_LIKE_ADDRESS.fullmatch, map(as_in_packets, each_of(patterns))))


_LIKE_ADDRESS = re.compile(r"[0-9.*?]+|[0-9a-fA-F.*?\[\]]*:[0-9a-fA-F.:*?\[\]]*")
