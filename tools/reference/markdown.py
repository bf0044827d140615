# SPDX-License-Identifier: GPL-2.0-or-later
"""What all pages of the reference share: tables, paragraphs, and the check that a table of texts is complete."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from textwrap import fill


class OutOfStepError(Exception):
    """A table of texts in tools/reference has other keys than the code has."""


def check_keys(what: str, texts: Iterable[str], in_code: Iterable[str]) -> None:
    """Raise OutOfStepError unless the keys of ``texts`` are the names ``in_code``. ``what``: the table's place."""
    described, real = set(texts), set(in_code)
    if described != real:
        raise OutOfStepError(
            f"tools/reference/{what}: add texts for {sorted(real - described)}, remove {sorted(described - real)}"
        )


def escaped(text: str) -> str:
    """Return a text on one line, with the characters escaped that Markdown would swallow outside of code."""
    parts = " ".join(text.split()).split("`")
    parts[::2] = [re.sub(r"[*<]", r"\\\g<0>", part) for part in parts[::2]]
    return "`".join(parts)


def paragraph(text: str) -> str:
    """Return a text in lines of at most 120 characters."""
    return fill(escaped(text), 120, break_long_words=False, break_on_hyphens=False)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table with the column titles ``head``."""
    lines = [f"| {' | '.join(map(_cell, row))} |" for row in (head, *rows)]
    return "\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]])


def code(*names: object) -> str:
    """Return the names as code, separated by commas."""
    return ", ".join(f"`{name}`" for name in names)


def _cell(text: str) -> str:
    return escaped(text).replace("|", r"\|")
