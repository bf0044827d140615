# SPDX-License-Identifier: GPL-2.0-or-later
"""Collects the Python names that users import, with parameters, fields, methods and properties."""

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
from tools.surface.sources import member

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
    """The names that README, docs and examples import. The page for contributors shows internal ones."""
    docs = {*(ROOT / "docs").glob("*.md")} - {ROOT / "docs" / "contributing.md"}
    pages = (ROOT / "README.md", *sorted(docs), *(ROOT / "examples").glob("*.py"))
    found = (match for page in pages for match in _IMPORT.findall(page.read_text("utf-8")))
    return {f"{module}.{name.strip()}" for module, names in found for name in names.split(",")}


def declared_names() -> Iterator[tuple[str, str]]:
    """The entries of the declared API, with the types of its results. Only these are added to released.json."""
    for name in NAMES:
        thing, members = name.thing, name.member_names()
        if name.result_of:
            yield name.entry, "class"
        else:
            yield from (
                (key, value) for key, value in _described(name.entry, thing) if key.split()[1] == name.entry.split()[1]
            )
        if inspect.isroutine(thing):
            yield f"{name.entry} ->", thing.__annotations__["return"]
        yield from _members(name.entry, thing, members)
        yield from ((f"{name.entry}.{each} ->", member(thing, each).type) for each in members)


def python_names(released: Iterable[str]) -> Iterator[tuple[str, str]]:
    """The declared API, and all members of the names that were ``released``, to compare them with that release."""
    yield from declared_names()
    for name in sorted(released):
        module, _, attribute = name.rpartition(".")
        try:
            thing = getattr(import_module(module), attribute)
        except (ImportError, AttributeError):
            continue
        yield from _described(f"python {name}", thing)
    for source, record in RESULTS.items():
        yield from _members(f"python {source}", record, _attributes(record))
        yield f"python {source}", "class"
        yield from _parameters(f"python {source}", record)


def _described(entry: str, thing: Any) -> Iterator[tuple[str, str]]:
    if not isinstance(thing, type) or get_origin(thing):  # of tuple[int, ...], Python 3.10 says that it is a type
        yield entry, "function" if inspect.isroutine(thing) else "module" if inspect.ismodule(thing) else "value"
        if inspect.isroutine(thing):
            yield from _parameters(entry, thing)
        return
    yield entry, "class"
    if issubclass(thing, Packet):
        yield from ((f"{entry} {field.name}", "field") for field in thing.fields_desc)
        yield from _members(entry, thing, _added_to_scapy(thing))
        return
    if not (issubclass(thing, Exception) and "__init__" not in vars(thing)):
        yield from _parameters(entry, thing)
    yield from _members(entry, thing, _attributes(thing))


def _members(entry: str, of: type, names: Iterable[str]) -> Iterator[tuple[str, str]]:
    """These attributes of a class, and the parameters of those that are methods."""
    for name in names:
        yield f"{entry}.{name}", _kind(of, name)
        method = getattr(of, name, None)
        if inspect.isroutine(method):
            yield from _parameters(f"{entry}.{name}", method)


def _added_to_scapy(layer: type[Packet]) -> Iterator[str]:
    """The methods and properties of a layer that Scapy's packets lack."""
    for name in _attributes(layer):
        member = getattr(layer, name, None)
        if (inspect.isroutine(member) or isinstance(member, property)) and not hasattr(Packet, name):
            yield name


def _attributes(of: type) -> list[str]:
    """The fields, properties and methods that a class has from this package."""
    ours = {*getattr(of, "__match_args__", ())}
    for each in of.__mro__:
        if each.__module__.startswith("scapy_chitchat"):
            ours |= {*vars(each), *_DOCUMENTED.findall(inspect.getsource(each))}
    return sorted(name for name in ours if not name.startswith("_"))


_DOCUMENTED = re.compile(r'^        self\.([a-z]\w*)(?:: .+?)? = .+\n        """', re.MULTILINE)
"""An attribute that a method sets, with a string behind it that says what it is."""


def _kind(of: type, name: str) -> str:
    """Of an attribute: ``method``; for a tuple, which is unpacked, its place; otherwise ``attribute``."""
    if name in getattr(of, "_fields", ()):
        return f"item {of._fields.index(name)}"  # type: ignore[attr-defined]
    return "method" if inspect.isroutine(getattr(of, name, None)) else "attribute"


def _parameters(entry: str, thing: Any) -> Iterator[tuple[str, str]]:
    """The parameters of a function or class: their places, where they have one, and their defaults."""
    place = 0
    for name, each in inspect.signature(thing).parameters.items():
        if name == "self" or name.startswith("_"):
            continue
        if each.kind in (each.VAR_POSITIONAL, each.VAR_KEYWORD):
            yield f"{entry} {'*' if each.kind is each.VAR_POSITIONAL else '**'}", "any number"
        elif each.kind is each.KEYWORD_ONLY:
            yield f"{entry} {name}", f"by name, {default(each.default)}"
        else:
            place += 1
            yield f"{entry} {name}", f"argument {place}, {default(each.default)}"


def default(value: Any) -> str:
    """``required``, or the default of a parameter; without its value where that is no number or text."""
    if value is inspect.Parameter.empty:
        return "required"
    value = value.value if isinstance(value, Enum) else value
    return f"default {value!r}" if value is None or isinstance(value, (bool, int, float, str)) else "default"
