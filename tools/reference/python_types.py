# SPDX-License-Identifier: GPL-2.0-or-later
"""Simplifies type annotations for the Python reference, and checks that readers can look up every type it mentions."""

import builtins
import re
import sys
from collections.abc import Iterable
from typing import Any, Literal, get_origin

from scapy.packet import Packet

from scapy_chitchat.wire.protocol import DeltaOpTag
from tools.reference.markdown import OutOfStepError
from tools.reference.public_names import SHOWN

DOCUMENTED = {name.name for name in SHOWN}

INTERNAL = ("Absence", "Alias", "Frame", "Isolated", "Link", "Misaddressed", "Past", "Split")
"""Types that the reference names without describing them. An entry that uses one says that it is internal."""

_THIRD_PARTY = {"Metric", "Packet", "RecordBatch", "UNSET"}

_STANDARD = {*vars(builtins), "Callable", "Counter", "Decimal", "Iterable", "Iterator", "Mapping", "Sequence"}

_ALIASES = {
    **{name.removesuffix("Record"): name for name in DOCUMENTED if name.endswith("Record")},
    "DeltaItem": " | ".join(f"{tag.name}OpRecord" for tag in DeltaOpTag),
    "CaseMessages": "tuple[bytes | Pause, ...]",
    "Family": "prometheus_client.Metric",
    "Json": "object",
    "JsonObject": "dict",
    "ReportedFinding": "object",
    "Patterns": "str | Sequence[str]",
}
"""Maps the internal names used in annotations to what the reference shows instead."""

TYPE_NAME = re.compile(r"""(?<!['"])\b[A-Z]\w+""")
"""Matches a capitalized name in an annotation, unless it is the start of a string literal."""


def display_type(annotation: str, owner: Any) -> str:
    """Simplify an annotation from the class or function ``owner``. Raises OutOfStepError for an undocumented type."""

    def expand_alias(match: re.Match[str]) -> str:
        alias = getattr(sys.modules[owner.__module__], match[0], None)
        if isinstance(alias, type) and issubclass(alias, Packet):
            return match[0]  # in the source, a layer has the same name as its record
        return "str" if get_origin(alias) is Literal else _ALIASES.get(match[0], match[0])

    text = TYPE_NAME.sub(expand_alias, annotation)
    text = re.sub(r"Literal\[.*?\]", "str", text)  # the description lists the values, or links to them
    text = text.replace("UnsetType", "msgspec.UNSET")
    text = text.replace("[str, object]", "").replace("[object]", "").replace("pa.", "pyarrow.")
    check_documented(TYPE_NAME.findall(text))
    return text


def has_entry(annotation: str) -> bool:
    """Return True if an annotation uses at least one documented class, and nothing else but standard Python types."""
    names = {_ALIASES.get(name, name) for name in TYPE_NAME.findall(annotation)} - _STANDARD
    return bool(names) and names <= DOCUMENTED


def check_documented(types: Iterable[str]) -> None:
    """Raise OutOfStepError if a type is neither described nor marked as internal."""
    if unknown := set(types).difference(DOCUMENTED, INTERNAL, _THIRD_PARTY, _STANDARD):
        raise OutOfStepError(
            f"tools/reference/python_types.py: add {sorted(unknown)} to INTERNAL, "
            "or to tools/reference/public_names.py if users must import it"
        )
