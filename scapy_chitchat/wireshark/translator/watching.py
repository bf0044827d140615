# SPDX-License-Identifier: GPL-2.0-or-later
"""Notices when a function treats one of our stand-ins differently from the real thing, without us getting an error.

A stand-in raises UnreadableError for whatever it doesn't support, and C functions such as ``struct.unpack`` reject it
with a TypeError. But the function may catch those errors and return a fallback, which we would take for its answer. It
may also use ``type(x)`` or ``x is True``, which no object can intercept. Python's debugger hook lets us see all that.
"""

from __future__ import annotations

import dis
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from types import CodeType, FrameType
from typing import Any


class UnreadableError(BaseException):
    """Part of a layer can't be translated. The message completes a sentence that starts with that part's name.

    It isn't an Exception, because the functions that we trace often catch those and carry on with a fallback.
    """


@contextmanager
def watching() -> Iterator[set[CodeType]]:
    """Raise UnreadableError at the end of the block if a function in it may have been misled by a stand-in.

    This yields a set that collects the functions that run, other than ours and those of the standard library.
    """
    problems: list[str] = []
    functions: set[CodeType] = set()

    def on_call(frame: FrameType, _event: str, _argument: object) -> Any:
        module = frame.f_globals.get("__name__", "")
        if module.startswith(__package__):
            return None
        # The standard library checks types all the time, as in Enum(value), but then goes on to use the value.
        frame.f_trace_lines = False
        if module.partition(".")[0] not in sys.stdlib_module_names:
            functions.add(frame.f_code)
            frame.f_trace_lines = bool(_identity_checks(frame.f_code))
        return on_event

    def on_event(frame: FrameType, event: str, argument: Any) -> Any:
        if event == "line" and _may_check_a_stand_in(frame):
            problems.append("uses type() or `is` in a way that the generator cannot trace")
        elif event == "exception":
            _, error, _ = argument
            if isinstance(error, UnreadableError):
                problems.append(str(error))
            elif isinstance(error, TypeError) and not _is_about_a_short_slice(error):
                problems.append("uses a value in a way that the generator cannot trace")
        return on_event

    previous = sys.gettrace()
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


@cache
def checks_for_none(code: CodeType) -> bool:
    """Return whether a function contains ``is``. In a branch, ``is None`` compiles to a jump such as ``…_IF_NONE``."""
    opnames = [instruction.opname for instruction in dis.get_instructions(code)]
    return any(opname == "IS_OP" or opname.endswith("NONE") for opname in opnames)


def _may_check_a_stand_in(frame: FrameType) -> bool:
    """Return whether the line that is about to run has an identity check on anything but a known, real object."""
    for line, variable in _identity_checks(frame.f_code):
        if line != frame.f_lineno:
            continue
        if variable not in frame.f_locals or type(frame.f_locals[variable]).__module__.startswith(__package__):
            return True
    return False


@cache
def _identity_checks(code: CodeType) -> list[tuple[int | None, str]]:
    """Return the lines of a function that call ``type``, or that use ``is`` with a constant other than None.

    Each comes with the name of the variable in ``type(variable)``, or an empty string for any other expression.
    """
    lines = {offset: line for start, end, line in code.co_lines() for offset in range(start, end)}
    instructions = list(dis.get_instructions(code))
    checks = []
    is_global = False  # whether the previous instructions load something like conf.debug, which can't be a stand-in
    for first, second, third in zip(instructions, instructions[1:], instructions[2:], strict=False):
        loads_type = first.opname == "LOAD_GLOBAL" and first.argval == "type"
        loads_constant = first.opname in ("LOAD_CONST", "LOAD_SMALL_INT") and first.argval is not None
        if loads_type and second.opname.startswith(("LOAD_FAST", "LOAD_DEREF")):
            is_whole_argument = "CALL" in third.opname
            checks.append((lines[first.offset], second.argval if is_whole_argument else ""))
        elif loads_constant and second.opname == "IS_OP" and not is_global:
            checks.append((lines[second.offset], ""))
        if first.opname != "LOAD_ATTR":
            is_global = first.opname == "LOAD_GLOBAL"
    return checks
