# SPDX-License-Identifier: GPL-2.0-or-later
"""The errors for edits to a message that was only partly dissected. Each says how to drop the rest on purpose."""

from collections.abc import Iterator
from itertools import pairwise

from scapy.packet import Packet

from scapy_chitchat.wire.conditions import ABSENT, inner
from scapy_chitchat.wire.errors import UnbuildableError
from scapy_chitchat.wire.field_contract import holds_items
from scapy_chitchat.wire.fields import measured_by
from scapy_chitchat.wire.items.nesting import is_unread


def partial_dissection_error(pkt: Packet, name: str, rest: Packet) -> UnbuildableError:
    """Return the error for a field that can't be re-encoded, because we don't know what the unread ``rest`` holds."""
    return UnbuildableError(
        f"{type(pkt).__name__}.{name} cannot be rebuilt, because only part of the message was dissected "
        f"({rest.reason}). To drop the rest of the message, remove the {rest.name} packet from its list"
        f"{_incomplete_item(pkt, rest)}"
    )


def missing_list_error(pkt: Packet, name: str, absent_field: str) -> UnbuildableError:
    """Return the error for an edit to the list ``name``, whose count or blocks (``absent_field``) weren't read."""
    steps = [*_steps_to_drop_rest(pkt, name), *_steps_to_complete(pkt, absent_field)]
    return UnbuildableError(
        f"{type(pkt).__name__}.{name} was changed, but the message was not dissected that far ({pkt.trouble.reason}). "
        f"To drop the rest of the message, {' and then '.join(steps)}"
    )


def missing_body_error(name: str, rest: Packet) -> UnbuildableError:
    """Return the error for an edit to the list ``name`` of a message whose whole body is the unread ``rest``."""
    return UnbuildableError(
        f"{name} cannot be set, because the body of the message was not dissected ({rest.reason}). To drop the rest "
        "of the message, assign a new body to the payload of the Chitchat layer"
    )


def _steps_to_drop_rest(pkt: Packet, edited_list: str) -> Iterator[str]:
    """Yield what the user has to do to get rid of the bytes at which dissection stopped, if they are still there."""
    for field in map(inner, pkt.fields_desc):
        if not holds_items(field):
            continue
        if field.name != edited_list and pkt.fields.get(field.blocks_from) is ABSENT:
            continue  # the gap of a list that dissection never reached isn't sent anyway
        items = pkt.fields.get(field.name)
        if isinstance(items, list) and items and is_unread(items[-1]):
            yield f"remove the {items[-1].name} packet from {field.name}{_incomplete_item(pkt, items[-1])}"
    if is_unread(pkt.payload):
        yield f"remove the {pkt.payload.name} layer"


def _steps_to_complete(pkt: Packet, last_field: str) -> Iterator[str]:
    """Yield the steps that get the missing counts and blocks computed, up to and including ``last_field``."""
    for field in map(inner, pkt.fields_desc):
        if measured_by(field) and pkt.fields.get(field.name) is ABSENT:
            yield f"del {field.name}"
        if field.name == last_field:
            return


def _incomplete_item(pkt: Packet, rest: Packet) -> str:
    """Return a clause about the item in which dissection stopped, or "" if ``rest`` comes after a complete one."""
    lists = [value for value in pkt.fields.values() if isinstance(value, list)]
    for items in lists:
        for item, following in pairwise(items):
            if following is rest and isinstance(item, Packet) and ABSENT in item.fields.values():
                return ", along with the incomplete item before it"
    return ""
