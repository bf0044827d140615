# SPDX-License-Identifier: GPL-2.0-or-later
"""Notices when a function treats one of our stand-ins differently from the real thing, without us getting an error.

A stand-in raises UnreadableError for whatever it doesn't support, and C functions such as ``struct.unpack`` reject it
with a TypeError. But the function may catch those errors and return a fallback, which we would take for its answer. It
may also use ``type(x)`` or ``x is True``, which no object can intercept. Python's debugger hook lets us see all that.
"""

import dis
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from types import CodeType, FrameType
from typing import Any, NamedTuple

from scapy_chitchat.wireshark.translator.log_lines import discarding_log_lines, notice_call

PATCH_LOCK = threading.RLock()
"""Held while built-in functions are replaced. Otherwise, one thread could "restore" another thread's replacement."""

_CONSTANT_LOADS = ("LOAD_CONST", "LOAD_SMALL_INT", "LOAD_COMMON_CONSTANT")

_UNKNOWN = sentinel("_UNKNOWN")
"""The value of an operand that is a stand-in, or that could be one."""


class UnreadableError(BaseException):
    """Part of a layer can't be translated. The message completes a sentence that starts with that part's name.

    It isn't an Exception, because the functions that we trace often catch those and carry on with a fallback.
    """


@contextmanager
def watching(*, has_symbolic_bools: bool = False) -> Iterator[set[CodeType]]:
    """Raise UnreadableError at the end of the block if a function in it may have been misled by a stand-in.

    This yields a set that collects the functions that run, other than ours and those of the standard library.
    ``has_symbolic_bools`` says whether a stand-in can take the place of True or False.
    """
    problems: list[str] = []
    functions: set[CodeType] = set()
    imitated_types = (int, bytes, bool) if has_symbolic_bools else (int, bytes)

    def on_call(frame: FrameType, _event: str, _argument: object) -> Any:
        module = frame.f_globals.get("__name__", "")
        if module.startswith(__package__):
            return None
        notice_call(frame)
        # The standard library checks types all the time, as in Enum(value), but then goes on to use the value.
        frame.f_trace_lines = False
        if module.partition(".")[0] not in sys.stdlib_module_names:
            functions.add(frame.f_code)
            frame.f_trace_lines = bool(_type_calls(frame.f_code) or _identity_checks(frame.f_code))
        return on_event

    def on_event(frame: FrameType, event: str, argument: Any) -> Any:
        if event == "line" and (_may_get_type_of_stand_in(frame) or _may_misidentify(frame, imitated_types)):
            problems.append("uses type() or `is` in a way that the generator cannot trace")
        elif event == "exception":
            _, error, _ = argument
            if isinstance(error, UnreadableError):
                problems.append(str(error))
            elif isinstance(error, TypeError) and not _is_about_a_short_slice(error):
                problems.append("uses a value in a way that the generator cannot trace")
        return on_event

    previous = sys.gettrace()
    with PATCH_LOCK, discarding_log_lines(problems):
        sys.settrace(on_call)
        try:
            yield functions
        finally:
            sys.settrace(previous)
    if problems:
        raise UnreadableError(problems[0])


def _is_about_a_short_slice(error: TypeError) -> bool:
    """Return whether this is what ``ord(data[1:2])`` raises at the end of a message, even a real one."""
    return str(error).startswith("ord() expected a character")


def _instructions(code: CodeType) -> list[dis.Instruction]:
    """Return a function's instructions, without any ``is`` that isn't in its source.

    Python compiles ``all(x for x in items)`` to a loop, after an ``is`` that checks for the built-in ``all``.
    """
    kept: list[dis.Instruction] = []
    for step in dis.get_instructions(code):
        compares_constant = [last.opname for last in (*kept[-2:], step)] == ["COPY", "LOAD_COMMON_CONSTANT", "IS_OP"]
        if not compares_constant or kept[-1].argrepr in ("True", "False", "None"):  # those come from ``case True``
            kept.append(step)
    return kept


@cache
def checks_for_none(code: CodeType) -> bool:
    """Return whether a function contains ``is``. In a branch, ``is None`` compiles to a jump such as ``…_IF_NONE``."""
    opnames = [instruction.opname for instruction in _instructions(code)]
    return any(opname == "IS_OP" or opname.endswith("NONE") for opname in opnames)


