# SPDX-License-Identifier: GPL-2.0-or-later
"""Write the generated parts of a dissector in Lua: fields, names of values, and the functions of the layers."""

from __future__ import annotations

from scapy_chitchat.wireshark.lua.functions import Checks, function_name, functions
from scapy_chitchat.wireshark.lua.source import literal, quoted, quoted_bytes
from scapy_chitchat.wireshark.tables import Layer, ShownField, Tables

FORMS = {
    "string": "base.NONE", "bytes": "base.NONE", "absolute_time": "base.UTC", "none": "", "ipv4": "", "ipv6": "",
    "relative_time": "", "response": "base.NONE, frametype.RESPONSE, nil",
    "request": "base.NONE, frametype.REQUEST, nil", "framenum": "base.NONE, frametype.NONE, nil",
}  # fmt: skip
"""By the type of a field that is no number: the arguments of its function between label and meaning."""
_BYTES = 'base.DEC + base.UNIT_STRING, { " byte", " bytes" }, nil'


def written(tables: Tables, checks: Checks) -> dict[str, str]:
    """Return the Lua source of each generated part, by the placeholder that it replaces in the hand-written source."""
    return {
        "NAMES": "\n".join(f"  {key} = {literal(names)}," for key, names in tables.names.items()),
        "FIELDS": "\n".join(f"  {key} = {_proto_field(shown)}," for key, shown in tables.shown.items()),
        "CHECKS": f"local {', '.join(f'check_{tables.key(layer)}' for layer in checks)}" if checks else "",
        "FUNCTIONS": functions(tables, checks),
        "HEADER": function_name(tables.root),
        "BODIES": "\n".join(f"  [{value}] = {function_name(body)}," for value, body in tables.bodies.items()),
        "HEADER_IS_KNOWN": _header_is_known(tables),
        "MESSAGE_FIELDS": literal(
            dict.fromkeys(key for layer in tables.messages for key in _leaves(tables, layer)).keys()
        ),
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


def _leaves(tables: Tables, layer: Layer) -> list[str]:
    """Return the keys of the fields that the function of a message's layer shows itself."""
    lists = {row["key"] for row in tables.rows(layer) if row["kind"] in ("blocks", "items")}
    return [key for key in tables.keys(layer) if key and key not in lists]


def _header_is_known(tables: Tables) -> str:
    """Return the Lua condition that ``bytes`` begin with a whole header, and that nodes know every value in it."""
    at, conditions = 0, []
    for row in tables.rows(tables.root):
        if "expected" in row:
            conditions.append(f"little_endian(bytes, {at}, {row['size']}) == 0x{row['expected']:X}")
        elif "names" in row:
            conditions.append(f"NAMES.{row['names']}[byte(bytes, {at + 1})]")
        at += row.get("size", 0)
    return "\n    and ".join([f"#bytes >= {at}", *conditions])
