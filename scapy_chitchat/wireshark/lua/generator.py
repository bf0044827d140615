# SPDX-License-Identifier: GPL-2.0-or-later
"""Generate three modules of a Lua dissector: ``constants``, ``fields`` and ``layers``."""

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
"""For each non-numeric field type, the ``ProtoField`` arguments that go between the label and the description."""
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
"""The names that the generated functions may use, by the module, Lua library or Wireshark class that has them."""
_GLOBALS = ("string", "TreeItem", "Tvb")

_LAYERS = """\
-- Each Scapy layer has one function, dissect_…(reader, at, tree, show), which reads that layer from the offset `at`.
--   * `reader` has the `message`, the `bytes` to read, their `tvb`, and the offset `stop` where they end. We read from
--     `bytes`, because a Lua string is five times faster than a Tvb.
--   * `show` is the set of fields to add to `tree`, by their keys in F.
--   * The function returns the offset after the layer, or nil if the rest can't be read.
--
-- Always check bounds before creating a range. Each Wireshark exception that passes through Lua leaks one level of call
-- depth, and after a hundred of them Lua stops working.
"""


def constants_module(tables: Tables, values: Mapping[str, LuaValue]) -> str:
    """Return the module with all the values that the hand-written modules get from Python."""
    message_fields: list[str] = []
    for layer in tables.messages:
        message_fields += _leaves(tables, layer)
    derived = {"MESSAGE_FIELDS": list(dict.fromkeys(message_fields)), "SELECTOR": tables.selector()}
    lines = ["return {"]
    for name, value in {**values, **derived}.items():
        if isinstance(value, list) and isinstance(value[0], Mapping):  # too long for one line
            lines += [f"  {name} = {{", *(f"    {literal(entry)}," for entry in value), "  },"]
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
        "local KINDS, LISTS = {}, {} -- described in lists.lua\n",
        functions(tables, checks),
        "\n-- Whether these bytes start with a header in which every field has a known value.",
        f"local function looks_like_header(bytes)\n  return {_header_is_known(tables)}\nend\n",
        "-- The function for each body, by the value of the header field that selects it.\nlocal BODIES = {",
        *(f"  [{value}] = {function_name(body)}," for value, body in tables.bodies.items()),
        f"}}\n\nlocal MAGIC, DISSECT_HEADER = {quoted_bytes(tables.magic())}, {function_name(tables.root)}\n",
        "return { MAGIC = MAGIC, DISSECT_HEADER = DISSECT_HEADER, BODIES = BODIES,",
        "  looks_like_header = looks_like_header }",
    )
    body = "\n".join(lines)
    check_functions = [f"check_{tables.key(layer)}" for layer in checks]
    imports = []
    for owner, names in {**_CALLED, "Checks": check_functions}.items():
        source = owner if owner in _GLOBALS else f'require("{owner.lower()}")'
        imports += [f"local {name} = {source}.{name}" for name in names if re.search(rf"\b{name}\b", body)]
    return "\n".join([_LAYERS, *imports, "", body])


def _proto_field(shown: ShownField) -> str:
    """Return the Lua expression that declares a field to Wireshark."""
    function = "framenum" if shown.type in ("response", "request") else shown.type
    arguments = [quoted(shown.name), quoted(shown.label)]
    display = _display_arguments(shown)
    if display:
        arguments.append(display)
    if shown.meaning:
        arguments.append(quoted(shown.meaning))
    return f"ProtoField.{function}({', '.join(arguments)})"


def _display_arguments(shown: ShownField) -> str:
    """Return the ``ProtoField`` arguments that say how a field's value is displayed."""
    if shown.type in FORMS:
        return FORMS[shown.type]
    if shown.counts_bytes:
        return _BYTES
    base = "base.HEX" if shown.is_hexadecimal else "base.DEC"
    names = f"NAMES.{shown.value_names_key}" if shown.value_names_key else "nil"
    return f"{base}, {names}, nil"


def _leaves(tables: Tables, layer: Layer) -> list[str]:
    """Return the keys of a message layer's own fields, without its lists."""
    lists = {row["key"] for row in tables.rows(layer) if row["kind"] in ("blocks", "items")}
    return [key for key in tables.keys_shown_in(layer) if key and key not in lists]


def _header_is_known(tables: Tables) -> str:
    """Return a Lua condition: ``bytes`` starts with a complete header, in which every field has a known value."""
    at = 0
    conditions = []
    for row in tables.rows(tables.root):
        if "expected" in row:
            conditions.append(f"little_endian(bytes, {at}, {row['size']}) == 0x{row['expected']:X}")
        elif "names" in row:
            conditions.append(f"NAMES.{row['names']}[byte(bytes, {at + 1})]")
        at += row.get("size", 0)
    return "\n    and ".join([f"#bytes >= {at}", *conditions])
