# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures work by counting calls or lines. Unlike seconds, those don't depend on how busy the machine is."""

import sys
from contextlib import contextmanager


def count_calls(function, *arguments):
    """Return how many Python and C functions ``function(*arguments)`` calls, once it has filled its caches."""
    count = 0

    def profile(_frame, event, _argument):
        nonlocal count
        if event in ("call", "c_call"):
            count += 1

    function(*arguments)
    previous_profiler = sys.getprofile()
    sys.setprofile(profile)
    try:
        function(*arguments)
    finally:
        sys.setprofile(previous_profiler)
    return count


class TooManySteps(BaseException):
    """Raised by ``limit_steps``. It isn't an Exception, so that the code under test can't swallow it."""


@contextmanager
def limit_steps(limit):
    """Raise TooManySteps once the block has run more than ``limit`` lines of Python, even if it would never end."""
    count = 0

    def trace(_frame, _event, _argument):
        nonlocal count
        count += 1
        if count > limit:
            raise TooManySteps(f"more than {limit:,} steps")
        return trace

    previous_tracer = sys.gettrace()
    sys.settrace(trace)
    try:
        yield
    finally:
        sys.settrace(previous_tracer)
