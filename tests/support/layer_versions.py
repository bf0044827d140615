# SPDX-License-Identifier: GPL-2.0-or-later
"""Lists the fields and the kinds of items that exist in a protocol version."""

from scapy_chitchat.wire.conditions import inner


def fields_in_version(layer, version):
    return [inner(field) for field in layer.fields_desc if field is inner(field) or field.cond.holds(version)]


def item_layers_in_version(field, version):
    too_new = [field.by_tag[tag] for tag, min_version in field.first_versions.items() if min_version > version]
    return [layer for layer in field.layers if layer not in too_new]
