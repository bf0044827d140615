# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks the arguments of the library's functions. Each error names the argument."""

from collections.abc import Iterable
from math import inf
from numbers import Integral
from typing import Any


def check_type(name: str, value: object, expected: Any, description: str) -> None:
    """Raise TypeError unless the argument ``name`` is an instance of ``expected``."""
    if not isinstance(value, expected):
        raise TypeError(f"{name} must be {description}, not {value!r}")


def check_number(name: str, value: float, minimum: float, maximum: float = inf, *, whole: bool = False) -> None:
    """Raise TypeError or ValueError unless the argument ``name`` is a number from ``minimum`` to ``maximum``."""
    check_type(name, value, int if whole else (int, float), "a whole number" if whole else "a number")
    if not minimum <= value <= maximum:
        allowed = f"at least {minimum}" if maximum == inf else f"from {minimum} to {maximum}"
        raise ValueError(f"{name} must be {allowed}, not {value}")


def port_set(ports: Iterable[int] | None) -> frozenset[int]:
    """Return the argument ``ports`` as a set. Raises TypeError unless it has only numbers."""
    check_type("ports", ports or (), Iterable, "a list of numbers")
    found = frozenset(ports or ())
    for port in found:
        check_type("each port in ports", port, Integral, "a number")
    return found
