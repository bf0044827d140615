# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates each class's attribute list for python.py, linking to other entries instead of repeating them."""

import inspect
import re
from collections.abc import Iterator
from itertools import takewhile
from typing import NamedTuple

from scapy.packet import Packet

from scapy_chitchat.cluster import Event
from scapy_chitchat.fuzz import Report
from scapy_chitchat.wire.fields import TagField
from scapy_chitchat.wire.layers import AboutNode
from scapy_chitchat.wire.packet.wire_packet import UnreadBytes
from scapy_chitchat.wire.protocol import DeltaOpTag, ProtocolVersion, one_of
from tools.reference import json_keys
from tools.reference.markdown import code, paragraph
from tools.reference.public_names import SHOWN, Name
from tools.reference.python_sources import member_definition
from tools.reference.python_text import find_name, heading, link, list_item
from tools.reference.python_types import INTERNAL, TYPE_NAME, display_type

_LAYER_FIELDS = {
    "Chitchat.version": f"The protocol version, {one_of(*map(int, ProtocolVersion))}. "
    "Nodes older than chitchat 0.12 only understand 0.",
    "Block.type": "1 for zstd-compressed data, 2 for uncompressed data, or 0 for the last block.",
    "KeyValueOp.version": "The version of this change. Each node numbers its own changes in sequence.",
    "Block.len": "The length of `data` on the wire, which is filled in for you.",
    "ip": "The IP address that the node advertises, to which other nodes send their gossip.",
    "port": "The UDP port at that address.",
    "status": "0 for Set, 1 for Delete (leaves a tombstone), or 2 for DeleteAfterTtl (stays readable until it's "
    "garbage-collected).",
    "digest": "A list of `NodeDigest` layers, one for each node that the sender knows.",
    "delta": "The changes that the receiver is missing, as a list of "
    f"{one_of(*(code(f'{tag.name}Op') for tag in DeltaOpTag))} layers.",
    "gossip_advertise_addr": "A shortcut for reading or setting `ip` and `port` as one string.",
}
"""Descriptions for layer fields that have no ``field_docs``, or that need different wording than in Wireshark."""

_UNREAD_BYTES_FIELDS = {
    "code": 'The kind of error, such as "string-short" (see docs/reference/findings.md).',
    "reason": "A sentence saying where dissection stopped, and why.",
    "load": "The bytes that weren't dissected.",
}
"""Descriptions for the fields of UnreadBytes. They are separate because a new field could have one of these names."""

_COMPUTED = "Filled in for you."
"""Marks computed fields such as lengths. The entries leave these out, because the introduction explains them."""

_SEE_TIMELINE = "These depend on the kind of event, and are described in the [JSON reference](json.md#timeline)."
_SEE_JSON_REPORT = "The same as the [keys of the JSON report](json.md#fuzz-run)."
_SHARED_DESCRIPTIONS = (_SEE_TIMELINE, _SEE_JSON_REPORT)
"""Descriptions that apply to many attributes, which are listed together in one item."""


class Attribute(NamedTuple):
    """A field or property, with its type and description. The type is empty for a Scapy field."""

    name: str
    type: str
    text: str


def attributes(name: Name) -> list[Attribute]:
    """Return the fields and properties of a class."""
    cls = name.thing
    if issubclass(cls, Packet):
        return list(_layer_fields(cls))
    return [_attribute(cls, member_name) for member_name in name.member_names() if not _is_method(cls, member_name)]


def methods_with_entries(name: Name) -> list[str]:
    """Return the methods that get their own headings. The ``as_*`` methods are listed with the attributes instead."""
    return [
        member_name
        for member_name in name.member_names()
        if _is_method(name.thing, member_name) and not member_name.startswith("as_")
    ]


