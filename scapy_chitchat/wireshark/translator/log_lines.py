# SPDX-License-Identifier: GPL-2.0-or-later
"""Discards what a watched function logs or prints, so that a log line doesn't keep it from being translated.

Arguments that the logging module or ``print`` would format are never formatted at all. An f-string is harder, because
the function could also compare it. A stand-in only allows one if the bytecode passes it straight to a call, and that
call then turns out to be a log line.
"""

import builtins
import dis
import logging
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from itertools import dropwhile
from types import CodeType, FrameType
from typing import Any

LOG_MODULES = ("logging", "scapy.error")
LOG_FUNCTIONS = ("debug", "info", "warning", "error", "exception", "critical", "log")

# These instructions can extend a string or add further arguments, but can't store, test or copy it.
_BUILDS_ARGUMENTS = ("LOAD_", "FORMAT_", "CONVERT_VALUE", "BUILD_STRING", "KW_NAMES", "PRECALL", "EXTENDED_ARG")

_expected_calls: set[tuple[FrameType, range]] = set()
"""The calls that are about to receive a made-up string, each as a frame and the offsets of its instruction."""


def expect_log_line(frame: FrameType) -> bool:
    """Return whether ``frame`` is formatting a value for what may be a log line, and if so, insist on one."""
    call = _call_that_takes_string(frame.f_code, frame.f_lasti)
    if call:
        _expected_calls.add((frame, call))
    return bool(call)


def notice_call(frame: FrameType) -> None:
    """Check off an expected log line if the function that is starting in ``frame`` writes one."""
    if not _expected_calls or frame.f_back is None:
        return
    if frame.f_globals.get("__name__") in LOG_MODULES and frame.f_code.co_name in LOG_FUNCTIONS:
        _check_off(frame.f_back)


def _check_off(caller: FrameType) -> None:
    for frame, call in list(_expected_calls):
        if frame is caller and caller.f_lasti in call:
            _expected_calls.remove((frame, call))


@cache
def _call_that_takes_string(code: CodeType, offset: int) -> range | None:
    """Return the offsets of the call in a statement like ``function(f"{value}")``, given those of the formatting."""
    formatting, *following = (step for step in dis.get_instructions(code) if step.offset >= offset)
    if not formatting.opname.startswith(("FORMAT_", "CONVERT_VALUE")):
        return None
    call, *after = dropwhile(lambda step: step.opname.startswith(_BUILDS_ARGUMENTS), following)
    if call.opname.startswith("CALL") and after[0].opname == "POP_TOP":
        return range(call.offset, after[0].offset)
    return None


@contextmanager
def discarding_log_lines(problems: list[str]) -> Iterator[None]:
    """Discard this thread's log lines within the block. Add to ``problems`` if a made-up string went anywhere else."""
    thread = threading.get_ident()
    real_print, real_log = builtins.print, logging.Logger._log
    terminal = (sys.stdout, sys.stderr)  # if the function redirects these, it may read what it has printed

    def quiet_print(*values: Any, **options: Any) -> None:
        is_in_block = builtins.print is not real_print  # a module that was imported meanwhile may have kept this one
        file = options.get("file") or sys.stdout
        if is_in_block and threading.get_ident() == thread and file in terminal:
            _check_off(sys._getframe(1))
        else:
            real_print(*values, **options)

    def quiet_log(*arguments: Any, **options: Any) -> None:
        if threading.get_ident() != thread:
            real_log(*arguments, **options)

    builtins.print, logging.Logger._log = quiet_print, quiet_log  # type: ignore[method-assign]
    try:
        yield
    finally:
        builtins.print, logging.Logger._log = real_print, real_log  # type: ignore[method-assign]
        if _expected_calls:
            problems.append("formats a value for something other than logging or print()")
        _expected_calls.clear()
