# SPDX-License-Identifier: GPL-2.0-or-later
"""Write the tables of a protocol's layers in Lua."""

from __future__ import annotations

from scapy_chitchat.wireshark.lua.source import literal, quoted, quoted_bytes
from scapy_chitchat.wireshark.tables import Layer, ShownField, Tables

FORMS = {
    "string": "base.NONE", "bytes": "base.NONE", "absolute_time": "base.UTC", "none": "", "ipv4": "", "ipv6": "",
    "relative_time": "", "response": "base.NONE, frametype.RESPONSE, nil",
    "request": "base.NONE, frametype.REQUEST, nil",
}  # fmt: skip
"""By the type of a field that is no number: the arguments of its function between label and meaning."""
_BYTES = 'base.DEC + base.UNIT_STRING, { " byte", " bytes" }, nil'


def written(tables: Tables) -> dict[str, str]:
    """Return the Lua source of each table, by the placeholder that it replaces in the hand-written source."""
    return {
        "NAMES": "\n".join(f"  {key} = {literal(names)}," for key, names in tables.names.items()),
        "FIELDS": "\n".join(f"  {key} = {_proto_field(shown)}," for key, shown in tables.shown.items()),
        "ITEMS": "\n".join(
            f"  {{\n    {literal(tables.facts(layer))[2:-2]},\n    fields = {_fields(tables, layer, 4)},\n  }},"
            for layer in tables.items
        ),
        "HEADER": _fields(tables, tables.root),
        "BODIES": "\n".join(f"  [{value}] = {_fields(tables, body, 2)}," for value, body in tables.bodies.items()),
        "SELECTOR": literal(tables.selector()),
        "MAGIC": quoted_bytes(tables.magic()),
    }


def _proto_field(shown: ShownField) -> str:
    """Return the Lua expression that declares the field ``shown`` in Wireshark."""
    function = "framenum" if shown.form in ("response", "request") else shown.form
    names = f"NAMES.{shown.names}" if shown.names else "nil"
    number = f"base.{'HEX' if shown.is_hexadecimal else 'DEC'}, {names}, nil"
    between = FORMS.get(shown.form, _BYTES if shown.counts_bytes else number)
    arguments = [quoted(shown.name), quoted(shown.label), between, quoted(shown.meaning) if shown.meaning else ""]
    return f"ProtoField.{function}({', '.join(filter(None, arguments))})"


def _fields(tables: Tables, layer: Layer, depth: int = 0) -> str:
    """Return the Lua table that describes the fields of a layer. ``depth``: its indentation in spaces."""
    indent = " " * depth
    return "".join(["{\n", *(f"{indent}  {literal(row)},\n" for row in tables.rows(layer)), indent, "}"])
