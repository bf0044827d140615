# SPDX-License-Identifier: GPL-2.0-or-later
"""A pane for text that may be too long for the screen."""

from rich.text import Text
from textual.app import ComposeResult
from textual.binding import Binding
from textual.containers import VerticalScroll
from textual.widgets import Static

from scapy_chitchat.watch.style import colors


class TextPane(VerticalScroll, inherit_bindings=False):
    """Wrapped text under a caption. It scrolls with the same keys as a table."""

    DEFAULT_CSS = f"""
    TextPane {{
        border-top: solid {colors.DIM};
        border-title-style: bold;
        scrollbar-size-vertical: 1;
        scrollbar-color: {colors.DIM};
        scrollbar-background: {colors.BAR};
    }}
    TextPane:focus {{ border-top: solid {colors.ACCENT}; }}
    """
    BINDINGS = [
        Binding("j,down", "scroll_down"),
        Binding("k,up", "scroll_up"),
        Binding("g,home", "scroll_home"),
        Binding("G,end", "scroll_end"),
        Binding("ctrl+f,pagedown,ctrl+d", "page_down"),
        Binding("ctrl+b,pageup,ctrl+u", "page_up"),
    ]

    def __init__(self, caption: str) -> None:
        super().__init__()
        self.border_title = Text(f" {caption} ")
        self.text = Text()
        self._body = Static()

    def compose(self) -> ComposeResult:
        """Yield the widget that holds the text."""
        yield self._body

    def show(self, text: Text) -> None:
        """Replace the text."""
        if text != self.text:
            self.text = text
            self._body.update(text)
