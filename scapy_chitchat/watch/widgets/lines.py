# SPDX-License-Identifier: GPL-2.0-or-later
"""Lines of text that take up a known amount of space, so that they can't push anything else off the screen."""

from collections.abc import Sequence
from textwrap import wrap

from rich.text import Text
from textual.widgets import Static

_MIN_WIDTH = 10


class TextLines(Static):
    """Shows some lines without wrapping them. It is hidden while there are none, and only redrawn if they change."""

    DEFAULT_CSS = "TextLines { height: auto; text-wrap: nowrap; text-overflow: ellipsis; }"

    def __init__(self, id: str) -> None:
        super().__init__(id=id)
        self.lines: Sequence[Text] = []
        self._text = Text()
        self.display = False

    def show(self, lines: Sequence[Text]) -> None:
        """Replace the lines."""
        text = Text("\n").join(lines)
        if text == self._text:
            return
        needs_layout = len(lines) != len(self.lines)
        self.lines, self._text = lines, text
        self.display = bool(lines)
        self.update(text, layout=needs_layout)


def wrapped(text: str, style: str, width: int, max_lines: int) -> list[Text]:
    """Wrap some text into at most ``max_lines`` lines. If it needs more, the last one ends in "…"."""
    if max_lines <= 0:
        return []
    lines = wrap(text, max(width, _MIN_WIDTH), break_on_hyphens=False, max_lines=max_lines, placeholder=" …")
    return [Text(line, style) for line in lines]


def left_and_right(left: Text, right: Text, width: int) -> Text:
    """Return a line with one text at each end. If they don't both fit, the left one is truncated."""
    line = left.copy()
    line.truncate(max(width - right.cell_len - 1, _MIN_WIDTH), overflow="ellipsis", pad=True)
    return Text.assemble(line, " ", right)
