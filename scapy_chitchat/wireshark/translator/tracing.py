# SPDX-License-Identifier: GPL-2.0-or-later
"""Translates a Python function to a Lua expression, by running it on symbolic numbers.

A Number holds a Lua expression instead of a value, and its operators build longer expressions. So if ``pkt.size`` is
``Number("v.size")``, then ``pkt.size * 4`` is ``Number("(v.size * 4)")``.

Branches are harder, because Python needs a real True or False to carry on. A Trace makes one up, and we run the
function again for each answer that we haven't tried. For ``lambda pkt: 4 if pkt.kind == 1 else pkt.size``:

    run 1:  Python tests "v.kind == 1", the Trace says True, and the function returns 4
    run 2:  the Trace says False, and the function returns Number("v.size")

``outcomes`` combines these into ``Conditional("v.kind == 1", 4, Number("v.size"))``, and ``as_number`` writes that as
``(v.kind == 1 and 4 or v.size)``. In Lua, 0 counts as true, so this idiom is safe for all numbers.

Anything that needs the real value, such as ``int(pkt.size)`` or a dict lookup, raises UnreadableError.
"""

from __future__ import annotations

import dis
import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache, partialmethod
from types import CodeType, FrameType, FunctionType, MethodType
from typing import Any, TypeAlias

from scapy.fields import FlagValue
from scapy.packet import Packet

MAX_CALLS = 300
"""The limit on paths through one function. It stops a loop over a Number, which would otherwise add paths forever."""

TRACEABLE_METHODS = {"guess_payload_class", "default_payload_class", "extract_padding", "post_dissect", "pre_dissect"}
"""The methods of Scapy's Packet that only use fields and payload bytes, and so also work on a stand-in."""


class UnreadableError(BaseException):
    """A part of a layer cannot be translated to Lua. The message says why, but does not name the part."""

    # no Exception: functions of layers catch those, and would then continue with a guess


Outcome: TypeAlias = Any
"""What a traced function returned (an int, a Number, a layer and so on), or a Conditional if it branched."""


@dataclass(frozen=True)
class Conditional:
    """A result that depends on the message: ``then`` if the Lua ``condition`` is true, else ``otherwise``."""

    condition: str
    then: Outcome
    otherwise: Outcome


class Trace:
    """Decides each condition in a function, such as an ``if``, and so leads the function along one path in its code.

    ``answers``: the planned decisions, in the order in which the function reaches the conditions.
    """

    def __init__(self, answers: list[bool]) -> None:
        self.answers = answers
        self.used_by_inner: list[str] = []

    def decide(self, condition: str) -> bool:
        """Return whether the Lua ``condition`` counts as true on this path. Without a planned decision, it does."""
        if condition in self.used_by_inner:
            return self.answers[self.used_by_inner.index(condition)]
        self.used_by_inner.append(condition)
        if len(self.used_by_inner) > len(self.answers):
            self.answers.append(True)
        return self.answers[len(self.used_by_inner) - 1]


