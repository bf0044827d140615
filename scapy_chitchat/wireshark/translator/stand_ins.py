# SPDX-License-Identifier: GPL-2.0-or-later
"""The fake packets and bytes that traced functions receive in place of real ones.

Reading a field of a RecordedPacket gives a symbolic Number (see tracing.py). Each stand-in supports only what we can
express in Lua, and raises UnreadableError for everything else, rather than let us translate a function incorrectly.
A stand-in can't intercept ``type()`` or ``is``. For those, see watching.py and ``caller_uses_is``.
"""

import sys
from collections.abc import Callable
from dataclasses import dataclass
from types import FrameType, FunctionType, MethodType
from typing import Any

from scapy.packet import Packet

from scapy_chitchat.wireshark.translator.log_lines import expect_log_line
from scapy_chitchat.wireshark.translator.tracing import Number, Trace, UnreadableError, as_number
from scapy_chitchat.wireshark.translator.watching import checks_for_none

TRACEABLE_METHODS = {"guess_payload_class", "default_payload_class", "extract_padding", "post_dissect", "pre_dissect"}
"""The methods of Scapy's Packet that only use fields and payload bytes, and so also work on a stand-in."""

ENCLOSING_VALUES = {"underlayer": "v[BELOW]", "parent": "v[PARENT]"}
"""The Lua table with the enclosing packet's values, for each Scapy attribute that refers to such a packet."""


class Opaque:
    """The base of the stand-ins. It refuses the operations for which Python would otherwise make up an answer."""

    REASON = ""
    """The message of the UnreadableError."""

    def _refuse(self, *_: object) -> Any:
        raise UnreadableError(self.REASON)

    def __getattr__(self, name: str) -> Any:
        raise UnreadableError(self.REASON)

    def __eq__(self, other: object) -> bool:
        if other is None or type(other) is str:  # neither a packet nor bytes can equal these
            return False
        raise UnreadableError(self.REASON)

    def __hash__(self) -> int:
        raise UnreadableError(self.REASON)

    def __contains__(self, name: object) -> bool:
        raise UnreadableError(self.REASON)

    def __repr__(self) -> str:
        if expect_log_line(sys._getframe(1)):
            return ""
        raise UnreadableError(self.REASON)

    __bytes__ = __iter__ = __reversed__ = _refuse


class OpaqueBytes(Opaque):
    """Passes for bytes, but doesn't let a function look at them unless a subclass allows it."""

    REASON = "inspects the bytes in a way that the generator cannot trace"

    @property  # type: ignore[misc]
    def __class__(self) -> type:  # isinstance() falls back on this
        return bytes

    def __eq__(self, other: object) -> bool:
        if type(other) is bytes and not other:
            return not self
        return super().__eq__(other)

    __hash__ = Opaque.__hash__


class OpaquePacket(Opaque):
    """A fake packet for functions that should only look at bytes."""

    REASON = "depends on the enclosing packet"

    __class__ = property(Opaque._refuse)


class Rest(OpaqueBytes):
    """Stands in for the bytes after a layer's fields, or a slice of them, in methods such as ``extract_padding``.

    ``start`` and ``stop`` are Lua for the bounds of the slice, or None if it is open at that end.
    """

    def __init__(self, start: str | None = None, stop: str | None = None, *, is_known_nonempty: bool = False) -> None:
        self.start = start
        self.stop = stop
        self.is_known_nonempty = is_known_nonempty

    def __getitem__(self, index: object) -> Rest:
        is_sliced_already = self.start or self.stop
        if is_sliced_already or not isinstance(index, slice) or index.step is not None:
            raise UnreadableError("inspects the bytes that follow the fields")
        start = None if index.start is None else as_number(index.start)
        stop = None if index.stop is None else as_number(index.stop)
        return Rest(start, stop)

    def __bool__(self) -> bool:
        if self.is_known_nonempty:
            return True
        raise UnreadableError("checks whether more bytes follow")

    def __len__(self) -> int:
        raise UnreadableError("counts the bytes that follow")


