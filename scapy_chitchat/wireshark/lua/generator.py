# SPDX-License-Identifier: GPL-2.0-or-later
"""Write the generated modules of a dissector in Lua: constants, fields, and the functions of the layers."""

from __future__ import annotations

import re
from collections.abc import Mapping

from scapy_chitchat.wireshark.lua.functions import Checks, function_name, functions
from scapy_chitchat.wireshark.lua.source import LuaValue, literal, quoted, quoted_bytes
from scapy_chitchat.wireshark.model.layers import Layer, ShownField, Tables

FORMS = {
    "string": "base.NONE", "bytes": "base.NONE", "absolute_time": "base.UTC", "none": "", "ipv4": "", "ipv6": "",
    "relative_time": "", "response": "base.NONE, frametype.RESPONSE, nil",
    "request": "base.NONE, frametype.REQUEST, nil", "framenum": "base.NONE, frametype.NONE, nil",
}  # fmt: skip
"""By the type of a field that is no number: the arguments of its function between label and meaning."""
_BYTES = 'base.DEC + base.UNIT_STRING, { " byte", " bytes" }, nil'


_CALLED = {
    "Values": ("ADDRESS_SIZES", "add_text", "add_time", "address_text", "decimal", "little_endian", "printable"),
    "Findings": (
        "break_at_ip_version", "break_at_value", "check_text", "need_room", "refuse", "too_short", "unknown_value",
        "wrong_magic",
    ),
    "Lists": ("read_items",),
    "Stream": ("read_blocks", "read_contents"),
    "Fields": ("F", "NAMES"),
    "string": ("byte", "format", "sub"),
    "TreeItem": ("add", "add_le", "set_generated", "set_hidden", "set_text"),
    "Tvb": ("range",),
}  # fmt: skip
"""What the functions of the layers may use: of other modules, of Lua and of Wireshark."""

_LAYERS = """\
-- Each Scapy layer is one function dissect_…(reader, at, tree, show), which reads the layer from the offset `at`.
--   * `reader` has the `message`, and the `bytes` that are read: a Lua string, because that is five times as fast to
--     read as their `tvb`. They end at `stop`.
--   * `show` has true for each field, by its name in F, that is to be added to `tree`.
--   * The function returns the offset behind the layer, or nil where the rest cannot be read.
--
-- Bounds are checked before a range is made: an exception of Wireshark's that passes through Lua leaks call depth, and
-- after a hundred of them Lua refuses to work.
"""


def constants_module(tables: Tables, values: Mapping[str, LuaValue]) -> str:
    """Return the module with the one table of all values that the hand-written modules get from Python."""
    shown = dict.fromkeys(key for layer in tables.messages for key in _leaves(tables, layer))
    lines = ["return {"]
    for name, value in {**values, "MESSAGE_FIELDS": list(shown), "SELECTOR": tables.selector()}.items():
        if isinstance(value, list) and isinstance(value[0], Mapping):
            lines += [f"  {name} = {{", *(f"    {literal(each)}," for each in value), "  },"]
        else:
            lines.append(f"  {name} = {literal(value)},")
    return "\n".join([*lines, "}"])


def fields_module(tables: Tables, name: str, title: str) -> str:
    """Return the module that declares the protocol, its fields, and the names of their values."""
    lines = (
        f"local PROTOCOL_NAME = {quoted(name)}",
        f"local PROTOCOL = Proto(PROTOCOL_NAME, {quoted(title)})\n",
        "local NAMES = {",
        *(f"  {key} = {literal(names)}," for key, names in tables.names.items()),
        "}\n\nlocal F = {",
        *(f"  {key} = {_proto_field(shown)}," for key, shown in tables.shown.items()),
        "}\n\nreturn { PROTOCOL = PROTOCOL, NAMES = NAMES, F = F }",
    )
    return "\n".join(lines)


def layers_module(tables: Tables, checks: Checks) -> str:
    """Return the module with a function for each layer."""
    lines = (
        "local KINDS, LISTS = {}, {} -- of items, as lists.lua describes them\n",
        functions(tables, checks),
        "\n-- Whether nodes know every value in the header that these bytes begin with.",
        f"local function looks_like_header(bytes)\n  return {_header_is_known(tables)}\nend\n",
        "-- By the value of the header's field that selects them.\nlocal BODIES = {",
        *(f"  [{value}] = {function_name(body)}," for value, body in tables.bodies.items()),
        f"}}\n\nlocal MAGIC, DISSECT_HEADER = {quoted_bytes(tables.magic())}, {function_name(tables.root)}\n",
        "return { MAGIC = MAGIC, DISSECT_HEADER = DISSECT_HEADER, BODIES = BODIES,",
        "  looks_like_header = looks_like_header }",
    )
    body = "\n".join(lines)
    uses = []
    for owner, names in {**_CALLED, "Checks": [f"check_{tables.key(layer)}" for layer in checks]}.items():
        source = owner if owner in ("string", "TreeItem", "Tvb") else f'require("{owner.lower()}")'
        uses += [f"local {name} = {source}.{name}" for name in names if re.search(rf"\b{name}\b", body)]
    return "\n".join([_LAYERS, *uses, "", body])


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
