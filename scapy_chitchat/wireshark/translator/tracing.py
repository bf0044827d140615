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
    """Part of a layer can't be translated. The message completes a sentence that starts with that part's name.

    It isn't an Exception, because the functions that we trace often catch those and carry on with a fallback.
    """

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
    """Steers one run of a function, by answering each condition that it tests.

    The first conditions get the ``planned`` answers, in order. Any further ones are answered with True.
    """

    def __init__(self, planned: list[bool]) -> None:
        self.answers = list(planned)
        self.conditions: list[str] = []
        """The distinct conditions that have been tested so far, in the same order as ``answers``."""

    def decide(self, condition: str) -> bool:
        """Return whether a Lua condition is true in this run. Asking again gives the same answer."""
        if condition not in self.conditions:
            self.conditions.append(condition)
        index = self.conditions.index(condition)
        if index == len(self.answers):
            self.answers.append(True)
        return self.answers[index]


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
        if condition:
            self.condition = condition
        elif variable:
            self.condition = f"({variable} or 0) ~= 0"
        else:
            self.condition = f"{lua} ~= 0"

    def _operand(self, other: object) -> str | None:
        """Return the other operand of an operator as Lua, or None if it is None or an ordinary string."""
        if isinstance(other, Number):
            return other.lua
        if self.flags is not None and isinstance(other, (str, list)):  # flag names, as in pkt.flags & "SA"
            return str(FlagValue(0, self.flags)._fixvalue(other))
        if isinstance(other, (int, FlagValue)):
            value = int(other)
            return str(value) if value >= 0 else f"({value})"
        if other is None or isinstance(other, (str, bytes)):
            return None
        raise UnreadableError(f"does arithmetic on a {type(other).__name__}")

    def _apply(self, template: str, other: object = 0, *, reflected: bool = False) -> Number:
        """Apply an arithmetic operator. In ``template``, {0} is the left operand and {1} is the right one."""
        operand = self._operand(other)
        if operand is None:
            raise UnreadableError("does arithmetic on something that is not a number")
        if reflected:
            return Number(template.format(operand, self.lua), self.trace)
        return Number(template.format(self.lua, operand), self.trace)

    def _compare(self, operator: str, other: object) -> Any:
        """Apply a comparison operator, which gives a Number that is 1 or 0."""
        left = self.lua
        right = self._operand(other)
        if self.variable and operator in ("==", "~="):
            left = self.variable
        if self.variable and other is None:
            right = "nil"
        if right is None:
            return NotImplemented  # Python then treats the two as unequal
        return _boolean(f"{left} {operator} {right}", self.trace)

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
        """Test a flag, as in ``pkt.flags.S``. One-letter flags can be combined: ``SA`` is true if both are set."""
        if self.flags is None or name.startswith("__"):
            raise UnreadableError(f"uses the {name} attribute of a field's value")
        # Scapy keeps long flag names in a list, and one-letter names in a string.
        wanted = [name] if isinstance(self.flags, list) else list(name)
        tests = []
        for flag in wanted:
            if flag not in self.flags:
                raise UnreadableError(f"uses the {name} attribute of a flags field")
            mask = 2 ** self.flags.index(flag)
            tests.append(f"band({self.lua}, {mask}) ~= 0")
        return _boolean(" and ".join(tests), self.trace)


def _boolean(condition: str, trace: Trace) -> Number:
    """Return a Number that is 1 if a Lua condition is true and 0 otherwise, like a Python bool."""
    return Number(f"({condition} and 1 or 0)", trace, condition=condition)


_COMPARISONS = {"eq": "==", "ne": "~=", "lt": "<", "le": "<=", "gt": ">", "ge": ">="}

# Wireshark may use Lua 5.2, which has no integer division or bit operators. reading.lua defines these functions.
_ARITHMETIC = {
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
}

# Give Number its binary operators: __eq__, __add__, __radd__ and so on.
for _name, _operator in _COMPARISONS.items():
    setattr(Number, f"__{_name}__", partialmethod(Number._compare, _operator))
for _name, _template in _ARITHMETIC.items():
    setattr(Number, f"__{_name}__", partialmethod(Number._apply, _template))
    setattr(Number, f"__r{_name}__", partialmethod(Number._apply, _template, reflected=True))


