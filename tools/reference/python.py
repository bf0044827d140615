# SPDX-License-Identifier: GPL-2.0-or-later
"""The two pages of the Python API: the names that tools/surface/declared.py lists, with their docstrings."""

from __future__ import annotations

import inspect
import pkgutil
import re
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path

from scapy_chitchat.wire import conditions
from tools.reference import python_attributes, python_signatures
from tools.reference.markdown import OutOfStepError
from tools.reference.python_text import anchor, docstring_blocks, heading, with_links
from tools.surface.declared import ADVANCED, EVERYDAY, Name
from tools.surface.sources import definitions

_CONSTANTS = definitions(conditions)


def _handwritten(name: str) -> str:
    return Path(__file__).with_name(name).read_text("utf-8").strip()


_INTRODUCTIONS = dict(re.findall(r"(?ms)^###? ([^\n]+)\n\n(.+?)\n*(?=^###? |\Z)", _handwritten("python_groups.md")))
"""The introduction to each section, and the description of each family of classes, by heading."""


def page() -> Iterator[str]:
    """Yield the page of the everyday names."""
    yield _handwritten("python_opening.md")
    yield from _sections(EVERYDAY)


def advanced_page() -> Iterator[str]:
    """Yield the page of the other names."""
    yield _handwritten("python_advanced_opening.md")
    yield from _sections(ADVANCED)


def _sections(jobs: dict[str, list[Name]]) -> Iterator[str]:
    anchors = [anchor(title) for names in jobs.values() for title, _ in groupby(names, heading)]
    if shared := {each for each in anchors if anchors.count(each) > 1}:
        raise OutOfStepError(f"tools/surface/declared.py: headings of one page share the anchors {sorted(shared)}")
    for job, names in jobs.items():
        yield f"## {job}"
        if job in _INTRODUCTIONS:
            yield _INTRODUCTIONS[job]
        for name in names:
            _check_importable(name)
        for title, group in groupby(names, heading):
            entry = list(group)
            yield f"### {title}"
            blocks = _family(entry) if entry[0].family else _description(entry[0])
            for is_list, run in groupby(blocks, lambda block: block.startswith("- ")):
                yield with_links(("\n" if is_list else "\n\n").join(run), entry[0])


def _check_importable(name: Name) -> None:
    try:
        pkgutil.resolve_name(f"{name.module}:{name.name}")
    except (ImportError, AttributeError) as error:
        raise OutOfStepError(f"tools/surface/declared.py: {name.path} cannot be imported: {error}") from None


def _family(names: list[Name]) -> Iterator[str]:
    """Yield one entry for several records. It only says how they differ from the layers, which have the same fields."""
    constructors = [python_signatures.constructor(name) for name in names if isinstance(name.thing, type)]
    yield python_signatures.block(*constructors)
    yield _INTRODUCTIONS[names[0].family]


def _description(name: Name) -> Iterator[str]:
    if name.result_of:
        yield f"You get this from `{name.result_of}`."
    elif name.module != "scapy_chitchat":
        yield f"Module: `{name.module}`"

    thing = name.thing
    if inspect.isroutine(thing):
        yield python_signatures.block(python_signatures.of_function(name.name, thing))
        yield from docstring_blocks(thing.__doc__)
    elif isinstance(thing, type):
        yield from _class(name)
    else:
        yield from docstring_blocks(_CONSTANTS[name.name].text)


def _class(name: Name) -> Iterator[str]:
    if signature := python_signatures.constructor(name):
        yield python_signatures.block(signature)
    yield from docstring_blocks(name.thing.__doc__)
    if python_signatures.has_own_init(name.thing):
        yield from docstring_blocks(name.thing.__init__.__doc__)
    yield from python_attributes.listed(name)
    for method in python_attributes.methods_with_entries(name):
        function = getattr(name.thing, method)
        yield f"#### `{python_signatures.of_function(f'{name.name}.{method}', function)}`"
        yield from docstring_blocks(function.__doc__)