class Number:
    """A symbolic number, whose value won't be known until Wireshark dissects a message.

    - ``lua`` is the expression for its value.
    - ``condition`` is the expression for its truth, which ``trace`` decides when Python tests it.
    - ``flags`` has the names of its bits if it comes from a FlagsField.
    - ``variable`` is only set for an optional field, and is nil if the field is absent. In that case, evaluating ``lua``
      ends the dissection. But Python can test None and compare it for equality, so those operations use ``variable``.
    """

    __slots__ = ("condition", "flags", "lua", "trace", "variable")

    def __init__(self, lua: str, trace: Trace, flags: Any = None, variable: str = "", condition: str = "") -> None:
        self.lua = lua
        self.trace = trace
        self.flags = flags
        self.variable = variable
        self.condition = condition or (f"({variable} or 0) ~= 0" if variable else f"{lua} ~= 0")

    def _operand(self, other: object) -> str | None:
        """Return the operand ``other`` as Lua: a number, or names of flags. Return None for None and other texts."""
        if isinstance(other, Number):
            return other.lua
        if self.flags is not None and isinstance(other, (str, list)):
            return str(FlagValue(0, self.flags)._fixvalue(other))
        if isinstance(other, (int, FlagValue)):
            return str(int(other)) if int(other) >= 0 else f"({int(other)})"
        if other is None or isinstance(other, (str, bytes)):
            return None
        raise UnreadableError(f"does arithmetic on a {type(other).__name__}")

    def _apply(self, expression: str, other: object = 0, *, swapped: bool = False) -> Number:
        """Return the result of an operator as a Number.

        ``expression``: Lua with {0} for this Number and {1} for ``other``. ``swapped``: {0} and {1} change places.
        """
        operands = [self._operand(operand) for operand in ((other, self) if swapped else (self, other))]
        if None in operands:
            raise UnreadableError("does arithmetic on something that is not a number")
        return Number(expression.format(*operands), self.trace)

    def _compare(self, operator: str, other: object) -> Any:
        """Return the result of a comparison: a Number that is 1 or 0, or NotImplemented if the two are never equal."""
        operand = self._operand(other)
        if other is None and self.variable:
            operand = "nil"
        if operand is None:
            return NotImplemented
        own = self.variable if self.variable and operator in ("==", "~=") else self.lua
        return _boolean(f"{own} {operator} {operand}", self.trace)

    def __bool__(self) -> bool:
        return self.trace.decide(self.condition)

    def __hash__(self) -> int:
        raise UnreadableError("looks up a field's value in a table")

    def __index__(self) -> int:
        raise UnreadableError("needs a field's value as a plain Python number")

    __int__ = __index__

    def __neg__(self) -> Number:
        return self._apply("(-{0})")

    def __invert__(self) -> Number:
        return self._apply("(-1 - {0})")

    def __getattr__(self, name: str) -> Any:
        """Return whether the flag ``name`` is set. One-letter flags can be joined: ``SA`` is true if both are set."""
        names = self.flags
        if names is None or name.startswith("__"):
            raise UnreadableError(f"uses the {name} attribute of a field's value")
        flags = [name] if isinstance(names, list) else list(name)
        if any(flag not in names for flag in flags):
            raise UnreadableError(f"uses the {name} attribute of a flags field")
        return _boolean(" and ".join(f"band({self.lua}, {2 ** names.index(flag)}) ~= 0" for flag in flags), self.trace)


def _boolean(condition: str, trace: Trace) -> Number:
    """Return a Number that is 1 if a Lua condition is true and 0 otherwise, like a Python bool."""
    return Number(f"({condition} and 1 or 0)", trace, condition=condition)


for _name, _sign in {"eq": "==", "ne": "~=", "lt": "<", "le": "<=", "gt": ">", "ge": ">="}.items():
    setattr(Number, f"__{_name}__", partialmethod(Number._compare, _sign))

for _name, _expression in {
    "add": "({0} + {1})",
    "sub": "({0} - {1})",
    "mul": "({0} * {1})",
    "floordiv": "floor({0} / {1})",
    "mod": "({0} % {1})",
    "and": "band({0}, {1})",
    "or": "bor({0}, {1})",
    "xor": "bxor({0}, {1})",
    "lshift": "({0} * 2 ^ {1})",
    "rshift": "floor({0} / 2 ^ {1})",
}.items():
    setattr(Number, f"__{_name}__", partialmethod(Number._apply, _expression))
    setattr(Number, f"__r{_name}__", partialmethod(Number._apply, _expression, swapped=True))


@dataclass(frozen=True)
class Rest:
    """Stands in for the bytes after a layer's fields, or for a slice of them, in methods such as ``extract_padding``."""

    start: str | None = None
    """Lua for the start of the slice, or None for the first byte."""
    stop: str | None = None
    """Lua for the end of the slice, or None if it runs to the last byte."""
    filled: bool = False
    """Whether we know that it isn't empty."""

    def __getitem__(self, part: object) -> Rest:
        if self.start or self.stop or not isinstance(part, slice) or part.step is not None:
            raise UnreadableError("inspects the bytes that follow the fields")
        start, stop = (None if end is None else as_number(end) for end in (part.start, part.stop))
        return Rest(start, stop)

    def __bool__(self) -> bool:
        if self.filled:
            return True
        raise UnreadableError("checks whether more bytes follow")

    def __len__(self) -> int:
        raise UnreadableError("counts the bytes that follow")


class EnclosingPacket:
    """A stand-in for the packet that contains the current one: its underlayer, or its parent if it is in a list.

    ``lua``: the Lua table of its values. ``trace``: decides whether the packet exists, where a function tests that.
    ``used_by_inner``: gets the names of the fields that functions read in the packet.
    """

    def __init__(self, lua: str, trace: Trace, used_by_inner: set[str]) -> None:
        self.__dict__.update(_lua=lua, _trace=trace, _asked=used_by_inner)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        raise UnreadableError("checks which layer encloses it")

    def __bool__(self) -> bool:
        return bool(self._trace.decide(self._lua))

    def __getattr__(self, name: str) -> Any:
        if name == "getfieldval":
            return self.__getattr__
        if name in ENCLOSING_VALUES or name.startswith("__") or not name.isidentifier():
            raise UnreadableError(f"uses the {name} attribute of the enclosing packet")
        self._asked.add(name)
        return EnclosingNumber(f'require_value(r, {self._lua} and {self._lua}["{name}"], "{name}")', self._trace)


