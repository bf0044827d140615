# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates the Python API reference: python.md and python-advanced.md in docs/reference.

Each name in tools/reference/public_names.py gets an entry with its signature and docstring. The text between the
entries comes from the Markdown files in this folder.
"""

import inspect
import pkgutil
import re
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path

from scapy_chitchat.wire import conditions
from tools.reference import python_attributes, python_signatures
from tools.reference.markdown import OutOfStepError
from tools.reference.public_names import ADVANCED, EVERYDAY, Name
from tools.reference.python_sources import definitions
from tools.reference.python_text import anchor, docstring_blocks, heading, with_links

_CONSTANTS = definitions(conditions)


def _read_markdown(name: str) -> str:
    return Path(__file__).with_name(name).read_text("utf-8").strip()


_HEADING_AND_BODY = re.compile(r"(?ms)^###? ([^\n]+)\n\n(.+?)\n*(?=^###? |\Z)")
_INTRODUCTIONS = dict(_HEADING_AND_BODY.findall(_read_markdown("python_groups.md")))
"""The introduction to each section, and the description of each family of classes, by heading."""


def page() -> Iterator[str]:
    """Yield the Markdown blocks of python.md, which covers what most users need."""
    yield _read_markdown("python_opening.md")
    yield from _sections(EVERYDAY)


def advanced_page() -> Iterator[str]:
    """Yield the Markdown blocks of python-advanced.md, which covers the lower-level API."""
    yield _read_markdown("python_advanced_opening.md")
    yield from _sections(ADVANCED)


def _sections(sections: dict[str, list[Name]]) -> Iterator[str]:
    anchors = [anchor(title) for names in sections.values() for title, _ in groupby(names, heading)]
    if duplicates := {target for target in anchors if anchors.count(target) > 1}:
        raise OutOfStepError(f"tools/reference/public_names.py: headings share the anchors {sorted(duplicates)}")
    for section, names in sections.items():
        yield f"## {section}"
        if section in _INTRODUCTIONS:
            yield _INTRODUCTIONS[section]
        for name in names:
            _check_importable(name)
        for title, group in groupby(names, heading):
            entry = list(group)
            yield f"### {title}"
            blocks = _family_entry(entry) if entry[0].family else _single_entry(entry[0])
            for is_list, adjacent in groupby(blocks, lambda block: block.startswith("- ")):
                separator = "\n" if is_list else "\n\n"  # no blank lines between list items
                yield with_links(separator.join(adjacent), entry[0])


def _check_importable(name: Name) -> None:
    try:
        pkgutil.resolve_name(f"{name.module}:{name.name}")
    except (ImportError, AttributeError) as error:
        if isinstance(error, ModuleNotFoundError) and not str(error.name).startswith("scapy_chitchat"):
            raise  # an optional library is missing, so tools.regenerate skips the page
        raise OutOfStepError(f"tools/reference/public_names.py: {name.path} cannot be imported: {error}") from None


def _family_entry(names: list[Name]) -> Iterator[str]:
    """Yield one entry for several records. It only says how they differ from the layers, which have the same fields."""
    constructors = [python_signatures.constructor(name) for name in names if isinstance(name.thing, type)]
    yield python_signatures.code_block(*constructors)
    yield _INTRODUCTIONS[names[0].family]


def _single_entry(name: Name) -> Iterator[str]:
    if name.result_of:
        yield f"You get this from `{name.result_of}`."
    elif name.module != "scapy_chitchat":
        yield f"Module: `{name.module}`"

    if inspect.isroutine(name.thing):
        yield python_signatures.code_block(python_signatures.function_signature(name.name, name.thing))
        yield from docstring_blocks(name.thing.__doc__)
    elif isinstance(name.thing, type):
        yield from _class_entry(name)
    else:
        yield from docstring_blocks(_CONSTANTS[name.name].text)


def _class_entry(name: Name) -> Iterator[str]:
    if signature := python_signatures.constructor(name):
        yield python_signatures.code_block(signature)
    yield from docstring_blocks(name.thing.__doc__)
    if python_signatures.has_own_init(name.thing):
        yield from docstring_blocks(name.thing.__init__.__doc__)
    yield from python_attributes.attribute_list(name)
    for method in python_attributes.methods_with_entries(name):
        function = getattr(name.thing, method)
        signature = python_signatures.function_signature(f"{name.name}.{method}", function)
        yield f"#### `{signature}`"
        yield from docstring_blocks(function.__doc__)
