# SPDX-License-Identifier: GPL-2.0-or-later
"""The two pages of the Python API: the names that tools/surface/declared.py lists, with their docstrings."""

from __future__ import annotations

import ast
import dataclasses
import inspect
import pkgutil
import re
from collections.abc import Iterable, Iterator
from enum import Enum
from itertools import groupby
from pathlib import Path
from textwrap import dedent, fill
from typing import Any

import msgspec
from scapy.ansmachine import AnsweringMachine
from scapy.packet import Packet

from scapy_chitchat.cluster import Event
from scapy_chitchat.records import classes
from scapy_chitchat.wire import conditions
from tools.reference import json_keys
from tools.reference.markdown import OutOfStepError, code, paragraph, table
from tools.reference.python_types import INTERNAL, OTHERS, check_explained, has_entry, shown_type
from tools.surface.declared import ADVANCED, EVERYDAY, Name
from tools.surface.sources import definitions, member

_CONSTANTS = definitions(classes) | definitions(conditions)

_GROUPS = Path(__file__).with_name("python_groups.md").read_text("utf-8")
_INTRODUCTIONS = dict(re.findall(r"(?ms)^## ([^\n]+)\n\n(.+?)\n+(?=^## |\Z)", _GROUPS))
"""The introduction and example for each group of names, by heading."""

_ARGUMENT = re.compile(r"(?:^|(?<=\.)\s+)(?=(?:`\w+`,\s)*`\w+`:\s|Raises\s)")
"""The place in a paragraph at which the description of an argument, or of the errors, begins."""

_ERROR = re.compile(r"(?<=[Rr]aises )[A-Z]\w+|\b[A-Z]\w+Error\b")


def page() -> Iterator[str]:
    """Yield the page of the everyday names."""
    yield "# Python API"
    yield paragraph(
        """This page describes the functions and classes that most scripts need. The lower-level ones are in the
        [advanced Python API](python-advanced.md), and both are covered by our
        [compatibility promise](compatibility.md). If you're new to the package, start with
        [Scapy and Python](../scapy.md)."""
    )
    yield Path(__file__).with_name("python_opening.md").read_text("utf-8").strip()
    yield "## Find a name"
    yield paragraph(
        """Each heading tells you what to import. For example, `probe` means `from scapy_chitchat import probe`, and
        `fuzz.cases` means `from scapy_chitchat.fuzz import cases`. A heading such as "Answer, from `probe()`" describes
        a return value, which you don't need to import."""
    )
    yield paragraph(
        """Addresses are strings such as `"127.0.0.1:7280"` or `"[::1]:7280"`, and timestamps are in nanoseconds since
        1970 unless stated otherwise. If a field has no description, look up its name in the [JSON reference](json.md)
        or the [glossary](../glossary.md). The layers' fields are explained in the [protocol guide](../protocol.md),
        and a few supporting types are listed [at the end](#other-types)."""
    )
    yield _index(EVERYDAY)
    yield "The advanced API covers:"
    yield _index(ADVANCED, "python-advanced.md")
    yield from _entries(EVERYDAY)
    yield "## Other types"
    yield "These types appear in the entries above. You don't need to import them, and their names may change."
    yield table(("Type", "Meaning"), ((code(name), text) for name, text in sorted(OTHERS.items())))
    yield paragraph(
        f"The following types are internal, apart from [what has been released](compatibility.md): {code(*INTERNAL)}."
    )


def advanced_page() -> Iterator[str]:
    """Yield the page of the other names."""
    yield "# Advanced Python API"
    yield paragraph(
        """This page describes the lower-level building blocks behind the [Python API](python.md). You'll need them to
        analyse live traffic, run your own fuzzing campaigns or write your own output. The main page explains
        [how to import each name](python.md#find-a-name), and lists the [supporting types](python.md#other-types)."""
    )
    yield _index(ADVANCED)
    yield from _entries(ADVANCED)


def _index(jobs: dict[str, list[Name]], file: str = "") -> str:
    return "\n".join(
        f"- [{job}]({file}#{_anchor(job)}): "
        + ", ".join(f"[`{each.name}`]({file}#{_anchor(_heading(each))})" for each in names)
        for job, names in jobs.items()
    )


def _entries(jobs: dict[str, list[Name]]) -> Iterator[str]:
    anchors = [_anchor(_heading(name)) for names in jobs.values() for name in names]
    if shared := {each for each in anchors if anchors.count(each) > 1}:
        raise OutOfStepError(f"tools/surface/declared.py: headings of one page share the anchors {sorted(shared)}")
    for job, names in jobs.items():
        yield f"## {job}"
        if job in _INTRODUCTIONS:
            yield _INTRODUCTIONS[job]
        for name in names:
            yield f"### {_heading(name)}"
            for is_list, blocks in groupby(_description(name), lambda block: block.startswith("- ")):
                yield ("\n" if is_list else "\n\n").join(blocks)


def _heading(name: Name) -> str:
    try:
        pkgutil.resolve_name(f"{name.module}:{name.name}")
    except (ImportError, AttributeError) as error:
        raise OutOfStepError(f"tools/surface/declared.py: {name.path} cannot be imported: {error}") from None
    return f"{name.name}, from `{name.result_of}`" if name.result_of else code(name.path)


