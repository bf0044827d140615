# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks whether a message would make a node contact other machines. A node gossips with every address it hears about.

Only loopback addresses are safe. Anything else may reach somebody else: multicast and broadcast addresses, IPv4
addresses embedded in IPv6 ones, link-local addresses without a zone, and the unspecified address, which other systems
treat differently from Linux. Even this machine's own network addresses are unsafe, because a program listening there
may belong to a larger cluster. The only exception is the address of the node that receives the message.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import NamedTuple

from scapy_chitchat.net.hosts import has_other_host, may_have_host
from scapy_chitchat.net.targets import stays_here
from scapy_chitchat.records.classes import KeyValueOp, Message, NodeOp
from scapy_chitchat.records.codec import DecodeError, decode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.outlines import outline, subject
from scapy_chitchat.records.sections import delta_of, digest_of
from scapy_chitchat.wire.stream import DISPUTED_ERROR

LARGEST_DECODED = 1024 * 1024
"""We don't decompress more bytes than this, because a hostile message would take us longer than it takes the node."""


def named_nodes(message: Message | None) -> list[ChitchatId]:
    """Return the nodes in the digest and the delta of a message, in their order there; an empty list for None."""
    return [*map(id_of, digest_of(message)), *(id_of(item) for item in delta_of(message) if type(item) is NodeOp)]


def any_remote(nodes: Iterable[ChitchatId], reader_address: str = "") -> bool:
    """Return True if one of ``nodes`` may be on another machine. The node at ``reader_address`` does not count."""
    return not all(stays_here(node.gossip_advertise_addr, reader_address) for node in nodes)


class HeardNodes(NamedTuple):
    """The nodes that a node learns of when it reads a message, and whether one may be on another machine."""

    nodes: Collection[ChitchatId]
    """The nodes that the message mentions. Empty if the message is invalid."""
    elsewhere: bool
    """True if an address may be on another machine, even if only other chitchat versions would read it. Addresses in
    keys and values count too, because the node's application may connect to them."""


def names_elsewhere(data: bytes, own: str = "") -> bool:
    """Return True if a message contains an address that may be on another machine.

    ``own``: the address of the receiving node, which doesn't count.
    """
    return heard_nodes(data, own).elsewhere


def heard_nodes(data: bytes, reader_address: str = "") -> HeardNodes:
    """Return the nodes that the node at ``reader_address`` learns of when it reads a message."""
    try:  # an outline is much cheaper than decoding, and is enough unless the keys or values may contain hosts
        parts = outline(data, LARGEST_DECODED)
        in_digest = parts.digest[0].heads if parts.digest else ()
        nodes: Collection[ChitchatId] = [*in_digest, *(subject(section, parts.version) for section in parts.delta)]
        if not may_have_host(b"".join(parts.delta)):
            return HeardNodes(nodes, any_remote(nodes, reader_address))
    except ValueError:  # an unusual message, which a node may accept all the same
        pass
    try:
        message = decode(data, limit=LARGEST_DECODED)
    except DecodeError as error:
        hosts = (has_other_host(op["key"], op["value"]) for op in error.partial.get("delta", ()) if "value" in op)
        return HeardNodes((), may_name_remote_address(error, reader_address) or any(hosts))
    nodes = named_nodes(message)
    hosts = (has_other_host(op.key, op.value) for op in delta_of(message) if type(op) is KeyValueOp)
    return HeardNodes(nodes, any_remote(nodes, reader_address) or any(hosts))


def may_name_remote_address(error: DecodeError, reader_address: str = "") -> bool:
    """Return True if a message that cannot be decoded may contain an address of another machine.

    Nodes of other versions may accept such a message. ``error``: the decoder's error, with the part that was decoded.
    ``reader_address``: the address of the receiving node, which doesn't count.
    """
    items = (*error.partial.get("digest", ()), *error.partial.get("delta", ()))
    addresses = [item["gossip_advertise_addr"] for item in items if item.get("gossip_advertise_addr")]
    hides_digest = node_may_read_further(error) and error.reason.startswith("digest")
    return hides_digest or not all(stays_here(address, reader_address) for address in addresses)


def node_may_read_further(error: DecodeError) -> bool:
    """Return True if a node might decompress what we couldn't, and find addresses there that we haven't checked."""
    return error.code == "stream-limit" or (error.code == "bad-zstd" and DISPUTED_ERROR in error.reason)