def _is_stand_in(value: object) -> bool:
    return type(value).__module__.startswith(__package__)


def _may_get_type_of_stand_in(frame: FrameType) -> bool:
    """Return whether the line that is about to run calls ``type`` on anything but a known, real object."""
    for line, variable in _type_calls(frame.f_code):
        if line != frame.f_lineno:
            continue
        if variable not in frame.f_locals or _is_stand_in(frame.f_locals[variable]):
            return True
    return False


def _lines_by_offset(code: CodeType) -> dict[int, int | None]:
    return {offset: line for start, end, line in code.co_lines() for offset in range(start, end)}


@cache
def _type_calls(code: CodeType) -> list[tuple[int | None, str]]:
    """Return the lines of a function that call ``type``.

    Each comes with the name of the variable in ``type(variable)``, or an empty string for any other expression.
    """
    lines = _lines_by_offset(code)
    instructions = list(dis.get_instructions(code))
    calls = []
    for first, second, third in zip(instructions, instructions[1:], instructions[2:], strict=False):
        loads_type = first.opname == "LOAD_GLOBAL" and first.argval == "type"
        if loads_type and second.opname.startswith(("LOAD_FAST", "LOAD_DEREF")):
            is_whole_argument = "CALL" in third.opname
            calls.append((lines[first.offset], second.argval if is_whole_argument else ""))
        elif loads_type and second.argval == "len":
            calls.append((lines[first.offset], ""))
    return calls


class _Operand(NamedTuple):
    """A constant or a variable, and any attributes after it, as in ``conf.debug``."""

    load: dis.Instruction
    attributes: list[str]


def _may_misidentify(frame: FrameType, imitated_types: tuple[type, ...]) -> bool:
    """Return whether the line that is about to run has an ``is`` that could be false only because of a stand-in."""
    for line, operands in _identity_checks(frame.f_code):
        if line != frame.f_lineno:
            continue
        values = [_value_of(operand, frame) for operand in operands]
        known = [value for value in values if value is not _UNKNOWN]
        if len(known) < 2 and all(type(value) in imitated_types for value in known):
            return True
    return False


def _value_of(operand: _Operand, frame: FrameType) -> object:
    load = operand.load
    if load.opname == "LOAD_GLOBAL":
        value = frame.f_globals.get(load.argval, frame.f_builtins.get(load.argval, _UNKNOWN))
    elif load.opname in _CONSTANT_LOADS:
        value = load.argval
    else:
        value = frame.f_locals.get(load.argval, _UNKNOWN)
    for name in operand.attributes:
        if value is _UNKNOWN or _is_stand_in(value):
            return _UNKNOWN
        try:
            value = getattr(value, name)
        except Exception, UnreadableError:  # if this escaped, Python would stop calling our hook
            return _UNKNOWN
    return _UNKNOWN if _is_stand_in(value) else value


@cache
def _identity_checks(code: CodeType) -> list[tuple[int | None, list[_Operand]]]:
    """Return the lines of a function that use ``is`` with anything but None, with the operands that we can look up."""
    lines = _lines_by_offset(code)
    checks = []
    operands: list[_Operand] = []  # the top of Python's stack, as far as we know it
    assigned: set[tuple[int | None, str]] = set()  # we look at variables before their line runs, so these are outdated
    for step in _instructions(code):
        line = lines[step.offset]
        names = step.argval if "FAST" in step.opname and isinstance(step.argval, tuple) else (step.argval,)
        if step.is_jump_target:
            operands = []
        if step.opname.startswith((*_CONSTANT_LOADS, "LOAD_GLOBAL", "LOAD_FAST", "LOAD_DEREF")):
            operands += [_Operand(step._replace(argval=name), []) for name in names]  # one step can load two variables
        elif step.opname == "LOAD_ATTR" and operands:
            operands[-1].attributes.append(step.argval)
        elif step.opname == "IS_OP":
            current = [operand for operand in operands[-2:] if (line, operand.load.argval) not in assigned]
            if all(operand.load.argval is not None for operand in current):
                checks.append((line, current))
            operands = []
        elif step.opname != "EXTENDED_ARG":
            operands = []
            if step.opname.startswith("STORE_"):
                assigned.update((line, name) for name in names)
    return checks
