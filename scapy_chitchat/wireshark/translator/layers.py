# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes the Lua that reads the fields of one layer.

FieldsWriter goes through ``fields_desc`` in order. It writes a Lua statement for each field, and remembers in ``known``
which Lua variable has the value, so that the functions of later fields can refer to it. Conditional fields and bit
fields are written in groups. For example, two consecutive fields that both depend on ``pkt.kind == 1`` share an
``if v.kind == 1 then`` block.

A field that can't be translated gets a Note. If we know its size but not its value, only that field is shown as bytes.
If we don't know its size either, we can't find the next field, so the rest of the layer is shown as bytes.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import takewhile
from typing import Any, NamedTuple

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
from scapy_chitchat.wireshark.translator.stand_ins import (
    ENCLOSING_VALUES,
    EnclosingPacket,
    FieldValue,
    RecordedPacket,
    caller_uses_is,
)
from scapy_chitchat.wireshark.translator.tracing import Number, Outcome, Trace, UnreadableError, as_condition, outcomes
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


class _Traced(NamedTuple):
    """The result of tracing one of a layer's functions."""

    outcome: Outcome
    defaults_used: set[str]
    """The fields that the function asked for before they were read, and for which it got their default values."""


@dataclass
class _LayerTracer:
    """Turns a layer's functions, such as ``length_from``, into Lua expressions.

    If the ``size`` field is in ``known``, then ``lambda pkt: pkt.size * 2`` gets a symbolic Number for ``v.size``, and
    returns an expression that doubles it. That expression may need support from the surrounding Lua, so the tracer
    adds to the two sets (see FieldsWriter), and calls ``add_check`` with any statement that has to run first.
    """

    layer: type[Packet]
    known: Mapping[str, FieldValue]
    values_to_store: set[str]
    read_from_enclosing: set[str]
    add_check: Callable[[str], None]

    def trace(self, function: Callable[..., Any], *arguments: object) -> _Traced:
        """Run ``function(pkt, *arguments)`` once per path through it, with a ``pkt`` that calls ``_stand_in_for``."""
        defaults_used: set[str] = set()

        def call(trace: Trace) -> Outcome:
            packet = RecordedPacket(self.layer, partial(self._stand_in_for, trace, defaults_used))
            return function(packet, *arguments)

        return _Traced(outcomes(call), defaults_used)

    def _stand_in_for(self, trace: Trace, defaults_used: set[str], name: str, or_default: bool) -> Any:
        """Return what a traced function gets for ``pkt.<name>``, or for ``pkt.getfieldval(name)`` if ``or_default``."""
        if name in self.known:
            return self._number_for(trace, name, or_default)
        if name in ENCLOSING_VALUES:
            return self._enclosing_packet(trace, name)

        # The field comes later in the layer. Like Scapy, we give the function its default value.
        default = self._integer_default(name)
        if default is None:
            raise UnreadableError(f"depends on {name}, which has not been read yet")
        defaults_used.add(name)
        return default

    def _number_for(self, trace: Trace, name: str, or_default: bool) -> Number:
        """Return the symbolic value of a field that has been written, and make the Lua store that value."""
        value = self.known[name]
        if value.reason:
            raise UnreadableError(f"depends on {name}, which {value.reason}")
        self.values_to_store.add(name)
        if not value.is_optional:
            return Number(value.lua, trace, value.flags)

        # The variable is nil if the field's condition was false.
        trace.optional_field = name
        default = self._integer_default(name)
        if or_default and default is not None:
            return Number(f"({value.lua} or {default})", trace, value.flags)
        return Number(f"require_value(r, {value.lua}, {quoted(name)})", trace, value.flags, variable=value.lua)

    def _integer_default(self, name: str) -> int | None:
        """Return a field's default value, or None if that isn't an integer."""
        default = next((field.default for field in self.layer.fields_desc if field.name == name), None)
        return int(default) if isinstance(default, int) else None

    def _enclosing_packet(self, trace: Trace, name: str) -> EnclosingPacket:
        """Return the stand-in for ``pkt.underlayer`` or ``pkt.parent``."""
        values = ENCLOSING_VALUES[name]
        if caller_uses_is():
            # We only see the path on which `pkt.parent is None` is false, so the Lua has to give up on the other one.
            self.add_check(f"require_value(r, {values}, {quoted(name)})")
        return EnclosingPacket(values, trace, self.read_from_enclosing)


