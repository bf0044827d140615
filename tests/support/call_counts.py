# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures work by counting function calls. Unlike seconds, those don't depend on how busy the machine is."""

import sys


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
