# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the Lua that reads the fields of one layer.

FieldsWriter goes through ``fields_desc`` in order. It writes a Lua statement for each field, and remembers in ``known``
which Lua variable has the value, so that the functions of later fields can refer to it. Conditional fields and bit
fields are written in groups. For example, two consecutive fields that both depend on ``pkt.kind == 1`` share an
``if v.kind == 1 then`` block.

A field that can't be translated gets a Note. If we know its size but not its value, only that field is shown as bytes.
If we don't know its size either, we can't find the next field, so the rest of the layer is shown as bytes.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from scapy.fields import (
    AnyField,
    ConditionalField,
    Field,
    FlagsField,
    MayEnd,
    _BitField,
)
from scapy.packet import Packet

from scapy_chitchat.wire.conditions import BareField, OnlyIf
from scapy_chitchat.wireshark.lua.source import LuaSource, quoted
from scapy_chitchat.wireshark.translator.fixed_fields import (
    Bits,
    Shape,
    getfield_of,
    locate_bit_fields,
    shape_of,
    shape_of_bits,
    unwrapped,
    value_names,
)
from scapy_chitchat.wireshark.translator.names import RESERVED, DissectorNames, plain
from scapy_chitchat.wireshark.translator.tracing import (
    ENCLOSING_VALUES,
    EnclosingPacket,
    FieldValue,
    Number,
    Outcome,
    RecordedPacket,
    Trace,
    UnreadableError,
    as_condition,
    caller_uses_is,
    outcomes,
)
from scapy_chitchat.wireshark.translator.variable_fields import writer_for


@dataclass(frozen=True)
class Note:
    """Explains why the dissector doesn't show a field the way Scapy does."""

    layer: type[Packet]
    field: str
    """The name of the field; empty for the payload."""
    reason: str
    ends: bool
    """Whether the rest of the layer is shown as bytes."""


