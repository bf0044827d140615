# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps typer from importing pydantic, which would take a third of a command's startup time.

Since 0.29, typer uses pydantic to convert every value. We don't need that, because our arguments are strings and we
convert our options ourselves (``Option.value_of``). But typer has no public way to turn it off, so we replace one of
its internal methods. We only do so in versions whose source we have checked. Any other version is just slower.
"""

from __future__ import annotations

from typing import Any

import typer

_CHECKED_VERSIONS = ("0.29.", "0.30.", "0.31.")
"""In these, ``process_value`` in typer/core.py calls ``get_runtime_param().coerce(value, param=..., ctx=...)``."""


class _Unconverted:
    """Stands in for typer's ``RuntimeParam``."""

    def coerce(self, value: Any, param: Any, ctx: Any) -> Any:
        takes_several_values = param.multiple or param.nargs == -1
        return list(value or ()) if takes_several_values else value


def skip_conversion(parameter: Any) -> None:
    """Make one of typer's options or arguments pass on its value as it was typed."""
    if typer.__version__.startswith(_CHECKED_VERSIONS):
        parameter.get_runtime_param = _Unconverted
