# SPDX-License-Identifier: GPL-2.0-or-later
"""Lists the fields and the kinds of items that exist in a protocol version, and makes packets that have them all."""

from itertools import product

from scapy.fields import LEIntField, LELongField

from scapy_chitchat.wire.conditions import inner, presence_bytes
from scapy_chitchat.wire.fields import StringField
from scapy_chitchat.wire.lists.items_field import ItemsField


def is_in_version(layer, field, version):
    """Return whether a protocol version has a field. An optional number goes by its presence byte."""
    if byte := presence_bytes(layer).get(field.name):
        (field,) = (other for other in layer.fields_desc if other.name == byte)
    return field is inner(field) or field.cond.holds(version)


def fields_in_version(layer, version):
    return [inner(field) for field in layer.fields_desc if is_in_version(layer, field, version)]


def item_layers_in_version(field, version):
    too_new = [field.by_tag[tag] for tag, min_version in field.first_versions.items() if min_version > version]
    return [layer for layer in field.layers if layer not in too_new]


def filled(layer, version, ip="10.0.0.1", number=7):
    """Return a packet with a value in each string and number. Its lists have each kind of item, with IPv4 and IPv6."""
    values = {}
    for field in fields_in_version(layer, version):
        if isinstance(field, ItemsField):
            items = product(("10.0.0.1", "::1"), item_layers_in_version(field, version))
            # The numbers increase from item to item, because the versions in a delta have to.
            values[field.name] = [filled(item, version, ip, number) for number, (ip, item) in enumerate(items, 7)]
        elif isinstance(field, StringField):
            values[field.name] = "text"
        elif isinstance(field, (LEIntField, LELongField)):
            values[field.name] = number
        elif field.name in presence_bytes(layer).values():
            values[field.name] = 1
        elif field.name == "ip":
            values[field.name] = ip
    return layer(**values)
