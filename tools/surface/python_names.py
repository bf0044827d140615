# SPDX-License-Identifier: GPL-2.0-or-later
"""Describes the Python API as entries for released.json, so that the tests can detect incompatible changes.

Every function, class, member, parameter and return type gets an entry. An entry is a key and a description of what must
not change, such as ``("python scapy_chitchat.decode data", "argument 1, required")``.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable, Iterator
from enum import Enum
from importlib import import_module
from typing import Any, get_origin

from scapy.packet import Packet

from scapy_chitchat.capture import CapturedMessage, Datagram, Frame
from scapy_chitchat.node.probe import Answer
from scapy_chitchat.node.probe_answers import ToldMember
from scapy_chitchat.records import classes
from tests.support import ROOT
from tools.surface.declared import NAMES
from tools.surface.released import can_check
from tools.surface.sources import member_definition

RESULTS: dict[str, type] = {
    "read_messages()": CapturedMessage,
    "read_messages().datagram": Datagram,
    "CaptureFile()": Frame,
    "probe()": Answer,
    "probe().members": ToldMember,
    **{f"decode() {name}": getattr(classes, name) for name in ("Syn", "SynAck", "Ack", "BadCluster")},
    **{f"decode() {name}": getattr(classes, name) for name in ("NodeDigest", "NodeOp", "KeyValueOp")},
    "decode() SetMaxVersionOp": classes.SetMaxVersionOp,
}
"""Classes that were released under the name of the function that returns them."""

_IMPORT = re.compile(r"^(?:>>> )?from (scapy_chitchat[\w.]*) import ([\w, ]+)", re.MULTILINE)


def imported_by_pages() -> set[str]:
    """Return the names that the manual and examples import. contributing.md is skipped, as it uses internal ones."""
    docs = {*(ROOT / "docs").glob("*.md")} - {ROOT / "docs" / "contributing.md"}
    pages = (ROOT / "README.md", *sorted(docs), *(ROOT / "examples").glob("*.py"))
    imports = (match for page in pages for match in _IMPORT.findall(page.read_text("utf-8")))
    return {f"{module}.{name.strip()}" for module, names in imports for name in names.split(",")}


def declared_names() -> Iterator[tuple[str, str]]:
    """Yield the entries for the API in declared.py, including return types. Only these are added to released.json."""
    for name in NAMES:
        if not can_check(name.entry):
            continue
        if name.result_of:
            yield name.entry, "class"
        else:
            yield from _object_entries(name.entry, name.thing)
        if inspect.isroutine(name.thing):
            yield f"{name.entry} ->", name.thing.__annotations__["return"]
        yield from _member_entries(name.entry, name.thing, name.member_names())
        for member in name.member_names():
            yield f"{name.entry}.{member} ->", member_definition(name.thing, member).type


def python_names(released: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the entries for the declared API, and for each ``released`` import path with all its public members."""
    yield from declared_names()
    for name in sorted(released):
        module, _, attribute = name.rpartition(".")
        try:
            obj = getattr(import_module(module), attribute)
        except (ImportError, AttributeError):
            continue
        yield from _object_entries(f"python {name}", obj)
        if _is_class(obj):
            members = _added_to_scapy(obj) if issubclass(obj, Packet) else _public_members(obj)
            yield from _member_entries(f"python {name}", obj, members)
    for expression, cls in RESULTS.items():
        yield from _member_entries(f"python {expression}", cls, _public_members(cls))
        yield f"python {expression}", "class"
        yield from _parameter_entries(f"python {expression}", cls)


def _is_class(obj: Any) -> bool:
    return isinstance(obj, type) and not get_origin(obj)  # in Python 3.10, an alias like tuple[int, ...] is a type too


def _object_entries(entry: str, obj: Any) -> Iterator[tuple[str, str]]:
    """Yield the entries for an object and its parameters or Scapy fields, but not for its members."""
    if inspect.isroutine(obj):
        yield entry, "function"
        yield from _parameter_entries(entry, obj)
    elif _is_class(obj):
        yield entry, "class"
        is_plain_exception = issubclass(obj, Exception) and "__init__" not in vars(obj)
        if issubclass(obj, Packet):
            yield from ((f"{entry} {field.name}", "field") for field in obj.fields_desc)
        elif not is_plain_exception:
            yield from _parameter_entries(entry, obj)
    else:
        yield entry, "module" if inspect.ismodule(obj) else "value"


def _member_entries(entry: str, cls: type, names: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the entries for the named members of a class, including the parameters of methods."""
    for name in names:
        yield f"{entry}.{name}", _describe_member(cls, name)
        method = getattr(cls, name, None)
        if inspect.isroutine(method):
            yield from _parameter_entries(f"{entry}.{name}", method)


def _added_to_scapy(layer: type[Packet]) -> Iterator[str]:
    """Yield the names of the methods and properties that a layer adds to Scapy's Packet."""
    for name in _public_members(layer):
        member = getattr(layer, name, None)
        if (inspect.isroutine(member) or isinstance(member, property)) and not hasattr(Packet, name):
            yield name


def _public_members(cls: type) -> list[str]:
    """Return the names of a class's public members, except those that it inherits from other libraries."""
    names = {*getattr(cls, "__match_args__", ())}
    for base in cls.__mro__:
        if base.__module__.startswith("scapy_chitchat"):
            names |= {*vars(base), *_DOCUMENTED_ATTRIBUTE.findall(inspect.getsource(base))}
    return sorted(name for name in names if not name.startswith("_"))


_DOCUMENTED_ATTRIBUTE = re.compile(r'^        self\.([a-z]\w*)(?:: .+?)? = .+\n        """', re.MULTILINE)
"""Matches an assignment to ``self.name`` that is followed by a docstring."""


def _describe_member(cls: type, name: str) -> str:
    """Return "method" or "attribute". A named tuple's field gets "item N" instead, because users may unpack it."""
    if name in getattr(cls, "_fields", ()):
        return f"item {cls._fields.index(name)}"  # type: ignore[attr-defined]
    return "method" if inspect.isroutine(getattr(cls, name, None)) else "attribute"


def _parameter_entries(entry: str, function: Any) -> Iterator[tuple[str, str]]:
    """Yield an entry for each parameter of a function or constructor, with its position and default."""
    position = 0
    for name, parameter in inspect.signature(function).parameters.items():
        if name == "self" or name.startswith("_"):
            continue
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            yield f"{entry} {'*' if parameter.kind is parameter.VAR_POSITIONAL else '**'}", "any number"
        elif parameter.kind is parameter.KEYWORD_ONLY:
            yield f"{entry} {name}", f"by name, {describe_default(parameter.default)}"
        else:
            position += 1
            yield f"{entry} {name}", f"argument {position}, {describe_default(parameter.default)}"


def describe_default(value: Any) -> str:
    """Describe a parameter's default as in released.json: "required", "default 5", or just "default" for an object."""
    if value is inspect.Parameter.empty:
        return "required"
    value = value.value if isinstance(value, Enum) else value
    is_literal = value is None or isinstance(value, (bool, int, float, str))
    return f"default {value!r}" if is_literal else "default"
