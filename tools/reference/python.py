# SPDX-License-Identifier: GPL-2.0-or-later
"""The page of the Python API: the names that tools/surface/declared.py lists, with their docstrings."""

from __future__ import annotations

import ast
import inspect
import re
from collections.abc import Iterator
from textwrap import dedent, fill
from typing import Any

from scapy.packet import Packet

from scapy_chitchat.records import classes
from scapy_chitchat.wire import conditions
from tools.reference.markdown import code, paragraph, table
from tools.surface.declared import API, Name
from tools.surface.sources import definitions, member

_CONSTANTS = definitions(classes) | definitions(conditions)

_ARGUMENT = re.compile(r"(?:^|(?<=\.)\s+)(?=(?:`\w+`, )*`\w+`: |Raises )")
"""The place in a paragraph at which the description of an argument, or of the errors, begins."""


def page() -> Iterator[str]:
    yield "# Python API"
    yield paragraph(
        """Later releases [keep](compatibility.md) all that this page lists. Import a name from `scapy_chitchat`, unless
        its heading names a module below that. Times are nanoseconds since 1970, unless a text says otherwise. For
        examples, see [Scapy and Python](../scapy.md), [replay](../replay.md#from-python) and
        [troubleshooting](../troubleshooting.md#from-python). An attribute without a text means the same as the
        [JSON key](json.md) or the [term](../glossary.md) of its name."""
    )
    yield "\n".join(
        f"- {_link(job, job)}: {', '.join(_link(code(each.name), _title(each)) for each in names)}"
        for job, names in API.items()
    )
    for job, names in API.items():
        yield f"## {job}"
        for name in names:
            yield f"### {code(_title(name))}"
            yield from _description(name)


def _title(name: Name) -> str:
    return name.name if name.result_of else name.path


def _link(text: str, heading: str) -> str:
    return f"[{text}](#{re.sub('[.,]', '', heading.lower()).replace(' ', '-')})"


def _description(name: Name) -> Iterator[str]:
    thing = name.thing
    if inspect.isroutine(thing):
        yield from _function(name.name, thing)
    elif not isinstance(thing, type):
        yield from _text(_CONSTANTS[name.name].text)
    elif issubclass(thing, Packet):
        yield from _text(thing.__doc__)
        if thing.fields_desc:
            yield paragraph(f"[Fields](../protocol.md): {code(*(field.name for field in thing.fields_desc))}.")
    else:
        yield from _class(name)


def _class(name: Name) -> Iterator[str]:
    thing, members = name.thing, name.member_names()
    has_own_init = "def __init__" in inspect.getsource(thing) and not issubclass(thing, Exception)
    if has_own_init:
        yield _signature(name.name, thing.__init__)
    yield from _text(thing.__doc__)
    if has_own_init:
        yield from _text(thing.__init__.__doc__)
    if name.result_of:
        yield f"You get it from `{name.result_of}`."
    methods = [
        each
        for each in members
        if inspect.isfunction(getattr(thing, each, None)) or inspect.ismethod(getattr(thing, each, None))
    ]
    attributes = {each: member(thing, each) for each in members if each not in methods}
    if attributes:
        rows = ((code(key), _type(each.type), each.text.replace("``", "`")) for key, each in attributes.items())
        yield table(("Attribute", "Type", "Meaning"), rows)
    for method in methods:
        yield from _function(f"{name.name}.{method}", getattr(thing, method))


def _type(annotation: str) -> str:
    """Return the type of an attribute as code, with the exported names of records."""
    exported = annotation.replace("NodeDigest", "NodeDigestRecord")
    exported = exported.replace("DeltaItem", "NodeOpRecord | KeyValueOpRecord | SetMaxVersionOpRecord")
    return code(exported) if exported else ""


def _function(title: str, function: Any) -> Iterator[str]:
    yield _signature(title, function)
    yield from _text(function.__doc__)


def _signature(title: str, function: Any) -> str:
    """Return a block of code with the parameters and the result of a function, as its source has them."""
    (definition,) = ast.parse(dedent(inspect.getsource(function))).body
    arguments = definition.args
    arguments.args = [each for each in arguments.args if each.arg not in ("self", "cls")]
    for each in filter(None, (*arguments.args, *arguments.kwonlyargs, arguments.vararg, arguments.kwarg)):
        each.annotation = None
    parameters = ast.unparse(arguments).replace("lambda :", "lambda:")  # Python 3.10 writes the blank
    result = f" -> {ast.unparse(definition.returns)}".removesuffix(" -> None")
    return f"```python\n{fill(f'{title}({parameters}){result}', 100, subsequent_indent='    ')}\n```"


def _text(docstring: str | None) -> Iterator[str]:
    """Yield a docstring as Markdown. Indented lines are code, and the descriptions of arguments become a list."""
    for block in filter(None, inspect.cleandoc(docstring or "").replace("``", "`").split("\n\n")):
        if block.startswith("    ") or not block.endswith((".", ":")) or "  # " in block:
            yield f"```python\n{dedent(block)}\n```"
            continue
        introduction, *items = _ARGUMENT.split(block)
        if introduction:
            yield paragraph(introduction)
        if arguments := [item for item in items if item.startswith("`")]:
            yield "\n".join("- " + paragraph(item).replace("\n", "\n  ") for item in arguments)
        yield from (paragraph(item) for item in items if item not in arguments)
