# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the C tables that describe the Scapy layers.

types.h declares the structs (field_t, kind_t, list_t and summary_t), and layers.c walks them. Each field of a layer
becomes one field_t. For example, a digest entry's heartbeat becomes::

    { .kind = NUMBER, .field = &field_node_digest_heartbeat, .name = "heartbeat", .size = 8,
      .value = offsetof(node_digest_t, heartbeat) }

To see the whole output, run ``scapy-chitchat wireshark build --source FILE``.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence

from scapy_chitchat.wireshark.model.layers import NUMBERS, Layer, Row, ShownField, Tables
from scapy_chitchat.wireshark.model.names import snake_case

FORMS = {
    "none": "FT_NONE, BASE_NONE, NULL", "string": "FT_STRING, BASE_NONE, NULL", "bytes": "FT_BYTES, BASE_NONE, NULL",
    "ipv4": "FT_IPv4, BASE_NONE, NULL", "ipv6": "FT_IPv6, BASE_NONE, NULL",
    "response": "FT_FRAMENUM, BASE_NONE, FRAMENUM_TYPE(FT_FRAMENUM_RESPONSE)",
    "framenum": "FT_FRAMENUM, BASE_NONE, NULL",
    "request": "FT_FRAMENUM, BASE_NONE, FRAMENUM_TYPE(FT_FRAMENUM_REQUEST)",
    "relative_time": "FT_RELATIVE_TIME, BASE_NONE, NULL", "absolute_time": "FT_ABSOLUTE_TIME, ABSOLUTE_TIME_UTC, NULL",
}  # fmt: skip
"""The C type, display base and value names for each non-numeric field type."""

LISTS = ("blocks", "items")
"""The kinds of fields that hold a list rather than a value."""


def written(tables: Tables) -> dict[str, str]:
    """Return the C source of each table, by the placeholder that it replaces in the hand-written source."""
    layers = [*tables.items, *tables.messages]
    lists = {row["name"]: row for layer in layers for row in tables.rows(layer) if row["kind"] in LISTS}
    bodies = (f"[{value}] = {_table_name(layer)}," for value, layer in tables.bodies.items())
    return {
        "NAMES": "\n".join(
            f"static const value_string NAMES_{key}[] = {_literal([*sorted(names.items()), (0, None)])};"
            for key, names in tables.names.items()
        ),
        "FIELDS": " \\\n".join(f"    FIELD({key}, {_registration(shown)})" for key, shown in tables.shown.items()),
        "BRANCHES": " ".join(f"BRANCH({key})" for key, shown in tables.shown.items() if shown.form == "none"),
        "KIND_IDS": ", ".join(constant("KIND", tables.key(layer)) for layer in tables.items),
        "LIST_IDS": ", ".join(constant("LIST", name) for name in lists),
        "ITEMS": "\n".join(f"{_struct(tables, [layer])} {tables.key(layer)}_t;" for layer in tables.items),
        "ITEM": " ".join(f"{key}_t {key};" for key in map(tables.key, tables.items)),
        "VALUES": _struct(tables, tables.messages),
        "LAYERS": "\n".join(_field_array(tables, layer) for layer in (*tables.items, *tables.bodies.values())),
        "HEADER": _field_array(tables, tables.root),
        "KINDS": "\n".join(f"    {_kind_initializer(tables, layer)}," for layer in tables.items),
        "LISTS": "\n".join(f"    {_list_initializer(tables, row)}," for row in lists.values()),
        "BODIES": " ".join(bodies),
        "SINCE": " ".join(f"[{value}] = {tables.since(layer)}," for value, layer in tables.bodies.items()),
    }


def constant(prefix: str, name: str) -> str:
    """Return the name of a C constant, such as ``CODE_BAD_ZSTD`` for ``CODE`` and ``bad-zstd``."""
    return f"{prefix}_{name}".replace("-", "_").upper()


def _literal(value: object) -> str:
    """Return a Python value as a C literal."""
    if isinstance(value, (list, tuple)):
        return f"{{ {', '.join(map(_literal, value))} }}"
    if value is None:
        return "NULL"
    return json.dumps(value, ensure_ascii=False)


def _registration(shown: ShownField) -> str:
    """Return the arguments with which the C dissector registers the field ``shown`` in Wireshark."""
    names = f"VALS(NAMES_{shown.names})" if shown.names else "NULL"
    number = f"FT_{shown.form.upper()}, BASE_{'HEX' if shown.is_hexadecimal else 'DEC'}, {names}"
    if shown.counts_bytes:
        number = f"FT_{shown.form.upper()}, BASE_DEC | BASE_UNIT_STRING, &BYTES_UNIT"
    form, meaning = FORMS.get(shown.form, number), _literal(shown.meaning or None)
    return f"{_literal(shown.label)}, {_literal(shown.name)}, {form}, {meaning}"


def _struct(tables: Tables, layers: Iterable[Layer]) -> str:
    """Return the C structure that stores the values of all fields of ``layers``, except lists."""
    rows = [row for layer in layers for row in tables.rows(layer) if row["kind"] not in LISTS]
    members = {row["name"]: "uint64_t" if row["kind"] in NUMBERS else "text_t" for row in rows}
    return f"typedef struct {{ {' '.join(f'{kind} {name};' for name, kind in members.items())} }}"


