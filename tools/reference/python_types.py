# SPDX-License-Identifier: GPL-2.0-or-later
"""How the Python reference names types, and the check that it explains each one."""

from __future__ import annotations

import builtins
import re
import sys
from collections.abc import Iterable
from typing import Any, Literal, get_origin

from tools.reference.markdown import OutOfStepError
from tools.surface.declared import SHOWN

WITH_ENTRY = {name.name for name in SHOWN}

INTERNAL = ("Absence", "Frame", "Isolated", "Link", "Misaddressed", "Past", "Split")
"""Types that the reference names without describing them. An entry that uses one says that it is internal."""

_OF_LIBRARIES = {"Metric", "RecordBatch", "UNSET"}

_OF_PYTHON = {
    *vars(builtins),
    "Callable",
    "Counter",
    "Decimal",
    "Iterable",
    "Iterator",
    "Mapping",
    "Sequence",
}

_ALIASES = {
    **{name.removesuffix("Record"): name for name in WITH_ENTRY if name.endswith("Record")},
    "DeltaItem": "NodeOpRecord | KeyValueOpRecord | SetMaxVersionOpRecord",
    "CaseMessages": "tuple[bytes | Pause, ...]",
    "Family": "prometheus_client.Metric",
    "Json": "object",
    "JsonObject": "dict",
    "ReportedFinding": "object",
    "Patterns": "str | Sequence[str]",
}
"""Names in annotations, and what users know them as."""

TYPE_NAME = re.compile(r"""(?<!['"])\b[A-Z]\w+""")


def shown_type(annotation: str, owner: Any) -> str:
    """Return an annotation of a class or function without aliases. Raises OutOfStepError for an unexplained type."""

    def spelled_out(found: re.Match[str]) -> str:
        alias = getattr(sys.modules[owner.__module__], found[0], None)
        return "str" if get_origin(alias) is Literal else _ALIASES.get(found[0], found[0])

    text = TYPE_NAME.sub(spelled_out, annotation)
    text = re.sub(r"Literal\[.*?\]", "str", text)  # the description lists the values, or links to them
    text = text.replace("UnsetType", "msgspec.UNSET")
    text = text.replace("[str, object]", "").replace("[object]", "").replace("pa.", "pyarrow.")
    check_explained(TYPE_NAME.findall(text))
    return text


def has_entry(annotation: str) -> bool:
    """Return True if an annotation names a class with an entry, and otherwise only Python's types."""
    names = {_ALIASES.get(name, name) for name in TYPE_NAME.findall(annotation)} - _OF_PYTHON
    return bool(names) and names <= WITH_ENTRY


def check_explained(types: Iterable[str]) -> None:
    """Raise OutOfStepError if a type is neither described nor marked as internal."""
    if unknown := set(types).difference(WITH_ENTRY, INTERNAL, _OF_LIBRARIES, _OF_PYTHON):
        raise OutOfStepError(
            f"tools/reference/python_types.py: add {sorted(unknown)} to INTERNAL, "
            "or to tools/surface/declared.py if users must import it"
        )
