# SPDX-License-Identifier: GPL-2.0-or-later
"""Generate the Lua statements that dissect the fields of a layer.

Every field gets the same steps: check that it fits, read its value, add it to the tree, and move on. For a one-byte
field called ``status``, that is roughly::

    if at + 1 > stop then return too_short(reader, at, tree, "status", 1) end
    local status = byte(bytes, at + 1)
    if show.status then add_le(tree, F.status, range(tvb, at, 1)) end
    at = at + 1
"""

from itertools import groupby

from scapy_chitchat.wireshark.lua.scope import Scope, value_variable
from scapy_chitchat.wireshark.lua.source import KEYWORDS, LuaSource, literal, quoted
from scapy_chitchat.wireshark.model import specs


class FieldWriter:
    """Writes the statements for the fields of the layer in ``scope``.

    It only sets the variables that ``scope`` already lists as used, which is why ``write_function`` does a dry run.
    """

    def __init__(self, out: LuaSource, scope: Scope) -> None:
        self._out = out
        self._scope = scope

    def write_fields(self) -> None:
        """Write all the fields. Consecutive fields with the same condition share one ``if``."""
        for condition, fields in groupby(self._scope.layer.fields.values(), lambda field: field.condition):
            if condition:
                self._write_conditional_fields(condition, list(fields))
                continue
            for field in fields:
                self._write_field(field)
                self._out.add("")

    def _write_conditional_fields(self, condition: specs.Condition, fields: list[specs.FieldSpec]) -> None:
        # The variables are declared before the `if`, so that the code after it can see them.
        variables = [name for field in fields for name in (value_variable(field.name), f"{field.name}_at")]
        used = [name for name in variables if name in self._scope.used_variables]
        if used:
            self._out.add(f"local {', '.join(used)}")
        with self._out.block(f"if {self._scope.test(condition)} then"):
            for field in fields:
                self._write_field(field)
        self._out.add("")

    def _write_field(self, field: specs.FieldSpec) -> None:
        if isinstance(field, specs.Stream):
            contents = self._scope.value(field.name)
            self._assign(field, f"at, {contents}", f"read_blocks(reader, at, tree, LISTS.{field.key})")
            self._out.add("if not at then return nil end")
        elif isinstance(field, specs.ItemList):
            self._write_item_list(field)
        elif isinstance(field, specs.ValueField):
            self._check_bounds(field)
            self._set_variables(field)
            self._show_and_validate(field)
            self._store_in_message(field)
            self._out.add(f"at = at + {self._scope.size(field)}")

    def _assign(self, field: specs.FieldSpec, variables: str, expression: str) -> None:
        """Write an assignment that also declares the variables. Those of a conditional field are already declared."""
        declaration = "" if field.condition else "local "
        self._out.add(f"{declaration}{variables} = {expression}")

    def _check_bounds(self, field: specs.ValueField) -> None:
        """Write the statements that give up if the data ends inside a field."""
        size = self._scope.size(field)
        code = field.truncated_code if isinstance(field, (specs.CheckedNumber, specs.ByteString)) else None
        if isinstance(field, specs.Magic):  # a node checks the size of the message before it reads the magic number
            self._out.add(f"need_room(reader, at, tree, {field.min_message_size}, {literal(code)})")
        arguments = f"reader, at, tree, {quoted(field.name)}, {size}"
        if code and code != "field-short":  # too_short() reports that code by default
            arguments += f", {quoted(code)}"
        self._out.add_if(f"at + {size} > stop", f"return too_short({arguments})")

    def _set_variables(self, field: specs.ValueField) -> None:
        if f"{field.name}_at" in self._scope.used_variables:
            self._assign(field, f"{field.name}_at", "at")
        if value_variable(field.name) in self._scope.used_variables:
            self._assign(field, value_variable(field.name), self._read_expression(field))

    def _read_expression(self, field: specs.ValueField) -> str:
        if isinstance(field, specs.ByteString):
            return f"sub(bytes, at + 1, at + {self._scope.size(field)})"
        if field.size == 1:
            return "byte(bytes, at + 1)"
        if field.size == 8:
            return "tonumber(decimal(bytes, at))"
        return f"little_endian(bytes, at, {field.size})"

    def _show_and_validate(self, field: specs.ValueField) -> None:
        """Write the statements that add a field to the tree, and report its value if that is invalid."""
        match field:
            case specs.Address():
                self._show_address(field)
            case specs.Text():
                self._show_text(field)
            case specs.Magic():
                self._show_magic(field)
            case specs.IPVersion():
                self._show_ip_version(field)
            case specs.Enumeration(is_tag=False):  # lists.lua has already validated a tag
                self._show_enumeration(field)
            case _:
                self._show(field)
        if isinstance(field, specs.Number) and field.date_key:
            self._out.add_if(f"show.{field.date_key}", f"add_time(tree, F.{field.date_key}, bytes, at)")

    def _add_to_tree(self, field: specs.ValueField) -> str:
        """Return the call that adds a number or plain bytes to the tree."""
        function = "add_le" if isinstance(field, specs.Number) else "add"
        return f"{function}(tree, F.{field.key}, range(tvb, at, {self._scope.size(field)}))"

    def _show(self, field: specs.ValueField) -> None:
        self._out.add_if(f"show.{field.key}", self._add_to_tree(field))

    def _show_address(self, field: specs.Address) -> None:
        key, ip_version = field.key, self._scope.value(field.size_from)
        self._out.add_if(f"show.{key} and {ip_version} == 4", f"add(tree, F.{key}, range(tvb, at, 4))")
        self._out.add_if(f"show.{key}v6 and {ip_version} == 6", f"add(tree, F.{key}v6, range(tvb, at, 16))")

    def _show_text(self, field: specs.Text) -> None:
        key, value, size = field.key, self._scope.value(field.name), self._scope.size(field)
        self._out.add(f"local leaf = show.{key} and add_text(tree, F.{key}, range(tvb, at, {size}), {value})")
        self._out.add(f"check_text(reader, at, leaf, {quoted(field.name)}, {value})")

    def _show_magic(self, field: specs.Magic) -> None:
        value, expected = self._scope.value(field.name), f"0x{field.expected:X}"
        report = f"wrong_magic(reader, leaf, {quoted(field.name)}, {value}, {expected}, {quoted(field.invalid_code)})"
        self._out.add(f"local leaf = show.{field.key} and {self._add_to_tree(field)}")
        self._out.add_if(f"{value} ~= {expected}", report)

    def _show_ip_version(self, field: specs.IPVersion) -> None:
        give_up = f"return break_at_ip_version(reader, at, tree, {quoted(field.name)}, {quoted(field.invalid_code)})"
        self._out.add_if(f"not ADDRESS_SIZES[{self._scope.value(field.name)}]", give_up)
        self._show(field)

    def _show_enumeration(self, field: specs.Enumeration) -> None:
        names = f"NAMES.{field.value_names_key}"
        is_invalid = f"not {names}[{self._scope.value(field.name)}]"
        details = f"{quoted(field.name)}, {names}, {quoted(field.invalid_code)}"
        if field.stops_if_invalid:
            self._out.add_if(is_invalid, f"return break_at_value(reader, at, tree, {details})")
            self._show(field)
        else:
            self._out.add(f"local leaf = show.{field.key} and {self._add_to_tree(field)}")
            self._out.add_if(is_invalid, f"unknown_value(reader, at, leaf, {details})")
            if field.first_versions:
                arguments = f"{quoted(field.name)}, {literal(field.first_versions)}, {quoted(field.invalid_code)}"
                self._out.add(f"check_first_version(reader, at, leaf, {arguments})")

    def _store_in_message(self, field: specs.ValueField) -> None:
        """Save a header or body field in ``message.values`` for the handwritten modules, unless it's only framing."""
        layer = self._scope.layer
        if isinstance(layer, specs.ItemSpec) or isinstance(field, (specs.Magic, specs.BlockData)):
            return
        for other in layer.fields.values():
            if isinstance(other, (specs.ByteString, specs.ItemList)) and other.size_from == field.name:
                return  # it's only a length or a count
        member = f"[{quoted(field.name)}]" if field.name in KEYWORDS else f".{field.name}"
        self._out.add(f"reader.message.values{member} = {self._scope.value(field.name)}")

    def _write_item_list(self, field: specs.ItemList) -> None:
        if not field.stream_name:
            self._read_items_in_place(field)
            return
        contents = self._scope.value(field.stream_name)
        read_from_stream = f"read_contents(reader, tree, {contents})"
        if not self._scope.layer.fields[field.stream_name].condition:
            self._out.add(read_from_stream)
            return
        # The stream may be absent. A digest, for example, is only in a stream from protocol version 1 on.
        self._out.add(f"if {contents} then", f"  {read_from_stream}")
        with self._out.block("else"):
            self._read_items_in_place(field)

    def _read_items_in_place(self, field: specs.ItemList) -> None:
        arguments = f"reader, at, tree, LISTS.{field.key}"
        if field.size_from:
            arguments += f", {self._scope.value(field.size_from)}"
        self._out.add(f"at = read_items({arguments})", "if not at then return nil end")
