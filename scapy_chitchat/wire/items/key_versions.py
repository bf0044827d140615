# SPDX-License-Identifier: GPL-2.0-or-later
"""Fills in the versions of the keys that the user hasn't numbered, because nodes drop a delta unless they increase.

An unset version is one more than the version of the operation before it, which for a NodeOp is its
``from_version_excluded``. Like a length, it stays None in the packet, so it follows later edits to the delta.
"""

from numbers import Integral
from typing import Any

from scapy.base_classes import SetGen
from scapy.packet import Packet

from scapy_chitchat.wire.items.nesting import NO_PAYLOAD


def is_key(op: Packet) -> bool:
    """Return whether ``op`` is a KeyValueOp. This is for the modules that layers.py imports."""
    return _version_field(op) == "version"


def numbered_items(items: list[Any]) -> list[Any]:
    """Return the items of a delta as they are sent. Those with an unset version are replaced by numbered copies."""
    if not _needs_numbering(items):
        return items
    numbered = list(items)
    version = 0
    for index, item in enumerate(items):
        if not isinstance(item, Packet):
            continue  # we don't look inside raw bytes
        if any(map(_is_unset, item.iterpayloads())):
            numbered[index] = item.copy()
        for op in numbered[index].iterpayloads():  # an item may be a stack, such as NodeOp() / KeyValueOp()
            if _is_unset(op):
                op.fields["version"] = version + 1
            version = _version_after(op, version)
    return numbered


def numbered_alone(op: Any) -> Any:
    """Return an operation as it is sent outside of a delta, where only the layers below it come before it."""
    if not _is_unset(op):
        return op
    copy = op.copy()
    copy.fields["version"] = _version_below(op) + 1
    return copy


def _version_below(op: Packet) -> int:
    below = op.underlayer
    if below is None:
        return 0
    version = _version_below(below)
    return version + 1 if _is_unset(below) else _version_after(below, version)


def _version_after(op: Packet, before: int) -> int:
    """Return the version that a section has reached after ``op``. If ``op`` has no number, that is still ``before``."""
    name = _version_field(op)
    if not name:
        return before
    value = next(iter(SetGen(op.getfieldval(name))), None)  # if there are several values, a build sends the first
    return int(value) if isinstance(value, Integral) else before


def _needs_numbering(items: list[Any]) -> bool:
    # Every build asks this about up to thousands of items, so rule out the ordinary keys as cheaply as possible.
    try:
        suspects = [op for op in items if op.fields.get("version") is None or op.payload is not NO_PAYLOAD]
    except AttributeError:
        suspects = [op for op in items if isinstance(op, Packet)]
    return any(_is_unset(op) for item in suspects for op in item.iterpayloads())


def _is_unset(op: Packet) -> bool:
    return is_key(op) and op.getfieldval("version") is None


def _version_field(op: Packet) -> str:
    """Return the name of the field with an operation's version, as its layer declares it, or "" if it has none."""
    return getattr(type(op), "_version_field", "")
