# SPDX-License-Identifier: GPL-2.0-or-later
"""Name the variables and constants in the Lua function for one layer, and keep track of which ones it uses.

The value of a field called ``port`` goes into the variable ``port``, and its offset into ``port_at``. Reading a value
takes time, so the generated code only sets the variables that something uses.
"""

from scapy_chitchat.wireshark.lua.source import KEYWORDS
from scapy_chitchat.wireshark.model.names import snake_case
from scapy_chitchat.wireshark.model.specs import Address, Condition, Enumeration, LayerSpec, Number, ValueField

_RESERVED_NAMES = KEYWORDS | {
    "reader", "at", "tree", "show", "bytes", "tvb", "stop", "start", "refusals", "leaf", "values", "add", "range",
    "byte", "sub", "format", "decimal", "printable", "tonumber",
}  # fmt: skip
"""Names that a field must not shadow. If you give the generated code a new one-word local or import, add it here."""


def value_variable(field_name: str) -> str:
    """Return the variable for a field's value, which must not clash with a keyword or a name that the code needs."""
    return f"{field_name}_" if field_name in _RESERVED_NAMES else field_name


class Scope:
    """Builds Lua expressions about the fields of ``layer``, and records the variables and constants in them.

    ``constants`` is shared by all layers, because constants are declared once at the top of the Lua module.
    """

    def __init__(self, layer: LayerSpec, header: LayerSpec, constants: dict[str, int]) -> None:
        self.layer = layer
        self.used_variables: set[str] = set()
        self._header = header
        self._constants = constants

    def value(self, field_name: str) -> str:
        """Return the variable that holds a field's value, and mark it as used."""
        self.used_variables.add(value_variable(field_name))
        return value_variable(field_name)

    def offset(self, field_name: str) -> str:
        """Return the variable that holds a field's offset, and mark it as used."""
        self.used_variables.add(f"{field_name}_at")
        return f"{field_name}_at"

    def size(self, field: ValueField) -> str:
        """Return an expression for a field's size in bytes, and mark any variable in it as used."""
        if isinstance(field, Number):
            return str(field.size)
        if isinstance(field, Address):
            return f"ADDRESS_SIZES[{self.value(field.size_from)}]"
        return self.value(field.size_from)

    def test(self, condition: Condition) -> str:
        """Return an expression that is true if a condition holds, and mark any variable in it as used."""
        name = condition.field_name
        operator = "~=" if condition.is_negated else "=="
        if condition.is_minimum:
            operator = "<" if condition.is_negated else ">="
        if condition.is_in_header:
            return f"reader.message.values.{name} {operator} {self._constant(self._header, name, condition.value)}"
        value = self.value(name)
        if self.layer.fields[name].condition:  # a field that isn't on the wire is nil here, but 0 in Scapy and C
            value = f"({value} or 0)"
        return f"{value} {operator} {self._constant(self.layer, name, condition.value)}"

    def _constant(self, layer: LayerSpec, field_name: str, value: int) -> str:
        """Return a constant such as STATUS_DELETE for a field's value, or just the number if it has no usable name."""
        field = layer.fields.get(field_name)
        value_name = field.value_names.get(value, "") if isinstance(field, Enumeration) else ""
        if not (value_name.isidentifier() and value_name.isascii()):
            return str(value)
        constant = f"{field_name}_{snake_case(value_name)}".upper()
        if self._constants.get(constant, value) != value:  # another layer has given this name a different value
            return str(value)
        self._constants[constant] = value
        return constant
