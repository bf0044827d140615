# SPDX-License-Identifier: GPL-2.0-or-later
"""Matches a sender or receiver that the user specified by address, by address and port, or by node_id."""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import lru_cache, partial

from scapy_chitchat.net.addresses import as_in_packets
from scapy_chitchat.util.text import Patterns, as_patterns, matches


class End:
    """One end of a conversation, as the user specified it: by address, by address and port, or by node_id."""

    def __init__(self, patterns: Patterns, addresses: set[str] | None = None) -> None:
        """Take one or more patterns, which may contain wildcards. With no patterns, every address matches.

        ``addresses``: further IP:PORT strings that match. The set isn't copied, so the caller sees what ``learn`` adds.
        """
        self.patterns = as_patterns(patterns)
        self.means = lru_cache(maxsize=4096)(partial(matches, (*self.patterns, *map(as_in_packets, self.patterns))))
        """Returns True if a node_id or an address matches the pattern. The results are cached."""
        self._addresses = set() if addresses is None else addresses

    def learn(self, addresses: Iterable[str | None]) -> None:
        """Add the addresses that digests list for a matching node. None, from a damaged digest, is ignored."""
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
    return not all(map(_LIKE_ADDRESS.fullmatch, map(as_in_packets, as_patterns(patterns))))


_LIKE_ADDRESS = re.compile(r"[0-9.*?]+|[0-9a-fA-F.*?\[\]]*:[0-9a-fA-F.:*?\[\]]*")
