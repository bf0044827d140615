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

import sys
from collections.abc import Callable
from dataclasses import dataclass
from functools import partialmethod
from types import CodeType
from typing import Any

from scapy.fields import FlagValue

from scapy_chitchat.wireshark.translator.log_lines import expect_log_line
from scapy_chitchat.wireshark.translator.watching import UnreadableError as UnreadableError
from scapy_chitchat.wireshark.translator.watching import checks_for_none, watching

MAX_CALLS = 300
"""The limit on paths through one function. It stops a loop over a Number, which would otherwise add paths forever."""


type Outcome = Any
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
        self.optional_field = ""
        """The name of a field that the function has read, and that is None in some messages."""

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
    - ``variable`` is only set for an optional field, and is nil if that is absent. In that case, evaluating ``lua``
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

    def __repr__(self) -> str:  # str() ends up here too
        if expect_log_line(sys._getframe(1)):
            return "0"
        raise UnreadableError("needs a field's value as a string")

    def __format__(self, spec: str) -> str:
        may_reject_spec = self.flags is not None or self.variable  # a FlagValue and None don't take one
        if not (spec and may_reject_spec) and expect_log_line(sys._getframe(1)):
            return format(0, spec)
        raise UnreadableError("needs a field's value as a string")

    @property  # type: ignore[misc]
    def __class__(self) -> type:  # isinstance() falls back on this
        return int if self.flags is None else FlagValue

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
            with watching(has_symbolic_bools=True) as functions:
                result = call(trace)
        except Exception as error:  # it wasn't written with stand-ins in mind, so it can raise anything
            raise UnreadableError(f"raises {type(error).__name__} when it is read") from None
        if trace.optional_field and any(map(_may_check_presence, functions)):
            raise UnreadableError(f"checks whether {trace.optional_field} is present")

        # Every unplanned condition was answered with True. Try False for each, from the innermost outwards.
        for index in reversed(range(len(planned), len(trace.conditions))):
            otherwise = explore([*trace.answers[:index], False])
            result = Conditional(trace.conditions[index], result, otherwise)
        return result

    return explore([])


def _may_check_presence(code: CodeType) -> bool:
    """Return whether a function could tell None from a number in a way that a Number can't intercept."""
    if code in (FlagValue.__init__.__code__, FlagValue._fixvalue.__code__):  # Number calls these itself
        return False
    return checks_for_none(code) or "isinstance" in code.co_names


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