def _table_name(layer: Layer) -> str:
    return constant("FIELDS_OF", snake_case(layer.__name__))


def _field_array(tables: Tables, layer: Layer) -> str:
    """Return the C array that describes the fields of a layer."""
    values = f"{tables.key(layer) or 'values'}_t"
    rows = [f"    {{ {_field_initializer(row, values)} }}," for row in tables.rows(layer)]
    return "\n".join([f"static const field_t {_table_name(layer)}[] = {{", *rows, "    { .name = NULL },", "};"])


def _field_initializer(row: Row, values: str) -> str:
    """Return the C initializer for the field that ``row`` describes. ``values``: the C structure for field values."""
    kind, key = row["kind"], row["key"]
    members = {"kind": kind.upper(), "field": f"&field_{key}"}
    for name in ("name", "size", "breaks", "expected", "room", "repeated", "last", "compressed"):
        if name in row:
            members[name] = _literal(row[name])
    for name in ("refused_as", "short_as"):
        if name in row:
            members[name] = constant("CODE", row[name])
    if "names" in row:
        members["names"] = f"NAMES_{row['names']}"
    if "time" in row:
        members["time"] = f"&field_{row['time']}"
    if kind == "address":
        members["field_v6"] = f"&field_{key}v6"
    places = {"size_from": (values, row.get("size_from"))}
    if kind in LISTS:
        members["list"] = constant("LIST", row["name"])
        members["is_counted"] = _literal("size_from" in row)
    else:
        places["value"] = (values, row["name"])
    if kind == "blocks":
        block = f"{row['only']}_t"
        members["holds"] = constant("LIST", row["holds"])
        places = {"type": (block, row["type"]), "data": (block, row["data"])}
    for presence in ("only_if", "unless"):
        if presence in row:
            other, equals = row[presence]
            of_message = other == "version"
            members |= {"presence": presence.upper(), "equals": _literal(equals), "of_message": _literal(of_message)}
            places["other"] = ("values_t" if of_message else values, other)
    members |= {name: f"offsetof({of}, {field})" for name, (of, field) in places.items() if field}
    return ", ".join(f".{name} = {value}" for name, value in members.items())


def _field_pointers(keys: Sequence[str]) -> str:
    """Return a C array of pointers to the fields with these keys, with NULL at its end."""
    return f"(int *const[]){{ {', '.join([*(f'&field_{key}' for key in keys), 'NULL'])} }}" if keys else "NULL"


def _kind_initializer(tables: Tables, layer: Layer) -> str:
    """Return the C text that describes one kind of list item. ``layer``: the layer of such items."""
    facts = tables.facts(layer)
    key, name, fields = facts["key"], _literal(facts["name"]), _table_name(layer)
    lists = f"{_field_pointers(facts['section_fields'])}, {_field_pointers(facts.get('opens', []))}"
    forms = ", ".join(_summary_initializer(tables, layer, form) for form in facts["summaries"])
    words = f"(const summary_t[]){{ {forms} }}, {_literal(facts['noun'] or None)}, {facts['since']}"
    return f"{{ {name}, &field_{key}, &branch_{key}, {fields}, {len(facts['shows'])}, {lists}, {words} }}"


def _summary_initializer(tables: Tables, layer: Layer, form: Row) -> str:
    """Return the summary_t for ``form``, which is one of the layer's ``Tables.summaries``."""
    names = [field.name for field in tables.fields(layer)]

    def pointer(name: str | None) -> str:
        return f"&{_table_name(layer)}[{names.index(name)}]" if name else "NULL"

    pairs = zip(form["texts"], [*form["fields"], None], strict=True)
    parts = ", ".join(f"{{ {_literal(text)}, {pointer(name)} }}" for text, name in pairs)
    name, equals = form.get("when", (None, 0))
    return f"{{ {pointer(name)}, {equals}, (const summary_part_t[]){{ {parts} }} }}"


def _list_initializer(tables: Tables, row: Row) -> str:
    """Return the C initializer for a list and the kinds of its items. ``row``: describes the field with the list."""
    key, by_tag = row["key"], row.get("by_tag", {})
    held = {row["only"]} if "only" in row else set(by_tag.values())
    shows = [key, *(each for layer in tables.items if tables.key(layer) in held for each in tables.keys(layer))]
    only = constant("KIND", row.get("only", "count"))
    kinds = ", ".join(constant("KIND", by_tag.get(tag, "count")) for tag in range(max(by_tag, default=-1) + 1))
    tags = f"(const kind_id_t[]){{ {kinds} }}, {max(by_tag) + 1}" if by_tag else "NULL, 0"
    code = constant("CODE", row["refused_as"]) if "refused_as" in row else "NO_FINDING"
    return f"{{ {_literal(row['name'])}, &field_{key}, &branch_{key}, {_field_pointers(shows)}, {only}, {tags}, {code} }}"
