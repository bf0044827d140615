# SPDX-License-Identifier: GPL-2.0-or-later
"""Waits for something to happen by polling. If it never does, the AssertionError shows what was seen last."""

import itertools
import time
from collections.abc import Callable, Container
from typing import Any

TIMEOUT = 60
"""Seconds to wait for something that must happen. It's generous because only a failing test waits this long."""


def wait_until[T](
    get_value: Callable[[], T], timeout: float = TIMEOUT, *, evidence: Callable[[], object] | None = None
) -> T:
    """Wait until ``get_value()`` is true, and return that value.

    A last value of ``False`` explains nothing, so prefer the more specific functions below. If none of them fits, pass
    an ``evidence`` function. Its result, such as a log, is added to the error.
    """
    __tracebackhide__ = True
    value = poll(get_value, bool, timeout)
    if not value:
        details = f"\n{evidence()}" if evidence else ""
        raise AssertionError(_timed_out(timeout, "a true value", value) + details)
    return value


def wait_until_equal(get_value: Callable[[], object], expected: object, timeout: float = TIMEOUT) -> None:
    __tracebackhide__ = True
    _wait_for(get_value, lambda value: value == expected, repr(expected), timeout)


def wait_until_at_least(get_value: Callable[[], float], minimum: float, timeout: float = TIMEOUT) -> None:
    __tracebackhide__ = True
    _wait_for(get_value, lambda value: value >= minimum, f"at least {minimum}", timeout)


def wait_until_contains(get_value: Callable[[], Container[Any]], item: object, timeout: float = TIMEOUT) -> None:
    __tracebackhide__ = True
    _wait_for(get_value, lambda value: item in value, f"something that contains {item!r}", timeout)


def poll[T](get_value: Callable[[], T], is_ready: Callable[[T], object] = bool, timeout: float = TIMEOUT) -> T:
    """Return the first value that is ready, or else the last one. Use this when a timeout isn't a failure."""
    deadline = time.monotonic() + timeout
    pauses = itertools.chain((0.01, 0.02, 0.05), itertools.repeat(0.1))
    while True:
        value = get_value()
        if is_ready(value) or time.monotonic() > deadline:
            return value
        time.sleep(next(pauses))


def _wait_for[T](get_value: Callable[[], T], is_ready: Callable[[T], bool], expectation: str, timeout: float) -> None:
    __tracebackhide__ = True
    value = poll(get_value, is_ready, timeout)
    if not is_ready(value):
        raise AssertionError(_timed_out(timeout, expectation, value))


def _timed_out(timeout: float, expectation: str, value: object) -> str:
    return f"waited {timeout} s for {expectation}, but the last value was {value!r}"
