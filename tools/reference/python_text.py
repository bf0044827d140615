# SPDX-License-Identifier: GPL-2.0-or-later
"""Turns docstrings into Markdown for the Python reference, and knows where each name is described."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator
from textwrap import dedent

from tools.reference.markdown import code, paragraph
from tools.reference.python_types import WITH_ENTRY, check_explained
from tools.surface.declared import EVERYDAY, SHOWN, Name

_ARGUMENT = re.compile(r"(?:^|(?<=\.)\s+)(?=(?:`\w+`,\s)*`\w+`:\s|Raises\s)")
"""The place in a paragraph at which the description of an argument, or of the errors, begins."""

_ERROR = re.compile(r"(?<=[Rr]aises )[A-Z]\w+|\b[A-Z]\w+Error\b")
_CAMEL_CASE = re.compile(r"\b[A-Z][A-Za-z]*[a-z][A-Z]\w+|\bOSError\b")
_CROSS_REFERENCE = re.compile(r"(?P<lead>\b[Ss]ee\s+|: (?:A|The)\s+|\b(?:[Rr]eturn|Yield|as)\s+an?\s+)`(?P<name>\w+)`")
"""A pointer to another entry: "see `Pace`", "return a `Reach`", or the class that a description starts with."""


def heading(name: Name) -> str:
    """Return the heading of the entry that describes a name."""
    return name.family or code(name.name)


def anchor(title: str) -> str:
    """Return the anchor that GitHub gives a heading."""
    return re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")


def link(text: str, target: Name, source: Name) -> str:
    """Return a link to the entry of ``target``, for use in the entry of ``source``."""
    page = "" if _page_of(target) == _page_of(source) else _page_of(target)
    return f"[{text}]({page}#{anchor(heading(target))})"


def with_links(block: str, source: Name) -> str:
    """Return a paragraph or list from the entry of ``source``, with its cross-references turned into links."""

    def linked(found: re.Match[str]) -> str:
        target = named(found["name"])
        return found["lead"] + link(code(target.name), target, source) if target else found[0]

    return _CROSS_REFERENCE.sub(linked, block)


def named(word: str) -> Name | None:
    """Return the name that a word in a docstring refers to. Of the two classes called Tally, that is the replay's."""
    return next((name for name in SHOWN if name.name == word), None)


def _page_of(name: Name) -> str:
    return "python.md" if any(name in names for names in EVERYDAY.values()) else "python-advanced.md"


def docstring_blocks(docstring: str | None) -> Iterator[str]:
    """Yield a docstring as Markdown. Indented lines are code, and the descriptions of arguments become a list."""
    check_explained(_ERROR.findall(docstring or ""))
    for block in filter(None, inspect.cleandoc(docstring or "").replace("``", "`").split("\n\n")):
        if re.search(r"(?m)^    |  # ", block) or not block.endswith((".", ":")):
            yield f"```python\n{dedent(block)}\n```"
            continue
        introduction, *parts = _ARGUMENT.split(block)
        if introduction:
            yield paragraph(_prose(introduction))
        yield from (item(*re.split(r":\s", part, maxsplit=1)) for part in parts if part.startswith("`"))
        yield from (paragraph(_prose(part)) for part in parts if not part.startswith("`"))


def item(label: str, text: str) -> str:
    """Return an item of a list that describes arguments, attributes or classes."""
    return "- " + paragraph(f"{label}: {_prose(text[:1].upper() + text[1:])}").replace("\n", "\n  ")


def _prose(text: str) -> str:
    """Return the text of a docstring with class names set as code, and the paths of other pages as links."""
    parts = text.replace("``", "`").split("`")
    parts[::2] = [_CAMEL_CASE.sub(_as_code_if_class, part) for part in parts[::2]]
    text = re.sub(r"\bdocs/reference/([\w-]+\.md)", r"[\1](\1)", "`".join(parts))
    return re.sub(r"\bdocs/([\w-]+\.md)", r"[\1](../\1)", text)


def _as_code_if_class(word: re.Match[str]) -> str:
    is_class = word[0] in WITH_ENTRY or word[0].endswith(("Error", "Warning"))
    return code(word[0]) if is_class else word[0]