class EnclosingPacket(Opaque):
    """Stands in for ``pkt.underlayer`` or ``pkt.parent``, whose layer we don't know.

    ``lua`` is the Lua table of its values. The name of each field that is read from it is added to
    ``read_from_enclosing``, so that the enclosing layer's code will store that value.
    """

    REASON = "depends on the whole enclosing packet"

    def __init__(self, lua: str, trace: Trace, read_from_enclosing: set[str]) -> None:
        self._lua = lua
        self._trace = trace
        self._read_from_enclosing = read_from_enclosing

    @property  # type: ignore[misc]
    def __class__(self) -> type:  # isinstance() falls back on this
        raise UnreadableError("checks which layer encloses it")

    def __bool__(self) -> bool:
        return self._trace.decide(self._lua)

    def getfieldval(self, name: str) -> Any:
        """Treat ``pkt.parent.getfieldval("size")`` like ``pkt.parent.size``."""
        return self.__getattr__(name)

    def __getattr__(self, name: str) -> Any:
        if name in ENCLOSING_VALUES or name.startswith("__") or not name.isidentifier():
            raise UnreadableError(f"uses the {name} attribute of the enclosing packet")
        self._read_from_enclosing.add(name)
        value = f'{self._lua} and {self._lua}["{name}"]'
        return EnclosingNumber(f'require_value(r, {value}, "{name}")', self._trace)


class EnclosingNumber(Number):
    """A field of the enclosing packet. We don't know that packet's layer, so we can't resolve flag names."""

    __slots__ = ()

    def _operand(self, other: object) -> str | None:
        if isinstance(other, (str, bytes, list)):
            raise UnreadableError("compares a field of the enclosing packet with a name")
        return super()._operand(other)


@dataclass(frozen=True)
class FieldValue:
    """How traced functions can use a field that has been read: the Lua variable with its value, or why they can't."""

    lua: str = ""
    flags: Any = None
    """The names of its bits."""
    is_optional: bool = False
    """Whether the field can be absent."""
    reason: str = ""
    """Why its value cannot be used; empty if it can."""


class RecordedPacket(Opaque):
    """Stands in for the ``pkt`` argument of a traced function, and passes for an instance of ``layer``.

    ``value_of(name, or_default)`` returns the stand-in for a field. If ``or_default`` is true, an absent field should
    have its default value, as it does with Scapy's ``getfieldval``.
    """

    REASON = "depends on the whole packet"

    def __init__(self, layer: type[Packet], value_of: Callable[[str, bool], Any]) -> None:
        object.__setattr__(self, "_layer", layer)
        object.__setattr__(self, "_value_of", value_of)

    @property  # type: ignore[misc]
    def __class__(self) -> type[Packet]:  # type: ignore[override]  # fools isinstance() and super()
        return self._layer  # type: ignore[no-any-return]

    def __setattr__(self, name: str, value: object) -> None:
        raise UnreadableError(f"changes {name}")

    def __getattr__(self, name: str) -> Any:
        layer = object.__getattribute__(self, "_layer")
        value_of = object.__getattribute__(self, "_value_of")
        if name in ENCLOSING_VALUES or any(field.name == name for field in layer.fields_desc):
            return value_of(name, False)
        if name == "getfieldval":
            return lambda field: value_of(field, True)

        # Bind the layer's own methods and properties to this stand-in, so that they are traced too.
        attribute = _traceable_attribute(layer, name)
        if isinstance(attribute, FunctionType):
            return MethodType(attribute, self)
        if isinstance(attribute, property) and attribute.fget:
            return attribute.fget(self)
        if isinstance(attribute, (staticmethod, classmethod)):
            return attribute.__get__(None, layer)
        if isinstance(attribute, (int, str, bytes, dict, list, tuple, type)):
            return attribute
        raise UnreadableError(f"uses the packet's {name} attribute")

    def __len__(self) -> int:
        raise UnreadableError("needs the length of the packet")

    def __getitem__(self, name: object) -> Any:
        raise UnreadableError("looks for another layer")

    __contains__ = __getitem__


def _traceable_attribute(layer: type[Packet], name: str) -> object:
    """Return a layer's class attribute without binding it, or None if it is missing or needs a real packet."""
    for owner in layer.__mro__:
        if name not in owner.__dict__:
            continue
        if owner in Packet.__mro__ and name not in TRACEABLE_METHODS:
            return None
        return owner.__dict__[name]
    return None


def caller_uses_is() -> bool:
    """Return whether the function that is being traced, or a helper that it is now in, uses ``is`` anywhere.

    Python doesn't let us overload ``is``, so ``pkt.option is None`` would silently be False for a stand-in, and we
    would miss a branch. The best we can do is to look for the operator in the bytecode of the functions on the stack.
    """
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_code.co_name != "explore":  # where tracing.outcomes() made the call
        is_ours = frame.f_globals.get("__name__", "").startswith(__package__)
        if not is_ours and checks_for_none(frame.f_code):
            return True
        frame = frame.f_back
    return False
