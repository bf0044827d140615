# SPDX-License-Identifier: GPL-2.0-or-later
"""Converts docstrings to Markdown for the Python reference (see python.py), and creates the links between entries."""

import inspect
import re
from collections.abc import Iterator
from textwrap import dedent

from tools.reference.markdown import code, paragraph
from tools.reference.public_names import EVERYDAY, SHOWN, Name
from tools.reference.python_types import DOCUMENTED, check_documented

_PART_BOUNDARY = re.compile(r"(?:^|(?<=\.)\s+)(?=(?:`\w+`,\s)*`\w+`:\s|Raises\s)")
"""Matches just before a sentence that describes an argument ("`name`: ...") or an exception ("Raises ...")."""

_EXCEPTION_NAME = re.compile(r"(?<=[Rr]aises )[A-Z]\w+|\b[A-Z]\w+Error\b")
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
    page = "" if page_of(target) == page_of(source) else page_of(target)
    return f"[{text}]({page}#{anchor(heading(target))})"


def with_links(block: str, source: Name) -> str:
    """Return a paragraph or list from the entry of ``source``, with its cross-references turned into links."""

    def to_link(match: re.Match[str]) -> str:
        target = find_name(match["name"])
        return match["lead"] + link(code(target.name), target, source) if target else match[0]

    return _CROSS_REFERENCE.sub(to_link, block)


def find_name(word: str) -> Name | None:
    """Look up a documented name, or return None. If two share a name, as the Tally classes do, the first one wins."""
    return next((name for name in SHOWN if name.name == word), None)


def page_of(name: Name) -> str:
    """Return the file name of the page that describes a name."""
    return "python.md" if any(name in names for names in EVERYDAY.values()) else "python-advanced.md"


def docstring_blocks(docstring: str | None) -> Iterator[str]:
    """Yield a docstring as Markdown. Indented lines are code, and the descriptions of arguments become a list."""
    check_documented(_EXCEPTION_NAME.findall(docstring or ""))
    text = inspect.cleandoc(docstring or "").replace("``", "`")
    for block in filter(None, text.split("\n\n")):
        has_indent_or_comment = re.search(r"(?m)^    |  # ", block)
        if has_indent_or_comment or not block.endswith((".", ":")):
            yield f"```python\n{dedent(block)}\n```"
            continue
        introduction, *parts = _PART_BOUNDARY.split(block)
        if introduction:
            yield paragraph(_mark_up(introduction))
        yield from (list_item(*re.split(r":\s", part, maxsplit=1)) for part in parts if part.startswith("`"))
        yield from (paragraph(_mark_up(part)) for part in parts if not part.startswith("`"))


def list_item(label: str, text: str) -> str:
    """Return a Markdown bullet of the form "- label: Text"."""
    return "- " + paragraph(f"{label}: {_mark_up(text[:1].upper() + text[1:])}").replace("\n", "\n  ")


def _mark_up(text: str) -> str:
    """Format the class names in a docstring as code, and turn paths to the manual's pages into links."""
    parts = text.replace("``", "`").split("`")
    parts[::2] = [_CAMEL_CASE.sub(_as_code_if_class, part) for part in parts[::2]]  # the odd parts are already code
    text = re.sub(r"\bdocs/reference/([\w-]+\.md)", r"[\1](\1)", "`".join(parts))
    return re.sub(r"\bdocs/([\w-]+\.md)", r"[\1](../\1)", text)


def _as_code_if_class(word: re.Match[str]) -> str:
    is_class = word[0] in DOCUMENTED or word[0].endswith(("Error", "Warning"))
    return code(word[0]) if is_class else word[0]