class FieldsWriter:
    """Writes the Lua that reads the fields of one layer to ``out``.

    The Lua only stores the values that something needs, but we write a field before we know that. So
    ``StockDissector.write_layer`` translates each layer twice, with the same ``values_to_store``. For a ``size`` field
    followed by a ``data`` field of that length:

    1. The dry run writes ``size`` without storing it. Tracing the length of ``data`` then adds "size" to the set.
    2. The real run finds "size" in the set, and writes ``v.size = ...``.

    ``read_from_enclosing`` collects the names that this layer reads from ``pkt.underlayer`` or ``pkt.parent``, so that
    the other layers can store them. ``target`` returns the Lua expression for a layer.
    """

    def __init__(
        self,
        names: DissectorNames,
        layer: type[Packet],
        values_to_store: set[str],
        read_from_enclosing: set[str],
        target: Callable[[Any], str],
    ) -> None:
        self.names = names
        self.layer = layer
        self.values_to_store = values_to_store
        self.target = target
        self.out = LuaSource()
        self.notes: list[Note] = []
        self.known: dict[str, FieldValue] = {}
        """The fields that have been written so far, by name."""
        self._tracer = _LayerTracer(layer, self.known, values_to_store, read_from_enclosing, self._add_once)

    # --- helpers, which variable_fields.py and payloads.py also use ---

    def result_of(self, function: Callable[..., Any], *arguments: object) -> Outcome:
        """Trace ``function(pkt, *arguments)`` for a packet that has the fields that were written so far."""
        return self._tracer.trace(function, *arguments).outcome

    def variable(self, name: str) -> str:
        """Return the Lua variable that stores a field's value."""
        if re.fullmatch(r"[A-Za-z_]\w*", name) and name not in RESERVED:
            return f"v.{name}"
        return f"v[{quoted(name)}]"

    def note(self, field: str, reason: str, *, ends: bool = False) -> None:
        """Add a Note, unless the same one is there already."""
        note = Note(self.layer, field, reason, ends)
        if note not in self.notes:
            self.notes.append(note)

    def _add_once(self, line: str) -> None:
        """Add a line of Lua unless it was just added. Tracing calls a function once per path, so it repeats itself."""
        self.out.add(line)
        lines = self.out.lines
        if len(lines) > 1 and lines[-1] == lines[-2]:
            lines.pop()

    # --- writing fields ---

    def write_fields(self, fields: Sequence[AnyField]) -> None:
        """Write the Lua for consecutive fields. Anything that can't be translated is shown as bytes."""
        remaining = list(fields)
        while remaining:
            line_count, depth = len(self.out.lines), self.out.depth
            try:
                count = self._write_next(remaining)
            except UnreadableError as error:
                self.out.forget(line_count, depth)
                self._give_up_at(remaining[0].name, str(error))
                return
            written, remaining = remaining[:count], remaining[count:]
            if remaining and any(_may_end(field) for field in written):
                self.out.add("if r.at >= r.stop then", "  return", "end")

    def _give_up_at(self, name: str, reason: str) -> None:
        """Write Lua that shows everything from the field ``name`` on as bytes."""
        self.note(name, reason, ends=True)
        self.out.add(f"unread(r, {quoted(name)})")
        self.known[name] = FieldValue(reason="is not decoded")

    def _write_next(self, fields: Sequence[Any]) -> int:
        """Write the Lua for the first field, or for the group that it starts. Return the number of fields written."""
        field = unwrapped(fields[0])
        if isinstance(field, ConditionalField):
            return self._write_conditional(fields)
        if _is_bit_field(field):
            return self._write_bits(fields)
        self.write_field(field)
        return 1

    def _write_conditional(self, fields: Sequence[AnyField]) -> int:
        """Write one ``if`` for the leading fields that have the same condition. Return the number of those fields."""
        condition = as_condition(self.result_of(_condition_function(fields[0])))
        group = [unwrapped(fields[0])]
        for field in map(unwrapped, fields[1:]):
            if not self._can_join(group, field, condition):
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

    def _can_join(self, group: Sequence[AnyField], field: AnyField, condition: str) -> bool:
        """Return whether ``field`` can go in the same ``if`` as a group of fields that have this ``condition``."""
        if not isinstance(field, ConditionalField) or _may_end(group[-1]):
            return False
        try:
            traced = self._tracer.trace(_condition_function(field))
            if as_condition(traced.outcome) != condition:
                return False
        except UnreadableError:
            return False
        # The group hasn't been written yet, so tracing saw its defaults. If `size` is in the group and defaults to 1,
        # `pkt.kind == 1 and pkt.size > 0` looks just like `pkt.kind == 1`, but only by coincidence.
        return traced.defaults_used.isdisjoint(member.name for member in group)

    def _write_bits(self, fields: Sequence[AnyField]) -> int:
        """Write the Lua for the leading bit fields, up to a byte boundary. Return the number of those fields."""
        bit_fields = list(takewhile(_is_bit_field, map(unwrapped, fields)))
        size, locations = locate_bit_fields(bit_fields)
        self.out.add(f"require_bytes(r, {size})")
        for field, bits in zip(bit_fields, locations, strict=False):  # any further fields start the next group
            self._write_bit_field(field, bits)
        self.out.add(f"r.at = r.at + {size}")
        return len(locations)

    def _write_bit_field(self, field: BareField, bits: Bits) -> None:
        """Write the Lua that shows one bit field, without advancing the reader."""
        shape = shape_of_bits(field, bits)
        mask = None if bits.is_whole() else bits.mask()
        key = self._declare_field(field, shape, bits.width, mask)

        add = "add_le" if shape.little_endian else "add"
        byte_range = f"r.tvb(r.at + {bits.at}, {bits.size})"
        statement = f"{add}(r.tree, F.{key}, {byte_range})"
        flags = ", ".join(self._declare_flags(field, key, bits))
        if flags:
            statement = f"show_flags({statement}, {add}, {byte_range}, {{ {flags} }})"
        self.out.add(statement)

        self.known[field.name] = self._value_of(field, shape)
        if self._must_store(field.name):
            variable = self.variable(field.name)
            number = f"{shape.read_function}(r, r.at + {bits.at}, {bits.size})"
            self.out.add(f"{variable} = part({number}, {bits.shift}, {bits.width})")

    def _declare_flags(self, field: BareField, key: str, bits: Bits) -> list[str]:
        """Declare a subfield of ``F.<key>`` for each named bit of a FlagsField. Return their Lua, highest bit first."""
        if not isinstance(field, FlagsField):
            return []
        if bits.size > 4:
            return []  # in Wireshark 4.0, Lua masks only have 32 bits
        flags = []
        for bit, name in reversed(list(enumerate(field.names))):
            if name and bit < bits.width:
                flag_key = self.names.flag(key, str(name), bits.size * 8, bits.shift + bit)
                flags.append(f"F.{flag_key}")
        return flags

    def _declare_field(self, field: BareField, shape: Shape, width: int, mask: int | None = None) -> str:
        """Declare the ProtoField for a field of ``width`` bits, and add any note about it. Return its key in F."""
        if shape.note:
            self.note(field.name, shape.note)
        if not shape.base:  # only integers have a base, value names and a mask
            return self.names.field(self.layer, field.name, shape.form)

        table = self._declare_value_names(field, width)
        options = [shape.base]
        if mask is not None:
            options += [table or "nil", hex(mask)]
        elif table:
            options.append(table)
        return self.names.field(self.layer, field.name, shape.form, *options)

    def _declare_value_names(self, field: BareField, width: int) -> str | None:
        """Declare the table that names a field's values. Return its Lua expression, or None if there are no names."""
        key = f"{self.names.layer(self.layer)}_{plain(field.name)}"
        names = value_names(field, width)
        return self.names.value_table(key, names) if names else None

    def _value_of(self, field: BareField, shape: Shape) -> FieldValue:
        """Return how the functions of later fields can use a field's value, or why they can't."""
        # Functions see a value after i2h, which we can't translate if the field overrides it.
        has_plain_value = type(field).i2h in (Field.i2h, FlagsField.i2h)
        if not shape.read_function or not has_plain_value:
            return FieldValue(reason=shape.note or "cannot be used as a number")
        return FieldValue(self.variable(field.name), flags=getattr(field, "names", None))

    def _must_store(self, name: str) -> bool:
        """Return whether a field in ``known`` has a usable value that some function needs."""
        is_usable = not self.known[name].reason
        return is_usable and name in self.values_to_store

    def write_field(self, field: BareField) -> None:
        """Write the Lua for a field that consists of whole bytes. Raises UnreadableError if it can't be translated."""
        write_variable_field = writer_for(field)
        if write_variable_field is not None:
            write_variable_field(self, field)
            return
        shape = shape_of(field)
        if shape.converted:
            self._write_converted(field, shape)
        else:
            self._write_fixed(field, shape)

    def _write_converted(self, field: BareField, shape: Shape) -> None:
        """Write the Lua for a fixed-size field whose value has to be computed from its bytes."""
        key = self.names.field(self.layer, field.name, shape.form)
        self.known[field.name] = FieldValue(reason="is not an integer")
        function, *extra_arguments = shape.converted
        arguments = ", ".join(["r", f"F.{key}", str(shape.size), *extra_arguments])
        self.out.add(f"{function}({arguments})")

    def _write_fixed(self, field: BareField, shape: Shape) -> None:
        """Write the Lua for a fixed-size field that Wireshark can decode by itself."""
        key = self._declare_field(field, shape, shape.size * 8)
        function = "fixed_le" if shape.little_endian else "fixed"
        read = f"{function}(r, F.{key}, {shape.size})"  # shows the field, and returns its offset
        self.known[field.name] = self._value_of(field, shape)
        if self._must_store(field.name):
            variable = self.variable(field.name)
            self.out.add(f"{variable} = {shape.read_function}(r, {read}, {shape.size})")
        else:
            self.out.add(read)


def _condition_function(field: AnyField) -> Callable[[Any], Any]:
    """Return a traceable function that takes a packet and returns whether it has this ConditionalField."""
    exists: Callable[[Any], Any] = unwrapped(field).cond
    if isinstance(exists, OnlyIf):
        return lambda packet: exists.holds(packet.getfieldval(exists.field))
    return exists


def _is_bit_field(field: AnyField) -> bool:
    return not isinstance(field, ConditionalField) and getfield_of(field) is _BitField.getfield


def _may_end(field: Any) -> bool:
    """Return whether Scapy accepts a message that ends after this field."""
    if isinstance(field, ConditionalField):
        field = field.fld
    return isinstance(field, MayEnd)
