# SPDX-License-Identifier: GPL-2.0-or-later
"""Accessors for the digest and delta of any message, and for the sections of a delta.

A *section* is a Node operation and the operations that follow it, up to the next one. They all apply to that node.
"""

from collections.abc import Callable, Iterable, Sequence
from itertools import pairwise
from typing import Any, cast, get_args

import msgspec
from msgspec import structs

from scapy_chitchat.records.classes import DeltaItem, KeyValueOp, Message, NodeDigest, NodeOp, SetMaxVersionOp
from scapy_chitchat.records.identity import ChitchatId, Identified, id_of

type Change = KeyValueOp | SetMaxVersionOp
"""An operation within a section."""

TYPES_WITH_DELTA = frozenset(record.__name__ for record in get_args(Message) if "delta" in record.__struct_fields__)


def body_id_of(message: Message | None) -> ChitchatId | None:
    """Return the node identity that a message has outside its digest and delta, should the protocol ever gain one."""
    if not getattr(message, "gossip_advertise_addr", None):  # it is UNSET in the protocol versions without it
        return None
    return id_of(cast("Identified", message)) if hasattr(message, "node_id") else None


def digest_of(message: Message | None) -> tuple[NodeDigest, ...]:
    """Return the digest of a message; an empty tuple if the message is None or has no digest."""
    return message.digest if message is not None and hasattr(message, "digest") else ()


def delta_of(message: Message | None) -> tuple[DeltaItem, ...]:
    """Return the delta of a message; an empty tuple if the message is None or has no delta."""
    return message.delta if message is not None and hasattr(message, "delta") else ()


class Section(msgspec.Struct, frozen=True, gc=False):
    """The part of a delta that is about one node."""

    node: NodeOp
    changes: Sequence[Change]
    """The operations after the Node operation."""
    place: int
    """The index of the Node operation in the delta."""

    @property
    def reached(self) -> int:
        """The version that the node has after the section; 0 if no operation has a version."""
        for change in reversed(self.changes):
            if version := reached(change):
                return version
        return 0

    def about(self, node: ChitchatId) -> Section:
        """Return the same section, but about ``node``."""
        if id_of(self.node) == node:
            return self
        whose = {"node_id": node.node_id, "generation_id": node.generation_id}
        changes = [structs.replace(change, **whose) for change in self.changes]
        return structs.replace(self, node=identified(self.node, node), changes=changes)


def joined(delta: Iterable[Section]) -> tuple[DeltaItem, ...]:
    """Flatten sections into a delta. This is the inverse of ``sections``."""
    return tuple(op for section in delta for op in (section.node, *section.changes))


def reached(change: Change) -> int:
    """Return the version that a node has after the operation ``change``; 0 if the operation has no version."""
    if type(change) is KeyValueOp:
        return change.version
    return change.max_version if type(change) is SetMaxVersionOp else 0


def keys_of(operations: Iterable[DeltaItem]) -> list[KeyValueOp]:
    """Return the changes that these operations make to keys."""
    return [op for op in operations if type(op) is KeyValueOp]


def sections(delta: Sequence[DeltaItem]) -> list[Section]:
    """Return the sections of a delta. Raises ValueError if the delta does not begin with a Node operation."""
    starts = [place for place, op in enumerate(delta) if type(op) is NodeOp]
    if delta and not (starts and starts[0] == 0):
        raise ValueError("the delta has an operation before its first Node operation, so it doesn't belong to any node")
    operations = cast("Sequence[Any]", delta)
    ends = pairwise([*starts, len(delta)])
    return [Section(operations[start], operations[start + 1 : end], start) for start, end in ends]


# --- other identities ---


def identified[Named: (NodeDigest, NodeOp)](part: Named, node: ChitchatId) -> Named:
    """Return a digest entry or Node operation with the identity ``node`` instead of its own."""
    return part if id_of(part) == node else structs.replace(part, **node._asdict())


def with_ids[AnyMessage: Message](message: AnyMessage, new: Callable[[ChitchatId], ChitchatId]) -> AnyMessage:
    """Return a copy of the message in which each node identity ``x`` is replaced by ``new(x)``."""
    changes: dict[str, object] = {}
    if node := body_id_of(message):
        changes.update(new(node)._asdict())
    if hasattr(message, "digest"):
        changes["digest"] = tuple(identified(entry, new(id_of(entry))) for entry in message.digest)
    if hasattr(message, "delta"):
        renamed = (section.about(new(id_of(section.node))) for section in sections(message.delta))
        changes["delta"] = joined(renamed)
    return structs.replace(message, **changes)


def named_nodes(message: Message | None) -> list[ChitchatId]:
    """Return the nodes in a message's digest, delta and other fields, in that order; an empty list for None."""
    nodes = [*map(id_of, digest_of(message)), *(id_of(item) for item in delta_of(message) if type(item) is NodeOp)]
    if node := body_id_of(message):
        nodes.append(node)
    return nodes
