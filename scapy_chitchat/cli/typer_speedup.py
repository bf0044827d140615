# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps typer from importing pydantic, which would take a third of a command's startup time.

Since 0.29, typer uses pydantic to convert every value. We don't need that, because our arguments are strings and we
convert our options ourselves (``Option.value_of``). But typer has no public way to turn it off, so we intercept one
internal call in typer/core.py: ``get_runtime_param().coerce(value, param=..., ctx=...)``.

Any other call is passed on to typer. So if a release changes this one, commands just start more slowly, and
tests/cli/test_typer_speedup.py fails.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

_PLAIN_TYPES = (str, int, float, list, tuple, type(None))
"""What users can type, and our defaults. Anything else could be one of typer's own markers, such as "not set"."""


class _Unconverted:
    """Stands in for typer's ``RuntimeParam``, and only creates the real one if it is needed."""

    def __init__(self, create: Callable[..., Any], takes_list: bool, /, *arguments: Any, **options: Any) -> None:
        self._create_real = partial(create, *arguments, **options)
        self._takes_list = takes_list

    def coerce(self, *arguments: Any, **options: Any) -> Any:
        is_known_call = len(arguments) == 1 and options.keys() == {"param", "ctx"}
        if not is_known_call or not isinstance(arguments[0], _PLAIN_TYPES):
            return self._create_real().coerce(*arguments, **options)
        value: Any = arguments[0]
        return list(value or ()) if self._takes_list else value

    def __getattr__(self, name: str) -> Any:
        return getattr(self._create_real(), name)


def skip_conversion(parameter: Any) -> None:
    """Make one of typer's options or arguments pass on its value as it was typed."""
    with suppress(AttributeError, TypeError):  # this version of typer has different internals
        original = partial(type(parameter).get_runtime_param, parameter)
        takes_list = parameter.multiple or parameter.nargs == -1
        parameter.get_runtime_param = partial(_Unconverted, original, takes_list)
