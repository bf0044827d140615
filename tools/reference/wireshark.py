# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes wireshark-fields.md from the tables and the source of the dissector."""

from __future__ import annotations

import re
from collections.abc import Iterator

from scapy_chitchat.wireshark.dissector import CHITCHAT, constants, lua
from scapy_chitchat.wireshark.experts import EXPERTS
from scapy_chitchat.wireshark.filters import FILTERS
from scapy_chitchat.wireshark.lua.source import literal
from scapy_chitchat.wireshark.model.layers import Tables
from tools.reference.markdown import code, paragraph, table

_TYPES = {"none": "subtree", "request": "framenum", "response": "framenum"}
_PREFERENCE = re.compile(r'PREFS\.(\w+) = Pref\.(\w+)\(\s*"([^"]+)",\s*(\w+),\s*"([^"]+)"')


def page() -> Iterator[str]:
    yield "# Wireshark filters and fields"
    yield paragraph(
        """This page lists the fields, expert items and preferences that the chitchat dissector adds to Wireshark. You
        can use the field names in display filters, in custom columns and with `tshark -T fields -e NAME`. They're the
        same in the Lua and C dissectors. For an introduction, see [the Wireshark guide](../wireshark.md)."""
    )
    yield "## Filters"
    yield "Here are some useful display filters. If you install the chitchat profile, you get a button for each one."
    yield table(("filter", "shows"), ((code(each.condition), each.shows) for each in FILTERS))
    yield "## Fields"
    yield table(("field", "label", "type", "meaning"), _fields())
    yield "## Expert items"
    yield paragraph(
        """These are the entries that the dissector can add to Expert Information. Each name also works as a display
        filter, which matches the messages that have that entry."""
    )
    experts = (
        (code(f"{CHITCHAT.filter}.{name.replace('-', '_')}"), each.severity, each.summary, each.meaning)
        for name, each in EXPERTS.items()
    )
    yield table(("expert item", "severity", "summary", "meaning"), experts)
    yield "## Preferences"
    yield "In Wireshark, set these under *Preferences > Protocols > Chitchat*. With tshark, use `-o NAME:VALUE`."
    preferences = (
        (code(f"{CHITCHAT.filter}.{name}"), label, kind, code(default.replace("DEFAULT_PORTS", CHITCHAT.ports)), text)
        for name, kind, label, default, text in _PREFERENCE.findall(_with_constants(lua()))
    )
    yield table(("preference", "label", "type", "default", "meaning"), preferences)


def _with_constants(dissector: str) -> str:
    return re.sub(r"Constants\.(\w+)", lambda found: literal(constants().get(found[1])), dissector)


def _fields() -> Iterator[tuple[str, ...]]:
    tables = Tables(CHITCHAT.root, CHITCHAT.filter, CHITCHAT.own_fields)
    for field in tables.shown.values():
        values = ", ".join(f"{number} = {name}" for number, name in tables.names.get(field.value_names_key, {}).items())
        meaning = f"{field.meaning} Values: {values}." if values else field.meaning
        yield code(field.name), field.label, _TYPES.get(field.type, field.type), meaning