class FieldsWriter:
    """Writes the Lua that reads the fields of one layer to ``out``.

    The Lua only stores the values of the fields in ``used``. Tracing adds to that set, but by then the field in question
    has already been written, so callers write each layer twice with the same set. ``used_by_inner`` similarly collects
    the fields that this layer reads from its enclosing packet. ``target`` returns the Lua expression for a layer.
    """

    def __init__(
        self,
        names: DissectorNames,
        layer: type[Packet],
        used: set[str],
        used_by_inner: set[str],
        target: Callable[[Any], str],
    ) -> None:
        self.names = names
        self.layer = layer
        self.used = used
        self.used_by_inner = used_by_inner
        self.target = target
        self.out = LuaSource()
        self.notes: list[Note] = []
        self.known: dict[str, FieldValue] = {}
        """The fields that have been written so far, by name."""
        self._defaults_used: set[str] = set()
        """The fields that a function used before they were read. Like Scapy, we give it their default values."""

    # --- tracing the layer's functions ---

    def _stand_in_for(self, trace: Trace, name: str, or_default: bool) -> Any:
        """Return a stand-in for the value of the field ``name``, with which a function of the layer can compute.

        ``trace``: decides the function's conditions. ``or_default``: use the default of an absent field, not None.
        """
        known = self.known.get(name)
        if known is None and name in ENCLOSING_VALUES:
            needed = f"require_value(r, {ENCLOSING_VALUES[name]}, {quoted(name)})"
            if caller_uses_is() and self.out.lines[-1:] != ["  " * self.out.depth + needed]:
                self.out.add(needed)  # the function was told that there is a packet around
            return EnclosingPacket(ENCLOSING_VALUES[name], trace, self.used_by_inner)
        default = next((field.default for field in self.layer.fields_desc if field.name == name), None)
        if known is None:
            if isinstance(default, int):
                self._defaults_used.add(name)
                return int(default)
            raise UnreadableError(f"depends on {name}, which has not been read yet")
        if known.reason:
            raise UnreadableError(f"depends on {name}, which {known.reason}")
        if known.is_optional and caller_uses_is():
            raise UnreadableError(f"checks whether {name} is present")
        self.used.add(name)
        if known.is_optional and or_default and isinstance(default, int):
            return Number(f"({known.lua} or {int(default)})", trace, known.flags)
        if known.is_optional:
            return Number(f"require_value(r, {known.lua}, {quoted(name)})", trace, known.flags, known.lua)
        return Number(known.lua, trace, known.flags)

    def result_of(self, function: Callable[..., Any], *more: object) -> Outcome:
        """Translate a function of the layer, such as a ``length_from``, by calling it with a stand-in for a packet.

        Return its result, with Lua for what depends on the message. ``more``: arguments after the packet.
        """
        return outcomes(lambda trace: function(RecordedPacket(self.layer, partial(self._stand_in_for, trace)), *more))

    def condition(self, field: AnyField) -> str:
        """Return the Lua condition under which a ConditionalField is in the message."""
        exists = unwrapped(field).cond
        if isinstance(exists, OnlyIf):
            return as_condition(self.result_of(lambda packet: exists.holds(packet.getfieldval(exists.field))))
        return as_condition(self.result_of(exists))

    def variable(self, name: str) -> str:
        """Return the name of the Lua variable for the value of the field ``name``."""
        return f"v.{name}" if re.fullmatch(r"[A-Za-z_]\w*", name) and name not in RESERVED else f"v[{quoted(name)}]"

    def note(self, field: str, reason: str, *, ends: bool = False) -> None:
        """Add a Note, unless the same one is there already."""
        note = Note(self.layer, field, reason, ends)
        if note not in self.notes:
            self.notes.append(note)

    # --- writing fields ---

    def write_fields(self, fields: Sequence[AnyField]) -> None:
        """Write the Lua that reads consecutive fields. After an untranslatable one, the rest is shown as bytes."""
        rest = list(fields)
        while rest:
            field = rest[0]
            before = len(self.out.lines), self.out.depth
            try:
                count = self._write_next(rest)
            except UnreadableError as error:
                self.out.forget(*before)
                self.note(field.name, str(error), ends=True)
                self.out.add(f"unread(r, {quoted(field.name)})")
                self.known[field.name] = FieldValue(reason="is not decoded")
                return
            ends = any(map(_may_end, rest[:count]))
            del rest[:count]
            if ends and rest:
                self.out.add("if r.at >= r.stop then", "  return", "end")

    def _write_next(self, fields: Sequence[Any]) -> int:
        """Write the Lua for the first field, or for the group that it starts. Return the number of fields written."""
        field = unwrapped(fields[0])
        if isinstance(field, ConditionalField):
            return self._write_conditional(fields)
        if getfield_of(field) is _BitField.getfield:
            return self._write_bits(fields)
        self.write_field(field)
        return 1

    def _write_conditional(self, fields: Sequence[AnyField]) -> int:
        """Write the Lua that reads the first fields, which exist under the same condition. Return their number."""
        condition = self.condition(fields[0])
        group = [unwrapped(fields[0])]
        for field in map(unwrapped, fields[1:]):
            if not isinstance(field, ConditionalField) or _may_end(group[-1]):
                break
            self._defaults_used.clear()
            try:
                is_same = self.condition(field) == condition
            except UnreadableError:
                is_same = False
            if not is_same or self._defaults_used & {other.name for other in group}:
                break
            group.append(field)
        if condition == "false":
            return len(group)
        with self.out.block(f"if {condition} then"):
            self.write_fields([field.fld for field in group])
        for field in group:
            known = self.known.get(field.name)
            if known is not None and not known.reason:
                self.known[field.name] = replace(known, is_optional=True)
        return len(group)

    def _write_bits(self, fields: Sequence[AnyField]) -> int:
        """Write the Lua that reads the first fields of bits, which fill whole bytes together. Return their number."""
        group = []
        for field in map(unwrapped, fields):
            if isinstance(field, ConditionalField) or getfield_of(field) is not _BitField.getfield:
                break
            group.append(field)
        size, parts = locate_bit_fields(group)
        self.out.add(f"require_bytes(r, {size})")
        for field, part in zip(group, parts, strict=False):
            shape = shape_of_bits(field, part)
            options = self._display_options(field, shape, part.width)
            if shape.base and not part.is_whole():
                options = [shape.base, *(options[1:] or ["nil"]), hex((2**part.width - 1) << part.shift)]
            key = self.names.field(self.layer, field.name, shape.form, *options)
            add = "add_le" if shape.little_endian else "add"
            span = f"r.tvb(r.at + {part.at}, {part.size})"
            leaf, flags = f"{add}(r.tree, F.{key}, {span})", self._declare_flags(field, key, part)
            self.out.add(f"show_flags({leaf}, {add}, {span}, {{ {', '.join(flags)} }})" if flags else leaf)
            value = f"part({shape.value}(r, r.at + {part.at}, {part.size}), {part.shift}, {part.width})"
            self._register_value(field, shape, value)
        self.out.add(f"r.at = r.at + {size}")
        return len(parts)

    def _declare_flags(self, field: BareField, key: str, part: Bits) -> list[str]:
        """Declare a field for each named bit of a FlagsField, the highest first, and return Lua for each.

        ``key``: the name of the whole field in the table F. Lua in Wireshark 4.0 has masks of at most four bytes.
        """
        if not isinstance(field, FlagsField) or part.size > 4:
            return []
        named = [(bit, str(name)) for bit, name in enumerate(field.names) if name and bit < part.width]
        return [f"F.{self.names.flag(key, name, part.size * 8, part.shift + bit)}" for bit, name in reversed(named)]

    def _display_options(self, field: BareField, shape: Shape, bits: int) -> list[str]:
        """Return Lua for a field's base, such as ``base.DEC``, and for its table of value names. Either can be missing.

        ``shape``: how Wireshark shows the field. ``bits``: the size of the field.
        """
        if shape.note:
            self.note(field.name, shape.note)
        value_texts = value_names(field, bits) if shape.base else {}
        key = f"{self.names.layer(self.layer)}_{plain(field.name)}"
        options = (shape.base, self.names.value_table(key, value_texts) if value_texts else "")
        return [option for option in options if option]

    def _register_value(self, field: BareField, shape: Shape, value: str) -> bool:
        """Write Lua that stores the value of a field, if functions of the layer need it. Return whether it is stored.

        ``value``: Lua for the value. ``shape``: says whether it is a number. Only numbers are stored.
        """
        if not shape.value or type(field).i2h not in (Field.i2h, FlagsField.i2h):
            self.known[field.name] = FieldValue(reason=shape.note or "cannot be used as a number")
            return False
        variable = self.variable(field.name)
        self.known[field.name] = FieldValue(variable, getattr(field, "names", None))
        if field.name in self.used:
            self.out.add(f"{variable} = {value}")
        return field.name in self.used

    def write_field(self, field: BareField) -> None:
        """Write the Lua that reads a field of whole bytes. Raises UnreadableError if it cannot be translated."""
        write = writer_for(field)
        if write is not None:
            write(self, field)
            return
        shape = shape_of(field)
        if shape.converted:
            key = self.names.field(self.layer, field.name, shape.form)
            self.known[field.name] = FieldValue(reason="is not an integer")
            function, *arguments = shape.converted
            self.out.add(f"{function}({', '.join(['r', f'F.{key}', str(shape.size), *arguments])})")
            return
        key = self.names.field(self.layer, field.name, shape.form, *self._display_options(field, shape, shape.size * 8))
        read = f"{'fixed_le' if shape.little_endian else 'fixed'}(r, F.{key}, {shape.size})"
        if not self._register_value(field, shape, f"{shape.value}(r, {read}, {shape.size})"):
            self.out.add(read)


def _may_end(field: Any) -> bool:
    """Return whether Scapy accepts a message that ends after this field."""
    return isinstance(field.fld if isinstance(field, ConditionalField) else field, MayEnd)
