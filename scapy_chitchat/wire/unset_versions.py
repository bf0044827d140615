# SPDX-License-Identifier: GPL-2.0-or-later
"""Warns if nodes will drop a message because its author didn't give a key a version.

We can't number the keys instead, because that would change the bytes of existing scripts. Versions that were chosen,
dissected or fuzzed never cause a warning, since building invalid messages is one of the things that the layers are for.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from typing import Any

from scapy.error import log_runtime
from scapy.packet import Packet

_SHORT_DELTA = 100


def warn_of_unset_versions(delta: Any, key_layer: type[Packet], max_version_layer: type[Packet]) -> None:
    """Check the items of a ``delta`` that has been built. The layers are passed in because layers.py imports us."""
    if not isinstance(delta, list):
        return
    # Following the sections would slow down the building of a long delta, so we first check if there is any need.
    if len(delta) > _SHORT_DELTA and not _has_key_without_version(delta, key_layer):
        return
    if _is_out_of_order(delta, key_layer, max_version_layer):
        _warn()


def _has_key_without_version(delta: list[Any], key_layer: type[Packet]) -> bool:
    try:
        suspects = [item for item in delta if "version" not in item.fields]
    except AttributeError:  # some items are bytes
        suspects = delta
    return any(type(op) is key_layer and _is_unset(op) for op in _layers(suspects))


def _layers(items: list[Any]) -> Iterator[Any]:
    """Yield each operation, even if several are joined into one item, as in ``NodeOp() / KeyValueOp()``."""
    for item in items:
        yield from item.iterpayloads() if isinstance(item, Packet) else [item]


def _is_unset(key: Packet) -> bool:
    return "version" not in key.fields


def _is_out_of_order(delta: list[Any], key_layer: type[Packet], max_version_layer: type[Packet]) -> bool:
    """Return True if a key's version isn't higher than the one before it, and either of the two was left unset."""
    previous: object = None
    was_unset = False
    for op in _layers(delta):
        if type(op) is key_layer:
            are_known = isinstance(previous, int) and isinstance(op.version, int)  # after fuzz(), they are random
            if are_known and op.version <= previous and (was_unset or _is_unset(op)):
                return True
            previous, was_unset = op.version, _is_unset(op)
        elif type(op) is max_version_layer:
            previous, was_unset = op.max_version, False
        else:  # a new section, or bytes that may start one
            previous, was_unset = None, False
    return False


@cache  # so that it only warns once
def _warn() -> None:
    log_runtime.warning(
        "Nodes will drop this chitchat message: each KeyValueOp needs a higher version than the operation before it, "
        "but the default is always 1. Set version=1, version=2 and so on."
    )