def _anchor(heading: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def _description(name: Name) -> Iterator[str]:
    thing = name.thing
    if inspect.isroutine(thing):
        yield from _function(name.name, thing)
    elif not isinstance(thing, type):
        yield from _text(_CONSTANTS[name.name].text)
    elif issubclass(thing, Packet):
        yield _call(name.name, (f"{field.name}={_value(field.default)}" for field in thing.fields_desc))
        yield from _text(thing.__doc__)
    else:
        yield from _class(name)


def _class(name: Name) -> Iterator[str]:
    thing, members = name.thing, name.member_names()
    has_own_init = "def __init__" in inspect.getsource(thing) and not issubclass(thing, Exception)
    if has_own_init:
        yield _signature(name.name, thing.__init__)
    elif issubclass(thing, AnsweringMachine):  # Scapy passes the constructor's keywords on to parse_options
        _, *options = inspect.signature(thing.parse_options).parameters.values()
        yield _call(name.name, ["*", *(f"{option.name}={_value(option.default)}" for option in options), "**kwargs"])
    elif name.is_input:
        yield _call(name.name, _fields(thing, members))
    yield from _text(thing.__doc__)
    if has_own_init:
        yield from _text(thing.__init__.__doc__)
    kinds = {each: _kind(getattr(thing, each, None)) for each in members}
    for title in ("Fields", "Properties"):
        if attributes := [each for each in members if kinds[each] == title]:
            yield f"{title}:"
            yield from _attributes(thing, attributes)
    for each in members:
        if kinds[each] == "Methods":
            yield from _function(f"{name.name}.{each}", getattr(thing, each))


def _kind(attribute: object) -> str:
    if inspect.isfunction(attribute) or inspect.ismethod(attribute):
        return "Methods"
    return "Properties" if isinstance(attribute, property) or inspect.ismethoddescriptor(attribute) else "Fields"


def _attributes(of: type, names: list[str]) -> Iterator[str]:
    """Yield attributes as the items of a list. Neighbours without a description share an item."""
    for text, group in groupby(names, lambda name: _attribute_text(of, name)):
        typed = code(*(f"{name}: {shown_type(member(of, name).type, of)}" for name in group))
        yield _item(f"{typed}. {text}")


def _attribute_text(of: type, name: str) -> str:
    """Return the description of an attribute. Event fields without a docstring reuse the one from json.md."""
    text = member(of, name).text.replace("``", "`")
    if of is Event and not text:
        return json_keys.timeline()[name].replace("null", "None").replace("](#", "](json.md#")
    return text


def _fields(of: type, promised: list[str]) -> Iterator[str]:
    """Yield the parameters of a data class, with their defaults."""
    fields: Iterable[Any] = ()
    if issubclass(of, msgspec.Struct):
        fields = msgspec.structs.fields(of)
    elif dataclasses.is_dataclass(of):
        fields = dataclasses.fields(of)
    made = {each.name: each.default_factory() for each in fields if callable(each.default_factory)}
    parameters = [each for each in inspect.signature(of).parameters.values() if each.name in promised]
    for kind, group in groupby(parameters, lambda each: each.kind):
        if kind is inspect.Parameter.KEYWORD_ONLY:
            yield "*"
        for each in group:
            default = made.get(each.name, each.default)
            yield each.name if default is each.empty else f"{each.name}={_value(default)}"


def _value(default: object) -> str:
    """Return a default as a program would write it. An object of options is taken to have its own defaults."""
    if isinstance(default, Enum):
        return repr(default.value)
    if isinstance(default, list):  # the default of a layer is of a subclass
        return repr(list(default))
    is_plain = type(default).__module__ == "builtins" or isinstance(default, tuple)
    return repr(default) if is_plain else f"{type(default).__name__}()"


def _function(title: str, function: Any) -> Iterator[str]:
    yield _signature(title, function)
    yield from _text(function.__doc__)


def _signature(title: str, function: Any) -> str:
    """Return the parameters and the result of a function. A parameter shows its type if that has an entry."""
    (definition,) = ast.parse(dedent(inspect.getsource(function))).body
    arguments = definition.args
    arguments.args = [each for each in arguments.args if each.arg not in ("self", "cls")]
    for each in filter(None, (*arguments.args, *arguments.kwonlyargs, arguments.vararg, arguments.kwarg)):
        annotation = ast.unparse(each.annotation)
        each.annotation = ast.Name(shown_type(annotation, function)) if has_entry(annotation) else None
    for defaults in (arguments.defaults, arguments.kw_defaults):
        for place, default in enumerate(defaults):
            if default and re.search(r"\b[A-Z_]{2,}\b", source := ast.unparse(default)):  # users know no constants
                defaults[place] = ast.Name(_value(eval(source, inspect.unwrap(function).__globals__)))
    parameters = ast.unparse(arguments).replace("lambda :", "lambda:")  # Python 3.10 writes the blank
    return _call(title, [parameters], shown_type(ast.unparse(definition.returns), function))


def _call(title: str, parameters: Iterable[str], result: str = "None") -> str:
    """Return a signature as a block of code, with lines that end only after commas."""
    line = f"{title}({', '.join(parameters)}) -> {result}".removesuffix(" -> None")
    lines = fill(re.sub("(?<!,) ", "\0", line), 100, subsequent_indent="    ", break_on_hyphens=False)
    return f"```python\n{lines}\n```".replace("\0", " ")


def _text(docstring: str | None) -> Iterator[str]:
    """Yield a docstring as Markdown. Indented lines are code, and the descriptions of arguments become a list."""
    check_explained(_ERROR.findall(docstring or ""))
    for block in filter(None, inspect.cleandoc(docstring or "").replace("``", "`").split("\n\n")):
        if re.search(r"(?m)^    |  # ", block) or not block.endswith((".", ":")):
            yield f"```python\n{dedent(block)}\n```"
            continue
        introduction, *items = _ARGUMENT.split(block)
        if introduction:
            yield paragraph(introduction)
        yield from (_item(item) for item in items if item.startswith("`"))
        yield from (paragraph(item) for item in items if not item.startswith("`"))


def _item(text: str) -> str:
    return "- " + paragraph(text).replace("\n", "\n  ")
