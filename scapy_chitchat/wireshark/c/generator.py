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
        "BRANCHES": " ".join(f"BRANCH({key})" for key, shown in tables.shown.items() if shown.type == "none"),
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
    """Return the arguments of the FIELD macro that follow the key."""
    meaning = _literal(shown.meaning or None)
    return f"{_literal(shown.label)}, {_literal(shown.name)}, {_display(shown)}, {meaning}"


def _display(shown: ShownField) -> str:
    """Return a field's C type, display base and value names."""
    if shown.type in FORMS:
        return FORMS[shown.type]
    field_type = f"FT_{shown.type.upper()}"
    if shown.counts_bytes:
        return f"{field_type}, BASE_DEC | BASE_UNIT_STRING, &BYTES_UNIT"
    base = "BASE_HEX" if shown.is_hexadecimal else "BASE_DEC"
    names = f"VALS(NAMES_{shown.value_names_key})" if shown.value_names_key else "NULL"
    return f"{field_type}, {base}, {names}"


def _braces(*members: object) -> str:
    """Return a C initializer with these members, which are already C."""
    return "{ " + ", ".join(map(str, members)) + " }"


def _struct(tables: Tables, layers: Iterable[Layer]) -> str:
    """Return the typedef, without its name, of a struct that stores the values of all non-list fields of ``layers``."""
    c_types = {}
    for layer in layers:
        for row in tables.rows(layer):
            if row["kind"] not in LISTS:
                c_types[row["name"]] = "uint64_t" if row["kind"] in NUMBERS else "text_t"
    members = " ".join(f"{c_type} {name};" for name, c_type in c_types.items())
    return f"typedef struct {{ {members} }}"


def _table_name(layer: Layer) -> str:
    return constant("FIELDS_OF", snake_case(layer.__name__))


def _field_array(tables: Tables, layer: Layer) -> str:
    """Return the C array that describes the fields of a layer."""
    values = f"{tables.key(layer) or 'values'}_t"
    rows = [f"    {{ {_field_initializer(row, values)} }}," for row in tables.rows(layer)]
    return "\n".join([f"static const field_t {_table_name(layer)}[] = {{", *rows, "    { .name = NULL },", "};"])


def _field_initializer(row: Row, struct: str) -> str:
    """Return the members of the field_t for ``row``. ``struct`` is the C type that stores the layer's values."""
    members = _descriptive_members(row)
    if "only_if" in row:
        members |= _condition_members(row, "only_if")
    if "unless" in row:
        members |= _condition_members(row, "unless")
    members |= _offset_members(row, struct)
    return ", ".join(f".{name} = {value}" for name, value in members.items())


def _descriptive_members(row: Row) -> dict[str, str]:
    """Return the members of a field_t that say what the field is."""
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
    if kind in LISTS:
        members["list"] = constant("LIST", row["name"])
        members["is_counted"] = _literal("size_from" in row)
    if kind == "blocks":
        members["holds"] = constant("LIST", row["holds"])
    return members


def _condition_members(row: Row, presence: str) -> dict[str, str]:
    """Return the members of a field_t that make it conditional. ``presence`` is "only_if" or "unless"."""
    other, equals = row[presence]
    return {"presence": presence.upper(), "equals": _literal(equals), "of_message": _literal(other == "version")}


def _offset_members(row: Row, struct: str) -> dict[str, str]:
    """Return the members of a field_t that are offsets into a struct of values."""
    members = {}
    if row["kind"] == "blocks":
        members["type"] = f"offsetof({row['only']}_t, {row['type']})"
        members["data"] = f"offsetof({row['only']}_t, {row['data']})"
    elif row.get("size_from"):
        members["size_from"] = f"offsetof({struct}, {row['size_from']})"
    if row["kind"] not in LISTS:
        members["value"] = f"offsetof({struct}, {row['name']})"
    for presence in ("only_if", "unless"):
        if presence in row:
            other, _ = row[presence]
            owner = "values_t" if other == "version" else struct  # the version is in the message's header
            members["other"] = f"offsetof({owner}, {other})"
    return members


def _field_pointers(keys: Sequence[str]) -> str:
    """Return a NULL-terminated C array of pointers to these fields, or NULL if there are none."""
    if not keys:
        return "NULL"
    pointers = [f"&field_{key}" for key in keys]
    return "(int *const[])" + _braces(*pointers, "NULL")


def _kind_initializer(tables: Tables, layer: Layer) -> str:
    """Return the kind_t for a layer that is used as a list item."""
    facts = tables.describe_item(layer)
    summaries = [_summary_initializer(tables, layer, summary) for summary in facts["summaries"]]
    return _braces(
        _literal(facts["name"]),
        f"&field_{facts['key']}",
        f"&branch_{facts['key']}",
        _table_name(layer),
        len(facts["shows"]),
        _field_pointers(facts["section_fields"]),
        _field_pointers(facts.get("opens", [])),
        "(const summary_t[])" + _braces(*summaries),
        _literal(facts["noun"] or None),
        facts["since"],
    )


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
    """Return the list_t for a field that holds a list."""
    key = row["key"]
    by_tag = row.get("by_tag", {})
    item_keys = {row["only"]} if "only" in row else set(by_tag.values())
    field_keys = [key]
    for layer in tables.items:
        if tables.key(layer) in item_keys:
            field_keys += tables.keys_shown_in(layer)

    # KIND_COUNT means "no kind".
    tag_count = max(by_tag, default=-1) + 1
    kinds = [constant("KIND", by_tag.get(tag, "count")) for tag in range(tag_count)]
    return _braces(
        _literal(row["name"]),
        f"&field_{key}",
        f"&branch_{key}",
        _field_pointers(field_keys),
        constant("KIND", row.get("only", "count")),
        "(const kind_id_t[])" + _braces(*kinds) if kinds else "NULL",
        tag_count,
        constant("CODE", row["refused_as"]) if "refused_as" in row else "NO_FINDING",
    )
