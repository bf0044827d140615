# SPDX-License-Identifier: GPL-2.0-or-later
"""How the Python reference names types, and the check that it explains each one."""

from __future__ import annotations

import builtins
import re
import sys
from collections.abc import Iterable
from typing import Any, Literal, get_args, get_origin

from tools.reference.markdown import OutOfStepError
from tools.surface.declared import SHOWN

WITH_ENTRY = {name.name for name in SHOWN}

OTHERS = {
    "TargetError": "An address is invalid or not allowed. Catch it as `ValueError`.",
    "NewerFormat": "A file was written by a later release. Catch it as `ValueError`.",
    "WriteError": "A capture cannot be written. Catch it as `OSError`.",
    "UnsetType": "The type of `msgspec.UNSET`, the value of a field that doesn't apply. It is falsy.",
    "Json": "A JSON value. Timestamps are `Decimal`s.",
    "ReportedFinding": "Its attributes are the keys of a finding in the fuzzer's [JSON report](json.md).",
    "Family": "A prometheus_client `Metric`.",
    "RecordBatch": "A batch of table rows in pyarrow.",
}
"""Types that no program needs to import from this package. They are described, but their names are not frozen."""

INTERNAL = ("Absence", "Frame", "Isolated", "Link", "Misaddressed", "Past", "Split")
"""Types that the reference names without describing them."""

_OF_PYTHON = {
    *vars(builtins),
    "Callable",
    "Counter",
    "Decimal",
    "Iterable",
    "Iterator",
    "Literal",
    "Mapping",
    "Sequence",
}

_ALIASES = {
    **{name.removesuffix("Record"): name for name in WITH_ENTRY if name.endswith("Record")},
    "DeltaItem": "NodeOpRecord | KeyValueOpRecord | SetMaxVersionOpRecord",
    "CaseMessages": "tuple[bytes | Pause, ...]",
    "JsonObject": "dict",
    "Patterns": "str | Sequence[str]",
}
"""Names in annotations, and what users know them as."""

_TYPE = re.compile(r"(?<!')\b[A-Z]\w+")


def shown_type(annotation: str, owner: Any) -> str:
    """Return an annotation of a class or function without aliases. Raises OutOfStepError for an unexplained type."""

    def spelled_out(found: re.Match[str]) -> str:
        alias = getattr(sys.modules[owner.__module__], found[0], None)
        return f"Literal{list(get_args(alias))}" if get_origin(alias) is Literal else _ALIASES.get(found[0], found[0])

    text = _TYPE.sub(spelled_out, annotation)
    check_explained(_TYPE.findall(text))
    return text


def has_entry(annotation: str) -> bool:
    """Return True if an annotation names a class with an entry, and otherwise only Python's types."""
    names = {_ALIASES.get(name, name) for name in _TYPE.findall(annotation)} - _OF_PYTHON
    return bool(names) and names <= WITH_ENTRY


def check_explained(types: Iterable[str]) -> None:
    """Raise OutOfStepError if a type is neither described nor marked as internal."""
    if unknown := set(types).difference(WITH_ENTRY, OTHERS, INTERNAL, _OF_PYTHON):
        raise OutOfStepError(
            f"tools/reference/python_types.py: add {sorted(unknown)} to OTHERS or INTERNAL, "
            "or to tools/surface/declared.py if users must import it"
        )