def attribute_list(name: Name) -> Iterator[str]:
    """Yield the Markdown that lists a class's attributes, or nothing if it has none."""
    shown = [attribute for attribute in attributes(name) if attribute.text != _COMPUTED]
    if not shown:
        return
    yield "Fields:" if issubclass(name.thing, Packet) else "Attributes:"

    shared: list[Attribute] = []
    if other_entry := _entry_with_same_attributes(name, shown):
        shared = [attribute for attribute in attributes(other_entry) if attribute in shown]
        label = code(*(attribute.name for attribute in shared))
        yield list_item(label, f"As in {link(heading(other_entry), other_entry, name)}.")

    for attribute in shown:
        if attribute in shared or attribute.text in _SHARED_DESCRIPTIONS:
            continue
        label = code(attribute.name)
        if attribute.type:
            label += f" ({_linked_type(attribute.type, name)})"
        yield list_item(label, attribute.text)
    for text in _SHARED_DESCRIPTIONS:
        if names := [attribute.name for attribute in shown if attribute.text == text]:
            yield list_item(code(*names), text)
    yield from _conversions(name)

    internal = [word for attribute in shown for word in TYPE_NAME.findall(attribute.type) if word in INTERNAL]
    if internal:
        yield paragraph(f"{code(*internal)} {'is' if len(internal) == 1 else 'are'} internal, and may change.")


def _entry_with_same_attributes(name: Name, shown: list[Attribute]) -> Name | None:
    """Return the entry that already describes several of these attributes: a base class, or an earlier layer."""
    if not issubclass(name.thing, Packet):
        # Compare the names first, because importing every entry would require optional libraries.
        bases = {base.__name__: base for base in name.thing.__bases__}
        return next((other for other in SHOWN if other.name in bases and other.thing is bases[other.name]), None)
    for other in takewhile(lambda other: other != name, SHOWN):
        is_layer = isinstance(other.thing, type) and issubclass(other.thing, Packet)
        if is_layer and len(set(attributes(other)) & set(shown)) > 1:
            return other
    return None


def _is_method(cls: type, name: str) -> bool:
    value = getattr(cls, name, None)
    return inspect.isfunction(value) or inspect.ismethod(value)


def _attribute(cls: type, name: str) -> Attribute:
    annotation, text = member_definition(cls, name)
    if cls is Event and "UnsetType" in annotation and name in json_keys.timeline():
        text = _SEE_TIMELINE
    elif cls is Report and name not in ("findings", "trouble"):  # every script needs these two, so describe them
        text = _SEE_JSON_REPORT
    elif cls is Event and not text:
        text = json_keys.timeline()[name].replace("null", "None").replace("](#", "](json.md#")
    return Attribute(name, display_type(annotation, cls), " ".join(text.split()))


def computed_fields(layer: type[Packet]) -> list[str]:
    """Return the names of the fields that a layer fills in by itself, such as lengths and tags."""
    return [field.name for field in layer.fields_desc if field.default is None or isinstance(field, TagField)]


def _layer_fields(layer: type[Packet]) -> Iterator[Attribute]:
    computed = computed_fields(layer)
    descriptions = getattr(layer, "field_docs", {}) | dict.fromkeys(computed, _COMPUTED) | _LAYER_FIELDS
    if issubclass(layer, UnreadBytes):
        descriptions = _UNREAD_BYTES_FIELDS
    names = [field.name for field in layer.fields_desc]
    if issubclass(layer, AboutNode):
        names.insert(names.index("port") + 1, "gossip_advertise_addr")
    for name in names:
        yield Attribute(name, "", descriptions.get(f"{layer.__name__}.{name}") or descriptions.get(name, ""))


def _linked_type(annotation: str, source: Name) -> str:
    """Return a type as code. If it names a class that has an entry, it links to the first such class."""
    for word in TYPE_NAME.findall(annotation):
        if target := find_name(word):
            return link(code(annotation), target, source)
    return code(annotation)


def _conversions(name: Name) -> Iterator[str]:
    for member_name in name.member_names():
        if member_name.startswith("as_"):
            docstring = member_definition(name.thing, member_name).text
            yield list_item(f"`{member_name}()`", re.sub(r"^Return\b", "Returns", docstring))
