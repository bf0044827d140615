# SPDX-License-Identifier: GPL-2.0-or-later
"""Generate the C tables that describe the Scapy layers.

types.h declares the structs (field_t, kind_t, list_t and summary_t), and layers.c walks them. Each field of a layer
becomes one field_t. For example, a digest entry's heartbeat becomes::

    { .kind = NUMBER, .field = &field_node_digest_heartbeat, .name = "heartbeat", .size = 8,
      .value = offsetof(struct node_digest_values, heartbeat) }

To see the whole output, run ``scapy-chitchat wireshark build --source FILE``.
"""

import json
from collections.abc import Iterable, Mapping, Sequence

from scapy_chitchat.wire.conditions import VERSION
from scapy_chitchat.wireshark.model import specs
from scapy_chitchat.wireshark.model.layers import Tables
from scapy_chitchat.wireshark.model.shown import ShownField

type _Members = dict[str, str | int | None]
"""The C expressions for the members of a struct, by name. Those that are None are left out, so C sets them to zero."""

_DISPLAY_ARGUMENTS = {
    "none": "FT_NONE, BASE_NONE, NULL", "string": "FT_STRING, BASE_NONE, NULL", "bytes": "FT_BYTES, BASE_NONE, NULL",
    "ipv4": "FT_IPv4, BASE_NONE, NULL", "ipv6": "FT_IPv6, BASE_NONE, NULL",
    "response": "FT_FRAMENUM, BASE_NONE, FRAMENUM_TYPE(FT_FRAMENUM_RESPONSE)",
    "framenum": "FT_FRAMENUM, BASE_NONE, NULL",
    "request": "FT_FRAMENUM, BASE_NONE, FRAMENUM_TYPE(FT_FRAMENUM_REQUEST)",
    "relative_time": "FT_RELATIVE_TIME, BASE_NONE, NULL", "absolute_time": "FT_ABSOLUTE_TIME, ABSOLUTE_TIME_UTC, NULL",
}  # fmt: skip
"""The C type, display base and value names for each non-numeric field type."""

_FIELD_KINDS = {
    specs.Number: "NUMBER", specs.Enumeration: "KNOWN", specs.Magic: "MAGIC", specs.IPVersion: "IP_VERSION",
    specs.BlockData: "PACKED", specs.Text: "TEXT", specs.Address: "ADDRESS",
    specs.ItemList: "ITEMS", specs.Stream: "BLOCKS",
}  # fmt: skip
"""The ``kind`` of the field_t for each class of field."""

_MEMBER_ORDER = (
    "kind", "field", "name", "size", "breaks", "expected", "room", "repeated", "last", "compressed", "refused_as",
    "short_as", "names", "time", "field_v6", "list", "is_counted", "holds", "presence", "equals", "of_message",
    "type", "data", "size_from", "value", "other", "is_minimum", "since",
)  # fmt: skip
"""The order in which the members of a field_t are written."""


def placeholders(tables: Tables) -> dict[str, str]:
    """Return the C source that replaces each placeholder, such as ``@FIELDS@``, in the handwritten files."""
    fields = [*layer.fields.values() for layer in (*tables.items, *tables.messages)]
    lists = {field.name: field for field in fields if isinstance(field, specs.ListField)}
    return {
        # What the plugin registers with Wireshark: value names, fields, and the subtrees that users can expand.
        "NAMES": "\n".join(_value_names_array(key, names) for key, names in tables.names.items()),
        "FIELDS": " \\\n".join(f"    FIELD({key}, {_registration(shown)})" for key, shown in tables.shown.items()),
        "BRANCHES": " ".join(f"BRANCH({key})" for key, shown in tables.shown.items() if shown.type == "none"),
        # The members of two enums, which number the kinds of item and the lists.
        "KIND_IDS": ", ".join(_kind_id(item) for item in tables.items),
        "LIST_IDS": ", ".join(_constant("LIST", name) for name in lists),
        # Where values are stored: a struct for each kind of item, a union of those, and one struct for the message.
        "ITEMS": "\n".join(f"{_item_struct(item)} {_values_members([item])};" for item in tables.items),
        "ITEM": " ".join(f"{_item_struct(item)} {item.key};" for item in tables.items),
        "VALUES": _values_members(tables.messages),
        # The tables that layers.c walks.
        "LAYERS": "\n".join(_field_array(layer) for layer in (*tables.items, *tables.bodies.values())),
        "HEADER": _field_array(tables.header),
        "KINDS": "\n".join(f"    {_kind_initializer(item)}," for item in tables.items),
        "LISTS": "\n".join(f"    {_list_initializer(field)}," for field in lists.values()),
        # For each message type, its fields and the first protocol version that has it.
        "BODIES": " ".join(f"[{value}] = {_array_name(body)}," for value, body in tables.bodies.items()),
        "SINCE": " ".join(f"[{value}] = {body.first_version}," for value, body in tables.bodies.items()),
    }