ENCLOSING_VALUES = {"underlayer": "v[BELOW]", "parent": "v[PARENT]"}
"""The Lua table with the enclosing packet's values, for each Scapy attribute that refers to such a packet."""


class EnclosingNumber(Number):
    """A field of the enclosing packet. We don't know that packet's layer, so we can't resolve flag names."""

    __slots__ = ()

    def _operand(self, other: object) -> str | None:
        if isinstance(other, (str, list)):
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


class RecordedPacket:
    """Stands in for the ``pkt`` argument of a traced function, and passes for an instance of ``layer``.

    ``value_of(name, or_default)`` returns the stand-in for a field. If ``or_default`` is true, an absent field should
    have its default value, as it does with Scapy's ``getfieldval``.
    """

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
        owner = next((owner for owner in layer.__mro__ if name in owner.__dict__), object)
        found = owner.__dict__.get(name) if name in TRACEABLE_METHODS or owner not in Packet.__mro__ else None
        if isinstance(found, FunctionType):
            return MethodType(found, self)
        if isinstance(found, property) and found.fget:
            return found.fget(self)
        if isinstance(found, (staticmethod, classmethod)):
            return found.__get__(None, layer)
        if isinstance(found, (int, str, bytes, dict, list, tuple, type)):
            return found
        raise UnreadableError(f"uses the packet's {name} attribute")

    def __len__(self) -> int:
        raise UnreadableError("needs the length of the packet")

    def __getitem__(self, name: object) -> Any:
        raise UnreadableError("looks for another layer")

    __contains__ = __getitem__


def outcomes(call: Callable[[Trace], Outcome]) -> Outcome:
    """Call a function once for each path through its code. Return its result, or a Conditional with all results.

    ``call``: calls the function with stand-ins that use the given Trace.
    """
    calls = 0

    def explore(answers: list[bool]) -> Outcome:
        nonlocal calls
        calls += 1
        if calls > MAX_CALLS:
            raise UnreadableError("has too many branches")
        trace, planned = Trace(list(answers)), len(answers)
        try:
            result = call(trace)
        except Exception as error:  # whatever a layer's own function raises, it was not made for this
            raise UnreadableError(f"raises {type(error).__name__} when it is read") from None
        for index in reversed(range(planned, len(trace.used_by_inner))):
            result = Conditional(trace.used_by_inner[index], result, explore([*trace.answers[:index], False]))
        return result

    return explore([])


def as_number(outcome: Outcome) -> str:
    """Return an outcome as a numeric Lua expression. Raises UnreadableError if it isn't a number."""
    if isinstance(outcome, Conditional):
        return f"({outcome.condition} and {as_number(outcome.then)} or {as_number(outcome.otherwise)})"
    if isinstance(outcome, Number):
        return outcome.lua
    if isinstance(outcome, int):
        return str(int(outcome))
    raise UnreadableError("uses a function that does not return a number")


def as_condition(outcome: Outcome) -> str:
    """Return the Lua condition under which the result of a function counts as true."""
    if isinstance(outcome, Number):
        return outcome.condition
    if not isinstance(outcome, Conditional):
        return "true" if outcome else "false"
    condition, then, otherwise = outcome.condition, as_condition(outcome.then), as_condition(outcome.otherwise)
    if (then, otherwise) == ("true", "false"):
        return condition
    if (then, otherwise) == ("false", "true"):
        return f"not ({condition})"
    if then == "true" or then == condition:
        return f"({condition} or {otherwise})"
    if otherwise == "false":
        return f"({condition} and {then})"
    if then == "false":
        return f"(not ({condition}) and {otherwise})"
    return f"(({condition}) and ({then}) or not ({condition}) and ({otherwise}))"


@cache
def _uses_is(code: CodeType) -> bool:
    """Return whether the code of a function compares with ``is``."""
    return any(step.opname == "IS_OP" or step.opname.endswith("NONE") for step in dis.get_instructions(code))


def caller_uses_is() -> bool:
    """Return whether the function that is being translated compares with ``is``. A stand-in would mislead it."""
    # a Number cannot answer such a question: for Python it is never None
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_code.co_name != "explore":
        if not frame.f_globals.get("__name__", "").startswith(__package__) and _uses_is(frame.f_code):
            return True
        frame = frame.f_back
    return False