@dataclass(frozen=True)
class Rest:
    """Stands in for the bytes after a layer's fields, or for a slice of them, in methods such as ``extract_padding``."""

    start: str | None = None
    """Lua for the start of the slice, or None for the first byte."""
    stop: str | None = None
    """Lua for the end of the slice, or None if it runs to the last byte."""
    filled: bool = False
    """Whether we know that it isn't empty."""

    def __getitem__(self, index: object) -> Rest:
        is_sliced_already = self.start or self.stop
        if is_sliced_already or not isinstance(index, slice) or index.step is not None:
            raise UnreadableError("inspects the bytes that follow the fields")
        start = None if index.start is None else as_number(index.start)
        stop = None if index.stop is None else as_number(index.stop)
        return Rest(start, stop)

    def __bool__(self) -> bool:
        if self.filled:
            return True
        raise UnreadableError("checks whether more bytes follow")

    def __len__(self) -> int:
        raise UnreadableError("counts the bytes that follow")


class EnclosingPacket:
    """Stands in for ``pkt.underlayer`` or ``pkt.parent``, whose layer we don't know.

    ``lua`` is the Lua table of its values. The name of each field that is read from it is added to ``used_by_inner``,
    so that the enclosing layer's code will store that value.
    """

    def __init__(self, lua: str, trace: Trace, used_by_inner: set[str]) -> None:
        self._lua = lua
        self._trace = trace
        self._used_by_inner = used_by_inner

    @property  # type: ignore[misc]
    def __class__(self) -> type:  # isinstance() falls back on this
        raise UnreadableError("checks which layer encloses it")

    def __bool__(self) -> bool:
        return self._trace.decide(self._lua)

    def __getattr__(self, name: str) -> Any:
        if name == "getfieldval":
            return self.__getattr__
        if name in ENCLOSING_VALUES or name.startswith("__") or not name.isidentifier():
            raise UnreadableError(f"uses the {name} attribute of the enclosing packet")
        self._used_by_inner.add(name)
        value = f'{self._lua} and {self._lua}["{name}"]'
        return EnclosingNumber(f'require_value(r, {value}, "{name}")', self._trace)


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


def outcomes(call: Callable[[Trace], Outcome]) -> Outcome:
    """Run a function once per path through its code, and return its result, or a Conditional of all its results.

    ``call`` must call the function with stand-ins that use the given Trace.
    """
    calls = 0

    def explore(planned: list[bool]) -> Outcome:  # caller_uses_is() looks for this name on the stack
        """Return the combined outcome of all paths that start with the ``planned`` answers."""
        nonlocal calls
        calls += 1
        if calls > MAX_CALLS:
            raise UnreadableError("has too many branches")
        trace = Trace(planned)
        try:
            result = call(trace)
        except Exception as error:  # it wasn't written with stand-ins in mind, so it can raise anything
            raise UnreadableError(f"raises {type(error).__name__} when it is read") from None

        # Every unplanned condition was answered with True. Try False for each, from the innermost outwards.
        for index in reversed(range(len(planned), len(trace.conditions))):
            otherwise = explore([*trace.answers[:index], False])
            result = Conditional(trace.conditions[index], result, otherwise)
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
    """Return a Lua condition that is true whenever Python would consider the outcome true."""
    if isinstance(outcome, Number):
        return outcome.condition
    if isinstance(outcome, Conditional):
        return _if_else(outcome.condition, as_condition(outcome.then), as_condition(outcome.otherwise))
    return "true" if outcome else "false"


def _if_else(condition: str, then: str, otherwise: str) -> str:
    """Combine three Lua conditions. The last form always works, and the others just keep the output readable."""
    if (then, otherwise) == ("true", "false"):
        return condition
    if (then, otherwise) == ("false", "true"):
        return f"not ({condition})"
    if then in ("true", condition):
        return f"({condition} or {otherwise})"
    if otherwise == "false":
        return f"({condition} and {then})"
    if then == "false":
        return f"(not ({condition}) and {otherwise})"
    return f"(({condition}) and ({then}) or not ({condition}) and ({otherwise}))"


@cache
def _uses_is(code: CodeType) -> bool:
    """Return whether a function contains ``is``. In a branch, ``is None`` compiles to a jump such as ``…_IF_NONE``."""
    opnames = [instruction.opname for instruction in dis.get_instructions(code)]
    return any(opname == "IS_OP" or opname.endswith("NONE") for opname in opnames)


def caller_uses_is() -> bool:
    """Return whether the function that is being traced, or a helper that it is now in, uses ``is`` anywhere.

    Python doesn't let us overload ``is``, so ``pkt.option is None`` would silently be False for a stand-in, and we would
    miss a branch. The best we can do is to look for the operator in the bytecode of the functions on the stack.
    """
    frame: FrameType | None = sys._getframe(1)
    while frame is not None and frame.f_code.co_name != "explore":  # where tracing.outcomes() made the call
        is_ours = frame.f_globals.get("__name__", "").startswith(__package__)
        if not is_ours and _uses_is(frame.f_code):
            return True
        frame = frame.f_back
    return False