def _constant(prefix: str, name: str) -> str:
    """Return the name of a C constant, such as ``CODE_BAD_ZSTD`` for ``CODE`` and ``bad-zstd``."""
    return f"{prefix}_{name}".replace("-", "_").upper()


def _kind_id(item: specs.ItemSpec | None) -> str:
    """Return the kind_id_t of an item, or KIND_COUNT, which the C code uses for the absence of one."""
    return _constant("KIND", item.key) if item else "KIND_COUNT"


def _finding(code: str | None) -> str | None:
    """Return the constant for a finding code, or None if there is no code."""
    return _constant("CODE", code) if code else None


def _braces(*members: str | int) -> str:
    """Return a C initializer with these expressions as its members."""
    return "{ " + ", ".join(map(str, members)) + " }"


def _struct(**members: str | int) -> str:
    """Return the initializer of a whole struct. It is positional, so pass the members in the order of types.h."""
    return _braces(*members.values())


def _literal(value: object) -> str:
    """Return a Python value as a C literal."""
    if isinstance(value, (list, tuple)):
        return _braces(*map(_literal, value))
    if value is None:
        return "NULL"
    return json.dumps(value, ensure_ascii=False)


def _value_names_array(key: str, names: Mapping[int, str]) -> str:
    return f"static const value_string NAMES_{key}[] = {_literal([*sorted(names.items()), (0, None)])};"


def _registration(shown: ShownField) -> str:
    """Return the arguments of the FIELD macro that follow the key."""
    meaning = _literal(shown.meaning or None)
    return f"{_literal(shown.label)}, {_literal(shown.name)}, {_display(shown)}, {meaning}"


def _display(shown: ShownField) -> str:
    """Return a field's C type, display base and value names."""
    if shown.type in _DISPLAY_ARGUMENTS:
        return _DISPLAY_ARGUMENTS[shown.type]
    field_type = f"FT_{shown.type.upper()}"
    if shown.counts_bytes:
        return f"{field_type}, BASE_DEC | BASE_UNIT_STRING, &BYTES_UNIT"
    base = "BASE_HEX" if shown.is_hexadecimal else "BASE_DEC"
    names = f"VALS(NAMES_{shown.value_names_key})" if shown.value_names_key else "NULL"
    return f"{field_type}, {base}, {names}"


def _item_struct(item: specs.LayerSpec) -> str:
    """Return the type for an item's values. It isn't a typedef, because a name such as key_t could be taken."""
    return f"struct {item.key}_values"


def _values_members(layers: Iterable[specs.LayerSpec]) -> str:
    """Return the members, in braces, of a struct that receives the values read from ``layers``."""
    c_types = {}
    for layer in layers:
        for field in layer.fields.values():
            if isinstance(field, specs.ValueField):
                c_types[field.name] = "uint64_t" if isinstance(field, specs.Number) else "text_t"
    members = " ".join(f"{c_type} {name};" for name, c_type in c_types.items())
    return f"{{ {members} }}"


def _array_name(layer: specs.LayerSpec) -> str:
    return _constant("FIELDS_OF", layer.key)


def _field_array(layer: specs.LayerSpec) -> str:
    """Return the array of field_t that describes a layer."""
    rows = [f"    {_field_initializer(layer, field)}," for field in layer.fields.values()]
    return "\n".join([f"static const field_t {_array_name(layer)}[] = {{", *rows, "    { .name = NULL },", "};"])


def _field_initializer(layer: specs.LayerSpec, field: specs.FieldSpec) -> str:
    """Return the field_t for one of a layer's fields."""
    struct = _item_struct(layer) if isinstance(layer, specs.ItemSpec) else "values_t"
    kind = _FIELD_KINDS[type(field)]
    members: _Members = {"kind": kind, "field": f"&field_{field.key}", "name": _literal(field.name)}
    if isinstance(field, specs.ValueField):
        members |= _value_members(field, struct)
    elif isinstance(field, specs.ListField):
        members |= _list_members(field, struct)
    if field.condition:
        members |= _condition_members(field.condition, struct)
    if isinstance(layer, specs.ItemSpec) and field in layer.carried_fields:
        members["repeated"] = layer.carried_fields.index(field) + 1  # from 1, since 0 means "not repeated"

    names = sorted(members, key=_MEMBER_ORDER.index)
    return _braces(*(f".{name} = {members[name]}" for name in names if members[name] is not None))


