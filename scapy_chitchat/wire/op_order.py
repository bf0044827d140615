# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks the order of a delta's operations. Layers and records have the same fields, so this works for both."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any


def first_misplaced(
    delta: Iterable[Any], node_op: type[Any], key_value_op: type[Any], set_max_version_op: type[Any]
) -> tuple[int, str, str] | None:
    """Return the index, finding code and reason for the first operation that is out of sequence, or None.

    A delta must start with a Node operation and have only one section per node. Versions must increase in a section.
    The other arguments are the classes of the operations, either the layers or the records.
    """
    known: set[tuple[str, int, str]] = set()
    highest = None
    for index, op in enumerate(delta):
        if type(op) is node_op:
            node = (op.node_id, op.generation_id, op.gossip_advertise_addr)
            if node in known:
                return index, "duplicate-node", f"a second section for node {op.node_id!r}"
            known.add(node)
            highest = 0
        elif highest is None:
            return index, "no-node", "there is no Node operation before this one"
        elif type(op) is set_max_version_op:
            highest = op.max_version
        elif type(op) is key_value_op:
            if op.version <= highest:
                reason = f"version {op.version} of key {op.key!r} is not higher than the previous version, {highest}"
                return index, "version-order", reason
            highest = op.version
    return None
