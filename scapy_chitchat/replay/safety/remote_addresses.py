# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the addresses that a node would read in a message, even in an invalid or huge one. gate.py has the rules."""

from collections.abc import Collection, Iterable
from typing import Any, NamedTuple

from scapy_chitchat.net.hosts import has_other_host, may_have_domain, may_have_host, value_may_have_host
from scapy_chitchat.net.targets import stays_here
from scapy_chitchat.records.checks import CODES
from scapy_chitchat.records.classes import DeltaItem, NodeOp
from scapy_chitchat.records.codec import WITH_OWN_ADDRESS, DecodeError, decode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.outlines import outline, subject
from scapy_chitchat.records.sections import delta_of, keys_of, named_nodes
from scapy_chitchat.records.skimming import Skimmed, SkimOutcome, skim_streams
from scapy_chitchat.wire.encoding.stream import DISPUTED_ERROR

LARGEST_DECODED = 1024 * 1024
"""We don't decode more bytes than this, because a hostile message would take us longer than it takes the node."""


def any_remote(nodes: Iterable[ChitchatId], reader_address: str = "") -> bool:
    """Return True if one of ``nodes`` may be on another machine. The node at ``reader_address`` does not count."""
    return not all(stays_here(node.gossip_advertise_addr, reader_address) for node in nodes)


class HeardNodes(NamedTuple):
    """The nodes that a node learns of when it reads a message, and whether one may be on another machine."""

    nodes: Collection[ChitchatId]
    """The nodes that the message mentions. Empty if the message is invalid."""
    elsewhere: bool
    """True if an address may be on another machine, even if only other chitchat versions would read it. Addresses in
    keys and values count too, because the node's application may connect to them. So does a part of the message that a
    node might read but we can't."""


def heard_nodes(data: bytes, reader_address: str = "") -> HeardNodes:
    """Return the nodes that the node at ``reader_address`` learns of when it reads a message."""
    try:  # an outline is much cheaper than decoding, but only shows the addresses of digest entries and sections
        parts = outline(data, LARGEST_DECODED)
        in_digest = parts.digest[0].heads if parts.digest else ()
        nodes: Collection[ChitchatId] = [*in_digest, *(subject(section, parts.version) for section in parts.delta)]
        if (parts.type, parts.version) not in WITH_OWN_ADDRESS and not may_have_host(b"".join(parts.delta)):
            return HeardNodes(nodes, any_remote(nodes, reader_address))
    except ValueError:  # an unusual message, which a node may accept all the same
        pass
    try:
        message = decode(data, limit=LARGEST_DECODED)
    except DecodeError as error:
        return HeardNodes((), _undecoded_may_lead_elsewhere(data, error, reader_address))
    nodes = named_nodes(message)
    return HeardNodes(nodes, any_remote(nodes, reader_address) or _has_evident_host(delta_of(message)))


def _has_evident_host(operations: Iterable[DeltaItem]) -> bool:
    """Return True if a key or value names another machine. Bare words don't count, since cases put them anywhere."""
    pairs = keys_of(operations)
    keys = " ".join([op.key for op in pairs])
    values = " ".join([op.value for op in pairs])
    # This is much faster than checking them one by one.
    has_sign = (
        may_have_host(keys.encode()) or value_may_have_host(values) or may_have_domain(f"{keys} {values}".encode())
    )
    return has_sign and any(has_other_host(op.key, op.value) for op in pairs)


def _undecoded_may_lead_elsewhere(data: bytes, error: DecodeError, reader_address: str) -> bool:
    """Return False if we know that a message that we can't decode is dropped, or has no remote address or host."""
    if has_remote_address_before(error, reader_address):
        return True
    decoded: dict[str, Any] = error.read_values | error.left_out_values
    if _has_evident_host(decoded.get("delta", ())):
        return True
    streams = unchecked_streams(data, error)
    if not streams:
        return False
    if (decoded.get("type"), decoded.get("version")) in WITH_OWN_ADDRESS:
        return True  # the identity may come after the point where we gave up
    has_read_digest = "digest" in error.read_values and error.stream != "digest"
    if "digest" in streams and not has_read_digest:
        return True  # even if it is corrupt: a digest introduces members, and an older libzstd might read it
    if "delta" not in streams:
        return False

    # The fuzzer makes deltas huge or corrupt on purpose, so look closer rather than holding all of those back.
    outcome, operations = streams["delta"]
    if outcome is SkimOutcome.DISPUTED:
        return False
    if outcome is not SkimOutcome.READ:
        return True
    nodes = (id_of(op) for op in operations if type(op) is NodeOp)
    return any_remote(nodes, reader_address) or _has_evident_host(operations)


def has_remote_address_before(error: DecodeError, reader_address: str = "") -> bool:
    """Return True if the part of a message that was decoded before ``error`` has the address of another machine.

    That matters even if the message is invalid, because chitchat 0.9 accepts some that later releases drop.
    ``reader_address``: the address of the receiving node, which doesn't count.
    """
    decoded: dict[str, Any] = error.read_values | error.left_out_values
    items = (*decoded.get("digest", ()), *decoded.get("delta", ()))
    addresses = [item.gossip_advertise_addr for item in items if hasattr(item, "gossip_advertise_addr")]
    if "gossip_advertise_addr" in decoded:
        addresses.append(decoded["gossip_advertise_addr"])
    return not all(stays_here(address, reader_address) for address in addresses)


def unchecked_streams(data: bytes, error: DecodeError) -> dict[str, Skimmed]:
    """Return the compressed lists of a message, by name, if a node might read past the point where we gave up.

    The result is empty if every node drops the message, or nothing after ``error`` could make it contact anyone.
    """
    is_own_limit = CODES[error.code].severity != "error"
    is_disputed = error.code == "bad-zstd" and DISPUTED_ERROR in error.reason
    if not (is_own_limit or is_disputed):
        return {}
    return skim_streams(data) or {}
