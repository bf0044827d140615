# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates wireshark-fields.md, the reference for the dissector's filters, fields, expert items and preferences."""

import re
from collections.abc import Iterator

from scapy_chitchat.wireshark.dissector import CHITCHAT, constants, lua
from scapy_chitchat.wireshark.experts import EXPERTS
from scapy_chitchat.wireshark.filters import FILTERS
from scapy_chitchat.wireshark.lua.source import literal
from scapy_chitchat.wireshark.model.layers import Tables
from tools.reference.markdown import code, paragraph, table

_TYPE_NAMES = {"none": "subtree", "request": "framenum", "response": "framenum"}
"""The field types that the page calls something other than the generator does."""
_PREFERENCE = re.compile(r'PREFS\.(\w+) = Pref\.(\w+)\(\s*"([^"]+)",\s*(\w+|""),\s*"([^"]+)"')


def page() -> Iterator[str]:
    yield "# Wireshark filters and fields"
    yield paragraph(
        """This page lists the fields, expert items and preferences that the chitchat dissector adds to Wireshark. You
        can use the field names in display filters, in custom columns and with `tshark -T fields -e NAME`. They're the
        same in the Lua and C dissectors. For an introduction, see [the Wireshark guide](../wireshark.md)."""
    )
    yield "## Filters"
    yield "Here are some useful display filters. If you install the chitchat profile, you get a button for each one."
    yield table(("filter", "shows"), ((code(button.condition), button.shows) for button in FILTERS))
    yield "## Fields"
    yield table(("field", "label", "type", "meaning"), _field_rows())
    yield "## Expert items"
    yield paragraph(
        """These are the entries that the dissector can add to Expert Information. Each name also works as a display
        filter, which matches the messages that have that entry. Expand an entry in Wireshark to read what it means, or
        look it up under [finding codes](findings.md) or in the [dissector reference](wireshark-analysis.md)."""
    )
    yield table(("expert item", "severity", "summary"), _expert_rows())
    yield "## Preferences"
    yield "In Wireshark, set these under *Preferences > Protocols > Chitchat*. With tshark, use `-o NAME:VALUE`."
    yield table(("preference", "label", "type", "default", "meaning"), _preference_rows())


def _field_rows() -> Iterator[tuple[str, ...]]:
    tables = Tables(CHITCHAT.root, CHITCHAT.filter, CHITCHAT.own_fields)
    for field in tables.shown.values():
        values = ", ".join(f"{number} = {name}" for number, name in tables.names.get(field.value_names_key, {}).items())
        meaning = f"{field.meaning} Values: {values}." if values else field.meaning
        yield code(field.name), field.label, _TYPE_NAMES.get(field.type, field.type), meaning


def _expert_rows() -> Iterator[tuple[str, ...]]:
    for name, expert in EXPERTS.items():
        display_filter = f"{CHITCHAT.filter}.{name.replace('-', '_')}"
        yield code(display_filter), expert.severity, expert.summary


def _preference_rows() -> Iterator[tuple[str, ...]]:
    """Yield a row per preference. They are declared in handwritten Lua, so we read them from the dissector's source."""
    source = re.sub(r"Constants\.(\w+)", lambda match: literal(constants().get(match[1])), lua())
    for name, kind, label, default, meaning in _PREFERENCE.findall(source):
        value = default.replace("DEFAULT_PORTS", CHITCHAT.ports)
        yield code(f"{CHITCHAT.filter}.{name}"), label, kind, code(value), meaning