def _value_members(field: specs.ValueField, struct: str) -> _Members:
    """Return the members of a field_t that say how to read a value, and where in ``struct`` to store it."""
    members: _Members = {"value": f"offsetof({struct}, {field.name})"}
    if isinstance(field, specs.Number):
        members |= {"size": field.size, "time": field.date_key and f"&field_{field.date_key}"}
    else:
        members["size_from"] = f"offsetof({struct}, {field.size_from})"
    if isinstance(field, specs.CheckedNumber):
        members |= {"refused_as": _finding(field.invalid_code), "short_as": _finding(field.truncated_code)}

    if isinstance(field, specs.Magic):
        members |= {"expected": field.expected, "room": field.min_message_size}
    elif isinstance(field, specs.Enumeration):
        members |= {"names": f"NAMES_{field.value_names_key}", "breaks": "true" if field.stops_if_invalid else None}
        first_versions = [f"[{value}] = {version}" for value, version in field.first_versions.items()]
        members["since"] = "(const uint8_t[256])" + _braces(*first_versions) if first_versions else None
    elif isinstance(field, specs.Address):
        members["field_v6"] = f"&field_{field.key}v6"
    return members


def _list_members(field: specs.ListField, struct: str) -> _Members:
    """Return the members of a field_t that say how to read a list or a stream."""
    members: _Members = {"list": _constant("LIST", field.name), "refused_as": _finding(field.invalid_code)}
    runs_to_the_end = isinstance(field, specs.ItemList) and not field.size_from
    members["is_counted"] = _literal(not runs_to_the_end)
    if isinstance(field, specs.Stream):
        members["holds"] = _constant("LIST", field.list_name)
        members["type"] = f"offsetof({_item_struct(field.items[0])}, {field.type_name})"
        members["data"] = f"offsetof({_item_struct(field.items[0])}, {field.data.name})"
        members["last"] = field.last_type
        members["compressed"] = field.zstd_type
    elif isinstance(field, specs.ItemList) and field.size_from:
        members["size_from"] = f"offsetof({struct}, {field.size_from})"
    return members


def _condition_members(condition: specs.Condition, struct: str) -> _Members:
    """Return the members of a field_t that make it conditional."""
    # C only needs is_in_header for items, which can only test the version. The header and bodies share one struct.
    tests_header = condition.field_name == VERSION
    return {
        "presence": "UNLESS" if condition.is_negated else "ONLY_IF",
        "other": f"offsetof({'values_t' if tests_header else struct}, {condition.field_name})",
        "of_message": _literal(tests_header),
        "equals": condition.value,
        "is_minimum": "true" if condition.is_minimum else None,
    }


def _field_pointers(keys: Sequence[str]) -> str:
    """Return a NULL-terminated C array of pointers to these Wireshark fields, or NULL if there are none."""
    if not keys:
        return "NULL"
    pointers = [f"&field_{key}" for key in keys]
    return "(int *const[])" + _braces(*pointers, "NULL")


def _kind_initializer(item: specs.ItemSpec) -> str:
    """Return the kind_t for an item."""
    summaries = []
    for condition, summary in item.summaries.items():
        tested_field = _field_t_pointer(item, condition.field_name)
        summaries.append(_struct(when=tested_field, equals=condition.value, parts=_summary_parts(item, summary)))
    summaries.append(_struct(when="NULL", equals=0, parts=_summary_parts(item, item.default_summary)))
    return _struct(
        name=_literal(item.scapy_class.__name__),
        field=f"&field_{item.key}",
        branch=f"&branch_{item.key}",
        fields=_array_name(item),
        leaves=len(item.shown_keys),
        section_fields=_field_pointers(list(item.inherited_keys.values())),
        opens=_field_pointers(item.carried_keys),
        summaries="(const summary_t[])" + _braces(*summaries),
        noun=_literal(item.noun),
        since=item.first_version,
    )


def _summary_parts(item: specs.ItemSpec, summary: specs.Summary) -> str:
    """Return an array of summary_part_t, in which each text is paired with the field that follows it."""
    pointers = [*(_field_t_pointer(item, field.name) for field in summary.fields), "NULL"]
    parts = [_braces(_literal(text), pointer) for text, pointer in zip(summary.texts, pointers, strict=True)]
    return "(const summary_part_t[])" + _braces(*parts)


def _field_t_pointer(item: specs.ItemSpec, field_name: str) -> str:
    return f"&{_array_name(item)}[{list(item.fields).index(field_name)}]"


def _list_initializer(field: specs.ListField) -> str:
    """Return the list_t for a list or a stream."""
    tag_count = max(field.by_tag, default=-1) + 1
    kinds = [_kind_id(field.by_tag.get(tag)) for tag in range(tag_count)]
    return _struct(
        name=_literal(field.name),
        field=f"&field_{field.key}",
        branch=f"&branch_{field.key}",
        fields=_field_pointers([field.key, *field.item_keys]),
        only=_kind_id(None if field.by_tag else field.items[0]),
        by_tag="(const kind_id_t[])" + _braces(*kinds) if field.by_tag else "NULL",
        tags=tag_count,
        refused_as=_finding(field.invalid_code) or "NO_FINDING",
    )
